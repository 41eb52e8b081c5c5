"""What the scenarios of `cairn machine recover` share."""

import json
import re
from typing import Any

from fleet import Fleet
from machine import Machine
from setting_up import DISK, ask, join_lines

RECOVER = "cairn machine recover"
MASTER_DATA = "/var/lib/cairn/master"
STOP_MASTER = "systemctl disable --now cairn-master"


def rejoin_lines(output: str) -> dict[str, str]:
    """By the name of the former machine, with the disk filled in."""
    return {name: join_lines(line)[0] for name, line in re.findall(r"(?m)^(\w+):\n(  sudo .*)", output)}


def renamed(fleet: Fleet, old: Machine, name: str, keep_address: bool = False) -> Machine:
    """A new system with the disks of `old`."""
    old.cut_power()
    new = fleet.bare(name, old.disks.values(), old.port if keep_address else None)
    new.run("useradd --system earlier")  # takes the uid that the user cairn had
    return fleet.install(new, "server")


def plan_of(machine: Machine, options: str = "") -> Any:
    return json.loads(machine.run(f"{RECOVER} {options} --dry-run --json"))


def kept_stores(machine: Machine) -> list[str]:
    return machine.run(f"find {MASTER_DATA} -path '*/meta.*/CURRENT'").split()


def chunkservers(machine: Machine) -> set[tuple[int, str, str]]:
    servers = ask(machine, "status")["servers"]
    return {(each["server"], each["server_uuid"], each["state"]) for each in servers}


def save_key(machine: Machine) -> str:
    return machine.run(f"cat {MASTER_DATA}/cluster-key 2>/dev/null || cat /var/lib/cairn/cluster-key")


def await_copies(*servers: Machine) -> None:
    """Until each one's disk has a copy with all changes so far."""
    index = ask(servers[0], "status")["log_index"]
    show = f"cairn-master --data {MASTER_DATA} --cluster-key-file /root/key --show-copies {DISK}"
    key = save_key(servers[0])
    for server in servers:
        server.write("/root/key", key)
        server.wait(f"""chmod 600 /root/key
            test "$({show} | grep -o '"log_index": *[0-9]*' | head -1 | tr -dc 0-9)" -ge {index}""")
