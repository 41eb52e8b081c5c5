"""A client's network namespace, and the link between it and the servers in the caller's namespace."""

import contextlib
import fcntl
import json
import os
import pathlib
import re
import socket
import statistics
import struct
import subprocess
import sys
import time
from collections.abc import Iterator

from harness import run
from systems import ADDRESS

CLIENT_ADDRESS = "10.78.0.1"
# From linux/if_tun.h. Segmentation offload keeps the number of packets, and so the delay line's work, low.
TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TUN, IFF_NO_PI, IFF_VNET_HDR = 0x1, 0x1000, 0x4000
TUN_F_CSUM, TUN_F_TSO4 = 0x1, 0x2


def open_tun(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI | IFF_VNET_HDR))
    fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
    return device


class Link:
    """Packets take the veth pair `wire`, or the TUN devices `delayed` while a delay is wanted.

    Needs network and mount namespaces of the caller's own, and ends with them.
    """

    def __init__(self) -> None:
        holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; read line"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        with holder:
            assert holder.stdout
            holder.stdout.readline()
            namespace = os.open(f"/proc/{holder.pid}/ns/net", os.O_RDONLY)
            run("ip", "link", "add", "wire", "type", "veth", "peer", "name", "wire", "netns", str(holder.pid))
            far = open_tun("delayed")
            run("ip", "link", "set", "delayed", "netns", str(holder.pid))
        self._tuns = (far, open_tun("delayed"))
        self.enter = ("nsenter", f"--net=/proc/{os.getpid()}/fd/{namespace}")  # prefix of a client's command
        self.mbit = 0
        run(*self.enter, "ip", "address", "add", CLIENT_ADDRESS, "dev", "lo")
        for device in ("lo", "wire", "delayed"):
            self._on_both_ends("ip", "link", "set", device, "up")
        self._route("wire")

    def shape(self, mbit: int, queue_ms: int = 50) -> None:
        """Limits each direction to `mbit` Mbit/s; 0 removes the limit."""
        self.mbit = mbit
        burst_bytes = max(128 << 10, mbit * 1000)  # 8 ms, to cover a late timer
        queue = f"tbf rate {mbit}mbit burst {burst_bytes} latency {queue_ms}ms" if mbit else "pfifo"
        for device in ("wire", "delayed"):
            self._on_both_ends("tc", "qdisc", "replace", "dev", device, "root", *queue.split())

    @contextlib.contextmanager
    def unlimited(self) -> Iterator[None]:
        mbit = self.mbit
        self.shape(0)
        try:
            yield
        finally:
            self.shape(mbit)

    @contextlib.contextmanager
    def delayed(self, round_trip_s: float) -> Iterator[None]:
        with self._delay_line(round_trip_s / 2):
            overhead_s = self.round_trip_s() - round_trip_s
        with self._delay_line(max(0.0, round_trip_s - overhead_s) / 2):
            yield

    @contextlib.contextmanager
    def cut(self) -> Iterator[None]:
        """Drops packets as they arrive, so that no sender learns of it, as when a switch reboots."""
        self._on_both_ends("nft", "table inet cut { chain in { type filter hook input priority 0; "
                                  "iifname != lo drop; }; }")
        try:
            yield
        finally:
            self._on_both_ends("nft", "delete table inet cut")

    def round_trip_s(self) -> float:
        """How long the client's kernel takes to refuse a connection."""
        samples = []
        for _ in range(200):
            with socket.socket() as probe:
                start = time.monotonic()
                probe.connect_ex((CLIENT_ADDRESS, 1))
                samples.append(time.monotonic() - start)
        return statistics.median(samples)

    def carried_bytes(self) -> int:
        """In both directions of the undelayed link since it was shaped, with the headers of every packet."""
        answers = self._on_both_ends("tc", "-json", "-stats", "qdisc", "show", "dev", "wire")
        return sum(int(json.loads(answer)[0]["bytes"]) for answer in answers)

    def sent_to_port(self, port: int) -> int:
        """Bytes that the client's open connections have delivered to one server."""
        text = run(*self.enter, "ss", "-tin", "dport", "=", f":{port}")
        return sum(map(int, re.findall(r"bytes_acked:(\d+)", text)))

    @contextlib.contextmanager
    def _delay_line(self, one_way_s: float) -> Iterator[None]:
        program = pathlib.Path(__file__).with_name("delay_line.py")
        command = [sys.executable, *map(str, (program, *self._tuns, one_way_s))]
        with subprocess.Popen(command, pass_fds=self._tuns) as line:
            try:
                self._route("delayed")
                yield
            finally:
                self._route("wire")
                line.kill()

    def _route(self, device: str) -> None:
        for prefix, source, target in (((), ADDRESS, CLIENT_ADDRESS), (self.enter, CLIENT_ADDRESS, ADDRESS)):
            # Debian's default congestion control, whatever this kernel prefers.
            run(*prefix, "ip", "route", "replace", target, "dev", device, "src", source, "congctl", "cubic")

    def _on_both_ends(self, *command: str) -> tuple[str, str]:
        return run(*command), run(*self.enter, *command)
