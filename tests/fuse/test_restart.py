"""`cairn mount restart` and remounts: programs keep their files, mappings and locks."""

import contextlib
import errno
import fcntl
import itertools
import mmap
import multiprocessing
import os
import random
import shutil
import signal
import sqlite3
import stat
import subprocess
import urllib.request

import pytest
from harness import MIB, ROOT, VolumeCluster, attempt, run, wait_until

RESTARTS = 100 if os.environ.get("CAIRN_UNSAMPLED") else 20


class Mounts(VolumeCluster):
    """`top` and `other` show the same volume."""

    def restart(self, *options):
        return self.json("mount", "restart", self.top.parent, *options)

    def refuses(self, reason, *options):
        self.require_refusal(reason, "mount", "restart", str(self.top.parent), *map(str, options))

    def status(self):
        return self.json("mount", "status", self.top)[0]


@pytest.fixture(scope="module")
def mounts(namespaces, binaries, tmp_path_factory):
    with Mounts.started(tmp_path_factory.mktemp("restart"), binaries) as made:
        made.other = made.mount("other") / "v"
        yield made
        made.cairn("umount", "--lazy", made.other.parent)


def is_locked(path, lock=fcntl.flock):
    with open(path, "r+") as file, contextlib.suppress(BlockingIOError):
        lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return False
    return True


def test_open_things_stay(mounts):
    top, other = mounts.top, mounts.other
    (top / "many").mkdir()
    for number in range(1500):
        os.mknod(top / f"many/{number:040}")
    listing = os.scandir(top / "many")
    names = [next(listing).name for _ in range(100)]
    deleted, removed, mapped = (open(top / name, "w+b", buffering=0) for name in "abc")
    for file in (deleted, removed, mapped):
        file.write(b"x" * 8192)
    (top / "a").unlink()
    mapping = mmap.mmap(mapped.fileno(), 0)
    mapping[:5] = b"dirty"
    mounts.restart()
    (other / "b").unlink()
    mounts.restart()
    for file in (deleted, removed):
        file.write(b"y")
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(file.fileno(), 9, 8190) == b"xxy"
    mapping.flush()
    assert (other / "c").read_bytes()[:6] == b"dirtyx"
    assert sorted(int(name) for name in names + [entry.name for entry in listing]) == list(range(1500))
    inodes = int(mounts.json("status")["inodes"])
    for file in (mapping, deleted, removed, mapped):
        file.close()
    assert wait_until(lambda: int(mounts.json("status")["inodes"]) == inodes - 2)


def make_inode(path, kind):
    if kind == stat.S_IFDIR:
        path.mkdir()
    elif kind == stat.S_IFLNK:
        path.symlink_to("target")
    elif kind == stat.S_IFREG:
        path.write_text("123456")
    else:
        os.mknod(path, kind | 0o600, os.makedev(1, 3))  # /dev/null, if it is a character device


@pytest.mark.parametrize("remover", ["top", "other"])
@pytest.mark.parametrize("how", ["removed", "replaced"])
def test_a_descriptor_of_any_type_outlives_its_name(mounts, remover, how):
    here, there = (getattr(mounts, side) / (remover + how) for side in ("top", remover))
    here.mkdir()
    opened = {stat.S_IFIFO: os.O_RDWR, stat.S_IFCHR: os.O_RDWR, stat.S_IFDIR: os.O_RDONLY}
    kinds = [*opened, stat.S_IFSOCK, stat.S_IFBLK, stat.S_IFLNK] + [stat.S_IFREG] * (remover == "top")
    fds = {}
    for kind in kinds:
        make_inode(here / str(kind), kind)
        fds[kind] = os.open(here / str(kind), opened.get(kind, os.O_PATH | os.O_NOFOLLOW))
        if how == "replaced":
            make_inode(there / "new", kind)
            (there / "new").replace(there / str(kind))
        else:
            (os.rmdir if kind == stat.S_IFDIR else os.unlink)(there / str(kind))
    for kind in opened:
        os.fchmod(fds[kind], 0o751)
    mounts.restart()
    assert os.readlink("", dir_fd=fds[stat.S_IFLNK]) == "target"
    assert os.listdir(fds[stat.S_IFDIR]) == []
    assert os.write(fds[stat.S_IFIFO], b"x") and os.read(fds[stat.S_IFIFO], 1) == b"x"
    for kind, fd in fds.items():
        found = os.fstat(fd)
        assert (stat.S_IFMT(found.st_mode), found.st_nlink) == (kind, 0) and os.fstatvfs(fd).f_blocks
        assert found.st_size == 6 or kind not in (stat.S_IFLNK, stat.S_IFREG)
        if kind in opened:
            assert (stat.S_IMODE(found.st_mode), os.listxattr(fd)) == (0o751, [])
            os.close(os.open(f"/proc/self/fd/{fd}", opened[kind]))
        os.close(fd)


