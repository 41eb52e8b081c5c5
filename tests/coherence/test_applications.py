"""What real programs cost in requests, and that the caches which save those stay coherent."""

import errno
import fcntl
import mmap
import os
import random
import sqlite3
import subprocess
import sys
import threading
import time
import zipfile
from contextlib import closing, contextmanager

import pytest
from harness import MIB, VolumeCluster, mount_statistic, run, wait_until

FILES = 5000


@pytest.fixture(scope="module")
def cluster(namespaces, binaries, tmp_path_factory):
    with VolumeCluster.started(tmp_path_factory.mktemp("applications"), binaries) as made:
        yield made


@pytest.fixture
def other(cluster, request):
    """The volume on a new mount."""
    point = cluster.mount(f"mount-{random.getrandbits(32)}")
    yield point / "v"
    run("umount", "--lazy", point)


def count(top, *names):
    return sum(mount_statistic(top.parent, name) for name in names)


def cost(top, work, *names):
    before = count(top, *names)
    work()
    return count(top, *names) - before


def reads(top, work):
    return cost(top, work, "data_requests", "local_reads")


def requests(top, work):
    return cost(top, work, "master_requests")


@contextmanager
def beside(step):
    stop = threading.Event()

    def repeat():
        while not stop.is_set():
            step()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
        assert thread.is_alive()
    finally:
        stop.set()
        thread.join()


def test_a_query_in_wal_mode_asks_no_server(cluster, other):
    with closing(sqlite3.connect(other / "wal.db", isolation_level=None)) as database:
        database.executescript("pragma journal_mode=wal; create table t(v); insert into t values (1)")

        def query():
            assert all(database.execute("select v from t").fetchall() == [(1,)] for _ in range(200))

        counters = "master_requests", "data_requests", "local_reads"
        assert wait_until(lambda: cost(other, query, *counters) == 0)  # once the writes are committed


@contextmanager
def mapped(path):
    """Yields a function that stores a byte under a lock, once the page stays in the kernel at that."""
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        def store(value):
            fcntl.lockf(file, fcntl.LOCK_EX)
            memory[0] = value
            fcntl.lockf(file, fcntl.LOCK_UN)

        assert wait_until(lambda: cost(path.parent, lambda: store(1), "bytes_read", "bytes_written") == 0)
        yield store


def test_a_page_that_stayed_at_an_unlock_reaches_another_mount(cluster, other):
    (other / "shared").write_bytes(bytes(4096))
    with mapped(other / "shared") as store:
        for value in (2, 3):
            store(value)
            assert (cluster.top / "shared").read_bytes()[0] == value


def test_it_is_in_a_snapshot_too(cluster, other):
    (other / "snapped").write_bytes(bytes(4096))
    with mapped(other / "snapped") as store:
        store(2)
        cluster.take("mapped")
        assert (cluster.top / ".snapshots/mapped/snapped").read_bytes()[0] == 2


def test_it_outlasts_a_restart_of_its_mount(cluster, other):
    (other / "restarted").write_bytes(bytes(4096))
    with mapped(other / "restarted") as store:
        store(2)
        cluster.take_over(other.parent)
        assert (cluster.top / "restarted").read_bytes()[0] == 2


def test_a_descriptor_that_was_opened_beside_a_writer_gets_a_cache(cluster, other):
    content = bytearray(random.Random(1).randbytes(2 * MIB + 100))
    (cluster.top / "database").write_bytes(content)
    (other / "database").stat()
    cluster.write("database", 0, content[:1])
    offsets = [*random.Random(2).sample(range(len(content)), 300), len(content) - 10]
    with open(other / "database", "r+b", buffering=0) as file:
        def read():
            assert all(os.pread(file.fileno(), 3000, at) == content[at:at + 3000] for at in offsets)

        assert reads(other, read) > 0
        assert reads(other, read) == 0
        for write in (lambda at, data: cluster.write("database", at, data),
                      lambda at, data: os.pwrite(file.fileno(), data, at)):
            for at in (offsets[0] + 5, len(content), len(content) + 5000):
                content.extend(bytes(max(0, at + 3 - len(content))))
                content[at:at + 3] = os.urandom(3)
                write(at, content[at:at + 3])
                read()
        file.truncate(MIB + 7)
        del content[MIB + 7:]
        read()


