#!/usr/bin/env python3
"""Seeding, migration, the loss of etcd and backups from a standby, by the steps in docs/operations.

Usage: stores_test.py BINARIES [SCENARIO...]. The scenarios mostly wait, so two run at a time.
"""

import os
import shutil
import signal
import subprocess
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from deployment import CHUNKSERVERS, MASTERS, Deployment
from harness import attempt, enter_namespaces, find_binaries, need_etcd, require, scratch_directory, tmpfs


def seeding_under_load(site: Deployment) -> None:
    site.start_all()
    busy = site.mount() / "busy"
    busy.mkdir()
    for number in range(20):  # several pieces
        (busy / f"large{number}").touch()
        os.setxattr(busy / f"large{number}", "user.filler", os.urandom(40_000))
    done = threading.Event()

    def load() -> int:
        count = 0
        while not done.wait(0.005):
            (busy / str(count)).mkdir()
            count += 1
        return count

    with ThreadPoolExecutor() as pool:
        made = pool.submit(load)
        try:
            site.leave_behind("m3")
            site.stop("m2")
            site.store("m2").rename(site.store("m2").with_suffix(".seeding"))  # an interrupted first seed
            site.start("m2", "m3")
            site.wait_for_masters(*MASTERS)
            for _ in range(3):
                site.cairn("master", "verify")
        finally:
            done.set()
    for name in ("m2", "m3"):
        site.cairn("master", "handover", name)
        site.check_files("busy")
        require(len(site.cairn("ls", "/busy").split()) == 20 + made.result(), f"{name} lacks directories")
        require(not list((site.directory / name).glob("meta.*")), f"seeding left a directory on {name}")


def lose_tail(site: Deployment, directory: Path) -> None:
    """Cuts the power of m1 after it acknowledged `directory`, but before it synced that."""
    store, master = site.store("m1"), site.processes["m1"]
    while True:
        site.cairn("sync", "/")
        synced = (store / "SYNCED").read_bytes()
        log = max(store.glob("*.log"))
        size = log.stat().st_size
        directory.mkdir()
        master.send_signal(signal.SIGSTOP)
        os.waitpid(master.pid, os.WUNTRACED)
        if (store / "SYNCED").read_bytes() == synced:
            break
        master.send_signal(signal.SIGCONT)
        directory.rmdir()
    site.kill("m1")
    os.truncate(log, size)


def migration_and_back(site: Deployment) -> None:
    site.configure("m1", "metadata-sync-ms = 10000", replicated=False)
    site.start("m1", *CHUNKSERVERS)
    site.start_etcd()
    site.wait_for_chunkservers()
    site.write("single")
    mount = site.mount()
    lose_tail(site, mount / "tail")

    site.configure("m1", replicated=True)
    site.start_after_reboot("m1")
    site.wait_for_masters("m1")
    site.start("m2", "m3")
    site.wait_for_masters(*MASTERS)
    site.check_files("tail")
    require("were replayed by" in site.log("m1"), "the power cut lost nothing")
    site.cairn("master", "verify")

    site.leave_behind("m3")
    site.stop("m2")
    site.require_refusal("still leads", "m2", "--leave-etcd")
    site.write("only-in-the-log")
    site.stop("m1")
    site.require_refusal("stale", "m3", "--leave-etcd")
    site.require_refusal("stale", "m3", "--recover-etcd")
    site.offline("m2", "--leave-etcd")
    site.require_refusal("stale", "m1", "--leave-etcd")
    site.configure("m1", replicated=False)
    site.require_refusal("cannot be served alone", "m1")
    site.configure("m1", replicated=True)
    site.start("m1", "m3")  # forgotten
    site.wait_for_detail("m1", "closed")
    site.configure("m2", replicated=False)
    site.start("m2")
    (mount / "tail").rmdir()
    site.check_files()
    site.write("single-again")

    site.stop("m2")
    site.configure("m2", replicated=True)
    site.start("m2")
    site.wait_for_masters(*MASTERS)
    site.check_files()
    site.cairn("master", "verify")


