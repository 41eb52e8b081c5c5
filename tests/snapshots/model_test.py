#!/usr/bin/env python3
"""Random changes, snapshots, clones and restores under crashes and failover, against a local directory.

Usage: model_test.py FOLDER-OF-PROGRAMS. CAIRN_MODEL_SEED and CAIRN_MODEL_RUNS choose the run and its rounds.
"""

import hashlib
import os
import random
import shutil
import stat
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Cluster, error_of, main, require, run, wait_until

SEED = int(os.environ.get("CAIRN_MODEL_SEED", "1"))
ROUNDS = int(os.environ.get("CAIRN_MODEL_RUNS", "8"))
CHUNK = 64 << 10
MOST_NAMES = 60


def names(top):
    return sorted(path.relative_to(top) for path in top.rglob("*"))


def describe(top):
    tree, first_names = {}, {}
    for name in names(top):
        path = top / name
        found = path.lstat()
        content = None
        if stat.S_ISREG(found.st_mode):
            content = found.st_size, found.st_nlink, hashlib.sha1(path.read_bytes()).hexdigest()
        elif stat.S_ISLNK(found.st_mode):
            content = os.readlink(path)
        xattrs = {key: os.getxattr(path, key) for key in os.listxattr(path, follow_symlinks=False)}
        tree[name] = oct(found.st_mode), first_names.setdefault(found.st_ino, name), content, xattrs
    return tree


def require_equal(model, real):
    wanted, found = describe(model), describe(real)
    wrong = [f"{name}: {found.get(name)}, not {wanted.get(name)}"
             for name in wanted | found if wanted.get(name) != found.get(name)]
    require(not wrong, f"seed {SEED}: {real} differs from the model:\n" + "\n".join(wrong))


def write(path, offset, data):
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW), "wb") as file:
        file.seek(offset)
        file.write(data)


def rotate(top, paths):
    for source, target in zip([*paths, "spare"], ["spare", *paths]):
        (top / source).rename(top / target)


def invert(top, inner):
    """A directory changes places with its parent."""
    if inner.parent.name:
        (top / inner).rename(top / "spare")
        (top / inner.parent).rename(top / "spare" / inner.name)
        (top / "spare").rename(top / inner.parent)


class Model:
    def __init__(self, cluster):
        self.cluster, self.rng = cluster, random.Random(SEED)
        self.live, self.kept = cluster.scratch / "live", cluster.scratch / "kept"
        self.live.mkdir()
        self.kept.mkdir()
        self.tops = [cluster.mount(name, "-o", "hard") / "v" for name in ("one", "two")]

    def pick(self, kind=os.path.lexists):
        return self.rng.choice([name for name in names(self.live) if kind(self.live / name)] or [Path("a")])

    def new_name(self):
        return self.rng.choice([Path(), self.pick(Path.is_dir)]) / self.rng.choice("abcdefgh")

    def snapshots(self):
        return sorted(os.listdir(self.kept))

    def change(self):
        rng = self.rng
        file, folder, new = self.pick(Path.is_file), self.pick(Path.is_dir), self.new_name()
        some = [self.pick() for _ in range(3)]
        offset = rng.choice([0, CHUNK, rng.randrange(4 * CHUNK), rng.randrange(4 * CHUNK)])
        data = rng.randbytes(rng.choice([1, 5000, CHUNK + 7]))

        def punch(top):
            if (top / file).is_file():
                run("fallocate", "--punch-hole", f"--offset={offset}", f"--length={len(data)}", top / file)

        changes = [
            *[lambda top: write(top / new, offset, data)] * 3,
            *[lambda top: write(top / file, offset, data)] * 3,
            *[lambda top: os.truncate(top / file, offset)] * 2,
            *[lambda top: (top / new).mkdir()] * 2,
            *[lambda top: (top / some[0]).unlink()] * 2,
            punch,
            lambda top: (top / folder).rmdir(),
            lambda top: (top / some[0]).rename(top / new),
            lambda top: rotate(top, some),
            lambda top: invert(top, folder),
            lambda top: os.link(top / file, top / new),
            lambda top: (top / new).symlink_to(f"nowhere/{offset}"),
            lambda top: (top / file).chmod(offset & 0o777),
            lambda top: os.setxattr(top / file, f"trusted.{offset % 3}", data[:20]),
        ]
        change = rng.choice(changes)
        wanted, found = error_of(change, self.live), error_of(change, rng.choice(self.tops))
        require(wanted == found, f"seed {SEED}: line {change.__code__.co_firstlineno}: {found}, not {wanted}")

    def clone(self, name):
        model, real = self.live, Path("/v")
        if self.snapshots() and self.rng.random() < 0.5:
            snapshot = self.rng.choice(self.snapshots())
            model, real = self.kept / snapshot, real / ".snapshots" / snapshot
        sources = [source for source in names(model) if not (model / source).is_symlink()]
        if sources and len(names(self.live)) < MOST_NAMES:
            source = self.rng.choice(sources)
            self.cluster.cairn("clone", real / source, f"/v/{name}")
            run("cp", "-a", model / source, self.live / name)

    def take(self, name):
        self.cluster.cairn("snapshot", "create", "/v", name)
        run("cp", "-a", self.live, self.kept / name)

    def remove(self, name):
        self.cluster.cairn("snapshot", "remove", "/v", name)
        shutil.rmtree(self.kept / name)

    def restore(self, name):
        self.cluster.cairn("snapshot", "restore", "/v", name, "--yes")
        shutil.rmtree(self.live)
        run("cp", "-a", self.kept / name, self.live)

    def check(self):
        top = self.rng.choice(self.tops)
        require_equal(self.live, top)
        for name in self.snapshots():
            require_equal(self.kept / name, top / ".snapshots" / name)


