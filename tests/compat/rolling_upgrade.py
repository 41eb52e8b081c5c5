#!/usr/bin/env python3
"""rolling_upgrade.py OLD_BIN_DIR NEW_BIN_DIR: the test that scripts/upgrade-test runs."""

import os
import shutil
import sys
import tempfile
import time
from pathlib import Path

from harness import Cluster, enter_namespaces, require, run
from harness.load import Load

CHUNKSERVERS = ["cs1", "cs2", "cs3", "cs4"]


class RollingUpgrade:
    def __init__(self, directory: Path, old: Path, new: Path) -> None:
        self.directory = directory
        self.old, self.new = Cluster(directory, old), Cluster(directory, new)
        # The first release has one master, no TLS, and no command for its level.
        self.from_first = "feature-level" not in run(old / "cairn", "--help")
        self.masters = ["master"] if self.from_first else ["master1", "master2", "master3"]
        self.old_level = self.new_level = 1
        self.model = directory / "model"
        self.mounts: list[Path] = []
        self.restarted: Path | None = None
        self.loads: list[Load] = []
        self.steps = 0
        self.started = time.monotonic()

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.started:5.0f} s  {text}", flush=True)

    def require_progress(self) -> None:
        for load in self.loads:
            load.require_progress()

    def check_service(self) -> None:
        """The mounts go on, and the commands of both releases work."""
        self.old.wait_healthy()
        self.require_progress()
        cp = {self.old: ["cp"], self.new: ["cp", "--compress"]}
        for writer, reader in ((self.old, self.new), (self.new, self.old)):
            self.steps += 1
            source, back = self.model / "copies" / str(self.steps), self.directory / f"back{self.steps}"
            source.write_bytes(os.urandom(150_000).hex().encode())
            writer.cairn(*cp[writer], source, f"cairn:/copies/{self.steps}")
            reader.cairn(*cp[reader], f"cairn:/copies/{self.steps}", back)
            run("cmp", source, back)
            writer.cairn("server", "set", "cs1", "--name", f"step-{self.steps}")
            require(reader.json("status")["servers"][0]["name"] == f"step-{self.steps}", "cs1 kept its name")
        self.old.cairn("fsck", "--metadata-only")

    def replace(self, parts: list[str], release: Cluster) -> None:
        for part in parts:
            self.say(f"  {part}")
            if part in ("cs2", "master2"):  # so that each release also recovers from a crash of the other
                release.kill(part)
            else:
                release.cairn("down", "--only", part)
            if [part] != self.masters:
                self.require_progress()  # leaves the server something to catch up on
            release.cairn("up", "--only", part)
            program = Path(f"/proc/{release.pid(part)}/exe").resolve()
            require(program.parent == release.binaries, f"{part} runs {program}")
            self.check_service()

    def restart_mount(self, release: Cluster) -> None:
        if self.restarted:
            self.say(f"  a running mount, paused for {release.take_over(self.restarted)['paused_ms']} ms")
            self.require_progress()

    def start(self) -> None:
        self.say("the old release, with two mounts that stay to the end")
        self.old.cairn("up", "--chunkservers", str(len(CHUNKSERVERS)), "--policy", "chunk_bytes=256KiB",
                       *([] if self.from_first else ["--masters", str(len(self.masters))]))
        if not self.from_first:
            self.old_level = self.old.feature_level()
        self.old.cairn("mkdir", "/copies")
        (self.model / "copies").mkdir(parents=True)
        self.mounts += [self.old.mount("old1"), self.old.mount("old2")]
        self.loads.append(Load("old-to-old", self.mounts[0], self.mounts[1], self.model))
        if self.old.can_restart_mounts():
            self.restarted = self.old.mount("restarted")
            self.mounts.append(self.restarted)
            self.loads.append(Load("restarted-to-old", self.restarted, self.mounts[0], self.model))
        self.check_service()

    def upgrade_and_roll_back(self) -> None:
        self.say("upgrade, master first")
        self.replace([*self.masters, *CHUNKSERVERS[:-1]], self.new)
        self.new_level = int(self.new.json("feature-level")["max_feature_level"])
        if self.new_level > self.old_level:
            self.new.require_refusal(CHUNKSERVERS[-1], "feature-level", "raise")
        self.replace(CHUNKSERVERS[-1:], self.new)
        self.restart_mount(self.new)
        self.mounts.append(self.new.mount("new", "--compress"))
        self.loads.append(Load("new-to-old", self.mounts[-1], self.mounts[0], self.model))
        self.loads.append(Load("old-to-new", self.mounts[1], self.mounts[-1], self.model))
        self.check_service()
        self.say("rollback, master first")
        self.replace([*self.masters, *CHUNKSERVERS], self.old)
        self.restart_mount(self.old)

    def upgrade_for_good(self) -> None:
        self.say("upgrade again, master last")
        self.replace([*CHUNKSERVERS, *self.masters], self.new)
        self.restart_mount(self.new)
        require(self.new.feature_level() == self.old_level, "the feature level rose by itself")
        self.say("raise the feature level")
        self.new.cairn("feature-level", "raise")
        self.check_service()
        for load in self.loads:
            self.say(load.finish())
        run("umount", *self.mounts)

    def verify_after_restart(self) -> None:
        self.new.cairn("down")
        if self.new_level > self.old_level:
            self.say("the old master refuses the metadata")
            reason = "reads format 1" if self.from_first else "reads up to format"
            self.old.require_refusal(reason, "up", "--only", self.masters[0])
        self.say("every file is compared on fresh mounts")
        self.new.cairn("up")
        self.new.wait_healthy()
        require(self.new.feature_level() == self.new_level > 1, "the feature level is not the highest")
        for mount in (self.old.mount("fresh-old"), self.new.mount("fresh-new")):
            for load in self.loads:
                load.verify(mount)
            run("diff", "-r", self.model / "copies", mount / "copies")
            run("umount", mount)
        self.new.require_sound()
        self.new.cairn("down")


def main(old: Path, new: Path) -> None:
    directory = Path(tempfile.mkdtemp(prefix="cairn-upgrade-"))
    print(f"Data and logs are in {directory}, and stay there if the test fails.", flush=True)
    test = RollingUpgrade(directory, old, new)
    test.start()
    test.upgrade_and_roll_back()
    test.upgrade_for_good()
    test.verify_after_restart()
    test.say("passed")
    shutil.rmtree(directory)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    enter_namespaces()
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve())