def destroy_etcd(site: Deployment) -> None:
    site.kill("etcd")
    shutil.rmtree(site.directory / "etcd")


def restored_etcd_and_the_newest_store(site: Deployment) -> None:
    site.start_all()
    site.etcdctl("snapshot", "save", site.directory / "snapshot")
    site.write("after-the-snapshot")
    site.cairn("master", "verify")
    with (site.mount() / "open").open("wb", buffering=0) as file:
        file.write(b"before ")
        os.fsync(file.fileno())
        destroy_etcd(site)
        site.etcdctl("snapshot", "restore", site.directory / "snapshot", *site.etcd_member_flags())
        site.start_etcd()
        for name in MASTERS:
            site.wait_for_detail(name, "--recover-etcd")
        site.stop(*MASTERS)
        oldest, _, newest = sorted(MASTERS, key=site.sequence)
        site.offline(newest, "--recover-etcd")
        site.require_refusal("already went on", oldest, "--recover-etcd")
        site.start(*MASTERS)
        site.wait_for_masters(*MASTERS)
        file.write(b"and after")
    site.files["open"] = "before and after"
    site.check_files()
    site.cairn("master", "verify")
    site.cairn("master", "changes", "--dismiss")


def a_writer_returns_after_its_file_was_recovered(site: Deployment) -> None:
    site.start_all()
    path = site.mount() / "open"
    # In a process of its own: every child of this one would close the file, and wait for the frozen mount.
    script = 'exec 3>"$0"; printf "before " >&3; sync "$0"; echo; read; printf "and after" >&3; sync "$0"'
    command = ["bash", "-ec", script, path]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
        require(writer.stdout.readline() == b"\n", "the first write failed")
        site.stop(*reversed(MASTERS))
        destroy_etcd(site)
        site.start_etcd()
        site.offline("m1", "--recover-etcd")
        site.processes["mount"].send_signal(signal.SIGSTOP)
        try:
            site.start("m1")
            site.wait_for_chunkservers()
            time.sleep(1)  # the end of the recovery cannot be looked up during the grace period
        finally:
            site.processes["mount"].send_signal(signal.SIGCONT)
        os.mkdir(path.parent / "back")
        writer.communicate(b"\n")
    require(writer.returncode == 0, "the write after the recovery failed")
    site.files["open"] = "before and after"
    site.check_files("back")


def empty_etcd_and_a_lagging_store(site: Deployment) -> None:
    site.start_all()
    site.write("kept")
    site.cairn("master", "verify")
    site.stop("m2")
    site.stop("m3")
    site.require_refusal("still leads", "m3", "--recover-etcd")
    for _ in range(2):  # each term reserves ids that m3 never hears of
        site.stop("m1")
        site.start("m1")
        site.wait_for_chunkservers()
    site.write("lost")
    lost_inode = site.inode("/lost")
    del site.files["lost"]
    site.stop("m1")
    destroy_etcd(site)
    site.start_etcd()

    site.start("m3")
    site.wait_for_detail("m3", "--recover-etcd")
    site.stop("m3")
    site.require_refusal("--recover-etcd", "m3", "--leave-etcd")
    newest = site.sequence("m1")
    require(newest > site.sequence("m3"), "m3 does not lag")
    site.offline("m3", "--recover-etcd")
    site.start(*MASTERS)
    site.wait_for_masters("m2", "m3")
    site.check_files()
    site.write("new")
    require(site.inode("/new") > lost_inode, "inode numbers went back")

    for advice in ("meta.old", "--recover-etcd on this one"):
        site.wait_for_detail("m1", advice)
    verified = site.attempt("master", "verify")
    require("m1: not compared: it is blocked" in verified.stdout, str(verified))
    site.stop("m1")
    require(site.sequence("m1") == newest, "the newer store was overwritten")
    site.move_store_aside("m1")
    site.start("m1")
    site.wait_for_masters(*MASTERS)
    site.cairn("master", "verify")


