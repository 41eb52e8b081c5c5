"""A local cluster whose parts can come from different releases, in namespaces of its own."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

SKIPPED = 77


def enter_namespaces() -> None:
    """Restarts this script with a private network. Its processes and mounts end with it, however it ends."""
    if os.environ.pop("CAIRN_IN_NAMESPACES", None):
        run("ip", "link", "set", "lo", "up")
        return
    unshare = ["unshare", "--mount", "--net", "--uts", "--pid", "--kill-child", "--mount-proc"]
    if not os.access("/dev/fuse", os.W_OK) or subprocess.call([*unshare, "true"]) != 0:
        print("skipped: this needs root, /dev/fuse and namespaces")
        sys.exit(SKIPPED)
    os.environ["CAIRN_IN_NAMESPACES"] = "1"
    # The shell stays as process 1, which reaps the daemons.
    os.execvp("unshare", [*unshare, "bash", "-c", '"$@"; exit $?', "init", sys.executable, *sys.argv])


def require(condition: bool, complaint: str) -> None:
    if not condition:
        raise AssertionError(complaint)


def attempt(*command: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, errors="replace",
                          timeout=180)


def run(*command: str | Path) -> str:
    result = attempt(*command)
    require(result.returncode == 0,
            f"{' '.join(map(str, command))}: exit code {result.returncode}\n{result.stdout}{result.stderr}")
    return result.stdout


def wait_until(condition: Callable[[], bool], timeout_s: float = 90, pause_s: float = 0.2) -> bool:
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause_s)
    return True


class Cluster:
    """The cluster in `directory`, operated with the programs in `binaries`."""

    def __init__(self, directory: Path, binaries: Path) -> None:
        self.directory = directory
        self.binaries = binaries

    def cairn(self, *arguments: str | Path) -> str:
        return run(self.binaries / "cairn", "--dir", self.directory, *arguments)

    def json(self, *arguments: str | Path) -> Any:
        return json.loads(self.cairn(*arguments, "--json"))

    def require_refusal(self, reason: str, *arguments: str) -> None:
        result = attempt(self.binaries / "cairn", "--dir", self.directory, *arguments)
        require(result.returncode > 0 and reason in result.stderr,
                f"cairn {' '.join(arguments)} should be refused with '{reason}': {result}")

    def feature_level(self) -> int:
        return int(self.json("feature-level")["feature_level"])

    def can_restart_mounts(self) -> bool:
        return "\n  restart " in run(self.binaries / "cairn", "mount", "--help")

    def take_over(self, mountpoint: Path) -> Any:
        """Restarts a running mount into this release's program."""
        program = self.binaries / "cairn-mount"
        answer = self.json("mount", "restart", mountpoint, "--program", program)
        pid = self.json("mount", "status", mountpoint)[0]["pid"]
        require(program.samefile(f"/proc/{pid}/exe"), f"{mountpoint} does not run {program}")
        return answer

    def pid(self, part: str) -> int:
        return int((self.directory / "run" / f"{part}.pid").read_text())

    def freeze(self, part: str | int) -> None:
        """Takes a name or a process id. Threads go on serving until the main one has taken the signal."""
        pid = self.pid(part) if isinstance(part, str) else part
        os.kill(pid, signal.SIGSTOP)
        status = Path(f"/proc/{pid}/status")
        require(wait_until(lambda: "State:\tT" in status.read_text(), pause_s=0.002), f"{part} did not stop")

    def kill(self, *parts: str) -> None:
        pids = [self.pid(part) for part in parts]
        for number in (signal.SIGSTOP, signal.SIGKILL):  # so that none reacts to the end of another
            for pid in pids:
                os.kill(pid, number)
        require(wait_until(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids)),
                f"{parts} survived SIGKILL")

    def addresses(self, stem: str) -> dict[str, str]:
        """Of the parts whose names start with `stem`, by name."""
        parts = json.loads((self.directory / "cluster.json").read_bytes())["parts"]
        return {p["name"]: p["address"] for p in parts if p["name"].startswith(stem) and "address" in p}

    def address(self, part: str) -> str:
        return self.addresses(part)[part]

    def mount(self, name: str, *options: str, through: str = "master") -> Path:
        """Mounts with the addresses of all masters, or of the one that `through` names."""
        mountpoint = self.directory / name
        mountpoint.mkdir()
        run(self.binaries / "cairn-mount", ",".join(self.addresses(through).values()), mountpoint,
            "--log-file", self.directory / "log" / name, *options)
        return mountpoint

    def wait_healthy(self) -> None:
        def healthy() -> bool:
            status = self.json("status")
            return (status["health"] == "healthy" and int(status["chunks_below_policy"]) == 0
                    and int(status["grace_left_ms"]) == 0 and not status["scanning"])

        if not wait_until(healthy):
            raise AssertionError("the cluster did not become healthy:\n" + self.cairn("status"))

    def log_tails(self) -> str:
        return attempt("tail", "-n", "25", *sorted(self.directory.glob("log/*"))).stdout
