"""Serial changes on a mount of `cairn up`, which has TLS. Two builds take turns; the figures are medians.

three  three masters: their idle load with etcd, then creates of 4 KiB, renames and rm -rf
dead   the same work with a standby killed
slow   the same with a standby whose syncs take half a second
one    one master, and its CPU time per unlink until the chunks are erased
"""

import argparse
import statistics
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from harness import Cluster, bench, cpu_seconds, run, scratch_directory
from harness.commands import BUILT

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


def measure(cluster: Cluster, case: str, files: int, mount_flags: list[str]) -> dict[str, float]:
    def cpu() -> float:
        return sum(cpu_seconds(cluster.pid(file.stem)) for file in cluster.directory.glob("run/*.pid")
                   if file.name.startswith(("master", "etcd")))

    options = [f"--mount-flag={flag}" for flag in mount_flags] + ["--masters=3"] * (case != "one")
    with cluster.running("--mount", cluster.scratch / "m", *options, force=True):
        if case in ("dead", "slow"):
            standby = cluster.standbys(1)[0]
            cluster.kill(standby)
            (cluster.directory / f"run/{standby}.pid").unlink()
            time.sleep(1)
        if case == "slow":
            run("env", f"LD_PRELOAD={BUILT}/libslow_sync.so", f"SLOW_SYNC_PATH={standby}",
                *cluster.command("up", "--only", standby))
        time.sleep(0 if case == "one" else SETTLE_S)
        found = {}
        if case == "three":
            before = cpu()
            time.sleep(IDLE_S)
            found["idle, % of a core"] = (cpu() - before) / IDLE_S * 100
        return found | work(cluster.scratch / "m/d", files * (10 if case == "one" else 1), cpu)


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/changes", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("against", type=Path, help="the programs of the other build")
    parser.add_argument("cases", nargs="+", choices=("three", "dead", "slow", "one"))
    parser.add_argument("--files", type=int, default=2000, help="ten times as many with one master")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--mount-flag", action="append", default=[], help="as for cairn up, in both builds")
    parser.add_argument("--bin", type=Path, help="the programs; if given, nothing is built")
    arguments = parser.parse_args()
    binaries = bench.begin(arguments.bin, "slow_sync")
    for case in arguments.cases:
        runs = []
        for programs in [binaries, arguments.against] * arguments.rounds:
            with scratch_directory("/var/tmp") as folder:
                cluster = Cluster(folder / "c", programs.resolve())
                runs.append(measure(cluster, case, arguments.files, arguments.mount_flag))
        for name in runs[0]:
            own, other = (statistics.median(each[name] for each in runs[turn::2]) for turn in (0, 1))
            print(f"{case:<6}{name:<20}{own:>8.0f} against {other:>6.0f}  {own / other:.2f}", flush=True)


if __name__ == "__main__":
    main()
