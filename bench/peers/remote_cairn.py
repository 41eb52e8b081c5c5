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
    secure = True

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
        self.start_part("master")
        wait_for("the master listens", (self.work / "master.address").exists)
        for part in PORTS:
            self.start_part(part)
        wait_for("all chunkservers have registered", lambda: len(self.ask("status")["servers"]) == len(PORTS))
        if (self.work / "master/cluster-key").exists():  # a kept cluster stays as it was made
            self.join()
        self.settings = (f"{'TLS with a host identity' if self.identity else 'no TLS'}, 3 chunkservers, "
                         "3 replicas, write quorum 2, `--no-local-reads`, otherwise defaults")
        self.mount()

    def join(self) -> None:
        directory = self.work / "identity"
        self.identity = ["--identity", str(directory)]
        if not directory.exists():
            create = [str(self.binary), "token", "create", "--role", "host", "--master", MASTER]
            token = subprocess.run(create, check=True, capture_output=True, text=True).stdout
            run(*self.on_client, self.binary, "join", "-", *self.identity, input=token)

    def start_part(self, part: str) -> None:
        program, flags = "cairn-master", ["--listen", MASTER] + (["--secure"] if self.secure else [])
        if part in PORTS:
            program = "cairn-chunkserver"
            flags = ["--listen", f"{ADDRESS}:{PORTS[part]}", "--master", MASTER, "--no-local-reads"]
        self.spawn(self.programs / program, *flags, "--data", self.work / part,
                   "--address-file", self.work / f"{part}.address", log=f"{part}.log")
        self.parts[part] = self.daemons[-1]

    def ask(self, *command: str) -> Any:
        return json.loads(run(self.binary, *command, "--master", MASTER, "--json"))

    def mount(self) -> None:
        identity = f",identity={self.identity[-1]}" if self.identity else ""
        self.spawn(*self.on_client, self.programs / "cairn-mount", MASTER, self.mount_point, "--foreground",
                   "-o", self.mount_options + identity, log="mount.log")
        self.parts["mount"] = self.daemons[-1]
        wait_for("Cairn is mounted", self.mount_point.is_mount)

    def unmount(self) -> None:
        System.unmount(self)
        self.parts["mount"].wait(60)

    def verify(self) -> None:
        run(self.binary, "fsck", "--master", MASTER)

    def stop(self) -> None:
        System.stop(self)


class OpenRemoteCairn(RemoteCairn):
    secure = False

    def __init__(self, work: pathlib.Path) -> None:
        super().__init__(work, "cairn-open")
