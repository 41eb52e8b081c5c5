#!/usr/bin/python3
"""The data path of tenants, who need a capability for each chunk, while keys, members and masters change."""

import json
import multiprocessing
import os
import random
import subprocess
from contextlib import contextmanager

from harness import MIB, main, metric_values, require, run, wait_until
from harness.data_wire import DataLink, capabilities, listed, numbers, read_request
from harness.wire import Session

BLOB = random.Random(1).randbytes(3 * MIB + 777)
# Routed to this test's own loopback but not its address, so clients take the servers for remote and relay.
HOST = "192.0.2.1"
servers, identities, mounts = {}, {}, {}


def start_server(cluster, number):
    with open(cluster.directory / "log" / f"server{number}", "a") as log:
        servers[number] = subprocess.Popen(
            [cluster.binaries / "cairn-chunkserver", "--master", cluster.masters(),
             "--data", cluster.scratch / f"server{number}", "--listen", f"{HOST}:{9500 + number}",
             "--metrics-address", f"127.0.0.1:{9600 + number}"], stdout=log, stderr=log)


def metric(name):
    """Summed over the chunkservers."""
    return sum(metric_values(f"127.0.0.1:{9600 + number}")[f"cairn_chunkserver_{name}"] for number in servers)


def wait_for_servers(cluster):
    require(wait_until(lambda: sum(s["state"] == "up" for s in cluster.json("status")["servers"]) == 4),
            "a server is down")


def mount_log(cluster):
    return (cluster.directory / "log/writer").read_text()


def require_same(name, content):
    require((mounts["reader"] / name).read_bytes() == content, f"{name} differs on the other mount")


@contextmanager
def load(name):
    """Streams, small files and syncs on one mount, verified on the other."""
    # Not threads: every command that the test starts would close their files, and wait for a flush.
    processes = multiprocessing.get_context("fork")
    stop = processes.Event()

    def stream():
        written = bytearray()
        with open(mounts["writer"] / name, "wb", buffering=0) as file:
            while not stop.wait(0.02):
                piece = BLOB[len(written) % MIB:][:100_000]
                file.write(piece)
                written += piece
                if len(written) % 3 == 0:
                    os.fsync(file.fileno())
        require_same(name, written)

    def small_files():
        count = 0
        while not stop.wait(0.02):
            count += 1
            (mounts["writer"] / f"{name}{count}").write_bytes(BLOB[:count * 99])
        for each in range(1, count + 1):  # earlier, this would take leases from a suspended writer
            require_same(f"{name}{each}", BLOB[:each * 99])

    def reads():
        with open(mounts["reader"] / "blob", "rb", buffering=0) as file:
            while not stop.wait(0.02):
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                at = random.randrange(len(BLOB))
                require(os.pread(file.fileno(), 999, at) == BLOB[at:at + 999], f"wrong bytes at {at}")

    jobs = [processes.Process(target=work) for work in (stream, small_files, reads)]
    for job in jobs:
        job.start()
    try:
        require(wait_until((mounts["writer"] / f"{name}3").exists), "the load does not start")
        yield
    finally:
        stop.set()
    for job in jobs:
        job.join()
        require(job.exitcode == 0, "the load failed")


@contextmanager
def old_capability(cluster, identity):
    """Yields a function that shows the same capability again, and returns the answer's code."""
    with Session(cluster.masters(), identity) as session:
        layout = session.resolve("/a/blob").layout[0]
        shown = capabilities(session, layout.chunk)
        address = next(s.address for s in session.hello.servers if s.server == layout.carriers[0])
    with DataLink(address, identity) as link:
        def use(kind="kRead"):
            meta = read_request(layout) if kind == "kRead" else listed(numbers(layout.chunk))
            if kind == "kMutate":  # an empty write that continues an epoch
                meta = numbers(layout.chunk, layout.sealed.epoch, 2) + b"\0\1" + numbers(0, 0) + listed()
            return link.ask(kind, meta, shown=shown).code

        require(use() == "ok", "a fresh capability is refused")
        yield use


def start(cluster):
    run("ip", "route", "add", "local", HOST, "dev", "lo")
    cluster.cairn("up", "--no-mount", "--only", "master", "--master-flag=--session-lease-ms=3000")
    for number in range(4):
        start_server(cluster, number)
    wait_for_servers(cluster)
    cluster.cairn("volume", "create", "a")
    cluster.cairn("policy", "set", "/a", "chunk_bytes=1MiB")
    for name, volume in (("writer", "a"), ("reader", "a:ro")):
        identities[name] = cluster.join(name, "host", "--volume", volume)
        mounts[name] = cluster.mount(name, "-o", f"identity={identities[name]}") / "a"


