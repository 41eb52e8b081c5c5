"""Nothing destroys data silently, whatever /proc shows, and no error is false."""

import contextlib
import ctypes
import errno
import json
import mmap
import os
import platform
import shutil
import struct
import subprocess

import pytest
from harness import Cluster, attempt, run, wait_until

THEIRS = b"x" * 65536


@pytest.fixture(scope="module")
def cluster(namespaces, binaries, tmp_path_factory):
    folder = tmp_path_factory.mktemp("files")
    run("mount", "-t", "tmpfs", "tmpfs", folder)
    made = Cluster(folder / "cluster", binaries)
    made.cairn("up")
    made.other, made.plain = made.mount("other"), made.mount("plain")
    made.guarded = made.mount("guarded", "-o", "append_guard")
    made.boxed, made.guarded_box, boxes = folder / "boxed", folder / "guarded_box", []
    for path, options in (made.boxed, "defaults"), (made.guarded_box, "append_guard"):
        path.mkdir()
        boxes.append(subprocess.Popen(["unshare", "--pid", "--kill-child", binaries / "cairn-mount", "-f",
                                       made.address("master"), path, "-o", options]))
        assert wait_until(path.is_mount)
    yield made
    for box in boxes:
        box.kill()
    run("umount", "--lazy", folder)


def behind_its_back(cluster, mount, name, flags=0):
    """Opens an empty file, which another mount then fills."""
    (cluster.other / name).touch()
    fd = os.open(getattr(cluster, mount) / name, os.O_WRONLY | flags)
    with open(cluster.other / name, "r+b", buffering=0) as file:
        file.write(THEIRS)
        os.fsync(file)
    return fd


@contextlib.contextmanager
def aio_context():
    calls = {"x86_64": (206, 209, 208, 207), "aarch64": (0, 2, 4, 1)}.get(platform.machine())
    if not calls:
        pytest.skip("the numbers of the AIO calls are not known for this processor")
    setup, submit, events, destroy = calls
    call, context = ctypes.CDLL(None).syscall, ctypes.c_ulong()
    assert call(setup, ctypes.c_long(1), ctypes.byref(context)) == 0
    try:
        yield context, submit, events
    finally:
        call(destroy, context)


def aio_write(fd, address, size, offset, flags=0):
    call, one = ctypes.CDLL(None).syscall, ctypes.c_long(1)
    block = ctypes.create_string_buffer(struct.pack("12xIHhIQQq16x", flags, 1, 0, fd, address, size, offset))
    done = (ctypes.c_int64 * 4)()
    with aio_context() as (context, submit, events):
        assert call(submit, context, one, ctypes.byref(ctypes.pointer(block))) == 1
        assert call(events, context, one, one, done, None) == 1
    return done[2]


@pytest.mark.parametrize("mount", ["plain", "boxed"])
@pytest.mark.parametrize("error", [errno.EFAULT, errno.EDQUOT])
def test_a_failed_direct_write_keeps_what_others_wrote(cluster, mount, error):
    folder = f"{mount}{error}"
    (cluster.other / folder).mkdir()
    cluster.cairn("quota", "set", f"/{folder}", "--bytes", "512KiB")
    fd = behind_its_back(cluster, mount, f"{folder}/f", os.O_DIRECT)
    memory = mmap.mmap(-1, 1 << 20)
    address = 4096 if error == errno.EFAULT else ctypes.addressof(ctypes.c_char.from_buffer(memory))
    assert aio_write(fd, address, 1 << 20, 1 << 20) == -error
    os.close(fd)
    assert (cluster.other / folder / "f").read_bytes() == THEIRS


def test_a_truncation_in_doubt_is_refused_once(cluster):
    os.ftruncate(behind_its_back(cluster, "plain", "seen"), 0)
    assert (cluster.other / "seen").read_bytes() == b""
    fd = behind_its_back(cluster, "boxed", "unseen")
    with pytest.raises(OSError, match="Stale"):
        os.ftruncate(fd, 0)
    assert (cluster.other / "unseen").read_bytes() == THEIRS
    os.ftruncate(fd, 0)
    assert (cluster.other / "unseen").read_bytes() == b""


@pytest.mark.parametrize("mount", ["plain", "boxed"])
@pytest.mark.parametrize("flags, offset", [(0, 0), (os.O_DIRECT, 0), (os.O_DIRECT, 8192)])
def test_a_plain_write_is_not_taken_for_an_append(cluster, mount, flags, offset):
    name, memory = f"image-{mount}-{flags}-{offset}", mmap.mmap(-1, 4096)
    fd = behind_its_back(cluster, mount, name, flags)
    assert aio_write(fd, ctypes.addressof(ctypes.c_char.from_buffer(memory)), 4096, offset) == 4096
    os.close(fd)
    assert (cluster.other / name).read_bytes() == THEIRS[:offset] + bytes(4096) + THEIRS[offset + 4096:]


