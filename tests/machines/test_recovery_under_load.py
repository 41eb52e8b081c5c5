"""Systems are destroyed under a writer, and the cluster is recovered with the key alone. A long test."""

import contextlib
import itertools
import os
import random
import threading
import time
from pathlib import Path

import pytest
from fleet import Fleet, together
from machine import Machine
from recovering import RECOVER, rejoin_lines, renamed, save_key
from setting_up import DISK, ask, await_settled, eventually, require_files, set_up_cluster

MAY_BE_LOST_S = 60
REPLACED = [f"replaced{number}" for number in range(8)]


def content(name: str, version: int) -> bytes:
    return f"{version}\n".encode() + random.Random(f"{name} {version}").randbytes(1 + version * 7919 % 90_000)


class Writer:
    """Replaces files by rename, and adds new ones, until its mount fails."""

    def __init__(self, folder: Path) -> None:
        self.synced: list[tuple[float, str, int]] = []  # time, name and version
        self._folder = folder
        folder.mkdir()
        self.thread = threading.Thread(target=self._work, daemon=True)
        self.thread.start()

    def _work(self) -> None:
        with contextlib.suppress(OSError):
            for version in itertools.count():
                name = REPLACED[version % len(REPLACED)] if version % 3 else f"added{version}"
                with open(self._folder / "next", "wb") as file:
                    file.write(content(name, version))
                    file.flush()
                    os.fsync(file)
                os.rename(self._folder / "next", self._folder / name)
                self.synced.append((time.monotonic(), name, version))
                time.sleep(0.1)

    def verify(self, folder: Path, destroyed: float) -> None:
        due = {name: version for when, name, version in self.synced if when <= destroyed - MAY_BE_LOST_S}
        assert len(due) > len(REPLACED), "too little was written to judge"
        kept = 0
        for name in {*due, *os.listdir(folder)} - {"next"}:
            data = (folder / name).read_bytes()
            version = int(data.partition(b"\n")[0])
            assert version >= due.get(name, 0) and data == content(name, version), name
            kept = max(kept, version)
        print(f"{self.synced[-1][2] - kept} of {len(self.synced)} changes were lost")


def add_snapshot_and_cold_data(server: Machine, client: Machine) -> None:
    client.run("""cp -r /root/files /root/cold; head -c 8M /dev/urandom > /root/cold/large
        cp -r /root/cold /mnt/cairn/cold; sync /mnt/cairn/cold/*""")
    server.run("cairn policy set /cold cold_after=1s,cold_code=2+1")
    server.wait("cairn status --json | grep '\"coded_chunks\": \"*[1-9]'")
    server.run("cairn snapshot create / before")
    client.run("echo changed > /mnt/cairn/cold/xaa; sync /mnt/cairn/cold/xaa")


@pytest.mark.parametrize("loss", ["systems", "systems and a disk", "two systems", "systems and addresses"])
def test_what_was_synced_a_minute_before_is_there(fleet: Fleet, loss: str) -> None:
    *old, c1 = set_up_cluster(fleet)
    key = save_key(old[0])
    writer = Writer(c1.path("/mnt/cairn/load"))
    add_snapshot_and_cold_data(old[0], c1)
    time.sleep(max(0.0, writer.synced[0][0] + MAY_BE_LOST_S + 15 - time.monotonic()))
    assert writer.thread.is_alive()

    survivors = old[:1] if loss == "two systems" else []
    lost = [each for each in old if each not in survivors]
    destroyed = time.monotonic()
    together(*(each.cut_power for each in (*lost, c1)))
    writer.thread.join()
    if loss == "systems and a disk":
        old[2].disks[DISK] = fleet.new_disk()
    m1, m2, m3 = *survivors, *(renamed(fleet, each, each.name, keep_address=loss != "systems and addresses")
                               for each in lost)

    m1.write("/root/saved-key", key)
    m1.wait(f"! {RECOVER} --dry-run 2>&1 | grep 'still serves'")
    output = m1.run(f"{RECOVER} --cluster-key /root/saved-key --disk {DISK} --stopped m1,m2,m3 --yes")
    print(output)
    lines = rejoin_lines(output)
    m2.run(lines["m2"])
    m3.run(lines["m3"])
    c1.boot()
    if loss == "systems and addresses":
        c1.run(f"cairn machine join --master {m1.port.host}:9400")
    if loss == "systems and a disk":
        [gone] = (each["server"] for each in ask(m1, "status")["servers"] if each["state"] != "up")
        m1.run(f"cairn server remove cs{gone} --force --reason burnt")

    c1.wait("systemctl start mnt-cairn.mount; ls /mnt/cairn/load")
    eventually(lambda: writer.verify(c1.path("/mnt/cairn/load"), destroyed))
    require_files(c1)
    c1.run("diff -r /root/cold /mnt/cairn/.snapshots/before/cold")
    c1.run("diff -r -x xaa /root/cold /mnt/cairn/cold")
    m1.run("cairn master changes --dismiss")
    await_settled(m1, m2, m3)  # fsck would report the replicas that are still being repaired
    m1.run("cairn fsck")
