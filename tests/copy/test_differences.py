"""Copies go on where they stopped, and send and store only what differs. CAIRN_KILL_SEEDS sets the rounds."""

import contextlib
import fcntl
import json
import os
import pty
import random
import re
import signal
import struct
import subprocess
import termios
import time
from pathlib import Path

import pytest
from harness import MIB, VolumeCluster, attempt, run, wait_until
from harness.files import write_at

RANGE = 64 << 10


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    with VolumeCluster.started(tmp_path_factory.mktemp("site"), binaries,
                               "--chunkserver-flag=--no-local-reads") as made:
        made.policy("chunk_bytes=4MiB")
        yield made


@pytest.fixture(scope="module")
def far(namespaces, binaries, tmp_path_factory):
    with VolumeCluster.started(tmp_path_factory.mktemp("far"), binaries,
                               "--chunkserver-flag=--no-local-reads") as made:
        yield made


class Pair:
    """The two ends of a copy, as paths on this machine and as operands."""

    def __init__(self, site, far, folder, direction):
        self.site, self.name = site, folder.name
        places = {"local": (folder / "files", folder / "files"),
                  "here": (site.top / folder.name, f"cairn:/v/{folder.name}"),
                  "beside": (site.top / folder.name / "b", f"cairn:/v/{folder.name}/b"),
                  "far": (far.top / folder.name, f"cairn://{far.address('master')}/v/{folder.name}")}
        ends = {"in": ("local", "here"), "out": ("here", "local"), "within": ("here", "beside"),
                "across": ("here", "far")}[direction]
        for end in ends:
            places[end][0].mkdir(parents=True)
        self.source, self.copy = (places[end][0] / "image" for end in ends)
        self.operands = [f"{places[end][1]}/image" for end in ends]
        self.part = self.copy.with_name(".image.cairn-part")

    def command(self, *words):
        return self.site.command(*words, *self.operands)

    def carried(self, *words, code=0):
        """The bytes that the command moves over the network."""
        assert wait_until(network_is_quiet)  # the last replica of earlier writes may still be on its way
        before = loopback_bytes()
        result = attempt(*self.command(*words))
        assert result.returncode == code, result.stderr
        return loopback_bytes() - before

    def equal(self):
        return attempt("cmp", self.source, self.copy).returncode == 0


@pytest.fixture
def pair(site, far, tmp_path, request):
    return Pair(site, far, tmp_path, getattr(request, "param", "in"))


def directions(*names):
    return pytest.mark.parametrize("pair", names or ("in", "out", "within", "across"), indirect=True)


def loopback_bytes():
    return int(re.search(r"lo: *(\d+)", Path("/proc/net/dev").read_text())[1])


def network_is_quiet():
    before = loopback_bytes()
    time.sleep(0.2)
    return loopback_bytes() - before < RANGE


def poke(path, *offsets):
    """Leaves its size and time as they were."""
    before = path.stat()
    for offset in offsets:
        write_at(path, offset, os.urandom(8))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


@directions()
def test_only_what_differs_is_sent(pair):
    pair.source.write_bytes(os.urandom(40 * MIB + 5))
    pair.carried("rsync")
    assert pair.carried("rsync", "--checksum", "--compare") < MIB
    poke(pair.source, 3, 9 * MIB - 4, 40 * MIB - 3)
    assert pair.carried("rsync", "--checksum", "--compare", code=6) < MIB
    with open(pair.copy, "rb") as old:
        assert pair.carried("rsync", "--checksum") < 3 * MIB
        assert pair.equal() and old.read(11) != pair.source.read_bytes()[:11]
    os.truncate(pair.source, 30 * MIB + 7)
    assert pair.carried("cp", "--resume") < 2 * MIB and pair.equal()
    write_at(pair.source, 31 * MIB, b"more")
    stats = json.loads(run(*pair.command("rsync", "--stats", "--json")).splitlines()[-1])["stats"]
    assert (stats["matched_bytes"], stats["literal_bytes"]) == (30 * MIB, MIB + 4) and pair.equal()


@directions("in", "out")
def test_some_flags_still_move_every_byte(pair):
    pair.source.write_bytes(os.urandom(8 * MIB))
    pair.carried("rsync")
    os.utime(pair.source, (1, 1))
    assert pair.carried("rsync", "--whole-file") > 8 * MIB
    assert pair.carried("cp", "--resume", "--verify") > 8 * MIB
    assert pair.carried("rsync", "--checksum", "--remove-source-files") > 8 * MIB


