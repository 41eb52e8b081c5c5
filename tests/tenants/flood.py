#!/usr/bin/python3
"""The measurement behind bench/tenants. Usage: flood.py FOLDER-OF-PROGRAMS [OPTIONS OF `cairn up`]

One tenant works through a mount, alone and then beside another whose sessions send without waiting.
"""

import contextlib
import io
import itertools
import multiprocessing
import ssl
import statistics
import sys
import time
from types import SimpleNamespace

from harness import main, require
from harness.wire import Ended, Link, Session, pb

SESSIONS = 16
REQUESTS = 30_000  # of each session; more than it gets through
RENEW_EVERY = 200
SECONDS = 1
RUNS = 3
RENAME_EXCHANGE = 2
NAMES = map(str, itertools.count())


def connect(cluster):
    for address in cluster.addresses("master").values():
        with contextlib.suppress(Ended):
            return Session(address, cluster.scratch / "identity-noisy")
    raise AssertionError("no master leads")


def encode(cluster, **request):
    """Done in advance, so that flooding takes little CPU from the master."""
    with connect(cluster) as session:
        require(not session.ok(**request).leases, "the flood would wait for its own leases")
    frames = io.BytesIO()
    recorder = Link.__new__(Link)
    recorder.socket = SimpleNamespace(sendall=frames.write)
    for number in range(1, REQUESTS):
        recorder.send(pb.ClientMessage(request=dict(number=number, acked_through=number - 1, **request)))
        if number % RENEW_EVERY == 0:
            recorder.send(pb.ClientMessage(renew={}))
    return frames.getbuffer()


def flood(cluster, frames, started):
    sent = {connect(cluster).socket: 0 for _ in range(SESSIONS)}
    while True:
        for link in sent:
            link.setblocking(False)
            with contextlib.suppress(ssl.SSLWantWriteError):
                while sent[link] < len(frames):
                    sent[link] += link.send(frames[sent[link]:sent[link] + 16384])
            with contextlib.suppress(ssl.SSLWantReadError):
                while True:
                    require(link.recv(16384), "the master ended a session")
        started.set()
        time.sleep(0.02)


def rate(work):
    count, start = 0, time.monotonic()
    while time.monotonic() - start < SECONDS:
        work()
        count += 1
    return count / (time.monotonic() - start)


def served(cluster):
    return int(cluster.json("volume", "list", "noisy")["volumes"][0]["requests"])


def compare(cluster, work, frames):
    alone = rate(work)
    started = multiprocessing.Event()
    flooder = multiprocessing.Process(target=flood, args=(cluster, frames, started), daemon=True)
    flooder.start()
    require(started.wait(60), "the flood did not start")
    before, start = served(cluster), time.monotonic()
    beside = rate(work)
    after = served(cluster)
    flood_rate = (after - before) / (time.monotonic() - start)
    require(flooder.is_alive() and served(cluster) > after, "the flood ended early")
    flooder.terminate()
    flooder.join()
    while after != (after := served(cluster)):
        time.sleep(0.2)
    return alone, beside, beside / alone, flood_rate


def measure(cluster):
    cluster.cairn("up", "--no-mount", *sys.argv[2:])
    for name in ("noisy", "quiet"):
        cluster.cairn("volume", "create", name)
        identity = cluster.join(name, "host", "--volume", name)
    quiet = cluster.mount("mnt", "--identity", identity) / "quiet"
    noisy = int(cluster.json("volume", "list", "noisy")["volumes"][0]["id"])
    with connect(cluster) as session:
        for name in (b"a", b"b"):
            session.ok(mkdir=dict(parent=noisy, name=name, mode=0o755))
    exchange = dict(parent=noisy, name=b"a", new_parent=noisy, new_name=b"b", flags=RENAME_EXCHANGE)
    # Neither brings a lease: these sessions answer no recalls.
    floods = {"stat": encode(cluster, get_attr={"inode": noisy}),
              "rename": encode(cluster, rename=exchange)}
    works = {"mkdir": lambda: (quiet / next(NAMES)).mkdir(),
             "4 KiB file": lambda: (quiet / next(NAMES)).write_bytes(b"x" * 4096)}
    print(f"{'work':12}{'flood':8}{'alone/s':>9}{'beside/s':>10}{'kept':>7}{'flood/s':>10}")
    for work, kind in itertools.product(works, floods):
        runs = [compare(cluster, works[work], floods[kind]) for _ in range(RUNS)]
        alone, beside, kept, flood_rate = map(statistics.median, zip(*runs))
        print(f"{work:12}{kind:8}{alone:9.0f}{beside:10.0f}{kept:7.0%}{flood_rate:10.0f}", flush=True)


if __name__ == "__main__":
    main(measure)
