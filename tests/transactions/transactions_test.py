#!/usr/bin/python3
"""Transactions through the commands, as a mount sees them. Usage: transactions_test.py FOLDER-OF-PROGRAMS"""

import json
import os
import random
import shutil
import signal
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import MIB, Cluster, as_uid, equal, main, require, wait_until

CONFLICT, UNKNOWN = 7, 8


def command(cluster: Cluster, *words: str) -> list[str]:
    return [str(cluster.binaries / "cairn"), "--master", cluster.masters(), *words]


def feed(cluster: Cluster, text: str, *words: str, uid: int = 0) -> subprocess.CompletedProcess[str]:
    user = [*as_uid(uid), "env", "-i"] if uid else []
    return subprocess.run(user + command(cluster, *words), input=text, capture_output=True, text=True)


def commit(cluster: Cluster, *lines: str, uid: int = 0) -> list[str]:
    result = feed(cluster, "\n".join(lines), "transaction", "--json", uid=uid)
    require(result.returncode == 0, f"{lines}: {result}")
    return [operation["version"] for operation in json.loads(result.stdout)["operations"]]


def refused(cluster: Cluster, code: int, reason: str, *lines: str, uid: int = 0) -> None:
    result = feed(cluster, "\n".join(lines), "transaction", uid=uid)
    require(result.returncode == code and reason in result.stderr, f"wanted {code}, {reason}: {result}")
    require("unresolved writes" not in result.stderr, f"the session ended during a recall: {result}")


def version(cluster: Cluster, *words: str | Path) -> str:
    return cluster.cairn("version-of", *words).strip()


def mounted(cluster: Cluster, path: str) -> Path:
    return cluster.directory / "seen" / path


def start(cluster: Cluster) -> None:
    os.umask(0o022)
    cluster.cairn("up", "--no-mount", "--chunkservers", "3", "--master-flag=--session-lease-ms=60000")
    cluster.mount("seen")


def steps_see_earlier_ones_and_fail_together(cluster: Cluster) -> None:
    steps = ["require-absent /set/v1", "mkdir /set", "mkdir /set/new mode=750", "put /set/new/a first",
             r'put /set/new/a "two words\n"', "put /set/new/empty ''", "rename /set/new /set/v1",
             "symlink v1 /set/now", "link /set/now/a /set/b"]
    refused(cluster, 1, "line 11: operation 10 (rmdir /set)", "# comment", *steps, "rmdir /set")
    require(not mounted(cluster, "set").exists(), "a part was applied")
    versions = commit(cluster, *steps)
    equal(mounted(cluster, "set/now/a").read_text(), "two words\n")
    equal(mounted(cluster, "set/now/empty").read_text(), "")
    equal(mounted(cluster, "set/v1").stat().st_mode & 0o777, 0o750)
    equal(versions[3:5], ["absent", version(cluster, "/set/b")])
    equal(versions[7], version(cluster, "-P", "/set/now"))
    commit(cluster, f"require-version /set/now {versions[7]}", f"require-version /set/now {versions[6]}")
    refused(cluster, CONFLICT, "it exists", *steps)


def a_buffered_write_changes_the_version(cluster: Cluster) -> None:
    first = feed(cluster, "one", "swap", "/f", "absent").stdout.strip()
    equal(mounted(cluster, "f").read_text(), "one")
    equal(version(cluster, "/f"), first)
    with open(mounted(cluster, "f"), "r+b", buffering=0) as file:
        # Started first, since a child that closes the descriptor would flush it.
        with subprocess.Popen(command(cluster, "swap", "/f", first), stdin=subprocess.PIPE,
                              stderr=subprocess.PIPE) as swap:
            file.write(b"two")
            swap.communicate(b"lost")
        equal(swap.returncode, CONFLICT)
        second = version(cluster, "/f", "--output", cluster.scratch / "content")
        equal((cluster.scratch / "content").read_text(), "two")
        commit(cluster, f"require-inode /f {first}", f"require-version /f {second}", "put /f three")
        equal(os.pread(file.fileno(), 9, 0), b"two")
    equal(mounted(cluster, "f").read_text(), "three")
    refused(cluster, CONFLICT, "replaced", f"require-inode /f {first}")


def concurrent_swaps_lose_no_update(cluster: Cluster) -> None:
    def count(worker: int) -> None:
        copy, done = cluster.scratch / f"count{worker}", 0
        while done < 4:
            expected = version(cluster, "/count", "-o", copy)
            result = feed(cluster, str(int(copy.read_text()) + 1), "swap", "/count", expected)
            require(result.returncode in (0, CONFLICT), str(result))
            done += result.returncode == 0

    commit(cluster, "put /count 0")
    with ThreadPoolExecutor() as pool:
        list(pool.map(count, range(3)))
    equal(mounted(cluster, "count").read_text(), "12")


