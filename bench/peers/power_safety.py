"""Compares two builds on the work that safety from power cuts may slow down.

Each build runs a local cluster with default settings, and they take turns. Figures are medians over the
rounds; the speed and the added time are medians over pairs. Needs root, a C compiler and 10 GiB in /var/tmp.
"""
# mypy: allow-untyped-calls

import argparse
import os
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median

from creates import create_files
from harness import bench, scratch_directory
from systems import run
from workloads import Inputs

STREAM_MIB = 512
TREE_FILES = 600
CREATES = 1000
SMALL_FILES = 2000
EDITS = 50
COMMITS = 10
IDLE_S = 10
REPLACED_FILES = {"sed": EDITS, "commit": 2 * COMMITS}  # a commit replaces the index and the branch
ROWS = {"stream": f"write a stream of {STREAM_MIB} MiB", "creates": f"create {CREATES} files of 4 KiB",
        "untar": f"untar {TREE_FILES} files", "clone": "`git clone` of them",
        "commit": f"`git commit`, {COMMITS} times", "sed": f"`sed -i` on {EDITS} files",
        "rsync": f"`cairn rsync` replacing {SMALL_FILES} files",
        "idle": f"syncs of idle chunkservers in {IDLE_S} s"}
# Compiled here, since a directory of released programs has no such library.
PRELOAD = """
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int Sync(long call, int fd) {
  if (strcmp(program_invocation_short_name, "cairn-chunkserver") == 0) {
    const int tally = open(TALLY, O_WRONLY | O_APPEND);  /* exists only while syncs are counted */
    if (tally >= 0) {
      char link[32], path[4096] = "";
      sprintf(link, "/proc/self/fd/%d", fd);
      if (readlink(link, path, sizeof path - 1) > 0) dprintf(tally, "%s\\n", basename(path));
      close(tally);
    }
  }
  struct timespec end;
  clock_gettime(CLOCK_MONOTONIC, &end);
  end.tv_nsec += SYNC_MS * 1000000L;
  end.tv_sec += end.tv_nsec / 1000000000;
  end.tv_nsec %= 1000000000;
  const int result = syscall(call, fd);
  if (SYNC_MS > 0) clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL);
  return result;
}
int fsync(int fd) { return Sync(SYS_fsync, fd); }
int fdatasync(int fd) { return Sync(SYS_fdatasync, fd); }
int syncfs(int fd) { return Sync(SYS_syncfs, fd); }
"""


def fill(folder: Path, files: int, text: str) -> list[Path]:
    folder.mkdir(exist_ok=True)
    paths = [folder / str(number) for number in range(files)]
    for path in paths:
        path.write_text(f"{text} {path.name}\n" * 100)
    return paths


class Build:
    """The cluster of one build. The method of each row prepares it, and returns the seconds that it takes."""

    def __init__(self, binaries: Path, work: Path, inputs: Inputs) -> None:
        work.mkdir()
        self.work, self.inputs, self.tally = work, inputs, work / "tally"
        self.cairn = binaries.resolve() / "cairn", "--dir", work / "cluster"

    def start(self, sync_ms: int) -> None:
        library = self.work / "sync.so"
        run("cc", "-shared", "-fPIC", "-O", f"-DSYNC_MS={sync_ms}", f'-DTALLY="{self.tally}"', "-o", library,
            "-xc", "-", input=PRELOAD)
        run("env", f"LD_PRELOAD={library}", *self.cairn, "up", "--mount", self.work / "mount")

    def measure(self, row: str, number: int) -> float:
        top = self.work / "mount" / f"{row}{number}"
        top.mkdir()
        return float(getattr(self, row)(top))

    def timed(self, work: Callable[[], object]) -> float:
        run(*self.cairn, "sync", "/")
        began = time.monotonic()
        work()
        took = time.monotonic() - began
        run(*self.cairn, "sync", "/")  # or the other build would pay for this one's write-back
        return took

    def stream(self, top: Path) -> float:
        block = os.urandom(1 << 20)
        with open(top / "file", "wb") as file:
            def write() -> None:
                file.writelines([block] * STREAM_MIB)
                file.close()

            took = self.timed(write)
        (top / "file").unlink()
        return took

    def creates(self, top: Path) -> float:
        return self.timed(lambda: create_files(top / "files", CREATES, 4096, 1))

    def untar(self, top: Path) -> float:
        return self.timed(lambda: run("tar", "-xf", self.inputs.tar, "-C", top))

    def clone(self, top: Path) -> float:
        return self.timed(lambda: run("git", "clone", "-q", "--no-hardlinks", self.inputs.repository, top))

    def commit(self, top: Path) -> float:
        git = "git", "-C", top, "-c", "user.name=bench", "-c", "user.email=bench@example.org"
        paths = fill(top, COMMITS, "old")
        for command in ("init", "add -A", "commit -m first"):
            run(*git, *command.split())

        def commits() -> None:
            for path in paths:
                with open(path, "a") as file:
                    file.write("more\n")
                run(*git, "commit", "-am", "more")

        return self.timed(commits)

    def sed(self, top: Path) -> float:
        paths = fill(top, EDITS, "old")
        return self.timed(lambda: run("sed", "-i", "s/old/new/", *paths))

    def rsync(self, top: Path) -> float:
        source = self.work / "source"
        command = *self.cairn, "rsync", f"{source}/", "cairn:/copy"
        if not source.exists():
            fill(source, SMALL_FILES, "first")
            run(*command)
        fill(source, SMALL_FILES, top.name)
        return self.timed(lambda: run(*command))


