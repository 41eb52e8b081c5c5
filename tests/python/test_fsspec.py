"""The fsspec file system against the local one, and where it must promise more."""

import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import cairn
import fsspec
import pytest
from cairn._fs_search import AllPaths
from cairn.fs import CairnFileSystem
from harness import wait_until


@pytest.fixture
def fs(servers):
    return CairnFileSystem()


@pytest.fixture
def top(fs, tmp_path):
    """A directory of this name is in both file systems."""
    fs.makedirs(tmp_path)
    return str(tmp_path)


@pytest.mark.parametrize("mode", ["rb", "wb", "r+b", "w+b"])
def test_open_files_behave_as_local_ones(fs, top, mode):
    def trace(system, opener):
        chance, path, seen = random.Random(1), f"{top}/50% größer #1", []
        lengths = chance.choices([0, 9, 900, 65535, 200_000], [9, 9, 9, 1, 1], k=99)
        system.pipe_file(path, b"\n".join(b"x" * length for length in lengths))
        calls = [("seek", 700_000)]
        calls += [("read", 3000), ("readline", 20), ("readline", 0), ("readline", 0)] * (mode != "wb")
        calls += [("write", 3000), ("truncate", 900_000)] * (mode != "rb")
        with opener(path, mode) as file:
            for name, most in chance.choices(calls, k=300):
                number = chance.randrange(most) if most else -1
                argument = chance.randbytes(number) if name == "write" else number
                seen.append((name, hash(getattr(file, name)(argument)), file.tell()))
        return seen, hash(system.cat_file(path))

    assert trace(fs, fs.open) == trace(fsspec.filesystem("file"), open)


def test_an_exclusive_create_does_not_rest_on_a_look(fs, top):
    fs.pipe_file(f"{top}/new/lock", b"first", mode="create")
    with mock.patch.object(fs, "exists", return_value=False):
        pytest.raises(FileExistsError, fs.pipe_file, f"{top}/new/lock", b"second", mode="create")
        pytest.raises(FileExistsError, fs.put_file, __file__, f"{top}/new/lock", mode="create")
    assert fs.cat(f"{top}/new/lock") == b"first"


def test_a_name_that_exists_is_no_pattern(fs, top):
    odd, plain = f"{top}/scan[1]", f"{top}/scan1"
    fs.pipe({odd: b"odd", plain: b"plain"})
    fs.copy(odd, f"{top}/copy")
    fs.get(odd, f"{top}/local")
    assert fs.cat(odd) == fs.cat(f"{top}/copy") == fsspec.filesystem("file").cat(f"{top}/local") == b"odd"
    fs.mv([odd], f"{top}/done/")
    assert fs.find(top) == [f"{top}/copy", f"{top}/done/scan[1]", plain]


def test_searches_follow_links_and_removals_do_not(fs, top):
    fs.pipe({f"{top}/set/new/part": b"new", f"{top}/archive/part": b"old"})
    fs.connection.symlink("../archive", f"{top}/set/old")
    fs.copy(f"{top}/set", f"{top}/copy", recursive=True)
    assert fs.cat(f"{top}/copy/old/part") == b"old"
    fs.connection.symlink("../set", f"{top}/archive/back")
    assert fs.find(f"{top}/set") == [f"{top}/set/{name}" for name in ("new/part", "old/back", "old/part")]
    fs.rm(f"{top}/set/*/part")
    fs.rm(f"{top}/set", recursive=True)
    assert fs.cat(f"{top}/archive/part") == b"old"


@pytest.mark.parametrize("links, found", [
    ({"a": "day", "latest": "day"}, ["_raw", "day"]),
    ({"latest": "old", "old": "../archive"}, ["_raw", "day", "old"]),
    ({"shown": "_raw"}, ["day", "shown"])])
