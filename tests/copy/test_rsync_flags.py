"""The flags of `cairn rsync`, with the real rsync as the oracle, and the places where it is more careful."""

import json
import os
import random
import shutil
import stat
import subprocess
from pathlib import Path

import pytest
from harness import MIB, attempt, run, scratch_directory, wait_until
from random_trees import PATTERNS, SEEDS, below, change_tree, described

USER = ["setpriv", "--reuid=1", "--regid=1", "--groups=7"]
FLAGS = ["-u", "-x", "-R", "-L", "--ignore-existing", "--existing", "--size-only", "--delete", "--delete",
         "-c", "--delete-excluded", "--remove-source-files", "--chown=2:7", "--chown=:7", "--chmod=D750,F640",
         "--chmod=u+rwX,go-w", "--chmod=Dg+s,o=", "-vhP", "--stats", "-rlptgoD"]
BACKUP_FLAGS = ["--max-size=9", "--max-size=300KB-1", "--min-size=9", "--min-size=0.1K", "--no-perms",
                "--no-owner", "--no-group", "--no-perms", "--inplace", "--backup-dir=../old",
                "--backup-dir=../old/new", "-b", "--suffix=.bak", "--delete", "--delete", "--delete-excluded",
                "--chmod=ugo=rwX", "--mkpath", "-W", "--partial"]
SOURCES = [["one/"], ["one/"], ["one"], ["one/", "two/"], ["two", "one/"], ["one/a", "two/b", "one/b"]]


@pytest.fixture(scope="module")
def public(site):
    """A directory that an ordinary user can reach, with the program."""
    with scratch_directory() as folder:
        shutil.copy(site.binaries / "cairn", folder)
        yield folder


def grow(top, dice, flags, user):
    """Two sources, and an earlier copy that has drifted from the first."""
    for name in ("one", "two"):
        (top / name).mkdir(parents=True)
        change_tree(top / name, dice)
    run("cp", "-a", top / "one", top / "copy")
    change_tree(top / "one", dice)
    for path in below(top):
        info = path.lstat()
        if path.is_symlink():
            if "-L" in flags and path.is_dir() and path.resolve() in path.parents:
                path.unlink()  # rsync copies a loop 40 times
        elif info.st_nlink > 1 and not path.is_dir() and top / "copy" in path.parents:
            path.unlink()  # rsync keeps links that the source has lost
        elif user:
            path.chmod(info.st_mode & 0o777 | 0o700)
    if "--size-only" in flags:  # whichever name comes first decides if linked names get a same-sized old copy
        linked = {path.relative_to(top / part) for part in ("one", "two") for path in below(top / part)
                  if path.is_file() and path.lstat().st_nlink > 1}
        for path in below(top / "copy"):
            if stat.S_ISREG(path.lstat().st_mode) and path.relative_to(top / "copy") in linked:
                folder = path.parent.stat()
                path.unlink()
                os.utime(path.parent, ns=(folder.st_atime_ns, folder.st_mtime_ns))
    if user:
        os.mknod(top / "one/device", stat.S_IFCHR | 0o666, os.makedev(1, 3))
        run("chown", "-hR", "1:1", top)
        # rsync reads what --existing skips, and that error stops its deletes.
        if dice.random() < 0.5 and "--existing" not in flags:
            (top / "one/closed").mkdir()
            (top / "one/closed").chmod(0o700)
            (top / "one/secret").touch(0o600)


def seen(top, flags=()):
    """Without the times that the run itself makes, and the attributes that rsync gets wrong: it leaves
    inherited default ACLs, gives named ACL entries to the owner of --chown, and loses attributes with -L."""
    acl = () if any(flag.startswith("--chown") for flag in flags) else ("system.posix_acl_access",)
    kept = () if "-L" in flags else ("user.", *acl)
    return {name: (*rest, min(mtime, 10**18), hash(content), first,
                   {key: value.hex() for key, value in xattrs.items() if key.startswith(kept)})
            for name, (*rest, mtime, content, xattrs, first) in described(top).items()}


def differences(ours, theirs, flags=()):
    ours, theirs = seen(ours, flags), seen(theirs, flags)
    return "\n".join(f"{name!a}: {ours.get(name)!a}, and with rsync {theirs.get(name)!a}"
                     for name in sorted(ours | theirs) if ours.get(name) != theirs.get(name))