def recovery_from_the_wrong_store_is_corrected(site: Deployment) -> None:
    site.start_all()
    site.stop("m2", "m3")
    site.write("newest")
    site.stop("m1")
    destroy_etcd(site)
    site.start_etcd()
    site.start("m1")
    site.wait_for_detail("m1", "--recover-etcd")
    site.stop("m1")
    site.require_refusal("m1 reported", "m2", "--recover-etcd")

    site.etcdctl("del", "--prefix", "/cairn/")
    sequence = site.sequence("m2")
    site.offline("m2", "--recover-etcd")
    require(f"at sequence {sequence};" in site.offline("m2", "--show-position"), "its position is hidden")
    report = site.offline("m1", "--recover-etcd")
    site.start("m2")
    site.wait_for_detail("m2", "another store was chosen")
    require("chosen earlier" in report, report)
    site.start("m1", "m3")
    site.wait_for_masters("m1", "m3")
    site.check_files()


def a_stale_leader_outgrows_the_newest_store(site: Deployment) -> None:
    site.start_all()
    site.stop("m2", "m3")
    site.etcdctl("snapshot", "save", site.directory / "snapshot")
    site.write("newest")
    mark = site.directory / "cs1/index/HISTORY"
    site.wait_for("a history mark", mark.exists)
    before = mark.read_bytes()
    site.write("witnessed")
    site.wait_for("a later mark", lambda: mark.read_bytes() != before)
    site.stop("m1")
    newest = site.sequence("m1")
    destroy_etcd(site)
    site.etcdctl("snapshot", "restore", site.directory / "snapshot", *site.etcd_member_flags())
    site.start_etcd()
    site.start("m3")
    site.wait_for("the conflict", lambda: "out of date" in site.attempt("status").stdout)
    require("out of date" in str(site.attempt("master", "list")), "the list of masters hides the conflict")
    site.wait_for("m3 to pass m1", lambda: int(site.members()["m3"]["applied_sequence"]) > newest)
    site.stop("m3")
    position = site.offline("m3", "--show-position")
    refusal = attempt(*site.master_command("m3"), "--recover-etcd").stderr
    rollback = [site.binaries / "cairn-master", "--data", site.directory / "m3", "--accept-rollback"]
    require(attempt(*rollback).returncode != 0, "one master's rollback superseded the others unasked")
    require(site.offline("m3", "--show-position") == position, "a refused rollback changed the store")
    forced = attempt(*rollback, "--supersede-masters")
    site.offline("m3", "--recover-etcd")
    site.start(*MASTERS)
    site.wait_for_masters("m2", "m3")
    site.wait_for("m1's verdict",
                  lambda: any(text in site.log("m1") for text in ("copied the metadata:", "cluster lacks")))
    require("copied the metadata:" not in site.log("m1"), "the newest store was overwritten")
    require("out of date" in position and "out of date" in refusal, position + refusal)
    require("one of several masters" in forced.stderr, str(forced))

    site.stop(*MASTERS)
    for name in ("m2", "m3"):
        site.move_store_aside(name)
    site.etcdctl("del", "--prefix", "/cairn/")
    site.offline("m1", "--recover-etcd")
    site.start("m1")
    site.wait_for_chunkservers()
    site.cairn("quarantine", "restore")
    site.check_files()


def migration_in_the_wrong_order(site: Deployment) -> None:
    advice = "From one master to several"
    site.configure("m1", replicated=False)
    site.start("m1", *CHUNKSERVERS)
    site.start_etcd()
    site.wait_for_chunkservers()
    site.write("single")
    site.stop("m1")
    site.start("m2")
    site.wait_for_masters("m2")
    site.configure("m1", replicated=True)
    site.start("m1")
    site.wait_for("the refusal", lambda: "belongs to cluster" in site.log("m1"))
    require(advice in site.log("m1"), "the log names no remedy")
    site.wait_for("the remedy in the status", lambda: advice in site.attempt("status").stdout)

    site.stop("m2")
    shutil.rmtree(site.directory / "m2")
    site.etcdctl("del", "--prefix", "/cairn/")
    site.wait_for_masters("m1")
    site.kill(*CHUNKSERVERS)
    site.start(*CHUNKSERVERS)
    site.check_files()


