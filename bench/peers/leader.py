"""Measures the leader of three masters, with TLS.

crowd  mock chunkservers and sessions: CPU per create, restarts of servers, the lease budget, a handover
etcd   cold stat alone and beside a creating client, while each request to etcd takes 5 ms longer
"""
# mypy: allow-untyped-calls

import argparse
import contextlib
import multiprocessing
import resource
import socket
import statistics
import subprocess
import threading
import time
from pathlib import Path

from creates import create_files, fill_directories
from harness import MIB, bench, cpu_seconds, memory_bytes, scratch_directory
from harness.commands import BUILT
from remote_masters import ETCD_PORTS, MASTERS, RemoteThreeMasters
from systems import set_up_network, wait_for

CREATES = 10_000
ETCD_DELAY_S = 0.005


class Crowd:
    def __init__(self, cairn: RemoteThreeMasters) -> None:
        cairn.master_flags = ["--max-sessions-per-host=10000", "--address-probe-ms=0",
                              "--repair-grace-ms=1h"]  # the mocks have no data plane
        cairn.start_masters()
        for role in ("host", "chunkserver"):
            cairn.join_as(role, cairn.work / role)
        self.cairn = cairn
        self.leader = cairn.ask("master", "list")["leader"]
        self.peers = subprocess.Popen([BUILT / "mock_peers", cairn.work, *cairn.master.split(",")], text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.tell("leader", MASTERS.index(self.leader))

    def tell(self, word: str, number: int) -> int:
        assert self.peers.stdout
        print(word, number, file=self.peers.stdin, flush=True)
        return int(self.peers.stdout.readline())

    def long_rounds(self) -> float:
        found, name = self.cairn.metrics(self.leader), "cairn_master_round_seconds"
        within = [count for series, count in found.items()
                  if series.startswith(f"{name}_bucket") and float(series.split('"')[1]) <= 0.1]
        return found.get(f"{name}_count", 0) - max(within, default=0)

    def step(self, title: str, word: str, number: int, rest_s: float = 0) -> tuple[float, float]:
        """Returns the seconds that it took, and those of the leader's CPU."""
        pid, rounds = self.cairn.parts[self.leader].pid, self.long_rounds()
        began, before = time.monotonic(), cpu_seconds(pid)
        lapses = self.tell(word, number)
        time.sleep(rest_s)
        took, used = time.monotonic() - began, cpu_seconds(pid) - before
        status = self.cairn.ask("status")
        print(f"{title:42} {took:5.1f} s, CPU {used:5.2f} s, peak {memory_bytes(pid) / MIB:4.0f} MiB, "
              f"{self.long_rounds() - rounds:.0f} rounds over 100 ms, {status.get('read_leases')} leases, "
              f"{lapses} lapses, epoch {status['master_group']['epoch']}", flush=True)
        return took, used

    def create(self) -> None:
        idle_s, idle_cpu = self.step("idle", "create", 0, 4)
        took, used = self.step(f"{CREATES} creates", "create", CREATES)
        print(f"  CPU per create: {used / CREATES * 1e6:.0f} µs; "
              f"less the idle load, {(used - took * idle_cpu / idle_s) / CREATES * 1e6:.0f} µs", flush=True)


def crowd(cairn: RemoteThreeMasters, arguments: argparse.Namespace) -> None:
    peers = Crowd(cairn)
    peers.tell("sessions", 1)
    for servers in (5, arguments.servers):
        peers.step(f"{servers} servers", "servers", servers, 3)
        peers.create()
    peers.step(f"{arguments.sessions} sessions", "sessions", arguments.sessions, 3)
    peers.create()
    peers.step(f"{arguments.servers // 10} servers restart", "restart", arguments.servers // 10, 2)
    peers.tell("list", 1)
    peers.step("a change to a directory that all cache", "create", 1)
    peers.step(f"each session asks for {arguments.leases} leases", "list", arguments.leases, 2)
    peers.leader = next(name for name in MASTERS if name != peers.leader)
    peers.tell("leader", MASTERS.index(peers.leader))
    with subprocess.Popen([cairn.binary, "master", "handover", peers.leader, "--master", cairn.master]):
        wait_for("the handover", lambda: "master.elected" in (cairn.work / f"{peers.leader}.log").read_text())
        peers.step("all return after a handover", "create", 0)


def forward(source: socket.socket, target: socket.socket, delay_s: float) -> None:
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with contextlib.suppress(OSError):
        while source.recv(1, socket.MSG_PEEK):
            time.sleep(delay_s)
            target.sendall(source.recv(1 << 20))
        target.shutdown(socket.SHUT_RDWR)


def delay_requests(port: int) -> None:
    with socket.create_server(("127.0.0.1", port + 20)) as listener:
        while True:
            with contextlib.suppress(ConnectionError):
                near, far = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                threading.Thread(target=forward, args=(near, far, ETCD_DELAY_S)).start()
                threading.Thread(target=forward, args=(far, near, 0)).start()


def etcd(cairn: RemoteThreeMasters, _: argparse.Namespace) -> None:
    for port in ETCD_PORTS:
        multiprocessing.Process(target=delay_requests, args=(port,), daemon=True).start()
    cairn.etcd_ports = [port + 20 for port in ETCD_PORTS]
    cairn.start()
    cairn.mount_at(cairn.work / "other")
    create_files(cairn.mount_point / "tree", 4000, 0, 32)
    paths = sorted(cairn.mount_point.glob("tree/*/*/*"))

    def rate() -> float:
        cairn.remount()
        began = time.monotonic()
        for path in paths:
            path.stat()
        return len(paths) / (time.monotonic() - began)

    ratios = []
    for number in range(7):
        alone = rate()
        folder = cairn.work / f"other/{number}"
        creator = multiprocessing.Process(target=fill_directories, args=(folder, 10**6, 4096))
        creator.start()
        ratios.append(rate() / alone)
        creator.kill()
        print(f"cold stat: {alone:.0f}/s alone, {ratios[-1]:.2f} of that beside a creator", flush=True)
        time.sleep(2)
    print(f"median: {statistics.median(ratios):.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/leader", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("crowd", "etcd"))
    parser.add_argument("--servers", type=int, default=500)
    parser.add_argument("--sessions", type=int, default=5000)
    parser.add_argument("--leases", type=int, default=500, help="that each session asks for; at most 4096")
    parser.add_argument("--bin", type=Path, help="the programs; if given, nothing is built")
    arguments = parser.parse_args()
    binaries = bench.begin(arguments.bin, "mock_peers")
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    set_up_network()
    with scratch_directory("/var/tmp") as work:
        cairn = RemoteThreeMasters(work, binaries)
        try:
            {"crowd": crowd, "etcd": etcd}[arguments.what](cairn, arguments)
        except BaseException:
            subprocess.run(["tail", "-n", "10", *cairn.work.glob("master*.log")])
            raise
        finally:
            for process in cairn.daemons:
                process.kill()
                process.wait()
            subprocess.run(["umount", "--quiet", "--lazy", cairn.mount_point, cairn.work / "other"],
                           stderr=subprocess.DEVNULL)


if __name__ == "__main__":
    main()
