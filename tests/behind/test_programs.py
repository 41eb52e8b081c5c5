"""Without accidents, programs and other clients cannot tell write_behind from a local file system."""

import errno
import os
import random
import shutil
import sqlite3
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from harness import error_of, run
from queue_site import QueueSite, listing, sync

SOURCES = Path(__file__).resolve().parents[2] / "client"


@pytest.fixture
def tree(tmp_path):
    run("cp", "-a", SOURCES, top := tmp_path / "tree")
    (top / "link").symlink_to("client.h")
    os.link(top / "types.h", top / "second name")
    (top / "large").write_bytes(os.urandom(3 << 20))
    (top / "empty").touch(0o400)
    os.chown(top / "client.h", 7, 8)
    os.chown(top / "cache", 9, 10)
    (top / "ops").chmod(0o2750)
    return top


@pytest.mark.parametrize("script", ["cp -a $FROM $TO", "rsync -aH $FROM/ $TO",
                                    "mkdir $TO && tar --format=posix -C $FROM -c . | tar -C $TO -x"])
def test_a_copied_tree_is_the_same_everywhere_and_can_be_removed(site, tree, script):
    run("env", f"FROM={tree}", f"TO={site.fast}/copy", "sh", "-ec", script)
    assert listing(site.top / "copy") == listing(tree)
    assert listing(site.fast / "copy") == listing(tree)
    run("diff", "-r", tree, site.top / "copy")
    files = len(listing(tree))
    assert site.queue()["sent"] > files / 2
    run("rm", "-rf", site.fast / "copy")
    assert os.listdir(site.top) == []
    assert site.queue()["discarded"] == 0
    site.cairn("fsck", "--metadata-only")