@pytest.mark.parametrize("engine", ["libaio", "io_uring"])
def test_fio_writes_one_file_through_two_mounts(cluster, engine):
    fio = ["fio", f"--ioengine={engine}", "--direct=1", "--iodepth=8", "--rw=write", "--fallocate=none",
           "--create_on_open=1", "--size=2m"]
    here, there = (f"--filename={mount / engine}" for mount in (cluster.plain, cluster.other))
    if not shutil.which("fio") or attempt(*fio, "--name=trial", there + ".trial").returncode:
        pytest.skip(f"this needs fio with {engine}")
    run(*fio, "--name=a", here, "--rate=4m", "--name=b", there, "--bs=64k", "--rate=6m")


def test_a_descriptor_that_has_used_the_append_flag_is_guarded(cluster):
    fd, memory = behind_its_back(cluster, "plain", "known"), mmap.mmap(-1, 4096)
    os.pwritev(fd, [b"mine"], 0, os.RWF_APPEND)
    os.fstat(fd)
    with open(cluster.other / "known", "ab") as file:
        file.write(THEIRS)
    address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    assert [aio_write(fd, address, 4096, 0, os.RWF_APPEND) for _ in range(2)] == [-errno.ESTALE, 4096]
    os.close(fd)
    assert (cluster.other / "known").read_bytes() == THEIRS + b"mine" + THEIRS + bytes(4096)


def test_a_direct_append_beside_asynchronous_io_is_guarded(cluster):
    fd, memory = behind_its_back(cluster, "plain", "beside", os.O_DIRECT), mmap.mmap(-1, 4096)
    with aio_context(), pytest.raises(OSError, match="Stale"):
        os.pwritev(fd, [memory], 0, os.RWF_APPEND)
    os.close(fd)
    assert (cluster.other / "beside").read_bytes() == THEIRS


@pytest.mark.parametrize("wrapper, cause", [
    ("unshare --pid --kill-child", "/proc is not"),
    ("setpriv --bounding-set=-sys_ptrace", "trac")], ids=["namespace", "capability"])
def test_hidden_callers_are_reported(cluster, tmp_path, wrapper, cause):
    cluster.hiding = path = tmp_path / "m"
    path.mkdir()
    process = subprocess.Popen([*wrapper.split(), cluster.binaries / "cairn-mount", "-f",
                                cluster.address("master"), path, "--log-file", tmp_path / "log"])
    assert wait_until(path.is_mount)
    with open(behind_its_back(cluster, "hiding", tmp_path.name), "wb") as file:
        file.write(b"mine")
    assert wait_until(lambda: "callers are hidden" in (tmp_path / "log").read_text(), 10)
    assert cause in cluster.cairn("mount", "status", path)
    assert cluster.json("mount", "status", path)[0]["callers_hidden"]
    assert not cluster.json("mount", "status", cluster.plain)[0]["callers_hidden"]
    results = cluster.attempt("doctor", "--json").stdout
    assert [each["state"] for each in json.loads(results) if str(path) in each["text"]] == ["warning"]
    run("umount", path)
    process.wait()


@pytest.mark.parametrize("flags", [0, os.O_TRUNC])
def test_an_unseen_append_flag_overwrites_nothing(cluster, flags):
    fd = behind_its_back(cluster, "guarded_box", f"log{flags}", flags)
    with pytest.raises(OSError, match="Stale"):
        os.pwritev(fd, [b"mine"], 0, os.RWF_APPEND)
    os.pwritev(fd, [b"mine"], 0, os.RWF_APPEND)
    os.close(fd)
    assert (cluster.other / f"log{flags}").read_bytes() == THEIRS + b"mine"


@pytest.mark.parametrize("mount", ["guarded", "guarded_box"])
def test_no_part_of_an_asynchronous_append_overwrites(cluster, mount):
    name, theirs = f"long-{mount}", THEIRS * 128
    fd = behind_its_back(cluster, mount, name, os.O_DIRECT)
    (cluster.other / name).write_bytes(theirs)
    memory = mmap.mmap(-1, 4 << 20)
    address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    assert aio_write(fd, address, len(memory), 0, os.RWF_APPEND) == -errno.ESTALE
    assert aio_write(fd, address, len(memory), 0, os.RWF_APPEND) == len(memory)
    os.close(fd)
    found = (cluster.other / name).read_bytes()
    assert (found.index(0), len(found)) == (len(theirs), len(theirs) + len(memory))


