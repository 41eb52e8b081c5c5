"""Signals, outages and the end of a process."""

import contextlib
import functools
import multiprocessing
import random
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait

import cairn
import pytest
from harness import Cluster, wait_until

ITEMS = 1500


def collect_under_signals(source_of):
    chance, got, interrupts = random.Random(1), [], 0
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    while True:
        items = source_of().follow(0)
        try:
            signal.setitimer(signal.ITIMER_REAL, chance.uniform(1e-6, 1e-2 if interrupts % 20 == 9 else 2e-4))
            for item in items:
                got.append(item)
            signal.setitimer(signal.ITIMER_REAL, 0)
            assert interrupts > 0
            return got
        except KeyboardInterrupt:
            interrupts += 1


def test_each_record_is_delivered_once(servers):
    with cairn.connect() as cluster:
        offsets = cluster.producer("/queue").extend([b"job"] * ITEMS * 10)
        reader = cluster.reader("/queue")
        assert [record.offset for record in collect_under_signals(lambda: reader)] == offsets


def test_a_cursor_saved_after_an_interrupt_passes_no_change(servers):
    servers.cairn("feed", "enable", "/")
    with cairn.connect() as cluster:
        cluster.mkdir("/inbox")
        watches, paths = [cluster.watch("/inbox")], [f"/inbox/{number}" for number in range(ITEMS)]
        for path in paths:
            cluster.mkdir(path)

        def resumed():
            watches.append(cluster.watch("/inbox", since=watches[-1].cursor))
            return watches[-1]

        assert [change.path for change in collect_under_signals(resumed)] == paths


@pytest.mark.parametrize("ending", ["raise KeyboardInterrupt", "raise SystemExit", "1 / 0"])
def test_every_exit_flushes_and_says_goodbye(servers, ending):
    program = f"import cairn; f = cairn.connect(name='ends').open('/left', 'w'); f.write({ending!r}); "
    subprocess.run([sys.executable, "-c", program + ending])
    assert wait_until(lambda: "ends" not in servers.cairn("session", "list"), 20)
    assert servers.cairn("cat", "/left") == ending


def test_a_follower_waits_for_the_chunkservers(servers):
    with cairn.connect() as cluster:
        cluster.producer("/long").extend([b"x" * 1000] * 12000)
    with cairn.connect(data_timeout=1) as cluster:
        reader = cluster.reader("/long")
        servers.kill("cs1", "cs2", "cs3")
        follower = ThreadPoolExecutor().submit(lambda: {reader.next(120).offset for _ in range(12000)})
        wait([follower], 4)
        servers.cairn("up")
        assert len(follower.result()) == 12000


def under_signals(step, finished, longest_s):
    chance, interrupts = random.Random(2), 0
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    while not finished():
        try:
            signal.setitimer(signal.ITIMER_REAL, chance.uniform(1e-6, longest_s))
            while not finished():
                step()
            signal.setitimer(signal.ITIMER_REAL, 0)
        except KeyboardInterrupt:
            interrupts += 1
    assert interrupts > 0


@pytest.fixture
def patient(monkeypatch):
    """On a busy machine, a healthy call can outlast the usual grace."""
    monkeypatch.setattr("cairn._interrupts._GRACE_S", 60)


def test_a_producer_knows_what_an_interrupted_append_stored(servers, patient):
    with cairn.connect() as cluster, cluster.producer("/counted") as producer:
        under_signals(lambda: producer.append(b"%d" % producer.appended),
                      lambda: producer.appended == 500, 2e-3)
        assert [int(record.data) for record in cluster.reader("/counted")] == list(range(500))


@pytest.mark.parametrize("mode", ["w", "a"])
def test_an_interrupted_flush_writes_each_line_once(servers, patient, mode):
    lines, chance = [f"line {number}\n" for number in range(400)], random.Random(3)
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    with cairn.connect() as cluster:
        with cluster.open(f"/lines-{mode}", mode) as file:
            for line in lines:
                file.write(line)
                with contextlib.suppress(KeyboardInterrupt):
                    signal.setitimer(signal.ITIMER_REAL, chance.uniform(1e-6, 3e-4))
                    file.flush()
                    signal.setitimer(signal.ITIMER_REAL, 0)
        assert cluster.read(f"/lines-{mode}").decode() == "".join(lines)


def test_a_handler_that_returns_disturbs_no_call_and_may_use_the_connection(servers):
    with cairn.connect() as cluster:
        handled = []

        def handler(*_):
            cluster.mkdir(f"/handled-{len(handled)}")
            handled.append(True)
            signal.setitimer(signal.ITIMER_REAL, 1e-3 if len(handled) < 50 else 0)

        signal.signal(signal.SIGALRM, handler)
        handler()
        while len(handled) < 50:
            cluster.write("/once", b"x", exclusive=True)
            cluster.unlink("/once")
        assert cluster.exists("/handled-49")