@pytest.mark.parametrize("direction", ["in", "across", "out"])
@pytest.mark.parametrize("seed", SEEDS)
def test_flags_leave_what_those_of_rsync_leave(site, public, seed, direction):
    name = f"{direction}{seed}"
    dice, user = random.Random(name), USER if seed % 2 else []
    flags = dice.sample(FLAGS, 3) + [f"--exclude={each}" for each in dice.sample(PATTERNS, dice.randrange(2))]
    if "--remove-source-files" in flags:  # with these, rsync removes only copies
        flags = [flag for flag in flags if flag not in ("--size-only", "-L")]
    sources = dice.choice(SOURCES)
    theirs, local, mounted = public / f"{name}-rsync", public / name, site.top.parent / name
    grow(theirs, dice, flags, user)
    for top in (local, mounted):
        run("cp", "-a", theirs, top)
    before = {part: seen(theirs / part).keys() for part in ("one", "two")}
    remote = f"cairn://{site.address('master')}/{name}"
    origin, target = local if direction == "in" else remote, local if direction == "out" else remote
    if any(flag.startswith("--delete") for flag in flags):
        flags.append("--delete-after")
    expected = attempt(*user, "rsync", "-aHAX", "--numeric-ids", "--no-inc-recursive", *flags,
                       *(f"{theirs}/./{each}" for each in sources), theirs / "copy")
    found = attempt(*user, "env", "-i", public / "cairn", "rsync", *flags,
                    *(f"{origin}/./{each}" for each in sources), f"{target}/copy")
    print([*user, *flags, *sources], expected.stderr, found.stderr, sep="\n")
    if "source is a directory" in found.stderr:  # rsync gives that file the directory's time
        assert seen((local if target == local else mounted) / "copy").keys() == seen(theirs / "copy").keys()
        return
    # rsync also reads what --existing skips.
    assert found.returncode in ([0] if expected.returncode == 0 else [0, 1] if "--existing" in flags else [1])
    for part, side in (("copy", target), ("one", origin), ("two", origin)):
        ours = (local if side == local else mounted) / part
        if "deletes were left out" in found.stderr:  # rsync still empties a directory that a file replaces
            assert seen(ours).keys() >= seen(theirs / part).keys()
        elif part != "copy":
            kept = found.returncode != 0 and "all sources are kept" in found.stderr
            assert seen(ours).keys() == (before[part] if kept else seen(theirs / part).keys())
        elif wrong := differences(ours, theirs / part, flags):
            pytest.fail(wrong)


def remove_what_rsync_leaves_to_chance(top, flags):
    """Without -p, it gives a new entry the mode of one of another type that had the name. It copies the modes
    of entries with extended attributes, and leaves its own rights on directories. And which name of a linked
    file comes first decides whose mode and group all get."""
    for path in below(top) if "--no-perms" in flags else []:
        for key in os.listxattr(path, follow_symlinks=False):
            if key.startswith("user."):
                os.removexattr(path, key)
            elif key.endswith("default"):
                run("setfacl", "-m", "d:u::rwx", path)
    for path in below(top / "one"):
        old = top / "copy" / path.relative_to(top / "one")
        changes_type = os.path.lexists(old) and stat.S_IFMT(old.lstat().st_mode ^ path.lstat().st_mode) != 0
        if "--no-perms" in flags and changes_type and old.parent.resolve() == old.parent:
            run("rm", "-r", old)
    for path in below(top / "one"):
        linked = not path.is_dir() and path.lstat().st_nlink > 1
        if linked and any(flag.startswith("--no-") for flag in flags):
            path.unlink()
    for path in top / "one", top / "copy", *below(top):
        if "--inplace" in flags and stat.S_ISREG(path.lstat().st_mode):  # Cairn replaces set-id files
            path.chmod(path.stat().st_mode & 0o1777)
        if path.lstat().st_mtime > 10**9:
            os.utime(path, ns=(0, 10**17), follow_symlinks=False)


def contents(top):
    return {name: (int(entry[0], 8) >> 12, entry[5]) for name, entry in described(top).items()
            if not stat.S_ISDIR(int(entry[0], 8))}


