#!/usr/bin/python3
"""No answered change is lost with synced tails. CAIRN_FAILOVERS sets how many accidents there are,
and CAIRN_HISTORY_FAILOVERS how many leaders die during one history of calls, CAIRN_HISTORY_SECONDS apart.

Each master has a file system of its own, which can lose power, freeze and fill up.
"""

import contextlib
import itertools
import os
import random
import re
import shutil
import subprocess
import sys
import threading
import time

from harness import attempt, find_binaries, main, require, run, wait_until
from harness.loop_disk import shut_down
from harness.wire import FRAMES, Link

MASTERS = "master1", "master2", "master3"
SEED = int(os.environ.get("CAIRN_SEED", "1"))
choose = random.Random(SEED)
names = map(str, itertools.count())
answered = set()


def mountpoint(group):
    return group.scratch / "mount"


def attach(group, master):
    run("mount", "-o", "loop", group.scratch / master, group.data(master))


def await_path(group, path):
    def listed():
        return group.attempt("master", "list").stdout

    require(wait_until(lambda: path in listed()), f"no {path!r} in {listed()}")


def start(group):
    for master in MASTERS:
        group.data(master).mkdir(parents=True)
        run("mkfs.ext4", "-q", "-m0", group.scratch / master, "400M")
        attach(group, master)
    group.cairn("up", "--masters=3", "--mount", mountpoint(group), "--master-flag=--session-lease-ms=3s",
                "--master-flag=--min-free-mib=16")


def only_a_master_with_the_secret_sends_pieces(group):
    await_path(group, "every master's synced tail")
    secret = re.search(r"[0-9a-f]{64}", group.etcdctl("get", "/cairn/identity", "--print-value-only"))[0]

    def answers(identity, shown):
        with contextlib.suppress(EOFError, OSError), \
                Link(group.address("master1"), identity, "cairn-tail") as link:
            link.send_frame(FRAMES["kTail"])
            link.send_frame(FRAMES["kMessage"], b"\x0a\x40" + shown.encode())
            return b"does not see this leader" in link.read_frame()[1]

    for identity in ("plaintext", "no certificate", group.join("h", "host", "--all-volumes")):
        require(not answers(identity, secret), f"{identity} reaches the tail")
    group.cairn("security", "relax")
    require(wait_until(lambda: answers("plaintext", secret)), "the secret does not suffice without security")
    require(not answers("plaintext", "0" * 64), "a wrong secret reaches the tail")
    group.cairn("security", "enforce", "--force")


@contextlib.contextmanager
def changes(group):
    """Makes directories until the mount dies. Yields a function that waits for some more of them."""
    def make():
        with contextlib.suppress(OSError):
            for name in names:
                os.mkdir(name, dir_fd=top)
                answered.add(name)
                time.sleep(0.003)

    def go_on():
        wanted = len(answered) + choose.randrange(20, 120)
        require(wait_until(lambda: len(answered) >= wanted, pause_s=0.01), "changes fail or hang")

    await_path(group, "every master's synced tail")
    top = os.open(mountpoint(group), os.O_RDONLY)
    thread = threading.Thread(target=make, daemon=True)
    thread.start()
    go_on()
    yield go_on
    thread.join()
    os.close(top)


def crash(group, *masters):
    group.kill(*masters, "mount")


def revive(group, *parts):
    for part in parts:
        group.cairn("up", "--only", part)


def cut_power(group, go_on):
    crash(group, *MASTERS)
    for master in MASTERS:
        shut_down(group.data(master))
        require(wait_until(lambda: attempt("umount", group.data(master)).returncode == 0), "it stays busy")
        attach(group, master)
    revive(group, *choose.sample(MASTERS, 2))


def kill_the_leader(group, go_on):
    crash(group, group.leader())


def restart_one_alone(group, go_on):
    crash(group, *MASTERS)
    revive(group, choose.choice(MASTERS))


def damage_two_tails(group, go_on):
    crash(group, *MASTERS)
    rotten, other = (group.data(master) / "tail" for master in choose.sample(MASTERS, 2))
    with open(rotten, "r+b") as tail:
        data = tail.read()
        tail.seek(max(range(0, len(data), 4096), key=lambda at: data[at + 8:at + 16]) + 40)
        tail.write(b"rot in the newest block")
    choose.choice([other.unlink, lambda: os.truncate(other, 5000)])()
    group.cairn("up")