def idle_cells(builds: list[Build]) -> list[str]:
    for build in builds:
        fill(build.work / "mount/idle", 1, "written")
    time.sleep(12)  # for the syncs that still follow from this write
    for build in builds:
        build.tally.touch()
    time.sleep(IDLE_S)
    counts = []
    for build in builds:
        names = build.tally.read_text().splitlines()
        probes = names.count("LOCK")  # for hung disks
        files = ", ".join(sorted(set(names) - {"LOCK"})) or "none"
        counts.append(f"{len(names) - probes} ({files}), and {probes} probes")
        build.tally.unlink()
    return [*counts, "", ""]


def timed_cells(builds: list[Build], row: str, rounds: int) -> list[str]:
    seconds: dict[Build, list[float]] = {build: [] for build in builds}
    for number in range(rounds):
        for build in builds[::-1] if number % 2 else builds:
            seconds[build].append(build.measure(row, number))
    pairs = list(zip(*seconds.values()))
    speeds = [old / new for old, new in pairs]
    added_ms = 1000 * median(new - old for old, new in pairs)
    return [*(f"{median(each):.3f} s" for each in seconds.values()),
            f"{median(speeds):.2f}× ({min(speeds):.2f} to {max(speeds):.2f})",
            f"{added_ms / REPLACED_FILES[row]:.1f} ms" if row in REPLACED_FILES else ""]


def compare(arguments: argparse.Namespace, work: Path, sync_ms: int) -> None:
    inputs = Inputs(work, TREE_FILES)
    builds = [Build(arguments.old, work / "old", inputs), Build(arguments.new, work / "new", inputs)]
    try:
        for build in builds:
            build.start(sync_ms)
        # Erasures and compactions go on after a row, above all after the stream.
        for row in sorted(dict.fromkeys(arguments.rows), key=lambda row: (row != "idle", row == "stream")):
            cells = idle_cells(builds) if row == "idle" else timed_cells(builds, row, arguments.rounds)
            syncs = f"{sync_ms} ms" if sync_ms else "normal"
            print("|", " | ".join([ROWS[row], syncs, *cells]), "|", flush=True)
    finally:
        for build in builds:
            if (build.work / "cluster").exists():
                run(*build.cairn, "down")


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/power-safety", description=__doc__)
    parser.add_argument("old", type=Path, help="directory with the programs to compare with")
    parser.add_argument("new", type=Path, help="directory with the programs to judge")
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), help="default: all")
    parser.add_argument("--rounds", type=int, default=4, help="default: 4")
    parser.add_argument("--sync-ms", type=int, nargs="+", default=[0, 8],
                        help="the least time that a sync takes; default: 0 8")
    arguments = parser.parse_args()
    if arguments.rounds < 1 or min(arguments.sync_ms) < 0:
        parser.error("--rounds is at least 1, and --sync-ms at least 0")
    for folder in (arguments.old, arguments.new):
        if not (folder / "cairn").exists():
            parser.error(f"{folder} has no programs")
    bench.begin()
    print("| work | syncs | old | new | speed of the new | added per replaced file |\n|" + " --- |" * 6)
    for sync_ms in arguments.sync_ms:
        with scratch_directory("/var/tmp") as work:
            compare(arguments, work, sync_ms)


if __name__ == "__main__":
    main()
