"""Why is it slow: top, a mount's profile, bench, and reads that stay in their rack."""

import contextlib
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

from harness import MIB, run

READER = """import os, sys, time
file = os.open(sys.argv[1], os.O_RDONLY | os.O_DIRECT)
while os.pread(file, 1 << 16, 0):
    time.sleep(0.02)"""


@contextlib.contextmanager
def running(*command, **options):
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def busiest(site, identity=None):
    top = "top", "-n1", "--seconds=0.1", "--json"
    return json.loads(site.as_identity(identity, *top).stdout if identity else site.cairn(*top))["busiest"]


def test_top_names_a_reader_to_administrators_and_to_its_tenant_only(start):
    site = start(3)
    site.cairn("volume", "create", "w")
    site.store("hot\x1b", size=MIB)
    own, neighbour, stranger = (site.join(name, "host", "--volume", name[0]) for name in ("v1", "v2", "w1"))
    user = site.join("ann", "user", "--volume=v", "--uid=1001", "--gid=1001")
    mount = site.mount("tenant", "--identity", own)
    seen = {}

    def named(identity):
        seen.update(busiest(site, identity))
        return any(row["read_bytes_per_second"] > 0 and "/v/hot" in row["path"] for row in seen["files"])

    with running("python3", "-c", READER, mount / "v/hot\x1b"):
        for identity in (None, own, neighbour):
            site.expect(lambda: named(identity))
            reader, = (row for row in seen["clients"] if row["read_bytes_per_second"])
            assert str(mount) in reader["client"] and seen["users"][0]["uid"] == 0
            assert round(reader["read_bytes_per_second"] / reader["data_calls_per_second"]) == 1 << 16
        assert not any(busiest(site, stranger).values()) and not any(busiest(site, user).values())
        assert "\x1b" not in site.cairn("top", "-n1", "--seconds=0.1")
    site.expect(lambda: not named(None))
    site.cairn("umount", mount)


def test_a_profile_shows_paths_programs_and_a_call_that_hangs(start):
    site = start(3)
    (site.top / "d").mkdir()
    profile = "mount", "profile", site.top, "--json"
    with open(site.top / "d/old", "wb", 0) as file, \
            running(site.binaries / "cairn", *profile, stderr=subprocess.PIPE) as process:
        def until(operation):
            return next(call for call in map(json.loads, process.stdout) if call["operation"] == operation)

        def write():
            file.write(b"12345")
            return until("write")

        assert "Recording" in process.stderr.readline()
        assert write()["bytes"] == 5
        site.expect(lambda: write()["path"] == "/v/d/old")  # a slow master tells no path
        run("sh", "-c", ': < "$0/old"; exec mkdir "$0/new"', site.top / "d")
        call = until("mkdir")
        assert call["program"] == "mkdir" and call["path"].endswith("/new")
        assert "the master" in call["waited_us"]
        site.freeze("cs1", "cs2")
        file.write(b"6")
        with ThreadPoolExecutor() as threads:
            threads.submit(os.fsync, file)
            call = next(call for call in map(json.loads, process.stdout) if call["running"])
            site.thaw("cs1", "cs2")
        assert call["us"] >= 1e6 and call["waited_us"]
        site.cairn("mount", "restart", site.top.parent)
        assert "restarted" in process.communicate()[1]


def test_bench_and_top_point_at_a_slow_disk_and_nothing_is_left(start, binaries):
    site = start(3)
    site.policy("trash=1d")
    with running(binaries / "cairn", "--dir", site.directory, "bench", "/v"):
        site.expect(lambda: list(site.top.glob(".cairn-bench-*/*")))
    site.cairn("down", "--only", "cs2")
    run("env", f"LD_PRELOAD={binaries}/libslow_sync.so", "SLOW_SYNC_PATH=/cs2/", binaries / "cairn",
        "--dir", site.directory, "up", "--only", "cs2")
    site.cairn("quota", "set", "/v", "--bytes=1GiB")
    site.expect(lambda: [disk["server"] for disk in busiest(site)["disks"] if disk["slow"]] == [2])
    site.expect(lambda: "writes" in site.json("bench", "/v", "--seconds=6")["servers"][1]["outlier"])
    site.top.chmod(0o777)
    user = site.join("bob", "user", "--volume=v", "--uid=1001", "--gid=1001")
    assert "4 KiB files" in site.as_identity(user, "bench", "/v", "--seconds=1").stdout
    assert os.listdir(site.top) == [] and site.json("status")["trash_files"] == "0"


def test_reads_prefer_the_clients_rack_then_its_zone(start):
    site = start(3, "--chunkserver-flag=--no-local-reads")
    for server, rack, zone in (("cs1", "a", "x"), ("cs2", "b", "x"), ("cs3", "a", "y")):
        site.cairn("server", "set", server, "--rack", rack, "--zone", zone)
    site.policy("chunk_bytes=1MiB")
    site.store("f", size=32 * MIB)
    site.wait_sealed("f")

    def served():
        return [int(server["traffic"]["read_bytes"]) for server in site.json("status")["servers"]]

    def share_of(server, *command):
        before = served()
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        site.expect(lambda: sum(served()) - sum(before) >= 32 * MIB)
        return (served()[server] - before[server]) / (32 * MIB)

    cat = site.command("cat", "/v/f")
    mount = site.mount("near", "-o", "rack=a,zone=x")
    site.expect(lambda: share_of(0, "dd", f"if={mount}/v/f", "iflag=direct", "bs=1M", "status=none") > 0.9)
    site.expect(lambda: share_of(1, "env", "CAIRN_RACK=b", *cat) > 0.9)
    site.expect(lambda: share_of(2, "env", "CAIRN_RACK=b", "CAIRN_ZONE=y", *cat) > 0.9)
    site.cairn("umount", mount)