def tree(top: Path) -> dict[str, object]:
    return {path.name: path.readlink() if path.is_symlink() else tree(path) if path.is_dir()
            else path.read_text() for path in top.iterdir()}


def random_step(choose: random.Random, model: Path) -> tuple[str, bool]:
    """Tries a step on the local tree. Returns it as a line, and whether it worked."""
    one, other = ("/".join(choose.choices("abc", k=choose.randint(1, 2))) for _ in range(2))
    text, path = str(choose.random()), model / one
    steps = {f"put /m/{one} {text}": lambda: path.write_text(text), f"mkdir /m/{one}": path.mkdir,
             f"symlink {other} /m/{one}": lambda: path.symlink_to(other), f"rmdir /m/{one}": path.rmdir,
             f"rename /m/{one} /m/{other}": lambda: path.rename(model / other),
             f"unlink /m/{one}": path.unlink}
    line = choose.choice(list(steps))
    try:
        steps[line]()
    except OSError:
        return line, False
    return line, True


def random_transactions_agree_with_a_local_file_system(cluster: Cluster) -> None:
    choose, model = random.Random(40), cluster.scratch / "model"
    model.mkdir()
    commit(cluster, "mkdir /m")
    for number in range(30):
        trial = shutil.copytree(model, cluster.scratch / f"model{number}", symlinks=True)
        lines: list[str] = []
        worked = True
        while len(lines) < 8:
            line, worked = random_step(choose, trial)
            if worked == (len(lines) < 7 or number % 2 == 0):
                lines.append(line)
        result = feed(cluster, "\n".join(lines), "transaction")
        require(result.returncode == 0 if worked else "line 8:" in result.stderr, f"{lines}: {result}")
        model = trial if worked else model
        equal(tree(mounted(cluster, "m")), tree(model))


def limits_are_reached_but_not_passed(cluster: Cluster) -> None:
    local = cluster.scratch / "large"
    local.write_bytes(random.Random(1).randbytes(MIB))
    lines = ["mkdir /many", f"put-file /many/large {local}", *(f"put /many/{n} {n}" for n in range(126))]
    refused(cluster, 2, "at most 128", *lines, "mkdir /more")
    refused(cluster, 1, "larger than 1048576", "mkdir /many", "put-file /many/f /dev/zero")
    refused(cluster, 1, "larger than 1048576", "mkdir /many", "put /many/f " + "x" * (MIB + 1))
    refused(cluster, 1, "4096", "mkdir /many", "mkdir " + "/x" * 2049)
    refused(cluster, 1, "16384", *["require-absent " + "/." * 2000 + "/many"] * 9)
    refused(cluster, 1, r"/\033[2J", r"unlink /\033[2J")
    refused(cluster, 2, "no operations", "")
    refused(cluster, 2, "quote the whole word", 'put /many {"a":1}')
    refused(cluster, 2, "not standard input", "put-file /many /dev/fd/0")
    closed = subprocess.run(["sh", "-c", 'exec "$@" <&-', "sh", *command(cluster, "swap", "/many", "absent")],
                            capture_output=True, text=True, timeout=60)
    require(closed.returncode != 0 and "standard input" in closed.stderr, str(closed))
    cluster.require_refusal("not a version", "swap", "/many", "1")
    commit(cluster, *lines)
    commit(cluster, *(f"link /many/0 /many/l{n}" for n in range(128)))
    commit(cluster, "mkdir /many/d", "mkdir /many/e")
    commit(cluster, "rename /many /large-tree")
    equal(mounted(cluster, "large-tree/large").read_bytes(), local.read_bytes())
    equal(mounted(cluster, "large-tree/125").read_text(), "125")


def put_keeps_and_obeys_permissions(cluster: Cluster) -> None:
    commit(cluster, "mkdir /p", "put /p/shared old", "put /p/roots old", "mkdir /p/closed mode=700")
    shared = mounted(cluster, "p/shared")
    shared.parent.chmod(0o777)
    os.chown(shared, 1500, 1501)
    shared.chmod(0o4700)
    entries = ((1, 7, -1), (2, 6, 1600), (4, 0, -1), (16, 6, -1), (32, 0, -1))  # user 1600 may write
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    os.setxattr(shared, "system.posix_acl_access", acl)
    for line in ("put /p/roots new", "put /p/closed/f new", "require-absent /p/closed/f", "unlink /f"):
        refused(cluster, 1, "line 2", "put /p/own new", line, uid=1600)
    commit(cluster, "require-absent /p/own", "put /p/own new", "put /p/shared new",
           "rename /p/closed /p/unreadable", uid=1600)
    for name, wanted in dict(shared=(1500, 1501, 0o760), own=(1600, 1600, 0o644)).items():
        found = shared.with_name(name).stat()
        equal((found.st_uid, found.st_gid, found.st_mode & 0o7777), wanted)
    equal(os.getxattr(shared, "system.posix_acl_access"), acl)


