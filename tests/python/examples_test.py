#!/usr/bin/python3
"""The programs in examples/, and the code in the Python manual. Usage: examples_test.py FOLDER-OF-PROGRAMS"""

import re
import subprocess
import sys

import cairn
from harness import ROOT, main, run
from programs import check, use


def example(name, *arguments):
    return subprocess.Popen([sys.executable, ROOT / f"examples/{name}.py", *arguments], text=True,
                            stdout=subprocess.PIPE)


def output(processes):
    lines = [line for process in processes for line in process.communicate(timeout=120)[0].split()]
    check.assertEqual({process.returncode for process in processes}, {0})
    return lines


def start(group):
    group.cairn("up", "--master-flag=--session-lease-ms=3000")
    use(group)


def counters_get_each_number_once(group):
    numbers = output([example("counter", "/count", "15") for _ in range(4)])
    check.assertEqual(sorted(map(int, numbers)), list(range(1, 61)))
    check.assertEqual(group.cairn("cat", "/count"), "60\n")


def readers_find_whole_releases(group):
    files = [group.scratch / f"part{number}" for number in range(10)]
    with cairn.connect() as cluster:
        for release in ("v1", "v2", "v3"):
            for file in files:
                file.write_text(release)
            rivals = [example("publish", "/set", release, *files) for _ in range(2)]
            while release != "v1" and None in [rival.poll() for rival in rivals]:
                latest = cluster.read("/set/LATEST")
                check.assertEqual({cluster.read(f"/set/{latest.decode()}/{f.name}") for f in files}, {latest})
            check.assertEqual(sorted(rival.wait() for rival in rivals), [0, 1])
            check.assertEqual(cluster.read("/set/LATEST"), release.encode())
        check.assertEqual(example("publish", "/set", "v4", files[0], group.directory).wait(), 1)
        check.assertEqual(cluster.listdir("/set"), ["LATEST", "v1", "v2", "v3"])


def tasks_of_dead_workers_are_taken_over(group):
    tasks = [b"task %d" % number for number in range(20)]
    with cairn.connect() as cluster:
        cluster.mkdir("/q")
        results = [f"/q/{offset}.result" for offset in cluster.producer("/q/tasks").extend(tasks)]
        check.assertEqual(example("work_queue", "/q", "2", "sh", "-c", "kill -9 $PPID").wait(), -9)
        check.assertTrue(cluster.exists(results[0].replace("result", "claim")))
        finished = output([example("work_queue", "/q", "2", "tr", "a-z", "A-Z") for _ in range(3)])
        check.assertCountEqual(finished, results)
        check.assertEqual([cluster.read(result) for result in results], [task.upper() for task in tasks])
        check.assertEqual(len(cluster.listdir("/q")), len(tasks) + 1)
        cluster.producer("/q/tasks").extend([b"bad", b"good"])
        finished = output([example("work_queue", "/q", "2", "grep", "good")])
        check.assertEqual([cluster.read(result) for result in finished], [b"failed: 1\n", b"good\n"])


def the_manual_runs(group):
    group.cairn("feed", "enable", "/")
    blocks = re.findall(r"(?s)```python\n(.*?)```", (ROOT / "docs/programming/python.md").read_text())
    printed = run(sys.executable, "-c", "import cairn.fs\n" + "".join(blocks))
    for expected in ("b'third'", "created /demo/new", "Oslo"):
        check.assertIn(expected, printed)


if __name__ == "__main__":
    main(start, counters_get_each_number_once, readers_find_whole_releases,
         tasks_of_dead_workers_are_taken_over, the_manual_runs, etcd=True)
