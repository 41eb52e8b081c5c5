"""A metadata backup from before a conversion loses no byte."""

import pytest


@pytest.mark.parametrize("before, after", [("", "cool"), ("cool", "warm"), ("cool", "write"),
                                           ("cool", "write cool"), ("", "snapshot write forget cool")])
def test_the_form_on_the_disks_is_adopted(start, before, after):
    site = start(5, "--chunkserver-flag=--quarantine-s=1")
    steps = {
        "cool": lambda: (site.cool("3+2"), site.takes_at_most(1.8)),
        "warm": lambda: (site.policy("cold_after=off", "--wait"), site.takes_at_most(3.05)),
        "write": lambda: site.change("a", 5, b"new"),
        "snapshot": lambda: site.take("s"),
        "forget": lambda: site.cairn("snapshot", "remove", "/v", "s"),
        "backup": site.back_up,
    }
    site.store("a", "b")
    for step in f"{before} backup {after}".split():
        steps[step]()
    site.restore_metadata()
    site.check()
    site.wait_healthy()
    site.expect(lambda: int(site.json("status")["metadata"]["quarantined_replicas"]) == 0)
    site.takes_at_most(3.05)
    site.require_sound()
    site.wipe(site.servers_of("a")[0])
    site.check()
