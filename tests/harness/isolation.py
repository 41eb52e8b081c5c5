"""Private namespaces and directories, so that nothing outlives a run."""

import contextlib
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

from .commands import Word, run

# The shell stays as process 1, which reaps the daemons.
UNSHARE = ["unshare", "--mount", "--net", "--uts", "--pid", "--kill-child", "--mount-proc",
           "bash", "-c", 'ip link set lo up && "$@"; exit $?', "init"]
ISOLATED = bool(os.environ.pop("CAIRN_IN_NAMESPACES", None))


def skip(reason: str) -> NoReturn:
    print(f"skipped: {reason}")
    sys.exit(77)


def can_isolate() -> bool:
    return subprocess.call([*UNSHARE[:UNSHARE.index("bash")], "true"], stderr=subprocess.DEVNULL) == 0


def restart_isolated() -> NoReturn:
    kept = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
    os.execvpe("unshare", [*UNSHARE, sys.executable, *sys.orig_argv[1:]], kept | {"CAIRN_IN_NAMESPACES": "1"})


def enter_namespaces() -> None:
    """Restarts this script with a private network. Its processes and mounts end with it, however it ends."""
    if not ISOLATED:
        if not os.access("/dev/fuse", os.W_OK) or not can_isolate():
            skip("this needs root, /dev/fuse and namespaces")
        restart_isolated()


def avoid_vfork() -> None:
    """Python 3.11.2 stops all threads during vfork. The child closes files of a mount, which may wait for
    a thread that forwards that mount's connections."""
    setattr(subprocess, "_USE_VFORK", False)


@contextlib.contextmanager
def mounted(*arguments: Word) -> Iterator[None]:
    """Takes the arguments of mount(8), with the mount point last."""
    run("mount", *arguments)
    try:
        yield
    finally:
        run("umount", "--lazy", arguments[-1])


def tmpfs(folder: Word, options: str = "size=16g,mode=755") -> contextlib.AbstractContextManager[None]:
    """Clusters live in memory, so that other tests' disk traffic cannot stall their syncs or etcd."""
    return mounted("-t", "tmpfs", "-o", options, "tmpfs", folder)


@contextlib.contextmanager
def scratch_directory(parent: Word | None = None) -> Iterator[Path]:
    """A temporary directory that every user can enter."""
    with tempfile.TemporaryDirectory(prefix="cairn-", dir=parent and str(parent)) as folder:
        os.chmod(folder, 0o755)
        yield Path(folder).resolve()