def test_a_reader_gets_turns_beside_a_logger(cluster, other):
    (cluster.top / "log").write_bytes(bytes(32 * MIB))
    with open(cluster.top / "log", "ab", buffering=0) as log, beside(lambda: log.write(b"a line\n")):
        (other / "log").stat()
        wait_until(lambda: count(other, "lease_recalls") > 0)
        with open(other / "log", "rb", buffering=0) as file:
            def read():
                assert all(file.read(32768) == bytes(32768) for _ in range(1024))

            assert cost(other, read, "lease_recalls") < 200


def test_python_fetches_little_more_than_it_reads(cluster, other):
    with zipfile.ZipFile(cluster.top / "set.zip", "w") as archive:
        for number in range(4000):
            archive.writestr(str(number), bytes(8000))
    with zipfile.ZipFile(other / "set.zip") as archive:
        members = random.Random(1).sample(range(4000), 50)
        fetched = cost(other, lambda: [archive.read(str(number)) for number in members], "bytes_read")
    assert fetched < 20 * 8000 * len(members)


def test_a_new_file_is_written_in_large_pieces(cluster):
    with open(cluster.top / "new", "wb") as file:
        assert os.fstat(file.fileno()).st_blksize == MIB


def flock(file):
    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)


def lock_description(file):
    fcntl.fcntl(file, fcntl.F_OFD_SETLK, fcntl.F_WRLCK.to_bytes(2, sys.byteorder) + bytes(30))


@pytest.mark.parametrize("lock", [flock, lock_description])
def test_a_lock_ends_everywhere_with_its_last_descriptor(cluster, other, lock):
    (cluster.top / "turns").touch()
    for turn in range(1000):
        with open((other if turn % 2 else cluster.top) / "turns", "r+b") as file:
            lock(file)
    with open(cluster.top / "turns", "r+b") as held, open(other / "turns", "r+b") as file:
        lock(held)
        os.close(os.dup(held.fileno()))
        with pytest.raises(OSError) as refusal:
            lock(file)
        assert refusal.value.errno == errno.EAGAIN


@pytest.fixture(scope="module")
def many(cluster):
    source = cluster.scratch / "many"
    source.mkdir()
    for number in range(FILES):
        (source / str(number)).touch()
    cluster.cairn("cp", "-rq", source, "cairn:/v/many")
    return "many"


@pytest.mark.parametrize("creates", [False, True])
@pytest.mark.parametrize("command", ["du -a", "tar -cvf /dev/zero", "ls -l"])
def test_a_walk_asks_for_many_files_at_once(cluster, other, many, command, creates):
    left = list(range(3 * creates))  # each costs about 63 requests, however slow the walk is

    def create():
        time.sleep(0.05)
        if left and count(other, "leases") > FILES * (3 - len(left)) // 4 + 300:
            left.pop()
            (cluster.top / many / f"new-{time.monotonic_ns()}").touch()

    def walk():
        walked = subprocess.run([*command.split(), other / many], capture_output=True, check=False)
        assert walked.stdout.count(b"\n") > FILES

    with beside(create):
        assert requests(other, walk) <= 0.05 * FILES


def test_seeking_data_loads_the_layout_once(cluster, other):
    extents = [number << 23 for number in range(200)]
    with open(cluster.top / "image", "wb", buffering=0) as image:
        for at in extents:
            os.pwrite(image.fileno(), b"x" * 4096, at)
    with open(other / "image", "rb", buffering=0) as image:
        def seek():
            assert [os.lseek(image.fileno(), max(0, at - 4096), os.SEEK_DATA) for at in extents] == extents

        assert requests(other, seek) < 10


def test_cp_archive_commits_no_list_that_repeats_the_mode(cluster, other):
    source = cluster.scratch / "modes"
    source.mkdir()
    for number in range(200):
        (source / str(number)).write_bytes(b"x")
        (source / str(number)).chmod((0o644, 0o755, 0o444, 0o600)[number % 4])
    run("setfacl", "-m", "u:5:r", source / "0")
    assert requests(other, lambda: run("cp", "-a", source, other)) < 1.5 * 200
    listing = "cd $0 && getfacl -n *"
    assert run("sh", "-c", listing, cluster.top / "modes") == run("sh", "-c", listing, source)


def test_such_a_list_still_takes_rights_and_a_stored_list_away(cluster, other):
    with open(other / "listed", "wb"):
        for change in (["-m", "u:5:r,m::r"], ["--set", "u::rw,g::r,o::r"], ["--set", "u::rw,g::-,o::-"]):
            for path in (other / "listed", cluster.scratch / "listed"):
                path.touch()
                run("setfacl", *change, path)
            lists = [run("getfacl", "-nc", top / "listed") for top in (other, cluster.scratch)]
            assert lists[0] == lists[1]