def blocking_calls(cluster, folder):
    """Those that need chunkservers, and those that need only a master."""
    file, new, log = f"{folder}/file", f"{folder}/new", f"{folder}/log"
    with cairn.connect() as other:
        other.mkdir(folder)
        for name in ("file", "doomed"):
            other.write(f"{folder}/{name}", b"x" * 100)
        for name in ("log", "appended", "sealed"):
            other.producer(f"{folder}/{name}").append(b"x")
    source, target = cluster.open_raw(file, quorum=True), cluster.open_raw(f"{folder}/target", "wb")
    producer, reader = cluster.producer(f"{folder}/appended"), cluster.reader(log, cairn.END)
    watch = cluster.watch(file)
    data = [lambda: source.pread(10, 0), lambda: (target.write(b"x"), target.flush()),
            lambda: (target.write(b"x"), target.fsync()), lambda: producer.append(b"x"), reader.next,
            lambda: list(watch.follow()), lambda: cluster.write(new, b"x"),
            lambda: cluster.swap(f"{new}2", cairn.ABSENT, b"x"), lambda: cluster.copy(file, f"{new}3"),
            lambda: cluster.unlink(f"{folder}/doomed"), lambda: cluster.seal(f"{folder}/sealed")]
    of_paths = [cluster.stat, cluster.listdir, cluster.mkdir, cluster.rmdir, cluster.readlink, cluster.utime,
                cluster.open, cluster.read, cluster.locate, cluster.producer, cluster.reader, cluster.get,
                cluster.version_of, cluster.watch, cluster.queue_status]
    names = [functools.partial(call, new) for call in of_paths]
    names += [lambda: cluster.rename(new, file), lambda: cluster.symlink("a", new), source.stat,
              target.truncate, lambda: cluster.chmod(file, 0o600), lambda: cluster.consumer(log, "c"),
              lambda: cluster.trim(log, keep_bytes=0), lambda: cairn.connect(connect_timeout=3600)]
    return data, names


@pytest.mark.parametrize("frozen", [["cs1", "cs2", "cs3"], ["master"]], ids=["chunkservers", "master"])
def test_a_signal_ends_every_call_in_an_outage(servers, frozen):
    servers.cairn("feed", "enable", "/")
    servers.wait_healthy()
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    chance = random.Random(4)
    with cairn.connect(request_timeout=3600, data_timeout=3600) as cluster:
        data, names = blocking_calls(cluster, f"/without-{frozen[0]}")
        with servers.paused(*frozen):
            # A mkdir needs the master at once; the others do when the brief leases have run out.
            for call in [names[2]] * 6 + names + data if frozen == ["master"] else data:
                with pytest.raises(KeyboardInterrupt):
                    signal.setitimer(signal.ITIMER_REAL, chance.uniform(0.001, 0.2))
                    with contextlib.suppress(OSError):
                        call()
                    signal.pause()
        servers.wait_healthy()
        cluster.write("/afterwards", b"works")
        assert cluster.read("/afterwards") == b"works"


def test_closing_after_ctrl_c_does_not_wait_out_an_outage(servers, monkeypatch):
    monkeypatch.setattr("cairn._interrupts._CLEANUP_S", 0.5)
    with cairn.connect(request_timeout=3600, data_timeout=3600) as cluster:
        try:
            with pytest.raises(KeyboardInterrupt), cluster.open("/unwound", "w") as file:
                servers.freeze("cs1", "cs2")
                file.write("x")
                raise KeyboardInterrupt
        finally:
            servers.thaw("cs1", "cs2")
        assert file.closed


def use_file(job):
    global kept
    kept, (path, content) = cairn.connect(name="worker"), job
    return kept.write(path, content) if content else kept.read(path)


def test_killed_workers_hold_nobody_up_for_a_term(servers):
    with cairn.connect(request_timeout=20) as cluster:  # the term is 60 s
        cluster.mkdir("/pool")
        cluster.write("/pool/input", b"x")
        with multiprocessing.get_context("fork").Pool(4) as pool:
            pool.map(use_file, [("/pool/input", b"")] * 4 + [(f"/pool/{n}", b"output") for n in range(4)])
        cluster.mkdir("/beside-the-pool")
        cluster.write("/pool/input", b"y")
        assert [cluster.read(f"/pool/{n}") for n in range(4)] == [b"output"] * 4


@pytest.mark.parametrize("idle_s, pause_s", [(0, 1.8), (0.5, 1.5), (0.5, 3)])
def test_work_under_leases_outlasts_a_pause_of_the_master(servers, tmp_path, idle_s, pause_s):
    def repeat(call):
        while time.monotonic() < end:
            call()
            time.sleep(0.02)

    with cairn.connect(request_timeout=1) as cluster, ThreadPoolExecutor(9) as pool:
        cluster.makedirs(tmp_path)
        old, new, log = (tmp_path / name for name in ("old", "new", "log"))
        cluster.write(old, b"x" * 100_000)
        source, target, producer = cluster.open_raw(old), cluster.open(new, "wb"), cluster.producer(log)
        calls = [lambda: source.read(1), lambda: (target.write(b"x"), target.flush()),
                 lambda: cluster.stat(old), lambda: cluster.read(old), lambda: cluster.scandir(tmp_path),
                 lambda: cluster.chmod(new, 0o600), lambda: cluster.exists(tmp_path / "none"),
                 lambda: producer.append(b"x")]
        for call in calls:
            call()
        time.sleep(idle_s)
        servers.freeze("master")
        end = time.monotonic() + pause_s
        running = [pool.submit(repeat, call) for call in calls]
        time.sleep(pause_s)
        servers.thaw("master")
        assert [each.exception() for each in running] == [None] * len(calls)


def test_the_goodbye_finds_the_next_leader(servers, binaries, tmp_path):
    group = Cluster(tmp_path / "group", binaries)
    group.cairn("up", "--no-mount", "--masters", "3", "--master-flag=--session-lease-ms=60000")
    try:
        cluster = cairn.connect(group.masters(), name="leaving")
        cluster.mkdir("/before")
        group.kill(group.json("status", "--master", group.masters())["master_group"]["leader"])
        cluster.close()
        with cairn.connect(group.masters(), request_timeout=20) as other:
            other.mkdir("/after")
    finally:
        group.cairn("down", "--force")
