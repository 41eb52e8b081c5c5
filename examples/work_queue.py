#!/usr/bin/env python3
"""A work queue whose workers may die. A task may run twice, but it gets exactly one result.

    cairn mkdir DIRECTORY
    cairn record append DIRECTORY/tasks < one-task-per-line
    work_queue.py DIRECTORY SECONDS COMMAND...

Each worker runs COMMAND with a task as its input, and stores the output as DIRECTORY/OFFSET.result.
If COMMAND fails, the result is "failed: STATUS".
A task that was claimed more than SECONDS ago is taken over. Workers end when all tasks have results.
"""

import subprocess
import sys
import time

import cairn


def claim(cluster: cairn.Connection, stem: str, seconds: float) -> bool:
    try:
        deadline, version = cluster.get(f"{stem}.claim")
        if time.time() < float(deadline):  # a wrong clock only delays or repeats work
            return False
    except FileNotFoundError:
        version = cairn.ABSENT
    with cluster.transaction() as transaction:
        transaction.require_absent(f"{stem}.result")
        transaction.require_version(f"{stem}.claim", version)
        transaction.put(f"{stem}.claim", str(time.time() + seconds).encode())
    return True


def finish(cluster: cairn.Connection, stem: str, output: bytes) -> None:
    with cluster.transaction() as transaction:
        transaction.require_absent(f"{stem}.result")  # the first worker to finish wins
        transaction.put(f"{stem}.result", output)
        transaction.unlink(f"{stem}.claim")


def work(cluster: cairn.Connection, directory: str, seconds: float, command: list[str]) -> None:
    reader = cluster.reader(f"{directory}/tasks")
    tasks: dict[str, bytes] = {}
    while tasks := tasks | {f"{directory}/{record.offset}": record.data for record in reader}:
        for stem, task in list(tasks.items()):
            try:
                if cluster.exists(f"{stem}.result"):
                    del tasks[stem]
                elif claim(cluster, stem, seconds):
                    ran = subprocess.run(command, input=task, stdout=subprocess.PIPE)
                    finish(cluster, stem, b"failed: %d\n" % ran.returncode if ran.returncode else ran.stdout)
                    print(f"{stem}.result", flush=True)
            except (cairn.Conflict, cairn.UnknownOutcome):
                pass  # the next round sees what became of it
        time.sleep(0.2)


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    with cairn.connect() as connection:
        work(connection, sys.argv[1], float(sys.argv[2]), sys.argv[3:])