def test_a_search_lists_a_file_once(fs, top, links, found):
    fs.pipe({f"{top}/{name}/in/part": b"1" for name in ("set/day", "set/_raw", "archive")})
    for name, target in links.items():
        fs.connection.symlink(target, f"{top}/set/{name}")
    parts = [f"{top}/set/{name}/in/part" for name in found]
    assert fs.find(f"{top}/set") == fs.glob(f"{top}/set/**/part") == parts
    assert sorted(fs.cat(f"{top}/set/*/in/*")) == parts
    assert fs.du(f"{top}/set") == sum(len(files) for _, _, files in fs.walk(f"{top}/set")) == len(parts)
    fs.copy(f"{top}/set", f"{top}/copy", recursive=True)
    for name in links:
        assert fs.glob(f"{top}/set/{name}*/in/*") == [f"{top}/set/{name}/in/part"]
        assert fs.cat(f"{top}/copy/{name}/in/part") == b"1"


@pytest.fixture
def prunable(monkeypatch):
    """The walk of Debian's fsspec ignores the caller's edits. This makes it follow them, as later ones do."""
    def walk(self, path, maxdepth=None, topdown=True, **kwargs):
        if not topdown:
            yield from original(self, path, maxdepth, topdown, **kwargs)
            return
        for step in original(self, path, 1, **kwargs):
            yield step
            for name in step[1] if maxdepth != 1 else ():
                yield from self.walk(f"{path}/{name}", maxdepth and maxdepth - 1, **kwargs)

    original = fsspec.AbstractFileSystem.walk
    if fsspec.__version__ < "2024":
        monkeypatch.setattr(fsspec.AbstractFileSystem, "walk", walk)


@pytest.mark.parametrize("seed", range(12))
def test_a_walk_lists_once_what_any_path_that_is_not_pruned_leads_to(fs, top, prunable, seed):
    def listed(system, skipped, **options):
        found = []
        for path, folders, files in system.walk(top, **options):
            found += [name for name in files if name.startswith("file")]
            for name in [name for name in folders if {name, f"{path}/{name}"} & skipped]:
                folders.pop(name) if options["detail"] else folders.remove(name)
        return sorted(found)

    chance, folders, links = random.Random(seed), [top], []
    for number in range(10):
        path = f"{chance.choice(folders)}/{chance.choice('_amz')}{number}"
        if number < 7:
            fs.pipe(f"{path}/file{number}", b"")
            folders.append(path)
        else:
            fs.connection.symlink(chance.choice(folders[1:]), path)
            links.append(path)
    names = folders + links + [os.path.basename(path) for path in folders + links]
    for _ in range(25):
        skipped = set(chance.sample(names, chance.randrange(5)))
        options = {"maxdepth": chance.choice([None, None, 2, 3, 4]), "topdown": chance.random() < 0.8,
                   "detail": chance.random() < 0.5}
        assert listed(fs, skipped, **options) == sorted(set(listed(AllPaths(fs), skipped, **options)))
    for depth in (None, 2, 3):
        found = [name for name in map(os.path.basename, fs.find(top, depth)) if name.startswith("file")]
        assert sorted(found) == listed(fs, set(), maxdepth=depth)


@pytest.mark.skipif(os.geteuid() != 0, reason="changing the user needs root")
def test_a_private_directory_fails_only_the_patterns_that_reach_it(fs):
    fs.pipe({"/years/2026/a": b"", "/years/private/a": b""})
    fs.chmod("/years/private", 0o700)
    os.seteuid(1234)
    try:
        user = CairnFileSystem(name="another user")
    finally:
        os.seteuid(0)
    assert user.glob("/years/20*/a") == user.expand_path("/years/2*/*", recursive=True) == ["/years/2026/a"]
    for pattern in ("/years/*/a", "/years/**/a"):
        with pytest.raises(PermissionError):
            user.glob(pattern)


def test_a_transaction_publishes_all_files_or_none(fs, top):
    a, b = f"{top}/a", f"{top}/b"
    fs.pipe(a, b"old")
    fs.chmod(a, 0o600)
    with pytest.raises(KeyError), fs.transaction:
        fs.pipe({a: b"dropped", b: b"dropped"})
        raise KeyError
    with pytest.raises(cairn.Conflict), fs.transaction:
        fs.pipe(b, b"dropped")
        fs.pipe_file(a, b"taken", mode="create")
    with pytest.raises(OSError, match="128"), fs.transaction:
        fs.pipe({f"{top}/{number}": b"" for number in range(129)})
    assert fs.ls(top) == [a]
    with fs.transaction:
        fs.pipe(a, b"new")
        with fs.open(b, "w", compression="gzip") as file:
            file.write("text")
        assert fs.cat(a) == b"old" and not fs.exists(b)
    assert fs.ls(top) == [a, b] and fs.cat(a) == b"new" and fs.info(a)["mode"] & 0o777 == 0o600
    assert fs.open(b, "r", compression="gzip").read() == "text"


