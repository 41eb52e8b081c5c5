"""Units and package scripts under a real systemd; scripts/systemd-test runs this. Tests run in order."""

import json

import pytest
from harness import run
from machine import Container

PARTS = ("common", "server", "s3")
PACKAGES = "cairn-s3 cairn-server cairn-common"
UNITS = "cairn-master cairn-chunkserver cairn-s3"
REINSTALL = "cd /root; timeout -s KILL 60 dpkg -i common.deb server.deb s3.deb"


@pytest.fixture(scope="module")
def host(namespaces, binaries, tmp_path_factory):
    if not (binaries.parent / "packages").exists():
        pytest.skip("scripts/systemd-test builds the packages and runs this")
    container = Container(tmp_path_factory.mktemp("units"))
    container.boot()
    container.install(binaries.parent / "packages", PARTS)
    yield container
    container.halt()
    run("umount", "--lazy", container.folder)


def complaints(host):
    results = json.loads(host.attempt("cairn doctor --json").stdout)
    return dict(r["text"].split(" ", 1) for r in results if r["check"] == "units" and r["state"] != "ok")


def test_each_unit_serves_once_it_is_started(host):
    assert not complaints(host)
    host.run("""echo 'master = 127.0.0.1:9400' > /etc/cairn/cairn.conf; systemctl enable --now cairn-master
        for role in chunkserver gateway; do cairn token create --role $role | cairn join -; done
        systemctl enable --now cairn-chunkserver; cairn status | grep '1 of 1 up'
        systemctl enable --now cairn-s3; bash -c ': < /dev/tcp/127.0.0.1/9420'
        test -s /var/lib/cairn/master/cluster-key.id""")
    assert not complaints(host)


@pytest.mark.parametrize("unit", ["cairn-chunkserver", "cairn-s3"])
def test_only_identities_are_writable(host, unit):
    inside = f"nsenter -m -t $(systemctl show --value -p MainPID {unit})"
    host.run(f"{inside} test -w /etc/cairn/identities; {inside} test ! -w /etc/cairn")


def test_units_start_without_their_master_and_doctor_tells(host):
    host.run("systemctl disable --now cairn-master; systemctl restart cairn-chunkserver cairn-s3")
    told = complaints(host)
    host.run("systemctl enable --now cairn-master")
    assert "disabled" in told["cairn-master.service"] and "registered" in told["cairn-chunkserver.service"]


def test_a_start_ends_without_its_disk(host):
    host.run("""systemctl stop cairn-chunkserver; mv /srv/cairn/disk1 /srv/cairn/away
        echo '/dev/none /srv/cairn/disk1 ext4 noauto 0 0' > /etc/fstab
        timeout 29 systemctl start cairn-chunkserver; : > /etc/fstab.new
        mv /srv/cairn/away /srv/cairn/disk1; mv /etc/fstab.new /etc/fstab""")
    host.wait("cairn status | grep '1 of 1 up'")


def test_files_of_another_uid_name_their_cure(host):
    host.run("""systemctl stop cairn-chunkserver; chown -R 1601:1601 /srv/cairn/disk1
        systemctl start cairn-chunkserver || sleep 3""")
    state = host.attempt("systemctl is-active cairn-chunkserver").stdout
    host.run("chown -R cairn: /srv/cairn; systemctl restart cairn-chunkserver")
    assert state == "failed\n" and "chown -R" in host.log("cairn-chunkserver")


def test_reinstalling_keeps_owners_modes_and_units(host):
    folders = "/var/backups/cairn /srv/cairn /var/lib/cairn"
    host.run(f"chown 1601 {folders}; chmod 2770 {folders}; dpkg --remove {PACKAGES}; ! pgrep -u cairn")
    host.run(REINSTALL)
    assert host.run(f"stat -c %u:%a {folders}").split() == ["1601:2770"] * 3
    assert host.run(f"systemctl is-enabled {UNITS}").split() == ["enabled"] * 3
    assert ["not running" in text for text in complaints(host).values()] == [True] * 3
    host.run(f"systemctl start {UNITS}")


@pytest.mark.parametrize("share", ["/var/backups/cairn", "/var/backups"])
def test_installing_leaves_a_hung_share_alone(host, share):
    host.run(f"""exec 7<>/dev/fuse; trap 'umount --force --lazy --no-canonicalize {share}' EXIT
        mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other share {share}
        configure="timeout -s KILL 8 /var/lib/dpkg/info/cairn-server.postinst configure"
        $configure; rm -r /var/lib/cairn-mounts; $configure""")


def sync_runs(host, script):
    host.run(f"""mkdir -p /run/systemd/system/cairn-sync.service.d; echo '{script}' > /root/sync
        printf '[Service]\\nExecStart=\\nExecStart=/bin/sh -e /root/sync\\n' \\
          > /run/systemd/system/cairn-sync.service.d/test.conf
        systemctl daemon-reload; systemctl enable --now cairn-sync-master.timer""")


def test_a_waiting_second_master_needs_only_its_timer(host):
    host.run("""systemctl disable --now cairn-master
        echo '{"roles": {"master": true}}' > /etc/cairn/machine.json""")
    told = complaints(host)
    host.run("systemctl enable --now cairn-master")
    assert "cairn-sync-master.timer" in told
    assert not {"cairn-master.service", "cairn-etcd.service"} & set(told)


def test_an_idle_sync_is_silent_and_can_end_its_own_timer(host):
    sync_runs(host, "echo >> /root/runs")
    host.wait("test $(wc -l < /root/runs) -ge 2")
    assert host.log("cairn-sync") == ""
    sync_runs(host, "systemctl restart cairn-master; "
                    "systemctl disable --now cairn-sync-master.timer; echo left")
    host.wait("journalctl -o cat | grep -x left")


def test_a_busy_sync_does_not_hold_up_a_shutdown(host):
    sync_runs(host, "touch /root/busy; while :; do systemctl restart cairn-master || :; sleep 0.2; done")
    host.wait("test -e /root/busy")
    host.request_shutdown()
    host.process.wait(40)
    host.reboot()
    host.wait("systemctl show --value -p ExecMainStartTimestamp cairn-sync | grep .")


def test_purging_disables_the_units_and_keeps_the_data(host):
    host.run(f"""systemctl enable cairn-mirror@one; dpkg --purge {PACKAGES}
        ls /var/lib/cairn/master/cluster-key /var/lib/cairn/master/meta/CURRENT /srv/cairn/disk1/IDENTITY""")
    assert host.run("find /etc/systemd/system -name 'cairn*'") == ""
