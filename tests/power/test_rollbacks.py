"""What a power cut leaves of unsynced files, and who is told. The periodic sync would hide most of it."""

import ctypes
import mmap
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

from harness import attempt, run, wait_until

AT_FDCWD, RENAME_EXCHANGE = -100, 2


def listed(site):
    return {each["path"]: each for each in site.rolled_back()}


def report_to_master(site, *names):
    """A reader makes the writer seal its chunks and forget the data."""
    site.cairn("cat", *(f"/{name}" for name in names))


def append(path, text):
    with open(path, "a") as file:
        file.write(text)


def fails_once(site, *command):
    first = site.attempt(*command)
    assert first.returncode == 1 and "power cut" in first.stderr, first
    site.cairn(*command)


def test_a_replaced_file_has_its_new_content_and_mode(start):
    site = start(periodic_sync=False)
    other, hasty = site.mount("other"), site.mount("hasty", "-onorename_sync")
    draft, final = site.top / "draft", site.top / "final"
    ways = {
        "rename": lambda: draft.rename(final),
        "another mount": lambda: (other / "draft").rename(other / "final"),
        "command": lambda: site.cairn("mv", "/draft", "/final"),
        "exchange": lambda: ctypes.CDLL(None).renameat2(AT_FDCWD, bytes(final), AT_FDCWD, bytes(draft),
                                                        RENAME_EXCHANGE),
        "switched off": lambda: (hasty / "draft").rename(hasty / "final"),
    }
    final.write_text("old")
    for way, replace in ways.items():
        draft.unlink(missing_ok=True)
        with open(os.open(draft, os.O_CREAT | os.O_WRONLY, 0o600), "w") as file:
            file.write(way)
            file.flush()
            os.fchmod(file.fileno(), 0o644)
            file.truncate(20)
        replace()
        site.power_cycle("mount", *site.chunkservers)
        assert final.read_text() == ("" if way == "switched off" else way).ljust(20, "\0"), way
        assert final.stat().st_mode & 0o777 == 0o644, way


def test_a_rename_without_a_quorum_goes_ahead_and_is_counted(start):
    site = start("--policy=trash=1d", periodic_sync=False)
    for name in ("final", "draft"):
        (site.top / name).write_text(name)
    report_to_master(site, "final", "draft")
    site.kill("cs1", "cs2")
    (site.top / "draft").rename(site.top / "final")
    assert (site.top / "final").read_text() == "draft"
    assert site.json("mount", "status", site.top)[0]["unsynced_renames"] == 1


def test_closing_a_rewrite_starts_a_sync(start):
    def syncs():
        return [int(server["traffic"]["syncs"]) for server in site.json("status")["servers"]]

    site = start(periodic_sync=False)
    (site.top / "file").write_text("old")
    (site.top / "file").write_text("new")
    assert wait_until(lambda: syncs() == [1, 1, 1], 20), syncs()
    site.power_cycle()
    assert (site.top / "file").read_text() == "new"


def test_surviving_mounts_see_short_files_and_can_append(start):
    site = start(periodic_sync=False)
    other = site.mount("other")
    (site.top / "log").write_text("synced ")
    site.cairn("sync", "/log")
    append(site.top / "log", "lost ")
    (site.top / "copy").write_text("lost")
    os.utime(site.top / "copy", (1, 1))
    with open(site.top / "table", "w+b", buffering=0) as table:
        os.posix_fallocate(table.fileno(), 0, 8192)
        table.write(b"x" * 9000)
    assert [len((other / name).read_bytes()) for name in ("log", "copy", "table")] == [12, 4, 9000]

    with open(other / "table", "rb") as table, mmap.mmap(table.fileno(), 8192, prot=mmap.PROT_READ) as mapped:
        site.power_cycle(*site.chunkservers)
        append(other / "log", "later")
        assert listed(site).keys() == {"/log", "/copy", "/table"}
        for top in (site.top, other):
            assert (top / "log").read_text() == "synced later"
            assert [(top / name).stat().st_size for name in ("copy", "table")] == [0, 8192]
            assert (top / "copy").stat().st_mtime > 1
        assert mapped[:] == bytes(8192)


