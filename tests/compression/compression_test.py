#!/usr/bin/env python3
"""Compression, judged by the bytes that cross the link. Usage: compression_test.py FOLDER-OF-PROGRAMS"""

import contextlib
import os
import random
import re
import sys

from distant import METRICS, distant_cluster
from harness import MIB, find_binaries, metric_values, mount_statistic, require, run, run_steps, wait_until
from remote_cairn import MASTER

TEXT = b"".join(b"%d: the write quorum has confirmed this line of text\n" % n for n in range(80_000))
NOISE = random.Random(1).randbytes(12 * MIB)


@contextlib.contextmanager
def carries(cluster, least=0, most=float("inf")):
    before = cluster.link.carried_bytes()
    yield
    carried = cluster.link.carried_bytes() - before
    require(least <= carried <= most, f"the link carried {carried} bytes, not {least} to {most}")


def of_servers(name):
    return sum(metric_values(address)[f"cairn_chunkserver_{name}"] for address in METRICS.values())


def nothing_is_compressed_unless_asked(cluster):
    (cluster.work / "text").write_bytes(TEXT)
    with carries(cluster, least=2 * len(TEXT)):
        cluster.client("cp", cluster.work / "text", "cairn:/plain")
        require(cluster.client("cat", "/plain") == TEXT, "the content")
    require(of_servers("compressed_bytes_total") == 0, "servers compressed")


def random_bytes_travel_as_they_are(cluster):
    (cluster.work / "noise").write_bytes(NOISE[:2 * MIB])
    cluster.client("cp", "--compress", cluster.work / "noise", "cairn:/noise")
    require(cluster.client("cat", "--compress", "/noise") == NOISE[:2 * MIB], "the content")
    require(of_servers("compressed_bytes_total") == 0, "random bytes were compressed")


def relays_forward_the_compressed_form(cluster):
    with carries(cluster, most=len(TEXT) / 3):
        (cluster.mount_point / "relayed").write_bytes(TEXT)
    require(mount_statistic(cluster.mount_point, "bytes_relayed") > 0, "nothing was relayed")
    # Three servers receive each byte; the rest is what relays sent.
    require(wait_until(lambda: of_servers("compressed_bytes_total") > 3 * len(TEXT)), "forwarded plain")
    require(of_servers("compression_saved_bytes_total") > 2 * len(TEXT), "the servers' savings")
    require(cluster.client("cat", "/relayed") == TEXT, "what a client without compression reads")


def cp_and_cat_send_less(cluster):
    with carries(cluster, most=len(TEXT) / 2):
        cluster.client("cp", "--compress", cluster.work / "text", "cairn:/text")
        cluster.client("cp", "--compress", "cairn:/text", cluster.work / "back")
        require(cluster.client("cat", "--compress", "/text") == TEXT, "the output")
    require((cluster.work / "back").read_bytes() == TEXT, "the copy")


def small_reads_are_compressed_and_shown(cluster):
    before = mount_statistic(cluster.mount_point, "bytes_compressed")
    file = os.open(cluster.mount_point / "plain", os.O_RDONLY | os.O_DIRECT)
    for offset in (3 * MIB, MIB + 7, 2 * MIB):
        require(os.pread(file, 4096, offset) == TEXT[offset:offset + 4096], f"the bytes at {offset}")
    os.close(file)
    require(mount_statistic(cluster.mount_point, "bytes_compressed") >= before + 3 * 4096, "they came plain")
    status = cluster.client("mount", "status", cluster.mount_point).decode()
    require(re.search(r"compression saved [1-9].* MiB of ", status), status)


def a_mirror_compresses_at_both_ends(cluster):
    for name in "ab":
        run(cluster.binary, "volume", "create", name, "--master", MASTER)
    run(cluster.binary, "cp", cluster.work / "text", "cairn:/a/text", "--master", MASTER)
    before = of_servers("compressed_bytes_total")
    cluster.ask("mirror", "run", "/a", "--to", f"{MASTER}/b", "--once", "--compress")
    require(wait_until(lambda: of_servers("compressed_bytes_total") - before > 3.5 * len(TEXT)),
            "one read and three writes should have been compressed")
    require(run(cluster.binary, "cat", "/b/text", "--master", MASTER) == TEXT.decode(), "the copy")


def zeros_do_not_open_the_window_for_random_bytes(cluster):
    cluster.link.shape(30)
    with open(cluster.mount_point / "image", "wb", buffering=0) as file:
        for _ in range(48):
            file.write(bytes(MIB))
        for offset in range(0, len(NOISE), MIB):
            file.write(NOISE[offset:offset + MIB])
            dirty = mount_statistic(cluster.mount_point, "dirty_bytes")
            require(dirty <= 8 * MIB, f"{dirty} bytes wait for a link of 30 Mbit/s")
        cluster.link.shape(0)


def mixed_writes_survive_a_killed_server(cluster):
    dice, model = random.Random(2), bytearray(4 * MIB)
    with open(cluster.mount_point / "mixed", "wb", buffering=0) as file:
        file.truncate(len(model))
        for step in range(120):
            offset, length = dice.randrange(3 * MIB), dice.randint(1, 1 << dice.randint(8, 20))
            model[offset:offset + length] = piece = dice.choice((TEXT, NOISE))[step:step + length]
            os.pwrite(file.fileno(), piece, offset)
            if step == 60:
                cluster.parts["cs1"].kill()
            if step % 10 == 0:
                os.fsync(file.fileno())
    for flags in ((), ("--compress",)):
        require(cluster.client("cat", *flags, "/mixed") == model, f"the content, read with {flags}")


def main(*steps):
    with distant_cluster(find_binaries(sys.argv[1]), "compress") as cluster:
        run_steps(cluster, *steps)


if __name__ == "__main__":
    main(nothing_is_compressed_unless_asked, random_bytes_travel_as_they_are,
         relays_forward_the_compressed_form, cp_and_cat_send_less, small_reads_are_compressed_and_shown,
         a_mirror_compresses_at_both_ends, zeros_do_not_open_the_window_for_random_bytes,
         mixed_writes_survive_a_killed_server)