def test_git_and_sqlite_work_beside_a_second_mount(site, tree):
    git = ("git", "-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "safe.directory=*")
    run(*git, "init", "-q", tree)
    run(*git, "-C", tree, "add", ".")
    run(*git, "-C", tree, "commit", "-qm", "first")
    with subprocess.Popen([*git, "clone", "-q", "--no-local", tree, site.fast / "clone"]) as clone:
        while clone.poll() is None:
            subprocess.run(["ls", "-lR", site.top], capture_output=True)
    assert clone.returncode == 0
    for top in (site.fast, site.top):
        assert run(*git, "-C", top / "clone", "status", "--porcelain") == ""
        run(*git, "-C", top / "clone", "fsck")

    def count(top):
        with closing(sqlite3.connect(top / "db", timeout=60, isolation_level=None)) as database:
            database.execute("create table if not exists t(x)")
            for _ in range(30):
                database.execute("insert into t select count(*) from t")
            return [row[0] for row in database.execute("select x from t")]

    with ThreadPoolExecutor() as pool:
        list(pool.map(count, (site.fast, site.top)))
    assert count(site.top) == list(range(90))


def random_call(chance):
    def path():
        return "/".join(chance.choices("abc", k=chance.choice((1, 2, 2, 3))))

    one, other = path(), path()
    mode, size = chance.choice((0o700, 0o755, 0o2775)), chance.choice((0, 9, 70000))

    def create(top):
        with open(top / one, "xb") as file:
            file.write(b"x" * size)

    def describe(top):
        found = os.lstat(top / one)
        return found.st_mode, found.st_nlink, found.st_uid, found.st_size * (not (top / one).is_dir())

    calls = [create] * 4 + [describe] * 3 + [lambda top: os.mkdir(top / one, mode)] * 3 + [
        lambda top: os.unlink(top / one), lambda top: os.unlink(top / one), lambda top: os.rmdir(top / one),
        lambda top: os.rename(top / one, top / other), lambda top: os.rename(top / one, top / other),
        lambda top: os.symlink("nowhere", top / one), lambda top: os.chmod(top / one, mode),
        lambda top: os.chown(top / one, size, size), lambda top: (top / one).read_bytes(),
        lambda top: sorted(os.listdir(top / one))]
    return chance.choice(calls), (one, other)


def outcome(call, top):
    try:
        return call(top)
    except OSError as error:
        return errno.errorcode[error.errno]


def test_random_calls_get_the_answers_of_a_local_file_system(site, tmp_path):
    for seed in range(40):
        chance = random.Random(seed)
        for top in (local := tmp_path / str(seed), fast := site.fast / str(seed)):
            top.mkdir()
        for step in range(150):
            call, paths = random_call(chance)
            assert outcome(call, fast) == outcome(call, local), (seed, step, call.__code__.co_names, paths)
        shown = ("-printf", r"%P %y %m %U:%G\n")
        assert sorted(run("find", site.top / str(seed), *shown).split("\n")) == sorted(
            run("find", local, *shown).split("\n"))
    assert site.queue()["sent"] > 500
    assert site.queue()["discarded"] == 0


def test_a_new_file_keeps_the_number_and_times_that_it_was_shown_with(site):
    folder = site.leased_folder("d")
    shown = {}
    for name in map(str, range(50)):
        (folder / name).write_text(name)
        shown[name] = (folder / name).stat()
    for name, before in shown.items():
        after = (site.top / "d" / name).stat()
        assert (after.st_ino, after.st_size) == (before.st_ino, before.st_size)
        assert after.st_mtime_ns == before.st_mtime_ns


def test_snapshots_totals_and_the_cli_see_what_is_queued(site):
    for look, name in ((lambda: site.take("s") or os.listdir(site.top / ".snapshots/s/a"), "a"),
                       (lambda: site.cairn("ls", "/v/b").split(), "b"),
                       (lambda: range(site.json("du", "/v/c")[0]["files"]), "c")):
        folder = site.leased_folder(name)
        for number in range(300):
            (folder / str(number)).write_bytes(b"x")
        assert len(look()) == 300


def test_two_such_mounts_in_one_directory_have_one_winner_and_stop_queueing(site):
    mounts = (site.fast, site.mount_fast("second"))

    def race(top):
        return [error_of(lambda n=n: open(top / str(n), "x").close()) is None for n in range(300)]

    with ThreadPoolExecutor() as pool:
        first, second = pool.map(race, mounts)
    assert all(one != other for one, other in zip(first, second))
    sent = [site.queue(top)["sent"] for top in mounts]
    for number in range(50):
        for top in mounts:
            (top / f"{top.parent.name}{number}").touch()
    assert sum(site.queue(top)["sent"] for top in mounts) - sum(sent) < 10


def test_a_quota_refuses_the_call_itself(site):
    site.cairn("volume", "set", "v", "--inodes", "100")
    outcomes = [error_of((site.fast / str(number)).touch) for number in range(120)]
    assert outcomes[-1] == "EDQUOT"
    assert len(os.listdir(site.top)) == outcomes.count(None)
    assert site.queue()["discarded"] == 0


def test_a_volume_can_forbid_it(site):
    folder = site.leased_folder("d")
    site.cairn("volume", "set", "v", "--write-behind", "off")
    assert "forbids write_behind" in site.cairn("volume", "list")
    (folder / "last").touch()
    sync(folder)
    sent = site.queue()["sent"]
    shutil.copytree(SOURCES / "cache", folder / "copy")
    assert site.queue()["sent"] - sent <= 2  # the recall may still be on its way
    assert site.queue()["discarded"] == 0


def test_a_host_with_one_volume_queues_in_directories_that_are_queued_too(start, request):
    site = start(3, kind=QueueSite)
    tree = request.getfixturevalue("tree")
    identity = site.join("tenant", "host", "--volume", "v")
    site.fast = site.mount("fast", "-o", f"write_behind,subdir=/v,identity={identity}")
    for _ in range(2):
        run("rm", "-rf", site.fast / "copy")
        run("cp", "-a", tree, site.fast / "copy")
    assert listing(site.top / "copy") == listing(tree)
    queue = site.json("mount", "status", site.fast)[0]["queue"]
    assert queue["sent"] > 100
    assert queue["discarded"] == 0


def test_files_that_need_more_than_their_first_quota_grant_pass_a_failover(begin):
    # A mount reconnects if a renewal waits for 40 % of the lease, and here one waits behind a full batch.
    site = begin("--masters=3", lease_ms=10_000)
    site.cairn("volume", "set", "v", "--quota", "1500M")
    folder = site.leased_folder("d")
    for number in range(600):
        if number == 100:
            site.kill(site.leader())
        (folder / str(number)).write_bytes(bytes([number % 256]) * (600_000 if number % 10 == 0 else 100))
    site.cairn("sync", "cairn:/v")
    assert site.queue()["sent"] > 100
    assert site.queue()["discarded"] == 0
    assert (site.top / "d/100").read_bytes() == bytes([100]) * 600_000


def test_a_directory_returns_whole_from_the_trash(site):
    site.policy("trash=1h")
    folder = site.leased_folder("d")
    run("cp", "-a", SOURCES / "cache", folder / "tree")
    run("rm", "-r", folder / "tree")
    site.cairn("sync", "/v")
    site.cairn("undelete", "/v/d/tree")
    site.cairn("sync", "/v")
    run("diff", "-r", SOURCES / "cache", site.top / "d/tree")
