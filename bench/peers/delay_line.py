"""Passes packets between two TUN devices after a fixed delay, so that the kernel needs no netem.

    delay_line.py DESCRIPTOR DESCRIPTOR SECONDS
"""

import collections
import os
import pathlib
import select
import sys
import time

LARGEST_PACKET_BYTES = 1 << 17
MOST_PACKETS = 4096


def forward(one: int, other: int, delay_s: float) -> None:
    opposite = {one: other, other: one}
    waiting: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while True:
        timeout = max(0.0, waiting[0][0] - time.monotonic()) if waiting else None
        for device in select.select([one, other] if len(waiting) < MOST_PACKETS else [], [], [], timeout)[0]:
            packet = os.read(device, LARGEST_PACKET_BYTES)
            waiting.append((time.monotonic() + delay_s, opposite[device], packet))
        while waiting and waiting[0][0] <= time.monotonic():
            _, device, packet = waiting.popleft()
            os.write(device, packet)


if __name__ == "__main__":
    # A busy processor and coarse timers would both lengthen the delay.
    os.setpriority(os.PRIO_PROCESS, 0, -20)
    pathlib.Path("/proc/self/timerslack_ns").write_text("1")
    forward(int(sys.argv[1]), int(sys.argv[2]), float(sys.argv[3]))