def take_backups(top, flags):
    """By the name of the original. Those beside it are removed."""
    values = dict(flag.split("=", 1) for flag in flags if "=" in flag)
    directory = values.get("--backup-dir", "")
    suffix = values.get("--suffix", "" if directory else "~")
    found = {name.removesuffix(suffix): each for name, each in contents(top / "copy" / directory).items()
             if name.endswith(suffix)}
    if "-b" in flags and not directory:
        run("find", top, "-name", f"*{suffix}", "-delete")
        run("find", top, "-type", "d", "-exec", "touch", "{}", "+")  # rsync then copies no directory's time
    return found


@pytest.mark.parametrize("direction", ["in", "out"])
@pytest.mark.parametrize("seed", SEEDS)
def test_the_flags_of_backup_scripts_leave_what_those_of_rsync_leave(site, public, seed, direction):
    name = f"backup-{direction}{seed}"
    dice, user = random.Random(name), USER if seed % 2 else []
    flags = dice.sample(BACKUP_FLAGS, 4)
    for pattern in dice.sample(PATTERNS[:-2], dice.randrange(4)):
        kind = dice.choice(["- ", "+_", "P ", "protect ", "exclude_", "include "])
        flags.append(f"--filter={kind}{pattern}")
    if any(flag.startswith("--backup-dir") for flag in flags):  # rsync's --inplace makes no directories there
        flags = [flag for flag in flags if flag != "--inplace"]
    elif "-b" in flags:  # with these, rsync deletes the backups that it has just made
        flags = [flag for flag in flags if not flag.startswith(("--delete-ex", "--filter=+", "--filter=in"))]
    if any(flag.startswith("--delete") for flag in flags):
        flags.append("--delete-after")
    theirs, local, mounted = public / f"{name}-rsync", public / name, site.top.parent / name
    grow(theirs, dice, flags, user)
    remove_what_rsync_leaves_to_chance(theirs, flags)
    for top in (local, mounted):
        run("cp", "-a", theirs, top)
    before = contents(theirs / "copy")
    remote = f"cairn://{site.address('master')}/{name}"
    origin, target, ours = (local, remote, mounted) if direction == "in" else (remote, local, local)
    copy = "new/deep/copy" if "--mkpath" in flags and seed % 3 == 0 else "copy"
    expected = attempt(*user, "rsync", "-aHX" if "--no-perms" in flags else "-aHAX", "--numeric-ids",
                       "--no-inc-recursive", *flags, f"{theirs}/one/", theirs / copy)
    found = attempt(*user, "env", "-i", public / "cairn", "rsync", *flags, f"{origin}/one/",
                    f"{target}/{copy}")
    print([*user, *flags], expected.stderr, found.stderr, sep="\n")
    assert found.returncode == min(expected.returncode, 1)
    backups, of_rsync = take_backups(ours, flags), take_backups(theirs, flags)
    assert backups.items() <= before.items()
    if "deletes were left out" in found.stderr or "could not make way" in expected.stderr:
        return  # rsync then passes over other names of that file too
    assert backups.keys() >= of_rsync.keys() & before.keys()  # it misses some, and makes some twice
    assert not differences(ours / copy, theirs / copy, flags)


def test_backups_inside_the_destination_outlive_deletes(copies):
    copies.make("private/file", "gone")
    (copies.source / "private").chmod(0o700)
    copies.rsync()
    (copies.source / "gone").unlink()
    for night in "one", "two":
        (copies.source / "private/file").write_text(night + night[0] * len(below(copies.mounted)))
        copies.rsync("--delete", f"--backup-dir=old/{night}")
    assert set(described(copies.mounted / "old")) == {
        "one", "one/gone", "one/private", "one/private/file", "two", "two/private", "two/private/file"}
    assert (copies.mounted / "old/one/private/file").read_text() == "private/file"
    assert stat.S_IMODE((copies.mounted / "old/one/private").stat().st_mode) == 0o700
    (copies.source / "private/file").unlink()
    assert "destination itself" in copies.rsync("--delete", "--backup-dir=.", "-f", "P /old", code=1).stderr
    assert (copies.mounted / "private/file").exists()


@pytest.mark.parametrize("intruder", ["attic/other", "attic"])
@pytest.mark.parametrize("directory", ["attic", "./attic/"])
def test_a_source_does_not_land_on_the_backups(copies, intruder, directory):
    copies.make("file")
    copies.rsync()
    (copies.source / "file").write_text("the second version")
    copies.rsync(f"--backup-dir={directory}")
    copies.make(intruder)
    for _ in range(2):
        assert "is the --backup-dir" in copies.rsync("--delete", f"--backup-dir={directory}", code=1).stderr
    assert set(described(copies.mounted / "attic")) == {"file"}
    copies.rsync("--delete", f"--backup-dir={directory}", "--exclude=/attic")
    assert (copies.mounted / "attic/file").read_text() == "file"


