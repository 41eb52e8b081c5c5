#!/usr/bin/python3
"""Records, transactions and the change feed while clients, chunkservers and the leader are killed.

Usage: faults_test.py FOLDER-OF-PROGRAMS. CAIRN_ROUNDS: more kills. CAIRN_MASTERS=1: a single master.
"""

import json
import os
import random
import stat
import subprocess
import sys
import time

import cairn
from fault_workers import ACCOUNTS, QUEUE, TREE, record
from harness import ROOT, main, wait_until
from programs import check, use

ROUNDS = int(os.environ.get("CAIRN_ROUNDS", "4"))
MASTERS = int(os.environ.get("CAIRN_MASTERS", "3"))
WRITERS = {"produce": 8, "transfer": 3, "change_tree": 2}
OPENING_BALANCE = 1000
workers = []


class Worker:
    def __init__(self, group, role):
        self.role, self.name, self.killed = role, f"{role}{len(workers)}", False
        self.log = group.scratch / self.name
        self.log.touch()
        self.process = subprocess.Popen(
            [sys.executable, ROOT / "tests/python/fault_workers.py", role, self.name, self.log])
        workers.append(self)

    def progress(self):
        check.assertIsNone(self.process.poll(), f"{self.name} has failed")
        return self.log.stat().st_size

    def acknowledged(self):
        return [item for line in self.log.read_text().split("\n")[:-1] for item in json.loads(line)]


def having(role):
    return [worker for worker in workers if worker.role == role]


def wait_for_progress():
    for worker, before in [(worker, worker.progress()) for worker in workers if not worker.killed]:
        check.assertTrue(wait_until(lambda: worker.progress() > before), f"{worker.name} is stuck")
    time.sleep(random.random())


def kill_clients(group):
    for role, count in WRITERS.items():
        for worker in random.sample([each for each in having(role) if not each.killed], (count + 1) // 2):
            worker.killed = True
            worker.process.kill()
            worker.process.wait()
            Worker(group, role)


def kill_chunkserver(group):
    group.kill(random.choice(list(group.addresses("cs"))))


def kill_leader(group):
    group.kill(group.leader() if MASTERS > 1 else "master")
    if MASTERS == 1:
        group.cairn("up")


def kill_one_of_each(group):
    kill_chunkserver(group)
    kill_clients(group)
    kill_leader(group)


def start(group):
    group.cairn("up", f"--masters={MASTERS}", "--master-flag=--session-lease-ms=3000")
    use(group)
    group.cairn("mkdir", "-p", "/work/receipts")
    group.cairn("policy", "set", "/work", "--chunk-size", "1MiB")
    group.cairn("feed", "enable", "/")
    with cairn.connect() as cluster:
        cluster.mkdir(TREE)
        cluster.write(QUEUE, b"")
        for account in ACCOUNTS:
            cluster.write(account, b"%d" % OPENING_BALANCE)


def every_client_goes_on_after_each_kill(group):
    for role, count in (WRITERS | {"follow": 1, "watch": 1}).items():
        for _ in range(count):
            Worker(group, role)
    faults = (kill_clients, kill_one_of_each, kill_chunkserver, kill_leader)
    for number in range(ROUNDS):
        wait_for_progress()
        faults[number % len(faults)](group)
        wait_for_progress()
        group.cairn("up")
    living = [worker for worker in workers if not worker.killed]
    for worker in living:
        worker.process.terminate()
    for worker in living:
        check.assertEqual(worker.process.wait(120), 0, worker.name)


def records_are_read_once_whole_and_in_order(group):
    with cairn.connect() as cluster:
        records = list(cluster.reader(QUEUE))
        for index in random.sample(range(len(records) - 1), 50):
            check.assertEqual(cluster.reader(QUEUE, records[index].next_offset).next(0), records[index + 1])
    stored = {worker.name: [] for worker in having("produce")}
    for found in records:
        name = found.data.partition(b" ")[0].decode()
        number = len(stored[name])
        check.assertTrue(found.data == record(name, number), f"{found.data[:30]} is not record {number}")
        stored[name].append([number, found.offset])
    for worker in having("produce"):
        acknowledged = worker.acknowledged()
        check.assertTrue(stored[worker.name][:len(acknowledged) if worker.killed else None] == acknowledged,
                         f"the records of {worker.name} are not where it was told")
    followed = having("follow")[0].acknowledged()
    check.assertTrue(followed == [[each.offset, each.data[:40].hex()] for each in records[:len(followed)]])
    print(f"{len(records)} records of {len(stored)} producers")


def transfers_keep_their_sum(group):
    expected = dict.fromkeys(ACCOUNTS, OPENING_BALANCE)
    with cairn.connect() as cluster:
        receipts = set(cluster.listdir("/work/receipts"))
        for receipt in receipts:
            source, target, amount = json.loads(cluster.readlink(f"/work/receipts/{receipt}"))
            expected[source] -= amount
            expected[target] += amount
        check.assertEqual({account: int(cluster.read(account)) for account in ACCOUNTS}, expected)
    outcomes = dict(item for worker in having("transfer") for item in worker.acknowledged())
    for receipt, outcome in outcomes.items():
        check.assertNotEqual(outcome, "refused" if receipt in receipts else "done", receipt)
    check.assertGreater(len(receipts), ROUNDS)
    print(f"{len(receipts)} transfers, {list(outcomes.values()).count('unknown')} unknown outcomes")


def described(item):
    return item.inode, oct(item.mode), None if stat.S_ISDIR(item.mode) else item.size


def walk(cluster, path):
    found = cluster.stat(path)
    yield path, described(found)
    for name in cluster.listdir(path) if found.is_dir else ():
        yield from walk(cluster, f"{path}/{name}")


def rebuild(changes):
    tree = {}
    for change in changes:
        check.assertTrue(change.kind == "created" or (change.old_path or change.path) in tree, change)
        if change.kind == "removed":
            del tree[change.path]
            continue
        if change.kind == "renamed":
            for path in [path for path in tree if f"{path}/".startswith(f"{change.old_path}/")]:
                tree[change.path + path.removeprefix(change.old_path)] = tree.pop(path)
        tree[change.path] = described(change)
    return tree


def the_feed_rebuilds_the_tree(group):
    with cairn.connect() as cluster:
        real = dict(walk(cluster, TREE))
        changes = list(cluster.watch(TREE, "oldest"))
        middle = len(changes) // 2
        check.assertTrue(list(cluster.watch(TREE, changes[middle].cursor)) == changes[middle + 1:])
    check.assertEqual(rebuild(changes), real)
    followed = having("watch")[0].acknowledged()
    check.assertTrue(followed == [[each.cursor, each.kind, each.path] for each in changes[:len(followed)]])
    print(f"{len(changes)} changes, {len(real)} names")


def the_cluster_is_whole(group):
    group.wait_healthy()
    group.require_sound()


if __name__ == "__main__":
    main(start, every_client_goes_on_after_each_kill, records_are_read_once_whole_and_in_order,
         transfers_keep_their_sum, the_feed_rebuilds_the_tree, the_cluster_is_whole, etcd=True)