def copy_all_tails(group, go_on):
    crash(group, *MASTERS)
    for tail in (group.data(master) / "tail" for master in MASTERS):
        os.rename(shutil.copy(tail, f"{tail}.copy"), tail)
    group.require_refusal("--accept-copied-tails", "up")
    offline(group, choose.choice(MASTERS), "--accept-copied-tails")


def hang_a_disk(group, go_on):
    leader, disk = group.leader(), group.data(choose.choice(group.standbys()))
    run("fsfreeze", "--freeze", disk)
    try:
        go_on()
        crash(group, leader)
    finally:
        run("fsfreeze", "--unfreeze", disk)


def fill_a_disk(group, go_on):
    disk = group.data(choose.choice(group.standbys()))
    (disk / "tail").unlink()
    attempt("fallocate", "--length=1G", disk / "filler")
    go_on()
    crash(group, group.leader())
    (disk / "filler").unlink()


def stall_etcd(group, go_on):
    """Until the tails hold all that they may."""
    leader = group.leader()
    group.freeze("etcd1", "etcd2")
    time.sleep(choose.uniform(0.5, 2.5))
    crash(group, leader)
    group.thaw("etcd1", "etcd2")


def check(group):
    lost = answered - set(group.cairn("ls", "/").split())
    require(not lost, f"seed {SEED}: {len(lost)} answered changes are lost")


def accidents(group):
    kinds = (cut_power, damage_two_tails, hang_a_disk, stall_etcd, restart_one_alone, fill_a_disk,
             kill_the_leader, copy_all_tails)
    for accident in itertools.islice(itertools.cycle(kinds), int(os.environ.get("CAIRN_FAILOVERS", "8"))):
        with changes(group) as go_on:
            accident(group, go_on)
        group.leader()
        check(group)
        group.cairn("up")
        group.standbys()
        group.cairn("master", "verify")
        print(f"{accident.__name__}: {len(answered)} changes so far", flush=True)


def one_history_across_failovers(group):
    mounts = [group.mount(f"mount{number}") for number in range(3)]
    program = find_binaries(*sys.argv[1:2]).parent / "tests/cairn-name-load"
    with subprocess.Popen(program, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as load:
        def say(*words):
            print(*words, file=load.stdin, flush=True)
            return load.stdout.readline().split()

        require(say("start", SEED, *mounts) == ["started"], "the load did not start")
        for _ in range(int(os.environ.get("CAIRN_HISTORY_FAILOVERS", "1"))):
            await_path(group, "every master's synced tail")
            time.sleep(int(os.environ.get("CAIRN_HISTORY_SECONDS", "2")))
            group.kill(group.leader())
            group.cairn("up")
        verdict = say("stop")
    require(verdict[0] == "ok" and verdict[2] == "0", f"the history fits no order, or has errors: {verdict}")
    print(f"{verdict[1]} calls fit one order")
    for mount in mounts:
        group.cairn("umount", mount)


def switch_both_ways_and_lose_etcd(group):
    with changes(group) as go_on:
        for value, path in (("off", "(the setting synced-tails is off)"), ("on", "master's synced tail")):
            group.cairn("config", "set", "synced-tails", value)
            await_path(group, path)
            go_on()
        standby = group.standbys()[0]
        crash(group, *MASTERS)
    group.wipe("etcd1", "etcd2", "etcd3")
    for master in set(MASTERS) - {standby}:
        shutil.rmtree(group.data(master) / "meta")
    revive(group, "etcd1", "etcd2", "etcd3")
    offline(group, standby, "--recover-etcd")
    group.cairn("up")
    check(group)


def offline(group, master, command):
    tls = group.directory / "etcd-tls"
    run(group.binaries / "cairn-master", "--data", group.data(master), "--etcd", group.etcd_endpoints(),
        "--etcd-cacert", tls / "ca.pem", "--etcd-cert", tls / "cert.pem", "--etcd-key", tls / "key.pem",
        command)


def leave_etcd_after_a_crash(group):
    with changes(group):
        standby = group.standbys()[0]
        crash(group, *MASTERS)
    offline(group, standby, "--leave-etcd")
    run(group.binaries / "cairn-master", "--data", group.data(standby), "--listen", group.address(standby),
        "--background", "--log-file", group.directory / "log/single.log")
    check(group)


main(start, only_a_master_with_the_secret_sends_pieces, accidents, one_history_across_failovers,
     switch_both_ways_and_lose_etcd, leave_etcd_after_a_crash, etcd=True)