def test_an_empty_backup_directory_is_refused(copies):
    copies.make("file")
    assert "--backup-dir is empty" in copies.rsync("--backup-dir", "", code=2).stderr


def test_a_backup_reaches_another_volume(site, copies):
    site.cairn("volume", "create", "attic")
    copies.make("file")
    (copies.source / "link").symlink_to("file")
    copies.rsync()
    before = described(copies.mounted)
    run("find", copies.source, "-mindepth", "1", "-delete")
    copies.rsync("--delete", "--backup-dir=cairn:/attic/old")
    assert described(site.top.parent / "attic/old") == before and not below(copies.mounted)


@pytest.mark.parametrize("seed", SEEDS)
def test_filters_judge_listed_names_as_those_of_rsync_do(copies, seed):
    dice = random.Random(seed)
    copies.make(*(f"{folder}/{name}" for folder in (".", "a", "b/a", "a/b/b/a") for name in ("c.o", "d e")))
    for _ in range(8):
        copies.back.write_text("\n".join(dice.sample(sorted(described(copies.source)), 4)))
        flags = [f"--{dice.choice(['in', 'ex', 'ex'])}clude={each}" for each in dice.sample(PATTERNS, 3)]
        flags += [dice.choice(["-a", "-ar"]), "-n", "--files-from", copies.back]
        theirs = run("rsync", "--out-format=%n", *flags, copies.source, copies.expected).splitlines()
        ours = {json.loads(line)["path"] for line in copies.rsync("--json", *flags).stdout.splitlines()}
        assert ours == {name for name in theirs if "created" not in name}, (flags, copies.back.read_text())


def test_modes_change_as_with_rsync(copies):
    dice = random.Random(1)
    copies.make("a/x", "b/y", "z")
    for _ in range(25):
        for path in below(copies.source):
            path.chmod(dice.randrange(0o10000))
        rules = [dice.choice(["", "D", "F"]) + dice.choice(["", "u", "go", "a", "ug"]) + dice.choice("+-=")
                 + "".join(sorted(dice.sample("rwxXst", dice.randrange(4)))) for _ in range(2)]
        flag = "--chmod=" + ",".join(rules)
        run("rsync", "-a", flag, f"{copies.source}/", copies.expected)
        copies.rsync(flag)
        assert not differences(copies.mounted, copies.expected), flag


def test_mount_points_are_neither_copied_nor_emptied(copies):
    copies.make("disk/earlier")
    copies.rsync()
    (copies.back / "other").mkdir(parents=True)
    (copies.back / "disk").mkdir()
    points = copies.source / "disk", copies.back / "disk", copies.back / "other"
    for point in points:
        run("mount", "-t", "tmpfs", "none", point)
        (point / "far").touch()
    copies.rsync("-x", "--delete")
    run(*copies.program, "rsync", "-x", "--delete", copies.remote + "/", copies.back)
    assert set(described(copies.back)) == {"disk", "disk/earlier", "disk/far", "other", "other/far"}
    run("umount", *points)


def test_a_directory_is_closed_before_it_is_filled(copies):
    copies.rsync()
    copies.source.chmod(0o700)
    with copies.midway("rsync", "--ignore-existing", "--bwlimit=200") as copy:
        assert stat.S_IMODE(copies.mounted.stat().st_mode) == 0o700
        (copies.mounted / "large").write_text("came meanwhile")
    assert copy.returncode == 0 and (copies.mounted / "large").read_text() == "came meanwhile"


def test_a_link_in_a_circle_ends(copies):
    copies.make("a/x")
    (copies.source / "a/up").symlink_to("..")
    assert "leads back" in copies.rsync("-L", code=1).stderr
    assert set(described(copies.mounted)) == {"a", "a/x"}