def test_a_working_directory_outlives_any_number_of_removals(mounts, monkeypatch):
    (work := mounts.top / "work").mkdir()
    monkeypatch.chdir(work)
    for _ in range(1100):
        work.rmdir()
        work.mkdir()
    assert (os.stat(".").st_nlink, os.listdir()) == (0, [])


@pytest.fixture
def remount(mounts, tmp_path, monkeypatch):
    """Runs mount(8) with the helper installed, and with tmp_path/fstab."""
    (tmp_path / "fstab").touch()
    (tmp_path / "sbin").mkdir()
    shutil.copy(ROOT / "scripts/mount.fuse.cairn", tmp_path / "sbin")
    monkeypatch.setenv("CAIRN_MOUNT", str(mounts.binaries / "cairn-mount"))
    monkeypatch.setenv("CAIRN_MOUNT_LOG", str(tmp_path / "log"))
    run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={tmp_path}/sbin:/sbin", "/sbin")
    yield lambda path, options: attempt("mount", "-nT", tmp_path / "fstab", "-o", f"remount,{options}", path)
    run("umount", "--lazy", "/sbin")


@pytest.mark.parametrize("first", ["ro", "rw"])
def test_a_remount_switches_writing_and_access_times_and_outlasts_a_restart(mounts, remount, first):
    path = mounts.mount(first, "-o", f"{first},noexec,strictatime,allow_root,subdir=/v")
    for mode in ("rw", "ro") if first == "ro" else ("ro", "rw"):
        result = remount(path, mode)
        assert (result.returncode, result.stderr) == (0, "")
        for name in (f"{first}{mode}1", f"{first}{mode}2"):
            (mounts.top / name).write_text("x")
            os.utime(mounts.top / name, (1, 1))
            assert (path / name).read_text() == "x" and os.statvfs(path).f_flag & os.ST_NOEXEC
            mounts.cairn("mount", "restart", path)  # which also sends the access time
            assert ((mounts.top / name).stat().st_atime > 1) == (mode == "rw")
            assert (attempt("touch", path / name).returncode == 0) == (mode == "rw")
    mounts.cairn("umount", path)


def test_a_remount_takes_the_fstab_and_refuses_what_it_cannot_do(mounts, remount, tmp_path):
    options = "_netdev,hard,bg,cache=32M,uidmap=0:0:9,noatime,subdir=/v"
    path = mounts.mount("listed", "-o", options)
    (tmp_path / "fstab").write_text(f"{mounts.address('master')} {path} fuse.cairn {options} 0 0\n")
    for option in ("soft", "cache=1G", "uidmap=20:20", "allow_other"):
        result = remount(path, f"ro,{option}")
        assert result.returncode != 0 and f"cannot change the option '{option}'" in result.stderr
    with open(path / "last", "wb", buffering=0) as file:
        file.write(b"buffered")
        assert "is busy" in remount(path, "ro").stderr
    result = remount(path, "ro,cache=32MiB")
    assert (result.returncode, result.stderr) == (0, "") and os.statvfs(path).f_flag & os.ST_RDONLY
    assert (mounts.top / "last").read_bytes() == b"buffered"
    mounts.cairn("umount", path)


def test_what_the_kernel_cached_before_is_recalled_afterwards(mounts):
    top, other = mounts.top / "cached", mounts.other / "cached"
    top.mkdir()
    for name in ("open", "closed", "gone"):
        (top / name).write_text("before")
    with open(top / "open") as file:
        assert (file.read(), (top / "closed").read_text()) == ("before", "before")
        assert not (top / "new").exists()
        mounts.restart()
        for name in ("open", "closed"):
            (other / name).write_text("AFTER!")
        (other / "gone").rename(other / "new")
        assert (os.pread(file.fileno(), 9, 0), (top / "closed").read_text()) == (b"AFTER!", "AFTER!")
    assert (top / "new").exists() and not (top / "gone").exists()