def crash(cluster, part, delay_s):
    if part == "leader":
        part = cluster.leader()
    time.sleep(delay_s)
    cluster.kill(part)
    cluster.cairn("up", "--only", part)


def start(cluster):
    cluster.cairn("up", "--no-mount", "--masters", "3", "--policy", f"chunk_bytes={CHUNK}")
    cluster.cairn("volume", "create", "v")
    cluster.model = Model(cluster)
    cluster.far = far = Cluster(cluster.scratch / "far", cluster.binaries)
    far.cairn("up", "--no-mount", "--policy", f"chunk_bytes={2 * CHUNK}")
    far.cairn("volume", "create", "v")
    far.identity = far.join("feed", "host", "--volume", "v")
    far.top = far.mount("mnt") / "v"


def snapshots_and_the_mirror_equal_the_model(cluster):
    model, far, rng = cluster.model, cluster.far, cluster.model.rng
    for number in range(ROUNDS):
        victim = [None, (cluster, f"cs{rng.randint(1, 3)}"), (cluster, "leader"), (far, "master")][number % 4]
        steps = [lambda: [model.change() for _ in range(30)],
                 lambda: model.clone(f"clone{number}"),
                 lambda: model.take(f"s{number}"),
                 lambda: [model.change() for _ in range(20)],
                 lambda: cluster.cairn("mirror", "run", "/v", "--to", f"{far.masters()}/v", "--to-identity",
                                       far.identity, "--once")]
        if number % 3 == 2:
            steps.insert(0, lambda: model.restore(rng.choice(model.snapshots())))
        if len(model.snapshots()) >= 3:
            steps.insert(-2, lambda: model.remove(rng.choice(model.snapshots())))
        unlucky = steps[-1] if victim and victim[0] is far else rng.choice(steps)
        with ThreadPoolExecutor(1) as pool:
            crashes = []
            for step in steps:
                if victim and step is unlucky:
                    crashes.append(pool.submit(crash, *victim, rng.random() * 0.2))
                step()
            for ended in crashes:
                ended.result()
        model.check()
        require_equal(model.live, far.top)
    for each in (cluster, far):
        each.wait_healthy()
        each.require_sound()


def removing_everything_returns_all_space(cluster):
    cluster.far.cairn("mirror", "promote", "/v")
    for each, top in ((cluster, cluster.model.tops[0]), (cluster.far, cluster.far.top)):
        def left():
            status = each.json("status")
            return (int(status["inodes"]) - 2, int(status["chunks"]), int(status["chunks_deleting"]),
                    sum(int(disk["chunks"]) for server in status["servers"] for disk in server["disks"]))

        run("rm", "-rf", *top.iterdir())
        require(left()[1] > 0, "the snapshots hold no chunk")
        each.cairn("snapshot", "remove", "/v", "--yes", *os.listdir(top / ".snapshots"))
        wait_until(lambda: not any(left()))
        require(not any(left()), f"seed {SEED}: inodes, chunks, deleting and replicas left: {left()}")
        each.require_sound()


if __name__ == "__main__":
    main(start, snapshots_and_the_mirror_equal_the_model, removing_everything_returns_all_space)
