"""Cairn for a client on another machine: the servers listen on the network and offer no local reads."""
# mypy: allow-untyped-calls

import json
import pathlib
import subprocess
from typing import Any

from systems import ADDRESS, REPOSITORY, Cairn, System, run, wait_for

MASTER = f"{ADDRESS}:9400"
PORTS = {"cs1": 9411, "cs2": 9412, "cs3": 9413}


class RemoteCairn(Cairn):
    settings = "3 chunkservers, 3 replicas, write quorum 2, `--no-local-reads`, otherwise defaults"

    def __init__(self, work: pathlib.Path, name: str = "cairn",
                 programs: pathlib.Path = REPOSITORY / "build/release/bin") -> None:
        super().__init__(work, name, programs)
        self.programs = programs
        self.mount_options = "rw"
        self.parts: dict[str, subprocess.Popen[bytes]] = {}

    def start(self) -> None:
        self.start_part("master")
        wait_for("the master listens", (self.work / "master.address").exists)
        for part in PORTS:
            self.start_part(part)
        wait_for("all chunkservers have registered", lambda: len(self.ask("status")["servers"]) == len(PORTS))
        self.mount()

    def start_part(self, part: str) -> None:
        program, flags = "cairn-master", ["--listen", MASTER]
        if part in PORTS:
            program = "cairn-chunkserver"
            flags = ["--listen", f"{ADDRESS}:{PORTS[part]}", "--master", MASTER, "--no-local-reads"]
        self.spawn(self.programs / program, *flags, "--data", self.work / part,
                   "--address-file", self.work / f"{part}.address", log=f"{part}.log")
        self.parts[part] = self.daemons[-1]

    def ask(self, *command: str) -> Any:
        return json.loads(run(self.binary, *command, "--master", MASTER, "--json"))

    def mount(self) -> None:
        self.spawn(*self.on_client, self.programs / "cairn-mount", MASTER, self.mount_point, "--foreground",
                   "-o", self.mount_options, log="mount.log")
        self.parts["mount"] = self.daemons[-1]
        wait_for("Cairn is mounted", self.mount_point.is_mount)

    def unmount(self) -> None:
        System.unmount(self)
        self.parts["mount"].wait(60)

    def verify(self) -> None:
        run(self.binary, "fsck", "--master", MASTER)

    def stop(self) -> None:
        System.stop(self)
