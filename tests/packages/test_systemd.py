"""The packages under a real systemd; scripts/systemd-test runs this. Each test builds on the one before."""

import json
import os
import shutil

import pytest
from harness import run
from machine import AUTOFS, Container

SERVERS = "cairn-master cairn-chunkserver"
WRITER = """[Unit]
RequiresMountsFor=/mnt/cairn
[Service]
ExecStart=/bin/sh -ec 'while :; do echo x >> /mnt/cairn/log; echo x >> /root/log; sleep 0.1; done'
ExecStopPost=/bin/sh -ec 'sleep 3; echo last | dd of=/mnt/cairn/last conv=fsync'
"""
# Its last files are not synced yet when it ends, because the chunkserver pauses.
COPIER = """[Unit]
{order}
[Service]
ExecStart=/bin/sh -ec 'cd {target}; exec sleep infinity'
ExecStop=/bin/sh -ec 'sleep 2; cp -p /root/dated/* {target}; \\
  p=$$(systemctl show --value -p MainPID cairn-chunkserver); kill -STOP $$p; (sleep 4; kill -CONT $$p) &'
KillMode=process
"""
# Stops where the network and the servers do.
WITNESS = """[Unit]
Before=remote-fs-pre.target
[Service]
RemainAfterExit=yes
ExecStop=/bin/sh -c 'tail -qn 1 /var/log/cairn/mount-*.log > /root/witnessed'
"""


@pytest.fixture(scope="module")
def host(namespaces, tmp_path_factory):
    if "CAIRN_OLD_PACKAGES" not in os.environ:
        pytest.skip("scripts/systemd-test builds the packages and runs this")
    folder = tmp_path_factory.mktemp("systemd")
    container = Container(folder)
    container.boot()
    yield container
    container.halt()
    run("umount", "--lazy", folder)


def test_the_old_release_installs_and_joins(host):
    host.install(os.environ["CAIRN_OLD_PACKAGES"])
    host.run("echo 'certificate-lifetime = 20' >> /etc/cairn/master.conf")
    start_cluster(host)


def start_cluster(host):
    host.run("""echo 'backup-dir = "/var/backups/cairn"' >> /etc/cairn/master.conf
        echo 'master = 127.0.0.1:9400' >> /etc/cairn/cairn.conf
        systemctl enable --now cairn-master""")
    host.wait("cairn token create --role chunkserver | cairn join -")
    host.run("install -d -o cairn -g cairn /srv/cairn/disk1; systemctl enable --now cairn-chunkserver")
    host.wait("cairn policy set / replicas=1,write_quorum=1")
    host.run("""echo '127.0.0.1:9400 /mnt/cairn fuse.cairn _netdev,nofail,allow_other,bg 0 0' > /etc/fstab
        systemctl daemon-reload; systemctl enable remote-fs.target; systemctl start mnt-cairn.mount""")
    host.wait("echo old | dd of=/mnt/cairn/old conv=fsync")


def test_an_upgrade_keeps_the_files(host, binaries):
    host.install(binaries.parent / "packages")
    host.run(f"systemctl restart {SERVERS}")
    host.wait("cairn status --check && grep -x old /mnt/cairn/old")
    host.run("systemctl restart mnt-cairn.mount; cairn master backup /var/backups/cairn/by-hand")
    host.wait("cairn doctor | grep '^ok *versions'")


def test_the_chunkserver_stores_its_renewed_certificate(host):
    host.run("touch /root/before")
    host.wait("find /etc/cairn -user cairn -name '*.pem' -newer /root/before | grep .")


def test_the_gateways_unit_serves_files(host, binaries):
    shutil.copy(next((binaries.parent / "packages").glob("cairn-s3_*.deb")), host.root / "root/s3.deb")
    host.run("""dpkg -i /root/s3.deb; cairn feature-level raise
        cairn token create --role gateway | cairn join -; systemctl enable --now cairn-s3
        mkdir /mnt/cairn/bucket; echo served > /mnt/cairn/bucket/file""")
    key = json.loads(host.run("cairn s3 key create app --uid 0 --json"))
    host.wait(f"s3cmd --config=/dev/null --no-ssl --host=127.0.0.1:9420 --host-bucket=127.0.0.1:9420 "
              f"--access_key={key['access_key_id']} --secret_key={key['secret_access_key']} "
              "get s3://bucket/file - | grep -x served")


def test_a_mounts_unit_outlasts_a_restart_of_its_process(host):
    host.run("""exec 7< /mnt/cairn/old; cairn mount restart /mnt/cairn
        grep -x old <&7; systemctl is-active mnt-cairn.mount""")


def test_servers_are_restarted_however_often_they_fail(host):
    host.run(f"""for i in $(seq 100); do systemctl kill -s KILL {SERVERS} || true; sleep 0.1; done""")
    host.wait("systemctl is-active cairn-master && cairn cat /old")


