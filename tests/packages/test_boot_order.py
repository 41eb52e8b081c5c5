"""systemd itself plans a boot from the packaged units. Nothing is started."""

import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from harness import run

UNITS = Path(__file__).resolve().parents[2] / "scripts/systemd"
SYSTEMD = Path("/usr/lib/systemd")
SERVICES = {f"cairn-{name}.service" for name in ("master", "etcd", "chunkserver")}
MOUNT = "m1:9400 /mnt/my\\040files fuse.cairn defaults,_netdev,nofail,bg 0 0\n"


@pytest.fixture
def plan():
    """Returns a function that tells what a unit comes after."""
    def planned(fstab, **units):
        (folder / "fstab").write_text(fstab)
        for name, text in units.items():
            (folder / f"{name.replace('_', '-')}.mount").write_text(text)
        settings = ["env", f"SYSTEMD_FSTAB={folder}/fstab", "SYSTEMD_PROC_CMDLINE=",
                    f"CAIRN_UNIT_DIRECTORY={folder}", f"SYSTEMD_UNIT_PATH={folder}:{SYSTEMD}/system"]
        for generator in UNITS / "order-generator", SYSTEMD / "system-generators/systemd-fstab-generator":
            run(*settings, generator, folder, folder, folder)
        (wanted := folder / "multi-user.target.wants").mkdir()
        for unit in *SERVICES, "cairn-alarm.service", "remote-fs.target":
            if unit.startswith("cairn"):
                shutil.copy(UNITS / unit, folder)
            (wanted / unit).symlink_to(f"../{unit}")
        told = subprocess.run([*settings, "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                               SYSTEMD / "systemd", "--test", "--system", "--no-pager",
                               "--log-target=console", "--unit=multi-user.target"],
                              capture_output=True, text=True, check=True)
        assert "ordering cycle" not in told.stderr
        return lambda unit: set(re.findall(
            r"\tAfter: (\S+)", told.stdout.split(f"-> Unit {unit}:")[1].split("-> Unit ")[0]))

    if not (SYSTEMD / "systemd").exists() or run("id", "-u").strip() != "0":
        pytest.skip("this needs systemd and root")
    with tempfile.TemporaryDirectory() as name:
        (folder := Path(name)).chmod(0o755)
        yield planned


@pytest.mark.parametrize("other", ["", "/dev/sdb /srv/cairn ext4 defaults 0 0", "n:/ /srv/cairn2 nfs rw 0 0",
                                   "#/dev/sdb /srv/cairn ext4 _netdev 0 0"])
def test_with_local_disks_all_network_mounts_end_first(plan, other):
    assert SERVICES <= plan(f"{MOUNT}{other}\n")("remote-fs-pre.target")


@pytest.mark.parametrize("point", ["/var/lib/cairn", "/var/lib/cairn-etcd", "/srv/", "/srv/cairn/disk1"])
def test_with_a_network_disk_cairns_mounts_end_first(plan, point):
    after = plan(f"{MOUNT}/dev/sdb {point} ext4 defaults,_netdev 0 0\n")
    assert SERVICES <= after(r"mnt-my\x20files.mount") and SERVICES <= after("remote-fs.target")
    disk = run("systemd-escape", "--path", "--suffix=mount", point).strip()
    assert any(disk in after(service) for service in SERVICES)


def test_a_mount_unit_counts_as_fstab_does(plan):
    after = plan(MOUNT, srv_cairn="[Mount]\nWhat=/dev/sdb\nWhere=/srv/cairn\nOptions=_netdev\n")
    assert "srv-cairn.mount" in after("cairn-chunkserver.service")


def test_the_cluster_can_be_mounted_where_disks_would_be(plan):
    assert not SERVICES & plan("m1:9400 /srv/cairn fuse.cairn _netdev 0 0\n")("srv-cairn.mount")
