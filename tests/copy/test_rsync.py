"""`cairn rsync` beside the real one, and how copies end. CAIRN_RSYNC_SEEDS sets the number of trees."""

import json
import os
import random
import shutil
import subprocess

import pytest
from harness import MIB, attempt, run, wait_until
from random_trees import NAMES, PATTERNS, SEEDS, below, change_tree, described


@pytest.mark.parametrize("seed", SEEDS)
def test_a_changing_tree_goes_in_across_and_out_as_with_rsync(copies, seed):
    dice = random.Random(seed)
    for _ in range(3):
        change_tree(copies.source, dice)
        for call in (attempt, run):  # it may stumble once over the ACL of a name that changed its type
            call("rsync", "-aHAX", "--delete", f"{copies.source}/", copies.expected)
        announced = copies.rsync("--compare", code=6).stdout
        assert announced and copies.rsync("--delete", "-i").stdout
        run(*copies.program, "rsync", "--delete", copies.remote + "/", copies.remote + "-second")
        run(*copies.program, "rsync", "--delete", copies.remote + "-second/", copies.back)
        assert described(copies.mounted) == described(copies.back) == described(copies.source)
        assert described(copies.mounted) == described(copies.expected)
        copies.rsync("--compare", "--checksum")


@pytest.mark.parametrize("seed", SEEDS)
def test_filters_choose_what_those_of_rsync_choose(copies, seed):
    dice = random.Random(seed)
    copies.make(*(f"{folder}/{name}" for folder in (".", "a", "b/a", "a/b/b/a") for name in NAMES[2:5]))
    for _ in range(8):
        flags = [f"--{dice.choice(['in', 'ex', 'ex'])}clude={each}" for each in dice.sample(PATTERNS, 3)]
        source = dice.choice([f"{copies.source}/", f"{copies.source}/a"])
        theirs = run("rsync", "-an", "--out-format=%n", *flags, source, copies.expected).splitlines()
        ours = run(*copies.program, "rsync", "-n", "--json", *flags, source, copies.remote).splitlines()
        assert {json.loads(line)["path"] for line in ours} == {n for n in theirs if "created" not in n}, flags


