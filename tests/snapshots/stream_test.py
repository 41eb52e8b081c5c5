#!/usr/bin/env python3
"""`cairn snapshot send` and `receive`. Usage: stream_test.py FOLDER-OF-PROGRAMS"""

import contextlib
import hashlib
import os
import random
import re
import signal
import stat
import subprocess
from pathlib import Path

from harness import MIB, ROOT, attempt, main, require, run, wait_until
from stream_builder import DIRECTORY, REGULAR, SYMLINK, data, header, inode, removal, stream

HERE = Path(__file__).resolve().parent

FAR = 1 << 50
RANDOM = random.Random(1)


def write(path, offset, content):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT), "wb") as file:
        file.seek(offset)
        file.write(content)


def digest(path, size):
    """Of a sparse file, only the parts that these tests write."""
    with open(path, "rb") as file:
        parts = [(0, size)] if size < FAR else [(0, MIB), (FAR - MIB, 2 * MIB)]
        return [hashlib.sha1(os.pread(file.fileno(), length, at)).hexdigest() for at, length in parts]


def describe(top):
    tree, first_names = {}, {}
    for path in [top, *sorted(top.rglob("*"))]:
        name, found, content = path.relative_to(top), path.lstat(), None
        if stat.S_ISREG(found.st_mode):
            content = found.st_size, digest(path, found.st_size)
        elif stat.S_ISLNK(found.st_mode):
            content = os.readlink(path)
        xattrs = {key: os.getxattr(path, key) for key in os.listxattr(path, follow_symlinks=False)}
        tree[name] = (found.st_mode, found.st_uid, found.st_gid, found.st_nlink, found.st_rdev,
                      found.st_mtime_ns, first_names.setdefault(found.st_ino, name), content, xattrs)
    return tree


def require_tree(wanted, top):
    found = describe(top)
    wrong = [f"{str(name)!a}: {found.get(name)}, not {wanted.get(name)}"
             for name in wanted | found if wanted.get(name) != found.get(name)]
    require(not wrong, f"{top} differs:\n" + "\n".join(wrong[:10]))


def send(cluster, name, *options):
    cluster.cairn("snapshot", "create", "/a", name)
    return cluster.json("snapshot", "send", "/a", name, "-o", name, *options)


def stored(content):
    Path("input").write_bytes(content)
    return "input"


def totals(cluster):
    status = cluster.json("status")
    return status["inodes"], status["chunks"], [volume["name"] for volume in status["volumes"]]


@contextlib.contextmanager
def nothing_stays(cluster):
    before = totals(cluster)
    yield
    require(wait_until(lambda: totals(cluster) == before), f"{before} became {totals(cluster)}")