def test_locks_stay_held_and_waits_go_on(mounts):
    top, other = mounts.top, mounts.other
    with open(top / "mine", "w") as mine, open(other / "theirs", "w") as theirs:
        fcntl.lockf(mine, fcntl.LOCK_EX)
        for file in (mine, theirs):
            fcntl.flock(file, fcntl.LOCK_EX)
        mounts.restart()  # while this mount decides the file's locks itself
        paths = top / "theirs", top / "theirs", top / "mine", other / "mine"
        waiters = [subprocess.Popen(["flock", path, "true"]) for path in paths]
        for _ in range(3):
            assert wait_until(lambda: mounts.status()["locks_waited_for"] == 3)
            mounts.restart()
        assert is_locked(other / "mine") and is_locked(other / "mine", fcntl.lockf)
        assert [waiter.poll() for waiter in waiters] == [None] * 4
        waiters[0].terminate()
        assert waiters[0].wait(60) == -signal.SIGTERM
    assert [waiter.wait(60) for waiter in waiters[1:]] == [0] * 3
    assert not is_locked(other / "mine", fcntl.lockf)


def exercise(folders, going):
    """As fsx, through both mounts in turn."""
    rng, model = random.Random(1), bytearray()
    files = [os.open(folder / "fsx", os.O_RDWR | os.O_CREAT) for folder in folders]
    for _ in going:
        fd, at, data = rng.choice(files), rng.randrange(200_000), rng.randbytes(rng.randrange(1, 30_000))
        action = rng.choice(["write", "write", "truncate", "map"])
        if action == "truncate":
            os.ftruncate(fd, at)
            model = model.ljust(at, b"\0")[:at]
        else:
            if action == "map" and at + len(data) <= len(model):
                with mmap.mmap(fd, len(model)) as mapping:
                    mapping[at:at + len(data)] = data
                    mapping.flush()
            else:
                assert os.pwrite(fd, data, at) == len(data)
            model = model.ljust(at, b"\0")
            model[at:at + len(data)] = data
        same = os.pread(rng.choice(files), MIB, 0) == model
        assert same, action


