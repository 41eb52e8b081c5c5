"""Random directory trees: their description, their creation, and what is compared afterwards."""

import dataclasses
import hashlib
import os
import random
import stat
import struct

# (uid, gid, supplementary groups). The two ordinary users share one group.
USERS = [(0, 0, []), (4101, 4201, [4203]), (4102, 4202, [4203])]
GROUPS = [0, 4201, 4202, 4203]
NAMES = ["a", "b", "c", "D.txt", ".e", "f g", "caf\udce9"]
DIRECTORY_MODES = [0o777, 0o775, 0o755, 0o700, 0o555, 0o333, 0o666, 0o111, 0, 0o1777, 0o2777, 0o3770]
FILE_MODES = [0o644, 0o666, 0o600, 0o444, 0o755, 0o660, 0o200, 0, 0o4755, 0o2775]
# Generated times lie before this, so that a later one was set by the command.
GENERATED_BEFORE_S = 1_600_000_000


@dataclasses.dataclass
class Node:
    path: str  # relative to the tree's root, which is ""
    kind: str  # directory, file, fifo, symlink or hardlink
    uid: int
    gid: int
    mode: int
    mtime_s: int
    size: int = 0
    target: str = ""  # of a link; a leading slash stands for the tree's root
    xattrs: dict[str, bytes] = dataclasses.field(default_factory=dict)


def random_acl(rng: random.Random) -> bytes:
    """Owner, one user, group, one group, mask and others, as the kernel encodes them."""
    entries = [(1, -1), (2, rng.choice(USERS[1:])[0]), (4, -1), (8, rng.choice(GROUPS)), (16, -1), (32, -1)]
    return struct.pack("<I", 2) + b"".join(
        struct.pack("<HHi", tag, rng.choice([7, 7, 7, 6, 5, 3, 0]), who) for tag, who in entries)


def random_node(rng: random.Random, path: str, kind: str) -> Node:
    node = Node(path, kind, rng.choice(USERS)[0], rng.choice(GROUPS), rng.choice(FILE_MODES),
                GENERATED_BEFORE_S - 86400 * rng.randint(1, 5))
    if kind == "directory":
        # Most directories are open, or few commands would get past the first one.
        node.mode = rng.choice(DIRECTORY_MODES) if rng.random() < (0.6 if path else 0.25) else 0o777
        if rng.random() < 0.25:
            node.xattrs["system.posix_acl_default"] = random_acl(rng)
    if kind == "file":
        node.size = rng.choice([0, 0, 1, 512, 513, 1024, 5000])
    if kind in ("directory", "file"):
        if rng.random() < 0.2:
            node.xattrs["system.posix_acl_access"] = random_acl(rng)
        if rng.random() < 0.15:
            node.xattrs["user.note"] = os.fsencode(path)
    return node


def random_tree(rng: random.Random) -> list[Node]:
    """Parents come before their entries. No symbolic link leads to the root or out of the tree."""
    tree = [random_node(rng, "", "directory")]
    for _ in range(rng.randint(6, 14)):
        parent = rng.choice([n for n in tree if n.kind == "directory" and n.path.count("/") < 2])
        path = os.path.join(parent.path, rng.choice(NAMES))
        if any(n.path == path for n in tree):
            continue
        linkable = [n.path for n in tree if n.kind in ("file", "fifo")]
        kind, = rng.choices(["directory", "file", "symlink", "fifo", "hardlink"],
                            [8, 6, 4, 0.5, 3 if linkable else 0])
        tree.append(random_node(rng, path, kind))
        if kind == "hardlink":
            tree[-1].target = rng.choice(linkable)
    for node in tree:
        if node.kind == "symlink":
            start = "/" if rng.random() < 0.3 else "../" * node.path.count("/")
            end = "/" if rng.random() < 0.1 else ""
            node.target = start + rng.choice([n.path for n in tree[1:]] + ["missing"]) + end
    return tree


def create(tree: list[Node], root: str, mountpoint: str = "") -> None:
    """Creates the tree at the path `root` of the file system that is mounted on `mountpoint`."""
    for node in tree:
        path = f"{mountpoint}{root}/{node.path}"
        if node.kind == "directory":
            os.mkdir(path)
        elif node.kind == "fifo":
            os.mkfifo(path)
        elif node.kind == "symlink":
            os.symlink(root + node.target if node.target.startswith("/") else node.target, path)
        elif node.kind == "hardlink":
            os.link(f"{mountpoint}{root}/{node.target}", path)
        else:
            with open(path, "wb") as file:
                file.write(hashlib.shake_128(os.fsencode(f"{root}/{node.path}")).digest(node.size))
    for node in tree:
        path = f"{mountpoint}{root}/{node.path}"
        if node.kind == "hardlink":
            continue
        os.lchown(path, node.uid, node.gid)
        if node.kind != "symlink":
            os.chmod(path, node.mode)
        for name, value in node.xattrs.items():
            os.setxattr(path, name, value)
        os.utime(path, (node.mtime_s, node.mtime_s), follow_symlinks=False)


def snapshot(root: str, directory_times: bool = True) -> list[str]:
    """One line per name: type, mode, owner, time, content, hard links, ACLs and extended attributes."""
    lines = []
    first_names: dict[int, str] = {}
    pending = ["."] if os.path.exists(root) else []
    while pending:
        name = pending.pop()
        path = f"{root}/{name}"
        info = os.lstat(path)
        facts = [ascii(name), stat.filemode(info.st_mode), f"{info.st_uid}:{info.st_gid}"]
        if directory_times or not stat.S_ISDIR(info.st_mode):
            facts.append(f"mtime={info.st_mtime if info.st_mtime < GENERATED_BEFORE_S else 'now'}")
        if stat.S_ISDIR(info.st_mode):
            pending += [f"{name}/{entry}" for entry in sorted(os.listdir(path), reverse=True)]
        elif info.st_nlink > 1:
            facts.append(f"{info.st_nlink} links, first {first_names.setdefault(info.st_ino, name)!a}")
        if stat.S_ISLNK(info.st_mode):
            facts.append(f"-> {os.readlink(path)!a}")
        else:
            facts += [f"{key}={os.getxattr(path, key).hex()}" for key in sorted(os.listxattr(path))
                      if key.startswith(("user.", "system.posix_acl"))]
        if stat.S_ISREG(info.st_mode):
            with open(path, "rb") as file:
                facts.append(f"{info.st_size} bytes {hashlib.sha256(file.read()).hexdigest()[:12]}")
        lines.append(" ".join(facts))
    return lines