def test_files_are_named_until_they_are_rewritten_removed_or_dismissed(start, scratch):
    site = start("--policy=trash=1d", periodic_sync=False)
    for name in ("tree", "other"):
        (site.top / name).mkdir()
    names = ["rewritten", "removed", "restored", "tree/a", "tree/b", "other/\x1b[2J"]
    (site.top / "restored").write_text("old")
    site.cairn("snapshot", "create", "/", "before")
    append(site.top / "restored", "forked")
    for name in names:
        append(site.top / name, "lost")
    report_to_master(site, *names)
    (site.top / "unreported").write_text("lost")
    site.power_cycle("mount", *site.chunkservers)
    assert len(listed(site)) == 7
    assert [listed(site)["/removed"][key] for key in ("size_before", "size", "certain")] == ["4", "0", True]

    site.power_cycle()
    site.wait_healthy()
    assert site.json("status")["rolled_back_files"] == "7"
    assert site.json("loss", "list") == []
    assert len(site.json("fsck")["rolled_back"]) == 7
    for text in (site.cairn("loss", "list"), site.cairn("fsck"), site.cairn("status")):
        assert "7 files lost" in text and not re.search("loss accept|No data is lost|\x1b", text), text

    fails_once(site, "sync", "/rewritten")
    (scratch / "script").write_text("rename /tree /published\n")
    first = site.attempt("transaction", scratch / "script")
    assert "power cut" in first.stderr and (site.top / "tree").exists(), first
    site.cairn("transaction", scratch / "script")
    site.cairn("sync", "/published")
    fails_once(site, "sync", "/")

    (site.top / "rewritten").write_text("new")
    (site.top / "removed").unlink()
    append(site.top / "unreported", "an append repairs nothing")
    assert len(site.json("loss", "dismiss", "/other", site.top / "published/a")["dismissed"]) == 2
    assert listed(site).keys() == {"/restored", "/published/b", "/unreported"}
    site.cairn("undelete", "/removed")
    assert "/removed" in listed(site)
    site.require_refusal("--all", "loss", "dismiss")
    site.require_refusal("empty", "loss", "dismiss", "")
    site.cairn("snapshot", "create", "/", "after")
    site.cairn("snapshot", "restore", "/", "before", "--yes")
    assert site.json("loss", "list", "--rolled-back") == {"rolled_back": [], "searching": False}
    assert site.json("status")["rolled_back_files"] == "0"
    site.cairn("snapshot", "restore", "/", "after", "--yes")
    assert listed(site).keys() == {"/restored", "/published/b", "/unreported", "/removed"}


def test_the_list_gives_no_false_all_clear(start):
    site = start(periodic_sync=False)
    (site.top / "link").symlink_to(".")
    (site.top / "file").write_text("lost")
    site.cut("mount", *site.chunkservers)
    site.boot("cs1", "cs2")
    assert not wait_until(lambda: site.attempt("loss", "list", "--rolled-back").returncode != 6, 8, 0.5)
    assert "No data is lost" not in site.attempt("loss", "list").stdout
    site.boot()
    assert listed(site).keys() == {"/file"}
    site.require_refusal("symbolic link", "loss", "list", "--rolled-back", "/link")


def test_many_files_are_listed_without_a_long_round(start):
    """The chunkservers go back to a copy of their disks, since the kernel would write most files back."""
    count = int(os.environ.get("CAIRN_ROLLED_BACK", 100_000 if os.environ.get("CAIRN_LONG_TESTS") else 1_000))
    site = start(periodic_sync=False)
    site.cut(*site.chunkservers)
    images = [site.disks[name].image for name in site.chunkservers]
    for image in images:
        run("cp", image, f"{image}.then")
    site.boot()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: (site.top / str(number)).write_text("lost"), range(count)))
    site.cut("mount", *site.chunkservers)
    for image in images:
        os.replace(f"{image}.then", image)
    site.boot()
    began = time.monotonic()
    assert wait_until(lambda: site.json("status")["rolled_back_files"] == str(count), 60 + count / 100, 1)
    print(f"{count} files are rolled back after {time.monotonic() - began:.0f} s")
    assert listed(site).keys() == {f"/{number}" for number in range(count)}
    fails_once(site, "sync", "/")
    assert f"{count} files" in site.cairn("loss", "dismiss", "--all")
    assert not listed(site)
    assert attempt("grep", "one round touched", site.directory / "log/master.log").stdout == ""


def test_a_disk_that_misses_its_interval_shows_in_the_status(start, binaries, monkeypatch):
    def late():
        append(site.top / "log", "line")
        return [text for text in site.json("status")["warnings"] if "--sync-interval-ms" in text]

    site = start()
    site.cairn("down", "--only", "cs2")
    with monkeypatch.context() as patch:
        patch.setenv("LD_PRELOAD", str(binaries / "libslow_sync.so"))
        patch.setenv("SLOW_SYNC_PATH", ".seg")
        patch.setenv("SLOW_SYNC_MS", "1500")
        site.cairn("up", "--only", "cs2")
    assert wait_until(late, 60)
    assert ["/cs2" in text for text in late()] == [True], late()
