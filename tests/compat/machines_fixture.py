#!/usr/bin/python3
"""machines_fixture.py BIN_DIR: writes 82ca8c5b.tar.xz with the programs of that commit. Needs root.

The archive holds the files of three servers and a client that `cairn machine` set up, and expected.json: what
those programs showed. A power cut has rolled a file back, and a second one has left changes in the tails that
etcd lacks. Its keys protect nothing. Never remake it with a later build.
Run it with tests/machines in PYTHONPATH.
"""

import json
import os
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

import fixture
from fleet import Fleet, together
from harness import enter_namespaces, run
from harness.loop_disk import shut_down
from machine import Machine
from setting_up import DISK, INIT, await_settled, each_unit, join_lines

ARCHIVE = fixture.ARCHIVE.with_name("82ca8c5b.tar.xz")
SERVERS, CLIENT = "m1 m2 m3", "c1"
PLACES = "etc/cairn etc/fstab etc/machine-id etc/systemd/system mnt srv var/backups var/lib/cairn*"
SETTINGS = "/etc/cairn/*.conf /etc/fstab"
LATE_NAMES = [str(number) for number in range(5)]  # in /late, and not in etcd
LATE_VALUE = fixture.content("late", 10_000)  # a piece of several blocks
# As in fixture.py.
STABLE_ANSWERS = ["loss list --rolled-back", "policy get /"]
CHANGING_ANSWERS = ["status", "master list", "machine list", "disk list"]


def machines(fleet: Fleet) -> list[Machine]:
    """Without a set-up. Their order gives them their addresses."""
    return [*map(fleet.server, SERVERS.split()), fleet.client(CLIENT)]


def answer(server: Machine, command: str) -> Any:
    return json.loads(server.attempt(f"cairn {command} --json").stdout)  # a list of losses exits with 6


def settings(machine: Machine) -> str:
    return machine.run(f"tail -n +1 {SETTINGS}")


def registry(server: Machine) -> list[Any]:
    return [[each[key] for key in ("name", "roles", "state")]
            for each in answer(server, "machine list")["machines"]]


def describe_files(client: Machine) -> dict[str, Any]:
    return {path.name: fixture.describe(path) for path in client.path("/mnt/cairn/files").iterdir()}


def await_tails(server: Machine) -> None:
    server.wait("cairn master list | grep \"every master's synced tail\"")


def set_up(m1: Machine, m2: Machine, m3: Machine, c1: Machine) -> None:
    for server in (m1, m2, m3):
        server.run("echo 'session-lease-ms = 6000  # ours' >> /etc/cairn/master.conf; "
                   "echo 'sync-interval-ms = 0' >> /etc/cairn/chunkserver.conf")
    master, _, client = join_lines(m1.run(INIT))
    m2.run(f"{master} --rack r2 --mount /mnt/cairn")
    m3.run(master)
    c1.run(client)
    await_settled(m1, m2, m3)


def roll_a_file_back(servers: list[Machine], client: Machine) -> None:
    client.run("mkdir /mnt/cairn/files; cd /mnt/cairn/files; seq 3000 | split -l 1000; seq 100 > cut; sync *")
    client.run("seq 100 >> /mnt/cairn/files/cut")
    servers[0].run("cairn cat /files/cut")  # makes the writer seal it
    for server in servers:
        server.run(f"kill -STOP {each_unit(server, 'MainPID', 'cairn-chunkserver')[0]}")
        shut_down(server.disks[DISK])
    for machine in (client, *servers):
        machine.cut_power()
    for disk in (server.disks[DISK] for server in servers):
        run("umount", disk)
        run("mount", "-o", "loop,noinit_itable", f"{disk}.img", disk)
    together(*(each.boot for each in (client, *servers)))
    servers[0].wait("cairn loss list --rolled-back | grep /files/cut")
    await_settled(*servers)
    client.wait("ls /mnt/cairn/files")


def crash_ahead_of_etcd(servers: list[Machine], client: Machine) -> None:
    late = client.path("/mnt/cairn/late")
    daemons = [each_unit(server, "MainPID", "cairn-etcd cairn-master") for server in servers]
    await_tails(servers[0])
    late.mkdir()  # the first piece goes to etcd too
    for server, (etcd, _) in zip(servers, daemons):
        server.run(f"kill -STOP {etcd}")
    for name in LATE_NAMES:
        (late / name).mkdir()
    os.setxattr(late, "user.late", LATE_VALUE)
    for server, (_, master) in zip(servers, daemons):
        server.run(f"kill -STOP {master}")
    for machine in (*servers, client):
        machine.cut_power()


def pack(machine: Machine, folder: Path) -> None:
    """Under the machine's own root, so that the owners get their names."""
    for point, disk in machine.disks.items():
        run("mount", "--bind", disk, f"{machine.root}{point}")
    # RocksDB's LOG describes this host, and etcd's *.tmp is preallocated space.
    run("chroot", machine.root, "sh", "-c", f"tar --sparse --sort=name --ignore-failed-read --exclude=LOG "
        f"--exclude='LOG.old.*' --exclude='*.tmp' -cf /tmp/files.tar {PLACES}")
    shutil.copy(machine.root / "tmp/files.tar", folder / f"{machine.name}.tar")


def unpack(fleet: Fleet) -> Any:
    """Boots the stored machines with the fleet's programs. Returns expected.json."""
    run("tar", "-C", fleet.folder, "-xf", ARCHIVE)
    for machine in machines(fleet):
        shutil.move(fleet.folder / f"{machine.name}.tar", machine.root / "tmp/files.tar")
        machine.run("tar -C / -xf /tmp/files.tar")
        machine.cut_power()
    together(*(each.boot for each in fleet.machines))
    return json.loads((fleet.folder / "expected.json").read_text())


def make(fleet: Fleet) -> None:
    *servers, client = machines(fleet)
    set_up(*servers, client)
    roll_a_file_back(servers, client)
    expected = {
        "files": describe_files(client),
        "registry": registry(servers[0]),
        "settings": {machine.name: settings(machine) for machine in fleet.machines},
        "answers": {command: answer(servers[0], command) for command in STABLE_ANSWERS + CHANGING_ANSWERS},
    }
    crash_ahead_of_etcd(servers, client)
    (packed := fleet.folder / "packed").mkdir()
    (packed / "expected.json").write_text(json.dumps(expected, indent=1))
    for machine in fleet.machines:
        pack(machine, packed)
    run("tar", "-C", packed, "-cJf", ARCHIVE, *sorted(path.name for path in packed.iterdir()))


def main(binaries: Path) -> None:
    enter_namespaces()
    with tempfile.TemporaryDirectory(prefix="cairn-compat-") as folder:
        fleet = Fleet(Path(folder), binaries)
        try:
            make(fleet)
        finally:
            fleet.close()
    print(f"{ARCHIVE}: {ARCHIVE.stat().st_size} bytes")


if __name__ == "__main__":
    if len(sys.argv) != 2 or not Path(sys.argv[1], "cairn").exists():
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