def an_address_has_one_master(site: Deployment) -> None:
    site.start_etcd()
    site.start("m1")
    site.wait_for_masters("m1")
    site.spawn("m2", *site.master_command("m2"), "--advertise", site.address["m1"])
    site.wait_for("a verdict", lambda: site.processes["m2"].poll() is not None or "m2" in site.members())
    require(bool(site.processes["m2"].poll()) and "its own --advertise" in site.log("m2"), "m2 was admitted")
    site.kill("m1")
    site.spawn("m1", *site.master_command("m1"), "--name", "renamed")
    site.wait_for_masters("renamed")


def a_standby_loses_its_store(site: Deployment) -> None:
    site.start_etcd()
    site.start("m1")
    site.wait_for_masters("m1")
    site.start("m2")
    site.wait_for_masters("m1", "m2")
    site.move_store_aside("m2")
    # It ends instead if its store happens to need a new file first.
    site.wait_for("a finding", lambda: "m2 could not accept changes" in site.attempt("status").stdout
                  or "the master cannot go on" in site.log("m2"))
    site.kill("m2")
    site.store("m2").with_suffix(".old").rename(site.store("m2"))
    (site.store("m2") / "CURRENT").write_text("damaged")
    site.require_refusal("meta.old", "m2")
    site.stop("m1")
    site.move_store_aside("m2")
    site.start("m2")
    site.wait_for("advice", lambda: "no running master has the metadata" in site.log("m2"))


def backups_from_a_standby(site: Deployment) -> None:
    site.start_all()
    site.write("saved")
    site.cairn("master", "verify")
    scheduled, requested = site.directory / "scheduled", site.directory / "requested"
    site.stop("m2")
    site.configure("m2", f"backup-dir = {scheduled}", replicated=True)
    site.start("m2")
    site.wait_for("a scheduled backup",
                  lambda: int(site.members().get("m2", {}).get("last_backup_unix_seconds", 0)) > 0)
    site.cairn("master", "backup", requested, "--from", "m3")
    site.cairn("mkdir", "/later")

    site.stop(*MASTERS, *CHUNKSERVERS)
    for name in MASTERS:
        site.move_store_aside(name)
    site.offline("m3", "--restore", next(scheduled.iterdir()))
    site.offline("m3", "--recover-etcd")
    site.start(*MASTERS, *CHUNKSERVERS)
    site.wait_for_masters(*MASTERS)
    site.check_files()
    site.cairn("master", "verify")

    site.stop(*MASTERS)
    shutil.rmtree(site.store("m1"))
    site.configure("m1", replicated=False)
    site.offline("m1", "--restore", requested)
    site.start("m1")
    site.check_files()


SCENARIOS = {scenario.__name__: scenario for scenario in (
    seeding_under_load, migration_and_back, restored_etcd_and_the_newest_store,
    empty_etcd_and_a_lagging_store, recovery_from_the_wrong_store_is_corrected, migration_in_the_wrong_order,
    a_stale_leader_outgrows_the_newest_store, an_address_has_one_master, a_standby_loses_its_store,
    backups_from_a_standby, a_writer_returns_after_its_file_was_recovered)}


def passes(name: str) -> bool:
    with scratch_directory() as folder, tmpfs(folder):
        site = Deployment(folder / name, find_binaries(sys.argv[1]), 20000 + 10 * list(SCENARIOS).index(name))
        try:
            SCENARIOS[name](site)
        except Exception:
            print(f"FAILED {name}\n{traceback.format_exc()}{site.log_tails()}", flush=True)
            return False
        finally:
            site.close()
    print(f"ok {name}", flush=True)
    return True


def main() -> int:
    need_etcd()
    enter_namespaces()
    with ThreadPoolExecutor(2) as pool:
        return 0 if all(list(pool.map(passes, sys.argv[2:] or SCENARIOS))) else 1


if __name__ == "__main__":
    sys.exit(main())
