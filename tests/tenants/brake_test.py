#!/usr/bin/python3
"""A chunkserver slows a tenant that ignores its bandwidth limit. Usage: brake_test.py FOLDER-OF-PROGRAMS"""

import os
import struct
import time

from harness import main, require
from harness.data_wire import DataLink, capabilities, stamped
from harness.wire import Session

DATA = os.urandom(1 << 20)


def reads_beyond_the_burst_are_slowed_but_answered(cluster):
    cluster.cairn("up", "--no-mount", "--chunkservers", "3")
    cluster.cairn("volume", "create", "v")
    (cluster.scratch / "file").write_bytes(DATA)
    cluster.cairn("cp", cluster.scratch / "file", "cairn:/v/file")
    cluster.cairn("volume", "set", "v", "--bandwidth", "64K")
    tenant = cluster.join("tenant", "host", "--volume", "v")
    with Session(cluster.masters(), tenant) as session:
        chunk = session.resolve("/v/file").layout[0]
        shown = capabilities(session, chunk.chunk)
        address = next(s.address for s in session.hello.servers if s.server == chunk.carriers[0])
    whole = stamped(chunk) + struct.pack("<?QI", True, 0, len(DATA))
    with DataLink(address, tenant) as link:
        def seconds_for(reads):
            start = time.monotonic()
            for _ in range(reads):
                require(link.ask("kRead", whole, shown=shown).data == DATA, "a read failed")
            return time.monotonic() - start

        # Only a lower bound, which a slow machine cannot break. The first heartbeat brings the limit.
        require(any(seconds_for(11) >= 1 for _ in range(300)), "reads were never slowed")


if __name__ == "__main__":
    main(reads_beyond_the_burst_are_slowed_but_answered)