@directions("in", "out", "across")
@pytest.mark.parametrize("words", [("cp", "--resume"), ("rsync", "--partial"), ("rsync", "--inplace")])
def test_an_interrupted_copy_goes_on(pair, words):
    pair.source.write_bytes(os.urandom(32 * MIB))
    kept = pair.copy if "--inplace" in words else pair.part
    with subprocess.Popen(pair.command(*words, "--bwlimit=16M")) as first:
        time.sleep(1)
        assert wait_until(lambda: kept.exists() and kept.stat().st_size >= 8 * MIB, pause_s=0.1)
        first.terminate()
    assert first.returncode != 0
    write_at(kept, kept.stat().st_size, pair.source.read_bytes()[kept.stat().st_size:31 * MIB])
    assert pair.carried(*words) < 6 * MIB  # up to four times the missing MiB: three copies and a read
    assert pair.equal() and not pair.part.exists()


@pytest.mark.parametrize("flag", ["--partial", "--inplace"])
def test_snapshots_share_what_did_not_change(site, pair, flag):
    pair.source.write_bytes(os.urandom(24 * MIB))
    pair.carried("rsync")
    site.expect(lambda: site.stored() >= 3 * 24 * MIB)
    time.sleep(2)
    before, versions = site.stored(), {}
    for night in range(4):
        site.take(name := f"{pair.name}-{night}")
        versions[name] = pair.source.read_bytes()
        write_at(pair.source, night * 5 * MIB, b"changed")
        pair.carried("rsync", flag)
    time.sleep(2)
    assert site.stored() - before < 3 * MIB and pair.equal()
    for name, data in versions.items():
        assert site.read(f".snapshots/{name}/{pair.name}/image") == data


@directions("in", "out")
def test_holes_are_skipped_and_made(pair):
    write_at(pair.source, 0, os.urandom(8 * MIB))
    write_at(pair.source, 1 << 40, b"end")
    pair.carried("rsync")
    run("fallocate", "--punch-hole", "--offset=1M", "--length=6M", pair.source)
    write_at(pair.source, 1 << 39, b"middle")
    assert pair.carried("rsync") < 4 * MIB
    pair.carried("cp", "--resume", "--verify")
    assert pair.copy.stat().st_blocks * 512 < 3 * MIB


@directions("in", "out")
def test_cold_data_has_digests(site, pair):
    site.files = {}
    stored = pair.source if site.top in pair.source.parents else pair.copy
    pair.source.write_bytes(os.urandom(24 * MIB - 9))
    pair.carried("rsync")
    site.cairn("policy", "set", f"/v/{pair.name}", "cold_after=1s,cold_code=2+1")
    site.expect(lambda: all(site.coded(f"{pair.name}/{stored.name}")))
    site.cairn("policy", "set", f"/v/{pair.name}", "cold_after=1h")
    # The server that answers fetches the fragments. A read would carry the bytes once more.
    assert pair.carried("rsync", "--checksum", "--compare") < 28 * MIB
    poke(pair.copy if stored == pair.source else pair.source, 13 * MIB)
    pair.carried("rsync", "--checksum")
    assert pair.equal()


def test_near_a_quota_a_shrunken_file_is_copied_whole(site, pair):
    pair.source.write_bytes(os.urandom(20 * MIB))
    pair.carried("rsync")
    site.cairn("quota", "set", f"/v/{pair.name}", "--bytes=30MiB")
    os.truncate(pair.source, 4 * MIB)
    pair.carried("rsync")
    assert pair.equal() and os.listdir(pair.copy.parent) == ["image"]


@pytest.mark.parametrize("flags", [(), ("--inplace",), ("--partial",)])
def test_a_damaged_range_equals_nothing(site, pair, flags):
    site.cairn("policy", "set", f"/v/{pair.name}", "replicas=1")
    pair.source.write_bytes(data := os.urandom(6 * MIB))
    pair.carried("rsync")
    site.files = {"image": data}
    for server in "cs1", "cs2", "cs3":
        site.rot(server, "image", 5 * MIB)
    site.files = {}
    os.utime(pair.source, (1, 1))
    pair.carried("rsync", *flags)
    assert site.read(f"{pair.name}/image") == data


def test_in_place_keeps_the_file_and_its_other_names(pair):
    pair.source.write_bytes(os.urandom(2 * MIB))
    pair.carried("rsync")
    os.link(pair.copy, other := pair.copy.with_name("other"))
    old = pair.source.read_bytes()
    write_at(pair.source, MIB, b"new")
    pair.carried("rsync", "--inplace", "--backup")
    assert pair.equal() and other.samefile(pair.copy)
    assert pair.copy.with_name("image~").read_bytes() == old


def test_in_place_removes_the_part_that_fills_the_quota(site, pair):
    pair.source.write_bytes(os.urandom(8 * MIB))
    pair.carried("rsync")
    site.cairn("quota", "set", f"/v/{pair.name}", "--bytes=12MiB")
    write_at(pair.source, 8 * MIB, os.urandom(MIB))
    pair.carried("rsync", "--partial", code=1)
    assert pair.part.exists()
    pair.carried("rsync", "--inplace")
    assert pair.equal() and not pair.part.exists()


