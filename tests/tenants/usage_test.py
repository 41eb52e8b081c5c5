#!/usr/bin/env python3
"""`cairn du` answers from the master's totals what a walk finds. Usage: usage_test.py FOLDER-OF-PROGRAMS"""

import errno
import json
import os
import random
import re
from pathlib import Path

from harness import main, require, wait_until

WALK = "--exclude=nothing"
SEED = int(os.environ.get("CAIRN_SEED", "1"))
REFUSALS = (errno.ENOENT, errno.EEXIST, errno.EISDIR, errno.ENOTDIR, errno.ENOTEMPTY, errno.EINVAL,
            errno.EPERM)


def metric(cluster, pattern):
    return sum(map(float, re.findall(rf"(?m)^cairn_master_{pattern}\S* (\S+)$", cluster.metrics())))


def requests(cluster, op):
    return metric(cluster, rf'request_seconds_count\S*"{op}"')


def walks(cluster, uid, *arguments):
    """Requires that du prints what a walk does, and tells whether it listed any directory for that."""
    before = requests(cluster, "read_dir")
    quick = cluster.as_user(uid, "du", "--json", *arguments)
    listed = requests(cluster, "read_dir") > before
    slow = cluster.as_user(uid, "du", "--json", WALK, *arguments)
    require(json.loads(slow.stdout), f"{slow}")
    require((quick.returncode, quick.stdout, quick.stderr) == (slow.returncode, slow.stdout, slow.stderr),
            f"seed {SEED}:\n{quick}\n{slow}")
    return listed


def start(cluster):
    cluster.cairn("up", "--no-mount", "--metrics", "--chunkservers", "3")
    cluster.top = cluster.mount("mnt")


def totals_are_exact_right_after_a_write(cluster):
    (cluster.top / "a/b/c").mkdir(parents=True)
    (cluster.top / "a/link").symlink_to("b/c")
    with open(cluster.top / "a/b/c/f", "wb", buffering=0) as file:
        file.write(b"x" * 3_000_000)
        require(not walks(cluster, 0, "-s", "/a"), "du -s walks")
    require(requests(cluster, "credit") == 0, "a write outside quotas asked for credit")
    for flag in ("-d1", "-k", "-a"):
        require(walks(cluster, 0, flag, "/a"), "rows were printed without a listing")


def small_files_need_no_request_for_credit(cluster):
    cluster.cairn("quota", "set", "/a", "--bytes", "10G")
    (cluster.top / "a/small").write_bytes(b"x" * 100_000)
    require(requests(cluster, "credit") == 0, "the lease came without credit")
    (cluster.top / "a/large").write_bytes(b"x" * (16 << 20))
    require(1 <= requests(cluster, "credit") <= 4, "credit does not double")
    require(wait_until(lambda: metric(cluster, "quota_limit_bytes") == 10 << 30), "the quota has no metric")


def totals_reveal_nothing_that_permissions_hide(cluster):
    require(not walks(cluster, 1600, "-s", "/a"), "a public tree is walked")
    os.chown(cluster.top / "a/b/c", 1600, 1600)
    os.chmod(cluster.top / "a/b/c", 0o700)
    require([walks(cluster, uid, "-s", "/a") for uid in (0, 1600, 1601)] == [False, False, True],
            "only root and the owner get totals")
    os.chmod(cluster.top / "a/b/c", 0o755)
    cluster.cairn("volume", "create", "other")
    (cluster.top / "other/secret").write_bytes(b"x" * 5000)
    require(walks(cluster, 1600, "-s", "/"), "a user got the totals of another volume")


def change_randomly(top, rng, open_files, keep_open):
    def path():
        return rng.choice(sorted(Path(folder) for folder, _, _ in os.walk(top))) / rng.choice("abc")

    def write(file):
        os.pwrite(file.fileno(), b"x" * rng.randrange(30_000), rng.randrange(100_000))

    first, second = path(), path()
    changes = (first.mkdir, first.rmdir, first.unlink, lambda: first.rename(second),
               lambda: os.link(first, second), lambda: os.truncate(first, rng.randrange(50_000)),
               lambda: first.write_bytes(b"x" * rng.randrange(20_000)),
               lambda: keep_open(first), lambda: write(rng.choice(open_files)))
    try:
        rng.choice(changes)()
    except OSError as error:
        if error.errno not in REFUSALS:
            raise


def totals_equal_a_walk_after_random_changes_and_crashes(cluster):
    rng, top = random.Random(SEED), cluster.top / "random"
    for name in ("random", "random/x", "random/y"):
        (cluster.top / name).mkdir()
        cluster.cairn("quota", "set", f"/{name}", "--bytes", "1G")
    # A writer only estimates st_blocks until it has sealed, so another mount looks at the files.
    seen, open_files, watched = cluster.mount("observer") / "random", [], []

    def keep_open(path):
        open_files.append(open(path, "wb"))
        watched.append(os.open(seen / path.relative_to(top), os.O_RDONLY))

    keep_open(top / "a")
    for _ in range(2):
        for _ in range(200):
            change_randomly(top, rng, open_files, keep_open)
        cluster.kill("master")
        cluster.cairn("up", "--only", "master")
        require(not walks(cluster, 0, "-s", "/"), "hard links within the whole tree need no walk")
        for arguments in (["-s", "/random/x"], ["-s", "/random/x", "/random/y"], ["-d2", "/random"], ["/"]):
            walks(cluster, 0, *arguments)
        found = [os.stat(file) for file in (seen, *seen.rglob("*"), *watched)]
        require(any(stat.st_nlink == 0 for stat in found), "no open file was unlinked")
        blocks = {stat.st_ino: stat.st_blocks for stat in found}

        def quota_agrees():
            quota = cluster.json("quota", "get", "/random")["quotas"][0]
            return (quota["used_bytes"], quota["used_inodes"]) == (sum(blocks.values()) * 512, len(blocks))

        require(wait_until(quota_agrees, 30), f"seed {SEED}: {blocks}\n{cluster.cairn('quota', 'list')}")
        cluster.cairn("fsck", "--metadata-only")


if __name__ == "__main__":
    main(start, totals_are_exact_right_after_a_write, small_files_need_no_request_for_credit,
         totals_reveal_nothing_that_permissions_hide, totals_equal_a_walk_after_random_changes_and_crashes)