def count_in_sqlite(folders, going):
    databases = [sqlite3.connect(folder / "db", timeout=120, isolation_level=None) for folder in folders]
    databases[0].execute("create table t (n)")
    for number in going:
        databases[number % 2].execute("insert into t values (?)", [number])
        assert databases[number // 2 % 2].execute("select count(*) from t").fetchall() == [(number + 1,)]
    assert databases[0].execute("pragma integrity_check").fetchall() == [("ok",)]


def record(writer, number):
    """Some take several requests."""
    return b"%d %d %b\n" % (writer, number, b"x" * (MIB + 9 if number % 500 == 7 else 50))


def append(folders, going):
    with open(folders[0] / "log", "ab", buffering=0) as file:
        for number in going:
            file.write(record(os.getpid(), number))
            os.stat(folders[1] / "log")


def try_the_lock(folders, going):
    with open(folders[0] / "held", "w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        assert all(is_locked(folders[1] / "held") for _ in going)


def test_restarts_under_load_cause_no_error_gap_or_duplicate(mounts):
    both, stop = [mounts.top, mounts.other], multiprocessing.Event()
    going = itertools.takewhile(lambda _: not stop.wait(0.002), itertools.count())
    jobs = [(job, both) for job in (exercise, count_in_sqlite, append, try_the_lock)] + [(append, both[::-1])]
    workers = [multiprocessing.Process(target=job, args=(folders, going)) for job, folders in jobs]
    for worker in workers:
        worker.start()
    try:
        pauses = sorted(mounts.restart()["paused_ms"] for _ in range(RESTARTS))
    finally:
        stop.set()
        for worker in workers:
            worker.join()
    print(f"pauses: median {pauses[RESTARTS // 2]} ms, longest {pauses[-1]} ms")
    assert [worker.exitcode for worker in workers] == [0] * len(workers)
    counts = {workers[2].pid: itertools.count(), workers[4].pid: itertools.count()}
    for line in (mounts.other / "log").read_bytes().splitlines(keepends=True):
        writer = int(line.split()[0])
        same = line == record(writer, next(counts[writer]))
        assert same, line[:30]
    assert all(next(count) > 0 for count in counts.values())


def test_a_failing_successor_or_an_absent_master_leaves_the_mount_serving(mounts, tmp_path):
    fickle = tmp_path / "fickle"  # passes the rehearsal, and then fails
    fickle.write_text(f'#!/bin/sh\nexec {mounts.binaries}/cairn-mount $(mkdir $0.ran || echo --wrong) "$@"\n')
    fickle.chmod(0o755)
    with open(mounts.top / "kept", "wb", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        for program, reason in (("/bin/true", "cannot take over"), ("/bin/false", "exited with code 1"),
                                (tmp_path / "absent", "No such file"), (fickle, "gave the mount back"),
                                (shutil.copy(fickle, mounts.top), "on the mount itself")):
            file.write(b"x")
            mounts.refuses(reason, "--program", program)
        mounts.kill("master")
        mounts.refuses("goes on as before")
        mounts.cairn("up")
        os.fsync(file.fileno())
        mounts.restart()
        assert is_locked(mounts.other / "kept") and (mounts.other / "kept").read_bytes() == b"xxxxx"


def test_a_program_on_an_overlay_of_the_mount_is_refused(mounts, tmp_path):
    shutil.copy("/bin/true", mounts.top)
    run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={mounts.top}:{mounts.directory}/log", tmp_path)
    try:
        mounts.refuses("may need the mount", "--program", tmp_path / "true")
    finally:
        run("umount", tmp_path)


def test_a_waiting_command_can_be_interrupted(mounts, tmp_path):
    slow = tmp_path / "slow"
    slow.write_text("#!/bin/sh\ntouch $0.runs\nwhile [ -e $0.runs ]; do sleep 0.1; done\n")
    slow.chmod(0o755)
    command = subprocess.Popen([mounts.binaries / "cairn", "mount", "restart", mounts.top.parent,
                                "--program", slow], stderr=subprocess.PIPE)
    assert wait_until((tmp_path / "slow.runs").exists)
    command.terminate()
    assert b"it hung" not in command.communicate()[1]
    (tmp_path / "slow.runs").unlink()
    mounts.restart()


def test_a_failed_write_is_reported_after_the_restart(namespaces, binaries, tmp_path):
    with Mounts.started(tmp_path, binaries, "--master-flag=--write-timeout-ms=2s") as mounts:
        first, second = (os.open(mounts.top / "f", os.O_WRONLY | os.O_CREAT) for _ in range(2))
        os.write(first, b"kept")
        # A child that inherits the descriptor would take its error when it closes it.
        helper = subprocess.Popen(["sh", "-ec", 'read _; "$@" up; "$@" mount restart "$0"', mounts.top.parent,
                                   binaries / "cairn", "--dir", mounts.directory], stdin=subprocess.PIPE)
        mounts.kill("cs1", "cs2")
        os.write(first, b"lost")
        with pytest.raises(OSError):
            os.close(first)
        helper.communicate(b"\n")
        assert helper.returncode == 0
        with pytest.raises(OSError) as error:
            os.close(second)
        assert error.value.errno == errno.EIO


def test_an_upgrade_runs_the_new_file_with_the_same_options_and_survives_a_failover(mounts, tmp_path):
    with Mounts.started(tmp_path, mounts.binaries, "--masters=3") as cluster:
        program = tmp_path / "cairn-mount"
        program.symlink_to(cluster.binaries / "cairn-mount")
        (tmp_path / "m").mkdir()
        leader = cluster.json("status")["master_group"]["leader"]
        run("env", "-C", tmp_path, program, cluster.address(leader), "m", "-o", "hard,subdir=/v",
            "--log-file=log", "--pid-file", tmp_path / "pid", "--metrics-address=127.0.0.1:9431")
        process = f"/proc/{int((tmp_path / 'pid').read_text())}"
        os.replace(shutil.copy(program, tmp_path / "new"), program)
        with open(tmp_path / "m/f", "wb", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            cluster.cairn("mount", "restart", tmp_path / "m")
            cluster.kill(leader)
            for _ in range(3):
                file.write(b"x")
                cluster.cairn("mount", "restart", tmp_path / "m")
            assert is_locked(cluster.top / "f") and (cluster.top / "f").read_bytes() == b"xxx"
        assert os.path.samefile(f"{process}/exe", program)
        descriptors = attempt("ls", "-l", f"{process}/fd").stdout
        assert [descriptors.count(name) for name in ("/log\n", "/dev/fuse", "handover")] == [1, 1, 0]
        assert urllib.request.urlopen("http://127.0.0.1:9431/health").status == 200
        cluster.cairn("umount", tmp_path / "m")