def volumes_snapshots_and_the_trash_hold(cluster: Cluster) -> None:
    cluster.cairn("volume", "create", "v")
    cluster.cairn("policy", "set", "/v", "--trash", "1h")
    commit(cluster, "put /v/f old", "put /v/doomed kept", "symlink /set /v/out")
    for lines in (["mkdir /v/d", "mkdir /d"], ["mkdir /d", "mkdir /v/d"], ["mkdir /v/out/d"],
                  ["rename /v/f /v/../d"]):
        refused(cluster, 1, "leaves the transaction's volume", *lines)
    cluster.cairn("snapshot", "create", "/v", "s")
    refused(cluster, 1, "read-only", "unlink /v/.snapshots/s/f")
    refused(cluster, 1, "read-only", "mkdir /v/.snapshots")
    commit(cluster, "put /v/f new", "unlink /v/doomed")
    require("/v/doomed" in cluster.cairn("trash", "list"), "it is not in the trash")
    version(cluster, "/v/.snapshots/s/f", "-o", cluster.scratch / "then")
    equal((cluster.scratch / "then").read_text(), "old")


def a_put_through_a_link_has_the_policy_of_its_target(cluster: Cluster) -> None:
    commit(cluster, "mkdir /single", "symlink ../triple /single/link", "symlink /v/f /single/foreign")
    cluster.cairn("policy", "set", "/single", "--replicas", "1", "--write-quorum", "1")
    for content in ("created", "replaced"):
        commit(cluster, f"put /single/link {content}")
        copies = len(cluster.json("locate", mounted(cluster, "triple"))["chunks"][0]["replicas"])
        require(copies >= 2, f"{content} with {copies} replica")
    commit(cluster, "unlink /single/foreign", "put /single/foreign here")
    equal(mounted(cluster, "single/foreign").read_text(), "here")


def quotas_count_the_net_change(cluster: Cluster) -> None:
    commit(cluster, "mkdir /q")
    cluster.cairn("quota", "set", "/q", "--inodes", "4", "--bytes", "512K")
    refused(cluster, 1, "quota", *(f"mkdir /q/{n}" for n in range(5)))
    refused(cluster, 1, "quota", "rename /large-tree/large /q/f")
    refused(cluster, 1, "quota", "link /large-tree/large /q/f", "unlink /large-tree/large")
    refused(cluster, 1, "quota", f"put-file /q/f {cluster.scratch / 'large'}")
    commit(cluster, "put /q/f x", "mkdir /q/a", "mkdir /q/b")
    commit(cluster, "mkdir /q/c", "rmdir /q/a")
    equal(cluster.json("quota", "get", "/q")["quotas"][0]["used_inodes"], 4)


def an_unanswered_commit_is_reported_as_unknown(cluster: Cluster) -> None:
    script = cluster.scratch / "script"
    script.write_text("unlink /held")
    commit(cluster, f"put-file /held {cluster.scratch / 'large'}")
    # A stopped reader keeps its lease, so the commit waits at the master.
    with subprocess.Popen(command(cluster, "cat", "/held"), stdout=subprocess.PIPE) as reader:
        assert reader.stdout
        reader.stdout.read(1)
        cluster.freeze(reader.pid)
        with subprocess.Popen(command(cluster, "transaction", str(script)), stderr=subprocess.PIPE) as writer:
            waited = wait_until(lambda: int(cluster.json("status")["requests_in_work"]) > 0)
            writer.send_signal(signal.SIGINT)
            message = writer.communicate()[1]
        reader.send_signal(signal.SIGCONT)
        reader.communicate()
    require(waited and writer.returncode == UNKNOWN and b"may have been committed" in message, str(message))


def nothing_is_left_behind(cluster: Cluster) -> None:
    require(wait_until(lambda: int(cluster.json("status")["sessions"]) == 1, 20), "a goodbye was lost")
    cluster.require_sound()


if __name__ == "__main__":
    main(start, steps_see_earlier_ones_and_fail_together, a_buffered_write_changes_the_version,
         concurrent_swaps_lose_no_update, random_transactions_agree_with_a_local_file_system,
         limits_are_reached_but_not_passed, put_keeps_and_obeys_permissions,
         volumes_snapshots_and_the_trash_hold, a_put_through_a_link_has_the_policy_of_its_target,
         quotas_count_the_net_change, an_unanswered_commit_is_reported_as_unknown, nothing_is_left_behind)
