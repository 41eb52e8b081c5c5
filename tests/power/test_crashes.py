"""Programs lose power at random moments. The same rules judge ext4, which validates them, and Cairn.

Databases must keep every confirmed transaction, and Cairn must list each file that lost closed data. With the
periodic sync, a file closed 3.5 s earlier counts as synced; 1.5 s of that allow for a loaded machine. One
program's sync saves the files of others, so two cuts in three run without fsync, and one of those also
without renames and truncations.

CAIRN_POWER_CUTS spreads that many cuts over all variants of Cairn. CAIRN_POWER_SEED is the first cut's seed.
A seed fixes the programs, their steps and the time of the cut, but not how far they get.
"""

import math
import os
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from crash_databases import POSTGRES, Postgres, Sqlite, SqliteWal
from crash_features import ColdLog, Snapshots, check_quota, enable_features
from crash_files import CHUNK_BYTES, Copy, Log, Move, OpenLog, Redirect, Rsync, Sed, SyncedLog, Tar
from crash_git import Git
from crash_load import Findings, Load, Syncs
from crash_rules import Cut
from harness import wait_until
from harness.loop_disk import LoopDisk

WORKLOADS = Sed, Redirect, Move, Copy, Tar, Rsync, Git, Log, SyncedLog, OpenLog, Sqlite, SqliteWal, Postgres
# Any three of the four choices occur in all their combinations. The first two variants run by default.
VARIANTS = ["one-periodic-forgetful", "three-features", "three-periodic-features-forgetful", "three-periodic",
            "three-forgetful", "one-periodic-features", "one-features-forgetful", "one-plain",
            "three-periodic-queues-forgetful", "one-features-queues"]
CUTS = int(os.environ.get("CAIRN_POWER_CUTS", 2 * len(Syncs)))
CHOSEN = VARIANTS[:max(1, CUTS // len(Syncs))]
CUTS_EACH = math.ceil(CUTS / len(CHOSEN))
MARGIN_S = 1.5  # for a loaded machine
PERIODIC_SYNC_S = 2 + MARGIN_S
MASTER_SYNC_S = 0.05 + MARGIN_S

pytestmark = pytest.mark.skipif(not (POSTGRES and all(map(shutil.which, ("git", "rsync", "sqlite3")))),
                                reason="this needs git, rsync, sqlite3 and PostgreSQL")


def seeds(variant):
    first = int(os.environ.get("CAIRN_POWER_SEED", 1000 * variant))
    return range(first, first + CUTS_EACH)


def crash(seed, workloads, cut_power, boot, data_sync_s=math.inf, metadata_sync_s=math.inf, **rules):
    syncs = Syncs(-seed % len(Syncs))
    running = [each for each in workloads if each.syncs <= syncs]
    for each in running:
        each.random.seed(f"{seed} {each.top.name}")
    seconds = random.Random(seed).uniform(0.3, 3)
    if syncs == Syncs.NONE and data_sync_s < math.inf:  # only the periodic sync can save these files
        seconds = data_sync_s + seconds / 2
    print(f"seed {seed}: {len(running)} workloads, cut after {seconds:.2f} s", end="", flush=True)
    began = time.monotonic()
    at = Load().until_cut(running, seconds, cut_power)
    boot()
    cut, findings = Cut(at, at - data_sync_s, at - metadata_sync_s, **rules), Findings()
    with ThreadPoolExecutor(len(running)) as pool:
        list(pool.map(lambda each: each.check(cut, findings), running))
    print(f"; {len(findings.losses)} files lost closed data; {time.monotonic() - began:.1f} s in all")
    return findings


def check_named(site, earlier, findings):
    """A record that an earlier cut left does not count."""
    def unnamed():
        records = [each for each in site.rolled_back() if each not in earlier]
        paths = {site.top / each["path"].lstrip("/") for each in records}
        inodes = {path.stat().st_ino for path in paths if path.exists()}  # git's objects may have two names
        # A mount with write_behind leaves a record of the directory.
        return [path for path in findings.losses
                if not {path.stat().st_ino, path.parent.stat().st_ino} & inodes]

    if findings.losses and not wait_until(lambda: not unnamed(), 0 if findings.faults else 20):
        for path in unnamed():
            findings.expect(False, path, "a new record in `cairn loss list`",
                            f"none, and {findings.losses[path]}")


def conclude(seed, findings, scratch):
    if findings.faults:
        (scratch / "faults").write_text("\n".join(findings.faults) + "\n")
        heading = f"CAIRN_POWER_SEED={seed}: {len(findings.faults)} faults, all listed in {scratch}/faults"
        pytest.fail("\n".join([heading, *findings.faults[:10]]), pytrace=False)


@pytest.mark.parametrize("variant", CHOSEN)
def test_cairn_keeps_the_rules_and_names_its_losses(variant, start, scratch, memory):
    single, periodic, features, queues = (word in variant
                                          for word in ("one", "periodic", "features", "queues"))
    # Without TLS, whose handshakes would take much of each boot.
    site = start("--open", f"--policy=chunk_bytes={CHUNK_BYTES}", *["--mount-flag=-owrite_behind"] * queues,
                 masters=1 if single else 3, periodic_sync=periodic, forgetful="forgetful" in variant)
    site.cairn("volume", "create", "work")
    top = site.top / "work"
    workloads = [kind(top, memory) for kind in WORKLOADS]
    if features:
        workloads.append(ColdLog(top, memory))
        workloads.append(Snapshots(top, memory, site, workloads))
        enable_features(site, "/work")
    for seed in seeds(VARIANTS.index(variant)):
        earlier = site.rolled_back()
        findings = crash(seed, workloads, site.cut, site.boot, PERIODIC_SYNC_S if periodic else math.inf,
                         MASTER_SYNC_S if single or queues else 0)
        check_named(site, earlier, findings)
        conclude(seed, findings, scratch)
    if features:
        check_quota(site, top)
    site.cairn("fsck", "--metadata-only")


def test_ext4_keeps_the_rules(scratch, memory):
    def boot():
        disk.detach()
        disk.attach()

    # With commit=5, most cuts would come before the first commit. With dioread_nolock, a commit during
    # write-back can record a size whose blocks are still unwritten.
    disk = LoopDisk(memory / "image", scratch / "ext4", forgetful=True,
                    options="data=ordered,auto_da_alloc,dioread_lock,commit=1")
    try:
        workloads = [kind(disk.top, memory) for kind in WORKLOADS]
        for seed in seeds(len(VARIANTS)):
            conclude(seed, crash(seed, workloads, disk.cut, boot, pads_appends=True), scratch)
    finally:
        disk.detach()