def test_a_source_stays_if_it_is_the_only_copy(copies):
    copies.make("same", "twin")
    copies.rsync()
    copies.make("late")
    (copies.source / "twin").write_text("TWIN")
    (copies.source / "large").write_bytes(os.urandom(MIB))
    command = *copies.program, "rsync", "--remove-source-files", "--size-only", "--bwlimit=200"
    with subprocess.Popen([*command, f"{copies.source}/", copies.remote]) as copy:
        assert wait_until((copies.mounted / "late").exists, pause_s=0.01)
        (copies.source / "late").chmod(0o600)
    assert copy.returncode == 1 and set(described(copies.source)) == {"twin", "late"}
    attempt(*command, copies.mounted / "same", copies.remote)  # onto itself
    assert set(described(copies.mounted)) == {"same", "twin", "late", "large"}
    copies.rsync("--remove-source-files", "--size-only", "--delete", "--max-delete=0", code=1)
    assert (copies.source / "late").exists(), "the next run would delete its copy"


@pytest.mark.parametrize("command", ["rsync", "cp"])
def test_a_hard_link_across_volumes_is_copied(site, copies, command):
    site.cairn("volume", "create", command)
    copies.make(f"{command}/first")
    os.link(copies.source / command / "first", copies.source / f"{command}-second")
    copies.remote = "cairn:/"
    copies.source.chmod(0o755)
    assert "instead of linked" in copies.rsync("-a", command=command).stderr
    assert site.cairn("cat", f"/{command}-second") == site.cairn("cat", f"/{command}/first")
    assert not copies.rsync("-n").stdout


@pytest.mark.parametrize("words, code, said", [
    (["backup@nas.invalid:data"], 2, "ssh"), (["old@host:copy"], 0, "entries changed"),
    (["backup-2027-01-01T02:00"], 0, "local path"), (["data@2027-01-01T02:00"], 0, "local path"),
    (["--exclude=keep ", "to"], 0, "ends in a space"), (["--link-dest=old", "to"], 2, "--link-dest is"),
    (["-f", ": .rules", "to"], 2, "dir-merge rules"), (["--filter=hide x", "to"], 2, "hide rules"),
    (["-f", "-! x", "to"], 2, "modifiers"), (["--max-size=big", "to"], 2, "--max-size"),
    (["-b", "--suffix=", "to"], 2, "needs a --suffix"), (["--mkpath", "a/b/to"], 0, "entries changed"),
    (["-e", "ssh", "to"], 2, "cairn://"), (["--max-delete", "10,000", "to"], 2, "such as 10000"),
    (["--chmod=F9", "to"], 2, "not a mode"), (["--stats", "-h", "to"], 0, "files transferred: 1\n")])
def test_what_people_type_gets_an_answer(copies, tmp_path, words, code, said):
    copies.make("file")
    copies.rsync()
    (tmp_path / "old@host:copy").mkdir()
    result = attempt("env", "-C", tmp_path, *copies.program, "rsync", copies.remote + "/", *words)
    assert result.returncode == code and said in result.stdout + result.stderr, result
    assert (tmp_path / words[-1] / "file").exists() == (code == 0)


def test_a_deep_tree_is_copied_and_deleted(copies):
    copies.make("d/" * 40 + "old/" * 10 + "x", "d/" * 40 + "kept")
    for _ in range(2):
        copies.rsync("--delete")
        assert described(copies.mounted) == described(copies.source)
        run("rm", "-r", copies.source / ("d/" * 40 + "old"))
        (copies.source / ("d/" * 40 + "old")).symlink_to("kept")


def test_a_checksum_replaces_a_rotten_copy(site, copies):
    copies.mounted.mkdir()
    site.cairn("policy", "set", copies.remote, "replicas=1")
    (copies.source / "file").write_text("NEEDLE\n" * 40_000)
    copies.rsync()
    stored = Path(run("grep", "-rlF", "NEEDLE", site.directory / "data").split()[0])
    with open(stored, "r+b") as segment:
        segment.seek(segment.read().index(b"NEEDLE") + 70_000)
        segment.write(b"rot")
    said = copies.rsync("--checksum").stderr
    assert "cannot be read" in said and said.count("\n") < 10
    assert described(copies.mounted) == described(copies.source)


def test_without_chunkservers_a_download_gives_up_once_and_a_move_keeps_its_source(site, copies):
    copies.make(*map(str, range(50)))
    copies.rsync()
    site.kill("cs1", "cs2", "cs3")
    download = attempt(*copies.program, "rsync", copies.remote, copies.back)
    copies.rsync("--remove-source-files", code=3)
    site.cairn("up")
    assert download.returncode == 3 and download.stderr.count("nothing more is tried") == 1
    assert len(below(copies.source)) == 50
