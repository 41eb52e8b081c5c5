"""A second pass over more files than a session has leases is local, and never shows old bytes."""

import json
import mmap
import os
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import VolumeCluster, attempt, run, wait_until

FILES, SIZE = 120, 8192
OPTIONS = ("--chunkserver-flag=--no-local-reads", "--master-flag=--max-read-leases=30",
           "--master-flag=--session-lease-ms=3000")


def content(number, edition):
    return f"{number:04}{edition:4}".encode() * (SIZE // 8)


class Trainer(VolumeCluster):
    """Writes through `top`, and reads through the mount `place`."""

    def prepare(self, *options):
        (self.top / "d").mkdir()
        self.rewrite("old")
        self.take("s")
        self.place = self.mount("reader", *options)
        self.live, self.frozen = self.place / "v/d", self.place / "v/.snapshots/s/d"

    def rewrite(self, edition):
        for number in range(FILES):
            self.write(f"d/{number}", 0, content(number, edition))
            os.utime(self.top / f"d/{number}", (1, 1))

    def status(self):
        """Its exit code is not 0 while the mount reconnects."""
        return json.loads(attempt(self.binaries / "cairn", "mount", "status", self.place, "--json").stdout)[0]

    def epoch(self, folder, edition="old"):
        """Returns the requests to the master and to chunkservers."""
        before = self.status()
        for number in range(FILES):
            assert (folder / str(number)).read_bytes() == content(number, edition)
        after = self.status()
        return [int(after[key]) - int(before[key]) for key in ("master_requests", "data_requests")]

    def require_local(self, folder, edition="old"):
        # The best counts, since the kernel may drop pages by itself.
        assert min(self.epoch(folder, edition)[1] for _ in range(3)) <= FILES // 4

    def require_covered(self):
        assert self.epoch(self.frozen)[0] <= FILES // 10

    def enter_snapshot(self):
        """A descriptor, so that no lookup in `.snapshots` reveals a change."""
        self.epoch(self.frozen)
        self.require_covered()
        return os.open(self.frozen, os.O_PATH)


def require_gone(folder):
    assert wait_until(lambda: not attempt(
        "cat", *(f"/proc/{os.getpid()}/fd/{folder}/{number}" for number in range(FILES))).stdout, 20)
    os.close(folder)


@pytest.fixture
def site(request, start):
    return start(*getattr(request, "param", [3]), *OPTIONS, kind=Trainer)


def test_a_snapshot_is_replaced_under_its_name(site):
    site.prepare()
    folder = site.enter_snapshot()
    run("ls", "-l", site.live)  # makes the master recall leases for room
    site.require_covered()
    with open(site.frozen / "0", "rb", buffering=0) as opened:
        site.cairn("snapshot", "remove", "/v", "s")
        site.rewrite("new")
        site.take("s")
        site.epoch(site.frozen, "new")
        require_gone(folder)
        with pytest.raises(OSError, match="Stale"):
            opened.read(1)


@pytest.mark.parametrize("role", [["host"], ["user", "--uid", "1500"]], ids=["host", "user"])
def test_revocation_ends_the_cache(site, role):
    site.prepare("-o", f"identity={site.join('trainer', *role, '--volume', 'v')}")
    site.require_local(site.live)
    folders = site.enter_snapshot(), os.open(site.live, os.O_PATH)
    site.cairn("identity", "revoke", "trainer")
    for folder in folders:
        require_gone(folder)


@pytest.mark.parametrize("site", [[3, "--masters=3"]], indirect=True)
def test_the_cover_survives_a_failover(site):
    site.prepare()
    folder = site.enter_snapshot()
    leader = site.status()["leader"]
    site.kill(next(name for name, address in site.addresses("master").items() if address == leader))
    assert wait_until(lambda: site.status()["leader"] not in ("", leader))
    run("ls", "-l", site.live)
    site.require_covered()
    site.cairn("snapshot", "remove", "/v", "s")
    require_gone(folder)


def test_a_lapsed_session_misses_nothing(site):
    site.prepare()
    site.require_local(site.live)
    folder, pid = site.enter_snapshot(), int(site.status()["pid"])
    with site.paused(pid):
        site.cairn("snapshot", "remove", "/v", "s")
        site.rewrite("new")
    site.epoch(site.live, "new")
    require_gone(folder)


def test_a_metadata_restore_repeats_generations(site):
    site.prepare()
    site.cairn("snapshot", "remove", "/v", "s")
    site.back_up()
    site.rewrite("old")
    site.take("s")
    site.require_local(site.live)
    folder = site.enter_snapshot()
    site.restore_metadata()
    site.wait_healthy()
    site.rewrite("new")
    site.epoch(site.live, "new")
    require_gone(folder)


def test_a_restarted_mount_stays_coherent(site):
    site.prepare()
    site.require_local(site.live)
    folder = site.enter_snapshot()
    site.take_over(site.place)
    site.rewrite("new")
    site.epoch(site.live, "new")
    site.cairn("snapshot", "remove", "/v", "s")
    require_gone(folder)


@pytest.mark.parametrize("site", [[4]], indirect=True)
def test_chunks_move_and_cool_under_cached_layouts(site):
    site.prepare()
    os.close(site.enter_snapshot())
    for change in ("server drain cs1", "policy set /v cold_after=1s,cold_code=2+1"):
        site.cairn(*change.split(), "--wait")
        for number in range(FILES):
            with open(site.frozen / str(number), "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert site.epoch(site.frozen)[1] > 0
        site.require_covered()


def test_an_accepted_loss_reaches_cached_files(site):
    site.cairn("policy", "set", "/v", "replicas=1,write_quorum=1")
    site.prepare()
    os.close(site.enter_snapshot())
    site.require_local(site.live)
    site.lose(*site.holders("/v/d/0"))
    site.cairn("loss", "accept", "/v/d/0", "--reason=lost", "--yes")
    assert wait_until(lambda: (site.frozen / "0").read_bytes() == bytes(SIZE), 20)
    assert (site.live / "0").read_bytes() == bytes(SIZE)


def test_kept_pages_never_hide_a_rewrite(site):
    site.prepare()
    with open(site.live / "0", "rb", buffering=0) as opened:
        with open(site.live / "1", "rb") as file:
            mapped = mmap.mmap(file.fileno(), SIZE, prot=mmap.PROT_READ)
        assert mapped[:] == content(1, "old")
        site.require_local(site.live)
        run("ls", "-l", site.live)
        site.rewrite("new")
        assert (opened.read(), mapped[:]) == (content(0, "new"), content(1, "new"))
        mapped.close()
    numbers = sorted(4 * list(range(FILES)))  # opens that race for the same old pages
    with ThreadPoolExecutor(4) as pool:
        assert all(pool.map(lambda n: (site.live / str(n)).read_bytes() == content(n, "new"), numbers))
    site.cairn("snapshot", "restore", "/v", "s", "--yes")
    site.epoch(site.live)


def test_the_option_bounds_snapshots_too(site):
    site.prepare("-o", "max_leases=20")
    site.require_local(site.frozen)
    assert wait_until(lambda: int(site.status()["leases"]) <= 20)
