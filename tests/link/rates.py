"""Streams that keep a link full, through a mount with default options and through `cairn cp`."""

import itertools
import shutil
import time

import streams
from harness import MIB, memory_bytes
from remote_cairn import MASTER
from systems import run

FULL_S = 13  # longer than the write timeout and the lease term
MOST_MIB = 384


def check(cairn, link, arguments):
    cairn.start()
    for mbit, count in itertools.product(arguments.rates, arguments.streams):
        link.shape(mbit, arguments.queue_ms)
        each = max(1, min(mbit * FULL_S // 8 or MOST_MIB, MOST_MIB) // count)
        first, second, third = (cairn.mount_point / name for name in ("first", "second", "third"))
        local = cairn.work / "local"

        def both_ways():
            jobs = ((streams.read, first), (streams.write, second))
            streams.in_parallel(2, lambda n: jobs[n][0](jobs[n][1], count, each))

        def copy(source, target):
            run(*link.enter, cairn.binary, "cp", "-r", "--master", MASTER, *cairn.identity, source, target)

        # Each step reads what an earlier one wrote, so the reads verify all of them.
        steps = {"write": lambda: streams.write(first, count, each),
                 "both ways": both_ways,
                 "download": lambda: copy("cairn:/second", local),
                 "upload": lambda: copy(local, "cairn:/third"),
                 "read": lambda: streams.read(third, count, each)}
        figures, peak_mib = [], 0
        for name, step in steps.items():
            start = time.monotonic()
            step()
            figures.append(f"{name} {count * each * streams.MIB / (time.monotonic() - start) / 1e6:.1f}")
            peak_mib = max(peak_mib, memory_bytes(cairn.parts["mount"].pid) / MIB)
            cairn.remount()
        print(f"{mbit or 'unlimited'} Mbit/s, {count} streams: {', '.join(figures)} MB/s; "
              f"mount {peak_mib:.0f} MiB; {cairn.ask('status')['repaired_chunks']} repairs so far")
        for directory in (first, second, third, local):
            shutil.rmtree(directory)