@pytest.mark.parametrize("encoding, end", [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")])
def test_lists_are_read_as_people_save_them(copies, encoding, end):
    copies.make("a/é", "a/other", "b/x", "b/y.o", "b/deep/z", "c/x")
    copies.back.write_bytes(end.join(["# chosen", "/a/é", "", "./b/", "c"]).encode(encoding))
    copies.expected.write_bytes(f"*.o{end}".encode(encoding))
    copies.rsync("--files-from", copies.back, "--exclude-from", copies.expected)
    assert set(described(copies.mounted)) == {"a", "a/é", "b", "b/x", "b/deep", "c"}
    copies.back.write_text("a\n../b\n")
    assert "line 2" in copies.rsync("--files-from", copies.back, code=2).stderr


def test_deletes_are_bounded_and_need_the_whole_source(copies):
    copies.make("closed/x", "old/1", "old/2", "old/kept.o")
    copies.rsync()
    shutil.rmtree(copies.source / "old")
    os.chown(copies.source / "closed", 5, 5)
    (copies.source / "closed").chmod(0o700)
    unread = attempt("setpriv", "--bounding-set=-dac_override,-dac_read_search", *copies.program, "rsync",
                     "--delete", f"{copies.source}/", copies.remote)
    assert unread.returncode == 1 and "deletes were left out" in unread.stderr
    assert attempt(*copies.program, "rsync", "--delete", f"{copies.back}/", copies.remote).returncode == 1
    copies.rsync()
    assert len(below(copies.mounted)) == 6
    copies.rsync("--delete", "--exclude=*.o", "--max-delete=1", code=1)
    assert len(below(copies.mounted)) == 5
    copies.rsync("--delete", "--exclude=*.o")
    assert os.listdir(copies.mounted / "old") == ["kept.o"]
    run(*copies.program, "rsync", "--delete", copies.remote + "/closed/", copies.remote)
    assert set(described(copies.mounted)) == {"x", "closed", "closed/x"}


def test_a_directory_that_changes_meanwhile_gets_no_deletes(copies):
    copies.make("project/x", "extra")
    copies.rsync()
    (copies.source / "extra").unlink()
    (copies.source / "project/large").write_bytes(os.urandom(MIB))
    slow = *copies.program, "rsync", "--delete", "--bwlimit=200", f"{copies.source}/", copies.remote
    with subprocess.Popen(slow) as copy:
        assert wait_until(lambda: list(copies.mounted.glob("project/.large.*")), pause_s=0.01)
        (copies.source / "renamed").touch()
    assert copy.returncode == 1 and (copies.mounted / "extra").exists()


def test_a_listed_link_with_a_slash_is_its_directory(copies):
    copies.make("real/x")
    (copies.source / "link").symlink_to("real")
    copies.back.write_text("link/")
    for _ in range(2):
        copies.rsync("-r", "--delete", "--files-from", copies.back)
        assert set(described(copies.mounted)) == {"link", "link/x"}


def test_only_a_checksum_finds_a_change_that_kept_size_and_time(copies):
    copies.make("a")
    copies.rsync()
    (copies.source / "a").write_text("b")
    shutil.copystat(copies.mounted / "a", copies.source / "a")
    assert not copies.rsync("-i").stdout
    assert copies.rsync("-ic").stdout.split() == ["content", "a"]


def test_a_directory_beyond_one_listing_is_compared_too(copies):
    for number in range(5100):
        (copies.source / str(number)).mkdir()
    copies.rsync()
    for name in os.listdir(copies.mounted)[-2:]:
        (copies.source / name).rmdir()
    assert len(copies.rsync("--delete", "-i").stdout.splitlines()) == 3


@pytest.mark.parametrize("command", ["rsync", "cp"])
def test_a_later_run_removes_what_a_killed_one_left(copies, command):
    change_tree(copies.source, random.Random(1))
    with copies.midway(command, "-a", "--bwlimit=8") as copy:
        copy.kill()
    copies.rsync("-a", command=command)
    assert described(copies.mounted) == described(copies.source)


def test_a_change_within_the_second_of_a_rounded_time_is_copied(copies):
    for text, nanos in (("old", 0), ("new", 7)):
        (copies.source / "f").write_text(text)
        os.utime(copies.source / "f", ns=(0, 10**9 + nanos))
        copies.rsync()
        assert run(*copies.program, "cat", copies.remote + "/f") == text


def test_a_volume_that_the_source_lacks_is_not_emptied(site, copies):
    site.cairn("volume", "create", "tenant")
    site.cairn("mkdir", "/tenant/kept")
    result = attempt(*copies.program, "rsync", "--delete", "--include=/tenant", "--exclude=/*",
                     f"{copies.source}/", "cairn:/")
    assert "it is a volume" in result.stderr and site.cairn("ls", "/tenant") == "kept\n"


def test_cp_verifies_what_it_overwrote_and_counts_what_it_skipped(copies):
    copies.make("default")
    (copies.source / "site").symlink_to("default")
    os.utime(copies.source / "default", (1, 1))
    copies.rsync("-a", command="cp")
    assert "not compared: 2" in copies.rsync("-au", "--verify", command="cp").stderr
    (copies.source / "site").unlink()
    copies.make("site")
    assert "default differs" in copies.rsync("-au", "--verify", command="cp", code=6).stderr


def test_without_a_quorum_commands_give_up_once(site, copies):
    copies.make(*(f"old/{number}" for number in range(5)))
    copies.rsync()
    copies.make(*map(str, range(100)))
    site.kill("cs2", "cs3")
    results = [copies.rsync(code=3), copies.rsync("-a", command="cp", code=3),
               attempt(*copies.program, "rm", "-r", copies.remote + "/old")]
    site.cairn("up")
    for result in results:
        assert result.stderr.count("nothing more is tried") == 1, result.stderr
