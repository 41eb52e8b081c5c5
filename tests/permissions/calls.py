"""The system calls under test, and the random files on which they run.

A call runs in a directory of its own, which holds the file "f". Some also get the directory "d".
"""

import errno
import os
import random
import shutil
import stat
import struct
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

from identities import ALICE, BOB, CAROL, LIBC, checked

ACL = "system.posix_acl_access"
FILE_CAPABILITY = struct.pack("<5I", 0x02000000, 1 << 13, 0, 0, 0)  # cap_net_raw=p


def acl(user: int, rights: int) -> bytes:
    entries = [(0x01, 6, -1), (0x02, rights, user), (0x04, 0, -1), (0x10, 7, -1), (0x20, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def opened(path: Path, flags: int, use: Callable[[int], Any] = lambda fd: None, mode: int = 0o644) -> Any:
    fd = os.open(path, flags, mode)
    try:
        return use(fd)
    finally:
        os.close(fd)


def execute(path: Path) -> bytes:
    return subprocess.run([path, "-u"], stdout=subprocess.PIPE, env={}, check=True).stdout


def mount_overlay(root: Path, rootless: bool = False) -> None:
    options = f"lowerdir={root}/files,upperdir={root}/upper,workdir={root}/work"
    options += ",userxattr" if rootless else ",index=off,metacopy=off,redirect_dir=off"
    checked(LIBC.mount(b"overlay", bytes(root / "merged"), b"overlay", 0, options.encode()))


def outcome(call: Callable[..., Any], *arguments: Any) -> Any:
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


CALLS: dict[str, Callable[[Path], Any]] = {
    "stat": lambda at: os.stat(at / "f").st_mode,
    "list": lambda at: sorted(os.listdir(at)),
    "access": lambda at: [os.access(at / "f", mask, effective_ids=effective)
                          for mask in range(8) for effective in (False, True)],
    "read": lambda at: (at / "f").read_bytes(),
    "execute": lambda at: execute(at / "f"),
    "write": lambda at: opened(at / "f", os.O_RDWR, lambda fd: os.write(fd, b"x")),
    "append": lambda at: opened(at / "f", os.O_WRONLY | os.O_APPEND, lambda fd: os.write(fd, b"x")),
    "open-truncating": lambda at: opened(at / "f", os.O_WRONLY | os.O_TRUNC),
    "truncate": lambda at: os.truncate(at / "f", 1),
    "ftruncate": lambda at: opened(at / "f", os.O_WRONLY, lambda fd: os.ftruncate(fd, 1)),
    "fallocate": lambda at: opened(at / "f", os.O_WRONLY, lambda fd: os.posix_fallocate(fd, 0, 99)),
    "create": lambda at: opened(at / "new", os.O_CREAT | os.O_WRONLY),
    "create-setgid": lambda at: opened(at / "new", os.O_CREAT | os.O_WRONLY, mode=0o2755),
    "mkdir": lambda at: os.mkdir(at / "new"),
    "mknod": lambda at: os.mknod(at / "new", stat.S_IFCHR | 0o600, os.makedev(1, 3)),
    "whiteout": lambda at: os.mknod(at / "new", stat.S_IFCHR, 0),
    "symlink": lambda at: os.symlink("f", at / "new"),
    "link": lambda at: os.link(at / "f", at / "new"),
    "unlink": lambda at: os.unlink(at / "f"),
    "recreate": lambda at: (os.unlink(at / "f"), os.mkdir(at / "f")),
    "rename": lambda at: os.rename(at / "f", at / "new"),
    "replace": lambda at: (os.symlink("f", at / "new"), os.rename(at / "new", at / "f")),
    "remove-dir": lambda at: os.rmdir(at / "d"),
    "move-into-dir": lambda at: os.rename(at / "f", at / "d/f"),
    "move-dir": lambda at: (os.mkdir(at / "new"), os.rename(at / "d", at / "new/d")),
    "chmod": lambda at: os.chmod(at / "f", 0o640),
    "chmod-setgid": lambda at: os.chmod(at / "f", 0o2750),
    "chown": lambda at: os.chown(at / "f", BOB, -1),
    "chgrp": lambda at: os.chown(at / "f", -1, BOB),
    "touch": lambda at: os.utime(at / "f"),
    "set-times": lambda at: os.utime(at / "f", (1, 2)),
    "set-acl": lambda at: os.setxattr(at / "f", ACL, acl(BOB, 4)),
    "list-xattr": lambda at: sorted(os.listxattr(at / "f")),
    "get-user-xattr": lambda at: os.getxattr(at / "f", "user.a"),
    "set-user-xattr": lambda at: os.setxattr(at, "user.a", b"new"),
    "remove-user-xattr": lambda at: os.removexattr(at / "f", "user.a"),
    "get-trusted-xattr": lambda at: os.getxattr(at / "f", "trusted.a"),
    "set-trusted-xattr": lambda at: os.setxattr(at / "f", "trusted.a", b"new"),
    "set-security-xattr": lambda at: os.setxattr(at / "f", "security.a", b"new"),
    "set-capability": lambda at: os.setxattr(at / "f", "security.capability", FILE_CAPABILITY),
    "remove-capability": lambda at: os.removexattr(at / "f", "security.capability"),
}

OWNERS = [0, ALICE, BOB, BOB, BOB, CAROL]
DIRECTORY_MODES = [0o700, 0o770, 0o711, 0o755, 0o755, 0o777, 0o1777, 0o1777, 0o2777]
FILE_MODES = [0, 0o600, 0o660, 0o644, 0o606, 0o711, 0o111, 0o4111, 0o2775, 0o6777, 0o6777]


def create(at: Path, call: str) -> None:
    at.mkdir()
    if call == "execute":
        shutil.copyfile("/usr/bin/id", at / "f")
    else:
        (at / "f").write_bytes(b"text" if call == "read" or "truncat" in call else b"")
    if call.endswith("-dir"):
        (at / "d").mkdir()
    if call.endswith("-xattr"):
        os.setxattr(at / "f", "user.a", b"old")
        os.setxattr(at / "f", "trusted.a", b"old")


def randomize(at: Path, call: str, rng: random.Random, without: int) -> None:
    """Leaves out the mode bits `without`, and with S_ISUID also file capabilities."""
    for path in (*sorted(at.iterdir()), at):
        os.chown(path, rng.choice(OWNERS), rng.choice(OWNERS))
        if rng.random() < 0.15:
            os.setxattr(path, ACL, acl(BOB, rng.randrange(8)))
        os.chmod(path, rng.choice(FILE_MODES if path.name == "f" else DIRECTORY_MODES) & ~without)
    if not without & stat.S_ISUID and (call == "remove-capability" or rng.random() < 0.15):
        os.setxattr(at / "f", "security.capability", FILE_CAPABILITY)


def snapshot(path: Path) -> list[str]:
    if not os.path.lexists(path):
        return []
    status = path.lstat()
    xattrs = {name: os.getxattr(path, name, follow_symlinks=False).hex()
              for name in sorted(os.listxattr(path, follow_symlinks=False))
              if ".overlay." not in name and name != "security.selinux"}
    line = f"{path.name} {status.st_mode:o} {status.st_uid}:{status.st_gid} {xattrs}"
    if not stat.S_ISDIR(status.st_mode):
        return [f"{line} {status.st_size}"]
    return [line, *(below for child in sorted(path.iterdir()) for below in snapshot(child))]
