"""Signals, outages and the end of a process."""

import random
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, wait

import cairn
import pytest
from cluster import wait_until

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
