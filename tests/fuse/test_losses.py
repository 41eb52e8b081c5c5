"""Which calls of which processes fail after a mount has lost buffered data, with a real kernel in between."""

import contextlib
import mmap
import multiprocessing
import os
import subprocess
import time

import pytest
from harness import MIB, VolumeCluster, attempt, error_of, run

SERVERS = ("cs1", "cs2", "cs3")


class Losing(VolumeCluster):
    def open(self, name, flags=0):
        """The mount has the file's write lease afterwards."""
        descriptor = os.open(self.top / name, os.O_RDWR | os.O_CREAT | flags)
        os.write(descriptor, b"first\n")
        os.fsync(descriptor)
        return descriptor

    @contextlib.contextmanager
    def losing(self, *names):
        """Loses what is written to these files meanwhile."""
        self.kill(*SERVERS)
        yield
        with self.paused("mount"):
            for server in SERVERS:
                self.elsewhere.apply(run, self.command("up", "--only", server))
            for name in names:
                self.elsewhere.apply(run, self.command("cat", f"/v/{name}"))
        for name in names:
            (self.top / name).read_bytes()  # takes the next lease, so the mount has noticed the loss
        time.sleep(0.02)  # the kernel dates processes to 10 ms

    def lost(self, *names, flags=0):
        descriptors = [self.open(name, flags) for name in names]
        with self.losing(*names):
            for descriptor in descriptors:
                os.write(descriptor, b"lost\n")
        return descriptors

    def syncs(self, name):
        return attempt("sync", self.top / name).returncode == 0


@pytest.fixture(scope="module")
def cluster(namespaces, binaries, tmp_path_factory):
    folder = tmp_path_factory.mktemp("losses")
    with (Losing.started(folder, binaries, "--master-flag=--session-lease-ms=2s") as made,
          multiprocessing.get_context("fork").Pool(1) as elsewhere):
        made.elsewhere = elsewhere  # a later child would wait for the paused mount as it closes its files
        yield made


def fails(call, *arguments):
    error = error_of(call, *arguments)
    assert error in (None, "EIO")
    return error is not None


def waiting_child(call, descriptor):
    """Returns a function that lets the child make the call, and says whether it failed."""
    wait, go = os.pipe()
    child = os.fork()
    if child == 0:
        os.read(wait, 1)
        os._exit(error_of(call, descriptor) is not None)

    def failed():
        os.write(go, b"x")
        return os.waitpid(child, 0)[1] != 0
    return failed


def test_a_write_takes_the_report_of_neither_fsync_nor_close(cluster):
    synced, closed, logged = cluster.lost("synced", "closed", "logged")
    for descriptor in (synced, closed, logged):
        assert [fails(os.write, descriptor, b"x") for _ in range(2)] == [True, False]
    assert [fails(os.fsync, synced) for _ in range(2)] == [True, False]
    assert not fails(os.close, synced)
    assert fails(os.close, closed)
    assert fails(os.close, logged)
    assert cluster.read("logged") == b"first\n\0\0\0\0\0x"
    assert cluster.syncs("synced") and cluster.syncs("closed")


def test_a_process_that_starts_later_neither_fails_nor_takes_a_report(cluster):
    log, = cluster.lost("log")
    subprocess.run(["cat", os.devnull], stdout=log, check=True)  # checks its close
    subprocess.run(["true"], close_fds=False, check=True)  # exec closes the descriptor
    assert not waiting_child(os.close, log)()
    assert fails(os.write, log, b"x")
    assert fails(os.close, log)


def test_each_process_that_was_running_is_told(cluster):
    shared = cluster.open("shared")
    children = [waiting_child(call, shared) for call in (os.close, os.fsync, os.fsync, os.close)]
    with cluster.losing("shared"):
        os.write(shared, b"lost\n")
    assert [failed() for failed in children] == [True] * 4
    assert fails(os.close, shared)


def test_a_close_that_nobody_sees_takes_no_report(cluster):
    file, = cluster.lost("redirected")
    with open(os.devnull) as null:
        os.close(os.dup2(null.fileno(), os.dup(file)))
    mmap.mmap(file, 0).close()  # Python ignores the close of the descriptor that it has duplicated
    assert fails(os.close, file)


