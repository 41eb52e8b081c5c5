"""Cairn for a client on another machine: the servers listen on the network and offer no local reads."""
# mypy: allow-untyped-calls

import json
import os
import pathlib
import subprocess
from typing import Any

from systems import ADDRESS, REPOSITORY, Cairn, System, run, wait_for

MASTER = f"{ADDRESS}:9400"
PORTS = {"cs1": 9411, "cs2": 9412, "cs3": 9413}


class RemoteCairn(Cairn):
    secure = True
    master = MASTER

    def __init__(self, work: pathlib.Path, name: str = "cairn",
                 programs: pathlib.Path = REPOSITORY / "build/release/bin") -> None:
        super().__init__(work, name, programs)
        self.programs = programs
        self.mount_options = "rw"
        self.parts: dict[str, subprocess.Popen[bytes]] = {}
        self.identity: list[str] = []  # flags of the client's programs

    def start(self) -> None:
        # Another build (--against) may be older than security.
        self.secure = self.secure and "--secure" in run(self.programs / "cairn-master", "--help")
        self.start_masters()
        for part in PORTS:
            self.start_part(part)
        wait_for("all chunkservers have registered", lambda: len(self.ask("status")["servers"]) == len(PORTS))
        if (self.work / "master/cluster-key").exists():  # a kept cluster stays as it was made
            self.join()
        self.settings = (f"{'TLS with a host identity' if self.identity else 'no TLS'}, 3 chunkservers, "
                         "3 replicas, write quorum 2, `--no-local-reads`, otherwise defaults")
        self.mount()

    def start_masters(self) -> None:
        self.start_part("master")
        wait_for("the master listens", (self.work / "master.address").exists)

    def join(self) -> None:
        directory = self.work / "identity"
        self.identity = ["--identity", str(directory)]
        if not directory.exists():
            self.join_as("host", directory)

    def join_as(self, role: str, directory: pathlib.Path, *flags: str) -> None:
        create = [str(self.binary), "token", "create", "--role", role, "--master", self.master, *flags]
        token = subprocess.run(create, check=True, capture_output=True, text=True).stdout
        run(*self.on_client, self.binary, "join", "-", "--identity", directory, input=token)

    def start_part(self, part: str) -> None:
        program, flags = "cairn-master", ["--listen", self.master] + (["--secure"] if self.secure else [])
        if part in PORTS:
            program = "cairn-chunkserver"
            flags = ["--listen", f"{ADDRESS}:{PORTS[part]}", "--master", self.master, "--no-local-reads"]
            cores = os.environ.get("CAIRN_CORES")
            if cores and b"CAIRN_CORES" not in (self.programs / program).read_bytes():
                flags.append(f"--io-threads={min(4, int(cores))}")  # what an older build takes there
        self.spawn_part(part, program, flags)

    def spawn_part(self, part: str, program: str, flags: list[str]) -> None:
        self.spawn(self.programs / program, *flags, "--data", self.work / part,
                   "--address-file", self.work / f"{part}.address", log=f"{part}.log")
        self.parts[part] = self.daemons[-1]

    def ask(self, *command: str) -> Any:
        return json.loads(run(self.binary, *command, "--master", self.master, "--json"))

    def mount(self) -> None:
        self.parts["mount"] = self.mount_at(self.mount_point)

    def mount_at(self, point: pathlib.Path) -> subprocess.Popen[bytes]:
        identity = f",identity={self.identity[-1]}" if self.identity else ""
        point.mkdir(exist_ok=True)
        self.spawn(*self.on_client, self.programs / "cairn-mount", self.master, point, "--foreground",
                   "-o", self.mount_options + identity, log="mount.log")
        wait_for("Cairn is mounted", point.is_mount)
        process: subprocess.Popen[bytes] = self.daemons[-1]
        return process

    def unmount(self) -> None:
        System.unmount(self)
        self.parts["mount"].wait(60)

    def verify(self) -> None:
        run(self.binary, "fsck", "--master", self.master)

    def stop(self) -> None:
        System.stop(self)


class OpenRemoteCairn(RemoteCairn):
    secure = False

    def __init__(self, work: pathlib.Path, programs: pathlib.Path = REPOSITORY / "build/release/bin") -> None:
        super().__init__(work, "cairn-open", programs)
