"""Daemons that a test starts one by one, without `cairn up`."""

import collections
import contextlib
import signal
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from .checks import require
from .commands import Word


def log_tails(logs: Iterable[Path]) -> str:
    """Starts no program, because a child would wait to close this process's files on a hung mount."""
    lines = []
    for path in sorted(logs):
        with contextlib.suppress(OSError), open(path, errors="replace") as log:
            lines += [f"==> {path} <==\n", *collections.deque(log, 25)]
    return "".join(lines)


def etcd_command(name: str, data: Word, url: str, peers: dict[str, str]) -> list[str]:
    """`peers` has the peer URL of each member, by name."""
    return ["etcd", f"--name={name}", f"--data-dir={data}",
            f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
            f"--listen-peer-urls={peers[name]}", f"--initial-advertise-peer-urls={peers[name]}",
            "--initial-cluster=" + ",".join(map("=".join, peers.items()))]


class Daemons:
    """Child processes by name. Each logs to NAME.log in `directory`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def spawn(self, name: str, *command: Word, **options: Any) -> None:
        with open(self.directory / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                                    start_new_session=True, **options)

    def stop(self, *names: str, number: int = signal.SIGTERM, timeout_s: float = 60) -> None:
        for name in names:
            self.processes[name].send_signal(number)
        for name in names:
            code = self.processes.pop(name).wait(timeout_s)
            require(code == 0 or number == signal.SIGKILL, f"{name} stopped with exit code {code}")

    def kill(self, *names: str) -> None:
        self.stop(*names, number=signal.SIGKILL)

    def close(self) -> None:
        self.kill(*self.processes)

    def log(self, name: str) -> str:
        return (self.directory / f"{name}.log").read_text(errors="replace")

    def log_tails(self) -> str:
        return log_tails(self.directory.glob("*.log"))
