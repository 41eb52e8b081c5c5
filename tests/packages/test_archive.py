"""The relocatable archive in minimal systems; `scripts/test long archive` builds it and runs this."""

import os
import subprocess

import pytest
from harness import run

USE = """
export PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root
test -z "$(ldconfig -p | grep -E 'grpc|fuse|protobuf|isal')"
mv /opt/cairn-* '/opt/moved here'
'/opt/moved here/install'
chown 1601 /var/backups/cairn; chmod 2770 /var/backups/cairn
'/opt/moved here/install'
test $(stat -c %u:%a /var/backups/cairn) = 1601:2770
ls /usr/local/lib/systemd/system/cairn-sync{.service,.timer,-master.timer}
test "$(ldd /opt/*/bin/* | awk '$2 == "=>" && $3 != "/opt/moved" {print $1}' | grep -cv '^lib[cm].so')" = 0
cairn-csi --version
cairn-master --config /etc/cairn/master.conf --check-config
test -x $(sed -n 's/^ExecStart=\\([^ ]*\\).*/\\1/p' /usr/local/lib/systemd/system/cairn-master.service)
cairn --dir /srv/local up --s3 --no-mount

# Only modules of the system's C library know these names.
printf 'passwd: files extrausers\\ngroup: files extrausers\\nhosts: myhostname\\n' > /etc/nsswitch.conf
echo 'guest:x:4321:4321::/:/bin/sh' > /var/lib/extrausers/passwd
echo 'guests:x:4321:' > /var/lib/extrausers/group
export CAIRN_MASTER=master.localhost:$(head -1 /srv/local/run/master.address | cut -d: -f2)
cairn status
mount -t fuse.cairn $CAIRN_MASTER /mnt
exec 3> /mnt/f
cairn mount restart /mnt
cat /usr/bin/bash >&3
exec 3>&-
cairn cat /f | cmp - /usr/bin/bash
cairn chown guest:guests /f
test $(stat -c %u:%g /mnt/f) = 4321:4321
umount /mnt
cairn --dir /srv/local down
"""


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_it_runs_a_cluster_and_a_mount(namespaces, binaries, suite, tmp_path):
    run("mount", "-t", "tmpfs", "tmpfs", tmp_path)
    run("tar", "-xf", os.environ["CAIRN_ROOTS"] + f"/{suite}.tar", "-C", tmp_path)
    run("tar", "-xf", *(binaries.parent / "packages").glob("cairn-*.tar.gz"), "-C", tmp_path / "opt")
    for folder in ("dev", "proc", "sys"):
        run("mount", "--rbind", "/" + folder, tmp_path / folder)
    subprocess.check_call(["/usr/sbin/chroot", tmp_path, "/bin/bash", "-euxc", USE], env={})