def start(cluster):
    os.chdir(cluster.scratch)
    cluster.cairn("up", "--no-mount", "--policy", f"chunk_bytes={4 * MIB}")
    cluster.top = cluster.mount("mnt")
    cluster.line = cluster.command("snapshot")
    cluster.cairn("volume", "create", "a")
    top = cluster.top / "a"
    (top / "tree/many").mkdir(parents=True)
    for number in range(300):  # more than one batch
        (top / f"tree/many/{number}").write_bytes(RANDOM.randbytes(number * 40 if number % 5 == 0 else 0))
    (top / "tree/big").write_bytes(RANDOM.randbytes(18 * MIB + 1))
    for name in ("shrinks", "regrows", "emptied", "removed", os.fsdecode(b"\xff\n")):
        (top / name).write_bytes(b"text" * 100_000)
    write(top / "sparse", FAR, b"far")
    os.truncate(top / "sparse", 2 * FAR)
    os.link(top / "removed", top / "tree/link")
    os.symlink("../nowhere", top / "symlink")
    os.mkfifo(top / "fifo")
    os.mknod(top / "device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    os.chown(top / "shrinks", 1600, 1601)
    os.chmod(top / "shrinks", 0o6711)
    os.setxattr(top, "user.binary", bytes(range(256)))
    os.setxattr(top / "regrows", "trusted.empty", b"")
    run("setfacl", "-m", "u:1600:rx,d:g:1601:r", top / "tree")
    os.utime(top / "fifo", ns=(1, -1_000_000_007))
    cluster.first = describe(top)
    cluster.sent = send(cluster, "one")


def a_bad_stream_is_refused_and_leaves_no_volume(cluster):
    good = Path("one").read_bytes()
    with nothing_stays(cluster):
        for reason, content in (("is empty", b""), ("not a stream", b"hello"),
                                ("format version 2", good[:8] + b"\2" + good[9:]),
                                (f"cut off after {len(good) - 1} bytes", good[:-1]),
                                ("checksum is wrong", good[:5000] + bytes([good[5000] ^ 1]) + good[5001:]),
                                ("one stream at a time", stream(header(b"x")) * 2),
                                ("since snapshot old", stream(header(b"x", b"old")))):
            for options in (["--dry-run"], []):
                cluster.require_refusal(reason, "snapshot", "receive", "/b", stored(content), *options)
        require(cluster.json("snapshot", "receive", "/b", "one", "--dry-run")["result"] == "checked", "dry")


@contextlib.contextmanager
def half_received(cluster):
    chunks = totals(cluster)[1]
    with subprocess.Popen([*cluster.line, "receive", "/b"], stdin=subprocess.PIPE) as receiver:
        receiver.stdin.write(Path("one").read_bytes()[:-1])
        receiver.stdin.flush()
        require(wait_until(lambda: totals(cluster)[1] != chunks), "nothing is staged")
        yield receiver


def an_interrupted_receive_shows_and_leaves_nothing(cluster):
    with nothing_stays(cluster), half_received(cluster) as receiver:
        require(cluster.cairn("ls", "/b") == "", "staged files show")
        for other in ("one", "--abort"):
            cluster.require_refusal("is receiving", "snapshot", "receive", "/b", other)
        receiver.send_signal(signal.SIGINT)
        require(receiver.wait() == 130, f"exit code {receiver.returncode}")


def a_full_stream_keeps_everything(cluster):
    sent, file = cluster.sent, Path("one").stat()
    require(file.st_size == sent["stream_bytes"] < sent["data_bytes"] - MIB < 20 * MIB, str(sent))
    require(file.st_mode & 0o777 == 0o600, "others can read the stream")
    run("bash", "-o", "pipefail", "-c", '"$@" send /a one | "$@" receive /b', "-", *cluster.line)
    require_tree(cluster.first, cluster.top / "b")
    again = cluster.json("snapshot", "receive", "/b", "one")
    require(again == sent | {"result": "present", "volume": "/b"}, str(again))


def an_incremental_stream_holds_only_changed_blocks(cluster):
    top = cluster.top / "a"
    write(top / "tree/big", 17 * MIB + 5, b"one block")
    run("fallocate", "--punch-hole", f"--offset={3 * MIB}", f"--length={6 * MIB}", top / "tree/big")
    for name, size in (("shrinks", 5), ("regrows", 0), ("regrows", 500_000), ("emptied", 0), ("sparse", 0),
                       ("sparse", 2 * FAR)):
        os.truncate(top / name, size)
    (top / "removed").unlink()
    (top / "tree/many/5").unlink()
    (top / "tree").rename(top / "renamed")
    (top / "tree").write_text("new")
    os.removexattr(top, "user.binary")
    sent = send(cluster, "two", "--from", "one")
    require(sent["data_bytes"] == 4096 + 3 and sent["stream_bytes"] < 8192, str(sent))

    (cluster.top / "b/local").write_text("change")
    for options in (["--dry-run"], []):
        cluster.require_refusal("--force", "snapshot", "receive", "/b", "two", *options)
    cluster.cairn("snapshot", "receive", "/b", "two", "--force")
    require_tree(describe(top), cluster.top / "b")
    require_tree(cluster.first, cluster.top / "b/.snapshots/one")


def changes_can_be_sent_back(cluster):
    write(cluster.top / "b/tree", 3, b"er")
    cluster.cairn("snapshot", "create", "/b", "three")
    cluster.cairn("snapshot", "send", "/b", "three", "--from", "two", "-o", "three")
    cluster.cairn("snapshot", "receive", "/a", "three")
    require((cluster.top / "a/tree").read_text() == "newer", "the change is missing")


def a_failed_send_keeps_the_old_file(cluster):
    before = sorted(os.listdir()), Path("two").read_bytes()
    for reason, *arguments in (("missing", "missing"), ("not older", "one", "--from", "two")):
        cluster.require_refusal(reason, "snapshot", "send", "/a", *arguments, "-o", "two")
    result = attempt("prlimit", f"--fsize={MIB}", *cluster.line, "send", "/a", "one", "-o", "two")
    require(result.returncode == 1 and "File too large" in result.stderr, str(result))
    require(before == (sorted(os.listdir()), Path("two").read_bytes()), "the folder changed")


def ordinary_users_neither_send_nor_receive(cluster):
    cluster.cairn("volume", "grant", "a", "local:1600")
    for arguments in (("send", "/a", "one"), ("receive", "/a", stored(stream(header(b"x"))), "--force")):
        result = cluster.as_user(1600, "snapshot", *arguments)
        require(result.returncode == 1 and "root" in result.stderr, f"{arguments}: {result.stderr}")


def streams_built_from_the_grammar_must_form_a_tree(cluster):
    cluster.cairn("snapshot", "receive", "/c", stored(stream(
        header(b"base"), inode(2, REGULAR, (1, b"f"), size=4), data(1, b"hi"), inode(1, DIRECTORY, (0, b"d")),
        inode(3, SYMLINK, (0, b"s"), target=b"/a"), inode(0, DIRECTORY))))
    require((cluster.top / "c/d/f").read_bytes() == b"\0hi\0", "wrong content")
    before = describe(cluster.top / "c")
    cluster.require_refusal("one", "snapshot", "receive", "/c", "two", "--force")
    for number, records in enumerate((
            *([inode(9, REGULAR, (0, name))] for name in (b"..", b"../x", b"", b"d", b"x\0", b"x" * 256)),
            *([inode(9, DIRECTORY, (parent, b"x"))] for parent in (2, 3, 8, 9)),
            [inode(9, DIRECTORY, (0, b"x"), (0, b"y"))], [inode(9, REGULAR)], [inode(9, 99, (0, b"x"))],
            [inode(1, REGULAR, (0, b"d"))], [removal(0)], [removal(1)], [data(0, b"x")],
            [inode(2, REGULAR, (1, b"f"), size=4), data(3, b"xx")])):
        result = attempt(*cluster.line, "receive", "/c", stored(stream(header(b"next", b"base"), *records)))
        require(result.returncode == 1 and "stream" in result.stderr, f"case {number}: {result}")
    require_tree(before, cluster.top / "c")
    require(os.listdir(cluster.top / "c/.snapshots") == ["base"], "a refused snapshot exists")


def streams_of_version_1_stay_readable(cluster):
    for name in ("full", "incremental"):
        cluster.cairn("snapshot", "receive", "/golden", HERE / "golden" / f"v1-{name}.stream")
    top = cluster.top / "golden"
    require((top / ".snapshots/one/d/file").read_bytes() == b"cairn" * 2000, "the first content")
    require((top / "e/file").read_bytes() == bytes(8192) + (b"cairn" * 2000)[8192:] + b"!", "the second")
    require(sorted(os.listdir(top)) == ["e", "link"], "the names")
    require(os.readlink(top / ".snapshots/one/symlink") == "d/file", "the symbolic link")
    found = (top / "link").stat()
    require((found.st_mode, found.st_uid, found.st_gid, found.st_nlink, found.st_mtime_ns)
            == (0o100640, 7, 8, 2, 10**18 + 1) and os.getxattr(top / "link", "user.k") == b"v", str(found))


def the_commands_of_the_manual_work(cluster):
    cluster.cairn("volume", "create", "projects")
    (cluster.top / "projects/plan").write_text("plan")
    page = (ROOT / "docs/operations/snapshots.md").read_text().split("## Backup streams\n")[1]
    run("env", f"PATH={cluster.binaries}:{os.environ['PATH']}", f"CAIRN_MASTER={cluster.masters()}", "bash",
        "-ec", "".join(re.findall(r"(?m)^# (.*\n)", page.split("\n## ")[0])))
    require_tree(describe(cluster.top / "projects"), cluster.top / "restored/.snapshots/tuesday")


def a_send_fails_when_its_snapshot_is_removed(cluster):
    line = [*cluster.line, "send", "/b", "one"]
    with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as sender:
        sender.stdout.read(2 * MIB)
        cluster.cairn("snapshot", "remove", "/b", "one")
        errors = sender.communicate()[1]
    require(sender.returncode == 1 and b"removed meanwhile" in errors, str(errors))


def fsck_finds_nothing(cluster):
    cluster.wait_healthy()
    cluster.require_sound()


if __name__ == "__main__":
    main(start, a_bad_stream_is_refused_and_leaves_no_volume, an_interrupted_receive_shows_and_leaves_nothing,
         a_full_stream_keeps_everything, an_incremental_stream_holds_only_changed_blocks,
         changes_can_be_sent_back, a_failed_send_keeps_the_old_file, ordinary_users_neither_send_nor_receive,
         streams_built_from_the_grammar_must_form_a_tree, streams_of_version_1_stay_readable,
         the_commands_of_the_manual_work, a_send_fails_when_its_snapshot_is_removed, fsck_finds_nothing)
