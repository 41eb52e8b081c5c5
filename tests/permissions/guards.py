"""Where the kernel allows a call that Cairn must still refuse, and what has no local counterpart."""

import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

from calls import ACL, FILE_CAPABILITY, acl, execute, mount_overlay, opened, outcome
from harness import Cluster, attempt, require, run
from identities import ALICE, ALL, BOB, CAROL, Identity


def make(path: Path, owner: int, mode: int) -> None:
    shutil.copyfile("/usr/bin/id", path)
    os.chown(path, owner, owner)
    os.chmod(path, mode)


def expect(wanted: Any, who: Identity, call: Callable[..., Any], *arguments: Any) -> None:
    got = who.run(lambda: outcome(call, *arguments))
    require(got == wanted, f"{call.__name__}{arguments} as {who} gave {got}, not {wanted}")


def execute_only_programs_stay_unreadable(mount: Path) -> None:
    for mode, runs_as in ((0o711, ALICE), (0o111, ALICE), (0o4111, BOB)):
        path = mount / f"program{mode:o}"
        Identity(BOB).run(lambda: make(path, BOB, mode))
        expect(b"%d\n" % runs_as, Identity(ALICE), execute, path)
        expect("EACCES", Identity(ALICE), opened, path, os.O_RDONLY)


def every_chown_clears_privileges(root: Path) -> None:
    """A copy-up is no chown. A local file system refuses the second call without CAP_FOWNER."""
    for name in ("files", "upper", "work", "merged"):
        (root / name).mkdir(parents=True)
    make(root / "files/f", BOB, 0o6755)
    os.setxattr(root / "files/f", "security.capability", FILE_CAPABILITY)
    Identity(BOB).run(lambda: os.utime(root / "merged/f"), lambda: mount_overlay(root))
    expect(None, Identity(ALICE, ("chown",)), os.chown, root / "files/f", CAROL, CAROL)
    for name, wanted in (("upper/f", (0o106755, True)), ("files/f", (0o100755, False))):
        got = ((root / name).stat().st_mode, "security.capability" in os.listxattr(root / name))
        require(got == wanted, f"{name} has mode and capability {got}, not {wanted}")


def another_users_file_is_no_copy_up(directory: Path) -> None:
    path = directory / "#1"
    Identity(BOB).run(lambda: (directory.mkdir(), os.mknod(path, 0), path.chmod(0o4755), directory.chmod(0)))
    os.chown(path, CAROL, CAROL)
    require(path.stat().st_mode == 0o100755, "root's chown kept a user's set-user-id bit")


def former_owner_has_no_rights(here: Path, there: Path) -> None:
    """The kernel checks fchmod against the owner that it has cached."""
    for who in (Identity(ALICE), Identity(0, ALL, container=True)):
        make(here / "given", ALICE, 0o755)
        with open(here / "given") as file:
            os.chown(there / "given", CAROL, CAROL)
            expect("EPERM", who, os.fchmod, file.fileno(), 0o777)
            expect("EPERM", who, os.fchmod, file.fileno(), 0o2755)
            expect("EPERM", who, os.utime, file.fileno(), (1, 2))


def hidden_callers_get_the_safe_result(plain: Path, hidden: Path) -> None:
    who, path = Identity(ALICE, ALL), hidden / "sticky/f"
    path.parent.mkdir(0o1755)
    make(path, BOB, 0o2770)
    expect("EPERM", who, os.unlink, path)
    expect(None, who, os.setxattr, path, ACL, acl(CAROL, 4))
    require(path.stat().st_mode == 0o100670, "the set-group-id bit was kept")
    expect(None, who, opened, path, os.O_RDONLY)
    os.chmod(plain / "sticky/f", 0o600)
    expect("EACCES", who, opened, path, os.O_RDONLY)
    os.utime(path)
    expect(None, who, opened, path, os.O_RDONLY)


def displayed_owner_has_no_rights(plain: Path, shown_as_alice: Path) -> None:
    make(plain / "shown", BOB, 0o600)
    path = shown_as_alice / "shown"
    expect("EACCES", Identity(ALICE), opened, path, os.O_RDONLY)
    expect("EPERM", Identity(ALICE), os.chmod, path, 0o666)
    expect(None, Identity(CAROL, ("dac_read_search",)), opened, path, os.O_RDONLY)


def capabilities_end_at_the_id_map(plain: Path, with_root: Path, without_root: Path) -> None:
    """Both mounts map ALICE and BOB to 5000 and 5001."""
    make(plain / "mapped", 5001, 0o600)
    make(plain / "unmapped", 6000, 0o600)
    expect(None, Identity(ALICE, ALL), opened, with_root / "mapped", os.O_RDWR)
    expect("EACCES", Identity(ALICE, ALL), opened, with_root / "unmapped", os.O_RDONLY)
    expect("EACCES", Identity(CAROL, ALL), opened, with_root / "mapped", os.O_RDONLY)
    expect("EACCES", Identity(ALICE, ALL), opened, without_root / "mapped", os.O_RDONLY)


def command_uses_its_capabilities(cluster: Cluster, mount: Path) -> None:
    make(mount / "private", BOB, 0o600)
    program = shutil.copy(cluster.binaries / "cairn", cluster.directory)  # where every user can reach it
    master = cluster.masters()
    alice = [f"--reuid={ALICE}", f"--regid={ALICE}", "--clear-groups"]
    reader = [*alice, "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    identity = cluster.directory / "alices-host"
    run(program, "join", cluster.token("host"), "--identity", identity)
    run("chown", "-R", str(ALICE), identity)
    host = ["env", f"CAIRN_IDENTITY={identity}"]
    # The master believes a host. Of a local user it knows only the ids.
    for flags, reads, changes in ((alice + host, 1, 1), (reader + host, 0, 1), (alice, 1, 1), (reader, 1, 1),
                                  (["--bounding-set=-all"], 1, 1), ([], 0, 0)):
        for wanted, *command in ((reads, "cat"), (changes, "chmod", "600")):
            result = attempt("setpriv", "--reset-env", *flags, program, *command, f"cairn://{master}/private")
            require(result.returncode == wanted, f"{result.args}: {result.returncode}, {result.stderr}")


def root_squash_removes_capabilities(mount: Path) -> None:
    path = mount / "private"
    Identity(BOB).run(lambda: make(path, BOB, 0o600))
    for who in (Identity(0, ALL), Identity(ALICE, ALL), Identity(0, ALL, container=True)):
        expect("EACCES", who, opened, path, os.O_RDONLY)
        expect("EPERM", who, os.chmod, path, 0o666)
        expect("EPERM", who, os.chown, path, 0, 0)
        expect("EPERM", who, os.setxattr, path, "trusted.a", b"")