def test_a_later_fsync_reports_what_the_exit_of_a_writer_has_dropped(cluster):
    descriptors = cluster.lost("exited", "rewritten")
    last = subprocess.Popen(["sleep", "600"], pass_fds=descriptors)
    with open(os.devnull) as null:
        for descriptor in descriptors:
            os.close(os.dup2(null.fileno(), descriptor))
    last.kill()
    last.wait()
    (cluster.top / "rewritten").write_bytes(b"whole\n")
    assert [cluster.syncs(name) for name in ("exited", "exited", "rewritten")] == [False, True, True]


def test_bash_still_undoes_redirections(cluster):
    log = cluster.open("bash.log", os.O_APPEND)
    report = cluster.scratch / "report"
    script = 'read; echo lost || echo lost; echo data >"$1" 2>&1; echo later'
    with subprocess.Popen(["bash", "-c", script, "bash", report], stdin=subprocess.PIPE, stdout=log,
                          stderr=log) as shell:
        with cluster.losing("bash.log"):
            os.write(log, b"lost\n")
        shell.communicate(b"\n")
    assert report.read_text() == "data\n"
    assert cluster.read("bash.log").endswith(b"later\n")
    assert fails(os.close, log)


def test_a_command_fails_if_its_output_is_lost(cluster):
    output = cluster.open("output")
    copy = cluster.command("cp", "-q", "-", "cairn:/v/input")
    with subprocess.Popen(copy, stdin=subprocess.PIPE, stdout=output, stderr=subprocess.PIPE) as command:
        with cluster.losing("output"):
            os.write(output, b"lost\n")
        assert b"the output could not be written" in command.communicate()[1]
    assert command.returncode == 1 and fails(os.close, output)


def test_a_synchronous_logger_fails_once(cluster):
    buffered, log = cluster.open("journal"), cluster.open("journal", os.O_SYNC)
    with cluster.losing("journal"):
        os.write(buffered, b"lost\n")
    assert [fails(os.write, log, b"x") for _ in range(3)] == [True, False, False]
    assert fails(os.close, buffered) and fails(os.close, log)


@pytest.mark.parametrize("size", [4096, MIB])  # the kernel copies a small file itself
def test_copies_take_no_report(cluster, size):
    cluster.store(f"source{size}", size=size)
    copied, sent = cluster.lost(f"copied{size}", f"sent{size}")
    with open(cluster.top / f"source{size}") as source:
        copy = (os.copy_file_range, source.fileno(), copied, size, 0)
        for call in (copy, (os.sendfile, sent, source.fileno(), 0, size)):
            assert [fails(*call) for _ in range(2)] == [True, False]
    assert fails(os.fsync, copied) and not fails(os.close, copied)
    assert fails(os.close, sent)


def test_mapped_pages_are_not_refused_for_an_earlier_loss(cluster):
    file, = cluster.lost("mapped")
    with mmap.mmap(file, 0) as mapping:
        mapping[:5] = b"FIRST"
        assert [fails(mapping.flush) for _ in range(2)] == [True, False]
    assert not fails(os.close, file)
    assert cluster.read("mapped") == b"FIRST\n"


def test_a_child_does_not_take_the_report_of_refused_pages(cluster):
    (cluster.top / "small").mkdir()
    cluster.cairn("quota", "set", "/v/small", "--bytes", "1M")
    file = cluster.open("small/sparse")
    os.ftruncate(file, 16 * MIB)
    with mmap.mmap(file, 0) as mapping:
        mapping.write(b"x" * 16 * MIB)
    subprocess.run(["true"], check=True)
    assert fails(os.close, file)


def test_reports_outlive_a_restart_of_the_mount(cluster):
    untold, written, synced = cluster.lost("untold", "written", "told")
    assert fails(os.write, written, b"x") and fails(os.fsync, synced)
    for _ in range(2):
        cluster.cairn("mount", "restart", cluster.top.parent)
    files = (untold, written, synced)
    assert not any(waiting_child(os.close, file)() for file in files)
    assert [fails(os.write, file, b"x") for file in files] == [True, False, False]
    assert [fails(os.close, file) for file in files] == [True, True, False]
