"""The site's cuts lose what they should, and no more."""

import pytest
from harness import run
from harness.loop_disk import LoopDisk


@pytest.mark.parametrize("forgetful", [False, True])
def test_only_a_forgetful_disk_loses_what_it_was_sent(scratch, memory, forgetful):
    disk = LoopDisk(memory / "image", scratch / "disk", forgetful)
    path = disk.top / "file"
    path.write_bytes(b"x" * 4096)
    run("sync", "-f", path)
    run("dd", "if=/dev/zero", f"of={path}", "bs=4096", "count=1", "oflag=direct", "conv=notrunc")
    disk.cut()
    disk.detach()
    disk.attach()
    found = path.read_bytes()
    disk.detach()
    assert set(found) == set(b"x" if forgetful else b"\0")


def test_both_mounts_read_a_synced_file_after_each_kind_of_cut(start):
    site = start(periodic_sync=False)
    second = site.mount("second")
    for name, parts in (("chunkservers", site.chunkservers), ("everything", [])):
        (site.top / name).write_text(name)
        run("sync", site.top / name)
        site.power_cycle(*parts)
        assert (second / name).read_text() == (site.top / name).read_text() == name