def test_no_producer_appends_behind_a_consumer_of_a_copied_queue(cluster):
    def append(name):
        command = cluster.command("record", "append", name)
        return subprocess.run(command, input="a record\n", text=True, capture_output=True)

    append("/queue")
    run("cp", cluster.plain / "queue", cluster.plain / "copy")
    append("/queue")
    cluster.cairn("record", "consumer", "set", "/queue", "late", "end")
    run("cp", "-a", "--attributes-only", cluster.plain / "queue", cluster.plain / "copy")
    assert "late is beyond the end" in append("/copy").stderr
    cluster.cairn("record", "consumer", "set", "/copy", "late", "end")
    assert append("/copy").returncode == 0


def test_find_keeps_the_last_name_of_a_file_that_had_several(cluster):
    folder = cluster.plain / "linked"
    folder.mkdir()
    (folder / "first").write_text("keep")
    for number in range(20):
        os.link(folder / "first", folder / str(number))
    cluster.cairn("find", "/linked", "-type", "f", "-links", "+1", "-delete")
    assert [path.read_text() for path in folder.iterdir()] == ["keep"]


def test_a_recursive_chown_changes_links_and_not_their_targets(cluster):
    (cluster.plain / "owned").mkdir()
    (link := cluster.plain / "owned/link").symlink_to("..")
    cluster.cairn("chown", "-R", "5", "/owned")
    assert (link.lstat().st_uid, link.stat().st_uid) == (5, 0)


def test_a_bad_flag_for_a_running_master_is_not_remembered(cluster):
    up = cluster.command("up")
    assert "lease-budget" in attempt(*up, "--master-flag=--lease-budget=abc").stderr
    assert "=abc" not in (cluster.directory / "cluster.json").read_text()
    assert "next start" in attempt(*up, "--master-flag=--lease-budget=900000").stderr


def test_a_backup_leaves_its_neighbours_alone(cluster, tmp_path):
    (tmp_path / "nightly.tmp").mkdir()
    (tmp_path / "nightly.tmp/notes").write_text("keep")
    cluster.cairn("master", "backup", tmp_path / "nightly")
    assert (tmp_path / "nightly.tmp/notes").read_text() == "keep"
    assert sorted(os.listdir(tmp_path)) == ["nightly", "nightly.tmp"]


@pytest.mark.parametrize("name", ["data/master.csv", "etcd-tls/own.pem"])
def test_a_purge_removes_only_the_cluster(namespaces, binaries, tmp_path, name):
    own = tmp_path / name
    own.parent.mkdir()
    own.write_text("keep")
    Cluster(tmp_path, binaries).cairn("up")
    Cluster(tmp_path, binaries).cairn("down", "--purge", "--yes")
    assert sorted(tmp_path.rglob("*")) == [own.parent, own]


def test_a_purge_spares_folders_that_are_named_like_servers(namespaces, binaries, tmp_path):
    own = [tmp_path / "data" / name / "notes" for name in ("master", "master2024", "cs101", "cs1/usb")]
    for path in own:
        path.parent.mkdir(parents=True)
    run("mount", "-t", "tmpfs", "tmpfs", own[-1].parent)
    for path in (*own, tmp_path / "data/cs1/IDENTITY"):
        path.write_text("keep")
    cairn = (binaries / "cairn", "--dir", tmp_path)
    assert attempt(*cairn, "up").returncode != 0
    assert "unmount it" in attempt(*cairn, "down", "--purge", "--yes").stderr
    assert own[-1].exists()
    run("umount", own.pop().parent)
    run(*cairn, "down", "--purge", "--yes")
    assert all(path.exists() for path in own)


def test_sessions_and_the_status_name_their_release(cluster):
    status = cluster.json("status")
    assert status["build"].startswith(status["version"] + " (commit ")
    assert {session["client_version"] for session in cluster.json("session", "list")} == {status["version"]}


def test_replacing_files_logs_no_lost_writes(cluster):
    for number in range(600):
        mount = cluster.other if number % 50 == 0 else cluster.plain
        (mount / "next").write_text(str(number))
        (mount / "next").rename(mount / f"current{number % 200}")
    assert "unresolved" not in (cluster.directory / "log/plain").read_text()


def test_bytes_that_full_disks_refused_are_not_read(namespaces, binaries, tmp_path):
    run("mount", "-t", "tmpfs", "tmpfs", tmp_path)
    small = Cluster(tmp_path, binaries)
    disks = [tmp_path / "data" / name for name in ("cs1", "cs2", "cs3")]
    for disk in disks:
        disk.mkdir(parents=True)
        run("mount", "-t", "tmpfs", "-o", "size=200m", "tmpfs", disk)
    small.cairn("up")
    own, other = small.mount("own"), small.mount("other")
    filled = attempt("dd", "if=/dev/zero", f"of={own}/f", "bs=1M", "count=400", "conv=fsync")
    assert "No space left" in filled.stderr
    assert len((own / "f").read_bytes()) == len((other / "f").read_bytes())
    run("umount", "--lazy", tmp_path)