def relays_copies_and_holes_need_no_second_try(cluster):
    here = mounts["writer"]
    (here / "blob").write_bytes(BLOB)
    require_same("blob", BLOB)
    with open(here / "blob", "rb") as source, open(here / "copy", "wb") as copy:
        while os.copy_file_range(source.fileno(), copy.fileno(), len(BLOB)):
            pass
    require_same("copy", BLOB)
    with open(here / "copy", "r+b") as file:
        file.truncate(4096)
        os.pwrite(file.fileno(), b"end", MIB // 2)
        os.fsync(file.fileno())
    require_same("copy", BLOB[:4096].ljust(MIB // 2, b"\0") + b"end")
    with open(mounts["reader"] / "copy", "rb") as file:
        require(os.lseek(file.fileno(), 0, os.SEEK_HOLE) == 4096, "the hole is not found")
    require(metric("relayed_bytes_total") > 0, "nothing was relayed")
    require(metric('request_bytes_total{request="mutate_staged"}') > 0, "the servers copied nothing")
    for reason in ("denied", "expired"):
        require(metric(f'refused_requests_total{{reason="{reason}"}}') == 0, f"a request was {reason}")


def rotation_costs_no_replica_even_of_a_suspended_mount(cluster):
    status = json.loads(run(cluster.binaries / "cairn", "mount", "status", mounts["writer"].parent, "--json"))
    pid = status[0]["pid"]
    with load("rotated"), old_capability(cluster, identities["reader"]) as use:
        for _ in range(3):
            cluster.cairn("security", "rotate-keys")
        require(wait_until(lambda: use() == "capability_expired", 30), "the old key lives on")
        with old_capability(cluster, identities["reader"]) as use:
            cluster.freeze(pid)
            cluster.cairn("security", "rotate-keys")
            expired = wait_until(lambda: use() == "capability_expired", 30)
            cluster.thaw(pid)
        require(expired, "the old key lives on")
        (mounts["writer"] / "resumed").write_bytes(BLOB)
    require_same("resumed", BLOB)
    require("access token" not in mount_log(cluster), "the writer noticed a rotation")
    require(metric('refused_requests_total{reason="denied"}') == 0, "a request was denied")


def a_withdrawn_grant_ends_at_the_chunkserver(cluster):
    guest = cluster.join("guest", "host", "--volume", "a")
    with old_capability(cluster, guest) as use:
        cluster.cairn("volume", "grant", "a", "guest", "--revoke")
        require(wait_until(lambda: use() == "capability_expired", 30), "the capability outlives its grant")


def without_a_master_reads_and_writes_end_but_syncs_go_on(cluster):
    with load("restarted"), old_capability(cluster, identities["reader"]) as use:
        cluster.kill("master")
        require(wait_until(lambda: use() == "unavailable", 30), "a server without a master serves for ever")
        require(use("kFlush") == "ok", "a sync is refused")
        require(use("kMutate") == "capability_expired", "a write is judged by rules that may be stale")
        cluster.cairn("up", "--only", "master")
        require(wait_until(lambda: use() == "ok", 30), "the key did not survive the restart")
    wait_for_servers(cluster)


def a_writer_follows_a_reconfiguration(cluster):
    (mounts["writer"] / "strict").mkdir()
    cluster.cairn("policy", "set", "/a/strict", "write_quorum=3,chunk_bytes=64MiB")
    seen = len(mount_log(cluster))
    with load("strict/file"):
        for number in list(servers):  # one of the first two is a member
            servers[number].kill()
            servers[number].wait()
            if wait_until(lambda: "goes on in epoch" in mount_log(cluster)[seen:], 5):
                break
            start_server(cluster, number)
            wait_for_servers(cluster)
    require("goes on in epoch" in mount_log(cluster)[seen:], "no chunk was reconfigured")


if __name__ == "__main__":
    main(start, relays_copies_and_holes_need_no_second_try,
         rotation_costs_no_replica_even_of_a_suspended_mount,
         a_withdrawn_grant_ends_at_the_chunkserver, without_a_master_reads_and_writes_end_but_syncs_go_on,
         a_writer_follows_a_reconfiguration)