def test_a_writer_ends_before_the_servers_at_a_reboot(host):
    (host.root / "etc/systemd/system/writer.service").write_text(WRITER)
    host.wait("echo probe | dd of=/mnt/cairn/probe conv=fsync")
    host.run("systemctl daemon-reload; systemctl start writer")
    host.wait("[ $(wc -l < /root/log) -gt 10 ]")
    host.halt()
    host.boot()
    host.wait("grep -x last /mnt/cairn/last")
    assert host.run("cat /mnt/cairn/log").startswith(host.run("cat /root/log"))


def reboot_under_a_copier(host, mountpoint, ordered):
    host.wait(f"echo probe | dd of={mountpoint}/probe conv=fsync")
    target = host.run(f"mktemp -d -p {mountpoint}").strip()
    units = host.root / "etc/systemd/system"
    (units / "witness.service").write_text(WITNESS)
    order = f"RequiresMountsFor={mountpoint}" if ordered else ""
    (units / "copier.service").write_text(COPIER.format(order=order, target=target))
    host.run("""mkdir -p /root/dated; cd /root/dated; seq 40 | split -l 1; touch -d @1577836800 *
        rm -f /root/witnessed; systemctl daemon-reload; systemctl start witness copier""")
    host.wait(f"readlink /proc/$(systemctl show --value -p MainPID copier)/cwd | grep -x {target}")
    host.halt()
    host.boot()
    assert f"unmounted {mountpoint}" in host.run("cat /root/witnessed")
    host.wait(f"diff -r /root/dated {target}")
    assert host.run(f"stat -c %Y {target}/*").split() == ["1577836800"] * 40


@pytest.mark.parametrize("ordered", [True, False])
def test_a_shutdown_waits_for_the_mounts_last_sync(host, ordered):
    reboot_under_a_copier(host, "/mnt/cairn", ordered)


@pytest.mark.skipif(not AUTOFS, reason="this kernel has no autofs")
def test_an_automount_starts_expires_and_is_awaited(host, binaries):
    if not (host.root / "etc/cairn").exists():  # it runs alone, on another kernel
        host.install(binaries.parent / "packages")
        start_cluster(host)
    options = "_netdev,bg,x-systemd.automount,x-systemd.idle-timeout=5"
    host.run(f"""echo '127.0.0.1:9400 /mnt/auto fuse.cairn {options} 0 0' >> /etc/fstab
        systemctl daemon-reload; systemctl start mnt-auto.automount""")
    for _ in range(2):
        host.run("grep -x old /mnt/auto/old")
        host.wait("systemctl is-active mnt-auto.mount | grep -x inactive")
    reboot_under_a_copier(host, "/mnt/auto", ordered=True)
    host.run("systemctl stop mnt-auto.mount mnt-auto.automount; sed -i /automount/d /etc/fstab")


def test_the_mirrors_unit_copies_a_volume(host):
    host.run("""cairn volume create projects; echo mirrored > /mnt/cairn/projects/file
        cairn up --dir /srv/b; b="cairn --master $(cat /srv/b/run/master.address)"
        $b volume create projects
        $b token create --role host --volume projects | cairn join - --identity /etc/cairn/site-b
        echo "MIRROR=/projects --to $(cat /srv/b/run/master.address) --to-identity /etc/cairn/site-b" \\
          > /etc/cairn/mirror-projects.conf
        systemctl enable --now cairn-mirror@projects""")
    host.wait("cairn --master $(cat /srv/b/run/master.address) cat /projects/file | grep -x mirrored")


def test_a_master_starts_while_its_backup_share_hangs(host):
    host.run("""exec 7<>/dev/fuse
        mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other share /var/backups/cairn
        sleep 100 > /dev/null 2>&1 &""")
    host.run("systemctl restart cairn-master")
    host.wait("cairn mkdir -p /served && cairn status --check | grep 'has waited'")


def test_the_archive_takes_over_from_the_packages(host, binaries):
    shutil.copy(next((binaries.parent / "packages").glob("cairn-*.tar.gz")), host.root / "root/cairn.tar.gz")
    units = f"{SERVERS} cairn-s3"
    host.run(f"""umount --force --lazy --no-canonicalize /var/backups/cairn
        systemctl disable --now cairn-mirror@projects; cairn down --dir /srv/b; systemctl stop mnt-cairn.mount
        dpkg --remove cairn-s3 cairn-client cairn-server cairn-common
        tar -C /opt -xf /root/cairn.tar.gz; /opt/cairn-*/install; systemctl enable {units}""")
    host.halt()
    host.boot()
    host.wait("grep -x old /mnt/cairn/old && echo new | dd of=/mnt/cairn/new conv=fsync")
    host.run("test -x /sbin/umount.fuse.cairn")
    for unit in units.split():
        host.wait(f"readlink /proc/$(systemctl show --value -p MainPID {unit})/exe | grep ^/opt/cairn-")
