"""The inside of scripts/link-test. The scenarios run at once, each in its own namespaces."""

import argparse
import pathlib
import shutil
import subprocess
import sys
import tempfile

import outages
import rates
import systems
from harness.isolation import UNSHARE
from link import Link
from remote_cairn import RemoteCairn

SCENARIOS = ("rates", *outages.FAULTS)


def numbers(text):
    return [int(part) for part in text.split(",")]


def run_inside(arguments, scenario, work):
    systems.set_up_network()
    link = Link()
    cairn = RemoteCairn(pathlib.Path(work), programs=arguments.bin.resolve())
    cairn.on_client = link.enter
    if scenario == "rates":
        rates.check(cairn, link, arguments)
    else:
        outages.check(cairn, link, scenario, arguments.outage_s)
    systems.wait_for("all copies are there", cairn.fully_replicated)
    cairn.verify()
    cairn.unmount()


def main():
    parser = argparse.ArgumentParser(prog="scripts/link-test")
    parser.add_argument("scenarios", nargs="*", default=SCENARIOS)
    parser.add_argument("--bin", type=pathlib.Path, default=systems.REPOSITORY / "build/release/bin")
    parser.add_argument("--rates", type=numbers, default="20,100,500,0")
    parser.add_argument("--streams", type=numbers, default="1,8,32")
    parser.add_argument("--queue-ms", type=int, default=50)
    parser.add_argument("--outage-s", type=int, default=180)
    parser.add_argument("--inside", nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if not set(arguments.scenarios) <= set(SCENARIOS):
        parser.error(f"the scenarios are {', '.join(SCENARIOS)}")
    if arguments.inside:
        return run_inside(arguments, *arguments.inside)

    runs = []
    for scenario in arguments.scenarios:
        work = tempfile.mkdtemp(prefix=f"cairn-{scenario}-", dir="/var/tmp")
        # The shell is process 1, so that a failed scenario can close its files while the mount still runs.
        command = [*UNSHARE, sys.executable, "-u", *sys.argv]
        runs.append((scenario, work, subprocess.Popen([*command, "--inside", scenario, work])))
    for scenario, work, process in runs:
        if process.wait() == 0:
            shutil.rmtree(work)
        print(f"{scenario}: " + (f"FAILED; the logs are in {work}" if process.returncode else "passed"))
    return int(any(process.returncode for _, _, process in runs))


if __name__ == "__main__":
    sys.exit(main())