def test_threads_share_a_session_but_close_only_their_own_files(servers, top):
    def of_a_thread():
        with ThreadPoolExecutor(1) as pool:
            return pool.submit(CairnFileSystem, name="shared", skip_instance_cache=True).result()

    one, other = of_a_thread(), of_a_thread()
    assert servers.cairn("session", "list").count("shared") == 1
    with one.open(f"{top}/one", "wb") as closed, other.open(f"{top}/other", "wb") as kept:
        one.connection.close()
        pytest.raises(OSError, closed.write, b"x")
        assert kept.write(b"x") == 1
    before = os.umask(0o177)
    private = of_a_thread()
    os.umask(before)
    private.touch(f"{top}/private")
    assert private.info(f"{top}/private")["mode"] & 0o777 == 0o600
    other.connection.close()
    private.connection.close()
    assert wait_until(lambda: "shared" not in servers.cairn("session", "list"), 20)


def test_reading_a_growing_file_ends(fs, top):
    with fs.open(f"{top}/log", "ab") as writer, fs.connection.open_raw(f"{top}/log") as reader:
        plain_read = reader.read

        def read(size):
            assert writer.write(b"x") and writer.tell() < 100
            return plain_read(size)

        reader.read = read
        assert reader.readall() == b"x"


def test_closing_a_compressed_file_needs_the_quorum(servers, top):
    fs = CairnFileSystem(data_timeout=1)
    files = [fs.open(f"{top}/{kind}", "w", compression=kind) for kind in ("gzip", "bz2", "xz")]
    servers.kill("cs1", "cs2", "cs3")
    for file in files:
        with pytest.raises(OSError), file.detach() as binary:
            binary.write(b"rows")
    servers.cairn("up")


def test_a_transaction_writes_through_a_link(fs, top):
    fs.connection.symlink("target", f"{top}/link")
    with fs.transaction:
        fs.pipe_file(f"{top}/link", b"new")
    assert fs.cat_file(f"{top}/target") == b"new"


def test_bulk_calls_overlap(fs, top):
    def overlapping(method, call):
        """Every call but the first waits for another one."""
        real, seen, met = getattr(fs, method), [], threading.Barrier(2, timeout=20)

        def meet(*arguments, **options):
            seen.append(arguments)
            if len(seen) > 1:
                met.wait()
            return real(*arguments, **options)

        with mock.patch.object(fs, method, meet):
            return call()

    a, b, c, d = ([f"{top}/{kind}{number}" for number in range(9)] for kind in "abcd")
    contents = [os.urandom(99) for _ in a]
    overlapping("pipe_file", lambda: fs.pipe(dict(zip(a, contents))))
    overlapping("cp_file", lambda: fs.copy(a, b))
    overlapping("get_file", lambda: fs.get(b, c))
    overlapping("put_file", lambda: fs.put(c, d))
    assert overlapping("cat_file", lambda: fs.cat(d)) == dict(zip(d, contents))
    assert overlapping("cat_file", lambda: fs.cat_ranges(d, 1, 5)) == [each[1:5] for each in contents]
    overlapping("rm_file", lambda: fs.rm(top, recursive=True))
    assert not fs.exists(top)


def test_bulk_calls_report_errors_and_keep_an_order_that_matters(fs, top):
    names = [f"{top}/{number}" for number in range(9)]
    fs.pipe({name: name.encode() for name in names})
    fs.copy(names[:-1], names[1:])
    assert set(fs.cat(names).values()) == {names[0].encode()}
    fs.rm(names[5])
    pytest.raises(FileNotFoundError, fs.cat, names)
    assert len(fs.cat(names, on_error="omit")) == 8
    assert isinstance(fs.cat(names, on_error="return")[names[5]], FileNotFoundError)
    pytest.raises(NotADirectoryError, fs.pipe, dict.fromkeys([*names, f"{names[0]}/below"], b""))
