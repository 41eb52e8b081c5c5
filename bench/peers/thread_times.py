"""The CPU time of a system's threads during some work.

More cores do not make the busiest thread faster, so its time gives a ceiling that few cores cannot show.
"""
# mypy: allow-untyped-calls

import contextlib
import pathlib
import threading
import time

from systems import processes

# By the first 15 characters of a program's name.
ROLES = {
    "client": ("cairn-mount", "cairn-s3", "mfsmount", "glusterfs", "ceph-fuse", "mergerfs", "skeleton"),
    "data server": ("cairn-chunkserv", "mfschunkserver", "glusterfsd", "ceph-osd"),
    "master": ("cairn-master", "etcd", "mfsmaster", "glusterd", "ceph-mds", "ceph-mon"),
}
SAMPLE_S = 0.5  # a thread that ends takes its last moments along
WHOLE_PROCESS = 0

Sample = dict[tuple[int, int], tuple[str, int]]  # (process, thread): (name, nanoseconds)


def sample(pid: int) -> Sample:
    found = {}
    with contextlib.suppress(OSError):
        found[pid, WHOLE_PROCESS] = ("", time.clock_gettime_ns(~pid << 3 | 2))  # as clock_getcpuclockid(3)
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):
                found[pid, int(task.name)] = ((task / "comm").read_text().strip(),
                                              int((task / "schedstat").read_text().split()[0]))
    return found


class ThreadTimes:
    """Watches the processes that run already, for the length of a `with` block."""

    def __init__(self) -> None:
        self._roles = {pid: role for pid, name, _ in processes() for role in ROLES if name in ROLES[role]}
        self._first = self._sample()
        self._last = dict(self._first)
        self._ended = threading.Event()
        self._sampler = threading.Thread(target=self._follow, daemon=True)  # Ctrl-C can skip __exit__

    def __enter__(self) -> "ThreadTimes":
        self._sampler.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._sampler.join()
        self._last.update(self._sample())

    def by_role(self, scale: float) -> dict[str, dict[str, float | str]]:
        """Seconds times `scale`, of the busiest thread and of all processes of each role."""
        used = {key: ((ns - self._first.get(key, ("", 0))[1]) * scale / 1e9, name)
                for key, (name, ns) in self._last.items()}
        result: dict[str, dict[str, float | str]] = {}
        for role in ROLES:
            own = [(thread, use) for (pid, thread), use in used.items() if self._roles[pid] == role]
            if busiest := max((use for thread, use in own if thread != WHOLE_PROCESS), default=None):
                total = sum(use[0] for thread, use in own if thread == WHOLE_PROCESS)
                result[role] = {"busiest": busiest[0], "thread": busiest[1], "total": total}
        return result

    def _sample(self) -> Sample:
        return {key: value for pid in self._roles for key, value in sample(pid).items()}

    def _follow(self) -> None:
        while not self._ended.wait(SAMPLE_S):
            self._last.update(self._sample())
