"""What make_fixture.py records and fixture_test.py compares, and the machine that both pretend to be."""

import contextlib
import hashlib
import os
import re
import socket
import stat
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from harness import Cluster, enter_namespaces, mounted, run, tmpfs

ARCHIVE = Path(__file__).resolve().parent / "eadb0ee.tar.xz"
# Paths are stored in cluster.json and in the metadata. A temporary directory is mounted here, privately.
HOME = Path("/var/local")
MOUNT = HOME / "mnt"
FIRST_BOOT = "00000000-0000-4000-8000-000000000001"
LATER_BOOT = "00000000-0000-4000-8000-000000000002"

# Commands whose --json must keep its values, and those whose --json must keep its keys and their types.
STABLE_ANSWERS = ["policy get /", "policy get /chunks", "policy get /pair", "policy get /home", "trash ls"]
CHANGING_ANSWERS = ["status", "server list", "disk list", "session list", "events -n 1", "fsck",
                    "ls -l /plain/a", "file explain /chunks/several", "rebalance status", "whatif --lose cs1"]


@contextlib.contextmanager
def machine(boot_id: str) -> Iterator[None]:
    """An empty HOME, and fixed names in place of this machine's. Call enter_namespaces() first."""
    socket.sethostname("fixture")
    with tempfile.TemporaryDirectory(prefix="cairn-compat-") as folder, contextlib.ExitStack() as mounts:
        Path(folder, "home").mkdir()
        Path(folder, "boot").write_text(boot_id + "\n")
        Path(folder, "machine").write_text("f" * 32 + "\n")
        targets = {"home": HOME, "boot": Path("/proc/sys/kernel/random/boot_id")}
        if os.path.exists("/etc/machine-id"):
            targets["machine"] = Path("/etc/machine-id")
        for name, target in targets.items():
            mounts.enter_context(mounted("--bind", Path(folder, name), target))
        yield


@contextlib.contextmanager
def unpacked(archive: Path, boot_id: str) -> Iterator[None]:
    with machine(boot_id), tmpfs(HOME):
        run("tar", "-C", HOME, "-xf", archive)
        yield


def generate(archive: Path, make: Callable[[Any], None], kind: type[Cluster] = Cluster) -> None:
    """The main function of a program that stores a release's cluster."""
    if len(sys.argv) != 2 or not Path(sys.argv[1], "cairn").exists():
        sys.exit(sys.modules["__main__"].__doc__)
    enter_namespaces()
    with machine(FIRST_BOOT):
        make(kind(HOME, Path(sys.argv[1]).resolve()))
    print(f"{archive}: {archive.stat().st_size} bytes")


def pack(archive: Path, *more: str) -> None:
    # RocksDB's LOG describes the machine. `cairn up` makes new certificates for etcd.
    run("tar", "-C", HOME, "--sparse", "--sort=name", "--numeric-owner", "--exclude=LOG",
        "--exclude=LOG.old.*", "-cJf", archive, "cluster.json", "data", "expected.json", *more)


def describe(path: Path) -> dict[str, Any]:
    info = path.lstat()
    fields = ("ino", "mode", "uid", "gid", "nlink", "size", "rdev", "mtime_ns", "ctime_ns")
    entry = {field: getattr(info, f"st_{field}") for field in fields}
    entry["xattrs"] = {name: os.getxattr(path, name, follow_symlinks=False).hex()
                       for name in os.listxattr(path, follow_symlinks=False)}
    if stat.S_ISLNK(info.st_mode):
        entry["target"] = os.readlink(path)
    elif stat.S_ISREG(info.st_mode):
        entry["sha256"] = hashlib.sha256(path.read_bytes()).hexdigest()
    return entry


def describe_tree() -> dict[str, Any]:
    return {str(path.relative_to(MOUNT)): describe(path) for path in sorted(MOUNT.rglob("*"))}


def content(label: str, size: int) -> bytes:
    """Bytes that compress well, yet differ between files and between the blocks of a file."""
    blocks = (f"{label} {offset}\n".encode().ljust(512, b".") for offset in range(0, size, 512))
    return b"".join(blocks)[:size]


def shape(value: Any, path: str = "") -> set[str]:
    """The keys of a JSON value with their types, such as '.servers[].address: str'."""
    if isinstance(value, dict):
        return {key for name, item in value.items() for key in shape(item, f"{path}.{name}")}
    if isinstance(value, list):
        return {path + "[]"} | {key for item in value if isinstance(item, dict)
                                for key in shape(item, path + "[]")}
    return {f"{path}: {type(value).__name__.replace('float', 'int')}"}


def servers(cluster: Cluster) -> list[Any]:
    return [[server["server"], server["name"], server["rack"], server["disks"][0]["disk_uuid"]]
            for server in cluster.json("status")["servers"]]


def column_families() -> set[tuple[Path, str]]:
    """Of every RocksDB in the cluster. A release cannot open one that has a family it does not know."""
    return {(options.parent, name) for options in (HOME / "data").rglob("OPTIONS-*")
            for name in re.findall(r'\[CFOptions "(.*)"\]', options.read_text())}
