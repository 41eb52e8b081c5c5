"""The clients of faults_test.py: fault_workers.py ROLE NAME LOG. Each logs what was acknowledged to it."""

import contextlib
import itertools
import json
import random
import signal
import sys
import time

import cairn

ACCOUNTS = [f"/work/account-{number}" for number in range(8)]
QUEUE, TREE = "/work/queue", "/work/tree"


def record(name, number):
    generator = random.Random(f"{name} {number}")
    size = generator.randrange(200_000 if number % 97 == 0 else 300)
    return f"{name} {number} ".encode() + generator.randbytes(size)


def produce(cluster, name):
    producer, numbers = cluster.producer(QUEUE), itertools.count()
    while True:
        batch = list(itertools.islice(numbers, random.choice((1, 1, 1, 12))))
        yield list(zip(batch, producer.extend(record(name, number) for number in batch)))


def for_a_second(items):
    due = time.monotonic() + 1
    for item in items:
        yield item
        if time.monotonic() > due:
            return


def follow(cluster, name):
    reader = cluster.reader(QUEUE)
    while True:
        yield [(each.offset, each.data[:40].hex()) for each in for_a_second(reader.follow(0.2))]


def transfer(cluster, name):
    """Each transfer leaves a receipt, so one that is lost, repeated or partial shows."""
    for number in itertools.count():
        accounts, amount = random.sample(ACCOUNTS, 2), random.randrange(1, 100)
        outcome = "done"
        try:
            with cluster.transaction() as transaction:
                for account, change in zip(accounts, (-amount, amount)):
                    balance, version = cluster.get(account)
                    transaction.require_version(account, version)
                    transaction.put(account, b"%d" % (int(balance) + change))
                transaction.symlink(json.dumps([*accounts, amount]), f"/work/receipts/{name}-{number}")
        except cairn.Conflict:
            outcome = "refused"
        except cairn.UnknownOutcome:
            outcome = "unknown"
        yield [(f"{name}-{number}", outcome)]


def change_tree(cluster, name):
    def path():
        return "/".join([TREE, *random.choices("abcde", k=random.randint(1, 3))])

    def write():
        cluster.write(path(), bytes(random.randrange(5000)))

    def together():
        with cluster.transaction() as transaction:
            transaction.put(first := path(), bytes(random.randrange(5000)))
            random.choice((transaction.rename, transaction.link))(first, path())

    changes = (write, write, together, lambda: cluster.makedirs(path()), lambda: cluster.unlink(path()),
               lambda: cluster.rmdir(path()), lambda: cluster.rename(path(), path()),
               lambda: cluster.chmod(path(), random.randrange(0o1000)))
    while True:
        with contextlib.suppress(OSError):  # most random changes are impossible
            random.choice(changes)()
            yield [1]


def watch(cluster, name):
    feed = cluster.watch(TREE, "oldest")
    while True:
        yield [(each.cursor, each.kind, each.path) for each in for_a_second(feed.follow(0.2))]


if __name__ == "__main__":
    stop = []
    signal.signal(signal.SIGTERM, lambda *_: stop.append(True))
    role, worker, log_path = sys.argv[1:]
    # Far above any pause that the faults cause, so that every error is a failure of the test.
    patience = dict(connect_timeout=120, request_timeout=120, data_timeout=120)
    with cairn.connect(**patience) as connection, open(log_path, "a") as log:
        for acknowledged in globals()[role](connection, worker):
            if acknowledged:
                print(json.dumps(acknowledged), file=log, flush=True)
            if stop:
                break
            time.sleep(random.random() * 0.02)
