"""Serial changes on a mount of `cairn up`, which has TLS. Two builds take turns; the figures are medians.

three  three masters: their idle load with etcd, then creates of 4 KiB, renames and rm -rf
dead   the same work with a standby killed
slow   the same with a standby whose syncs take half a second
one    one master, and its CPU time per unlink until the chunks are erased
"""
# mypy: allow-untyped-calls

import argparse
import json
import os
import signal
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from link_workloads import cpu_seconds_of
from systems import REPOSITORY

BUILD = REPOSITORY / "build/release/bin"
SETTLE_S = 8
IDLE_S = 10


def work(top: Path, files: int, cpu: Callable[[], float]) -> dict[str, float]:
    def rate(step: Callable[[], object]) -> float:
        began = time.monotonic()
        step()
        return files / (time.monotonic() - began)

    top.mkdir()
    paths = [top / str(number) for number in range(files)]
    found = {"creates/s": rate(lambda: [path.write_bytes(bytes(4096)) for path in paths])}
    time.sleep(3)  # until the files are sealed
    found["renames/s"] = rate(lambda: [path.rename(f"{path}.new") for path in paths])
    before = cpu()
    found["rm -rf, files/s"] = rate(lambda: subprocess.run(["rm", "-rf", top], check=True))
    time.sleep(3)
    return found | {"CPU per unlink, µs": (cpu() - before) / files * 1e6}


def measure(programs: Path, folder: Path, case: str, files: int) -> dict[str, float]:
    def cairn(*arguments: str | Path, **environment: str) -> bytes:
        return subprocess.run([programs / "cairn", "--dir", folder / "c", *arguments], check=True,
                              capture_output=True, env=os.environ | environment).stdout

    def cpu() -> float:
        return sum(cpu_seconds_of(int(file.read_text())) for file in (folder / "c/run").glob("*.pid")
                   if file.name.startswith(("master", "etcd")))

    cairn("up", "--mount", folder / "m", *([] if case == "one" else ["--masters=3"]))
    try:
        if case in ("dead", "slow"):
            masters = json.loads(cairn("master", "list", "--json"))["masters"]
            standby = next(master["name"] for master in masters if master["role"] != "leader")
            pid_file = folder / f"c/run/{standby}.pid"
            os.kill(int(pid_file.read_text()), signal.SIGKILL)
            pid_file.unlink()
            time.sleep(1)
        if case == "slow":
            cairn("up", "--only", standby, LD_PRELOAD=f"{BUILD}/libslow_sync.so", SLOW_SYNC_PATH=standby)
        time.sleep(0 if case == "one" else SETTLE_S)
        found = {}
        if case == "three":
            before = cpu()
            time.sleep(IDLE_S)
            found["idle, % of a core"] = (cpu() - before) / IDLE_S * 100
        return found | work(folder / "m/d", files * (10 if case == "one" else 1), cpu)
    finally:
        cairn("down", "--force")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/changes", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("against", type=Path, help="the programs of the other build")
    parser.add_argument("cases", nargs="+", choices=("three", "dead", "slow", "one"))
    parser.add_argument("--files", type=int, default=2000, help="ten times as many with one master")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--bin", type=Path, default=BUILD, help="the programs; if given, nothing is built")
    arguments = parser.parse_args()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for case in arguments.cases:
        runs = []
        for programs in [arguments.bin, arguments.against] * arguments.rounds:
            with tempfile.TemporaryDirectory(prefix="cairn-changes-", dir="/var/tmp") as folder:
                runs.append(measure(programs.resolve(), Path(folder), case, arguments.files))
        for name in runs[0]:
            own, other = (statistics.median(run[name] for run in runs[turn::2]) for turn in (0, 1))
            print(f"{case:<6}{name:<20}{own:>8.0f} against {other:>6.0f}  {own / other:.2f}", flush=True)


if __name__ == "__main__":
    main()
