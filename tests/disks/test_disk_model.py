"""Random days of a cluster with classes, racks, codes, snapshots, holds, damage and full disks.

Whatever `whatif` calls safe is stopped, and every file is read. CAIRN_MODEL_SEEDS sets the number of runs.
"""

import json
import os
import random
import time

import pytest
from harness import MIB

FILLER = "index/filler"  # a server does not start with an unknown file at the top


class Days:
    def __init__(self, site, seed):
        self.site, self.random = site, random.Random(seed)
        self.racks, self.kept, self.full, self.verdicts = {}, {}, [], set()

    def is_safe(self, servers):
        answer = json.loads(self.site.attempt("whatif", "--lose", ",".join(servers), "--json").stdout)
        return answer.get("impact", answer)["chunks_unreadable"] == "0"

    def write(self):
        self.free()
        size = self.random.choice([4096, 2 * MIB])
        self.site.change(self.random.choice("abc"), 0, self.random.randbytes(size))

    def change_policy(self):
        pick = self.random.choice
        self.site.attempt("policy", "set", "/v",
                          f"replicas={pick('23')},storage_class={pick(['ssd', 'hdd'])},"
                          f"cold_after={pick(['1s', '1s', 'off'])},cold_code={pick(['2+1', '3+2', '4+2'])},"
                          f"cold_class={pick(['hdd', 'off'])}")
        time.sleep(self.random.uniform(0, 4))

    def move_racks(self):
        count = self.random.choice([2, 3])
        for number, server in enumerate(self.random.sample(list(self.site.servers), len(self.site.servers))):
            self.racks[server] = f"r{number % count}"
            self.site.cairn("server", "set", server, "--rack", self.racks[server])

    def snapshot(self):
        name = f"s{len(self.kept)}"
        self.site.take(name)
        if self.random.random() < 0.5:
            self.site.cairn("snapshot", "hold", "/v", name)
        self.kept |= {f".snapshots/{name}/{file}": data for file, data in self.site.files.items()}

    def free(self):
        while self.full:
            (self.site.data(self.full.pop()) / FILLER).unlink()
        self.site.expect(lambda: all(disk["state"] != "full" for disk in self.site.disks().values()))

    def damage(self):
        """On full disks, so that the repair may have to wait."""
        name = self.random.choice(list(self.site.files))
        server = self.site.servers_of(name)[0]
        disks = [disk for disk in self.site.servers[server] if disk not in self.full]
        if not self.is_safe([server]):
            return
        self.site.fill(*disks, name=FILLER)
        self.full += disks
        for disk in disks:
            self.site.rot(disk, name, 8192)
        for path in self.site.files | self.kept:  # makes it known
            if path.endswith(name):
                self.site.attempt("cat", "--quorum=all", f"/v/{path}")

    def experiment(self):
        rack = self.random.choice(list(self.racks.values()))
        victims = self.random.choice([[each for each in self.racks if self.racks[each] == rack],
                                      self.random.sample(list(self.racks), self.random.randint(1, 2))])
        self.site.freeze(*victims)  # first, so that no conversion overtakes the answer
        safe = self.is_safe(victims)
        self.verdicts.add(safe)
        print(victims, safe)
        if not safe:
            self.site.thaw(*victims)
            return
        self.site.kill(*victims)
        files = self.site.files | self.kept
        assert not [name for name, data in files.items() if self.site.read(name) != data]
        for server in victims:
            self.site.start(server)
        self.site.expect(lambda: not self.site.json("status")["scanning"])


@pytest.mark.parametrize("seed", range(int(os.environ.get("CAIRN_MODEL_SEEDS", "3"))))
def test_what_is_called_safe_is_safe(build, seed):
    site = build(6, "replicas=3", ssd=150, hdd=300)
    site.store("a", "b", "c", size=2 * MIB)
    days = Days(site, seed)
    days.move_racks()
    steps = [days.write, days.change_policy, days.change_policy, days.move_racks, days.snapshot, days.damage]
    for step in days.random.sample(steps * 2, 2 * len(steps)):
        print(step.__name__)
        step()
        days.experiment()
    assert True in days.verdicts
    days.free()
    site.wait_healthy()
    site.check()