@pytest.mark.parametrize("start", ["kept", "hole"])
def test_the_time_left_is_that_of_what_must_be_sent(pair, start):
    if start == "kept":
        pair.source.write_bytes(kept := os.urandom(60 * MIB))
        pair.part.write_bytes(kept)
    write_at(pair.source, 60 * MIB, os.urandom(6 * MIB))
    shown = attempt(*pair.command("rsync", "-P", "--bwlimit=1M")).stderr
    assert re.search(r"%, 0:0[2-9] left", shown) and pair.equal(), shown


def test_a_part_that_is_not_usable_is_no_error(pair):
    pair.source.write_bytes(os.urandom(2 * MIB))
    pair.part.write_text("another user's")
    os.chown(pair.part, 5, 5)
    pair.carried("rsync", "-P")
    assert pair.equal() and pair.part.read_text() == "another user's"


def change(path, dice):
    size = path.stat().st_size
    offset = dice.randrange(size + 1)
    dice.choice([
        lambda: poke(path, *(dice.randrange(size - 8) for _ in range(3) if size > 8)),
        lambda: write_at(path, offset, dice.randbytes(dice.randrange(3 * RANGE))),
        lambda: write_at(path, size + dice.randrange(6 * MIB), dice.randbytes(dice.randrange(MIB))),
        lambda: os.truncate(path, dice.choice([offset, offset // RANGE * RANGE])),
        lambda: run("fallocate", "--punch-hole", f"--offset={offset}", f"--length={5 * MIB}", path)])()


@pytest.mark.parametrize("seed", range(int(os.environ.get("CAIRN_KILL_SEEDS", "8"))))
def test_killed_copies_end_equal_and_never_show_half_a_change(site, far, tmp_path, seed):
    dice = random.Random(seed)
    pair = Pair(site, far, tmp_path, ["in", "out", "within", "across"][seed % 4])
    pair.source.write_bytes(dice.randbytes(dice.randrange(6 * MIB, 14 * MIB)))
    if seed % 3 == 0:
        site.cairn("policy", "set", f"/v/{pair.name}", "cold_after=1s,cold_code=2+1")
    words = dice.choice([("cp", "--resume"), ("rsync", "-c", "--partial"), ("rsync", "-cP", "--backup"),
                         ("rsync", "-c"), ("rsync", "-c", "--inplace")])
    frozen = {}
    for step in range(8):
        old = pair.copy.read_bytes() if pair.copy.exists() else None
        with subprocess.Popen(pair.command(*words, "--bwlimit=20M")) as copy:
            with contextlib.suppress(subprocess.TimeoutExpired):
                copy.wait(dice.random() * 0.6 if step < 7 else None)
            # Each kill -9 of a writer costs a lease term.
            copy.send_signal(signal.SIGKILL if step == 0 or pair.operands[1][0] == "/" else signal.SIGTERM)
        now = pair.copy.read_bytes() if pair.copy.exists() else None
        assert copy.returncode in (0, 130, 143, -9, -15), words
        equal, unchanged = now == pair.source.read_bytes(), now == old
        assert equal or (copy.returncode != 0 and (unchanged or "--inplace" in words)), (words, step)
        if now is not None and site.top in pair.copy.parents and dice.random() < 0.4:
            site.take(name := f"{pair.name}-{step}")
            frozen[f".snapshots/{name}/{pair.copy.relative_to(site.top)}"] = now
        for path in pair.source, pair.part:
            for _ in range(dice.randrange(3) if path.exists() else 0):
                change(path, dice)
    assert all(site.read(name) == data for name, data in frozen.items())


@pytest.mark.parametrize("columns", [30, 70, 140])
def test_progress_fits_the_terminal_and_tells_the_end(pair, columns):
    for number in range(40):  # more than are copied at once
        pair.source.with_name(str(number)).write_bytes(os.urandom(300_000))
    pair.operands = [os.path.dirname(each) + "/" for each in pair.operands]
    screen, terminal = pty.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("4H", 24, columns, 0, 0))
    shown = b""
    with subprocess.Popen(pair.command("rsync", "--info=progress2", "--bwlimit=4M"), stderr=terminal) as copy:
        os.close(terminal)
        with contextlib.suppress(OSError), open(screen, "rb", 0) as output:
            while more := output.read(4096):
                shown += more
    lines = shown.decode().split("\r\x1b[K")[1:-1]
    assert copy.returncode == 0 and max(map(len, lines)) < columns
    shares = [int(found[1]) for line in lines if (found := re.search(r"(\d+) %, .* left", line))]
    assert len(shares) > 3 and shares == sorted(shares) and shares[0] < 70 < shares[-1], lines
