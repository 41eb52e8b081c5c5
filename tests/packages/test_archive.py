"""The relocatable archive in minimal systems; `scripts/test long archive` builds it and runs this."""

import ctypes
import errno
import os
import struct
import subprocess
from pathlib import Path

import pytest
from harness import run

USE = """
export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
test -z "$(ldconfig -p | grep -E 'grpc|fuse|protobuf|isal')"
mv /opt/cairn-* '/opt/moved here'
'/opt/moved here/install'
chown 1601 /var/backups/cairn; chmod 2770 /var/backups/cairn
'/opt/moved here/install'
test $(stat -c %u:%a /var/backups/cairn) = 1601:2770
ls /usr/local/lib/systemd/system/cairn-sync{.service,.timer,-master.timer}
test "$(ldd /opt/*/bin/* | awk '$2 == "=>" && $3 != "/opt/moved" {print $1}' |
  grep -cvE '^lib(c|m|dl|pthread).so')" = 0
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
cat /bin/bash >&3
exec 3>&-
cairn cat /f | cmp - /bin/bash
cairn chown guest:guests /f
test $(stat -c %u:%g /mnt/f) = 4321:4321
umount /mnt
cairn --dir /srv/local down
"""

USE_WITH_BUSYBOX = """
export PATH=/usr/local/bin:/bin:/sbin HOME=/root
export LD_BIND_NOW=1  # a missing symbol fails even if nothing calls it
echo 'passwd: compat\ngroup: compat\nhosts: files' > /etc/nsswitch.conf
echo 'root:x:0:0::/root:/bin/sh\ncairn:x:99:99::/:/bin/false\nguest:x:4321:4321::/:/bin/sh' > /etc/passwd
echo 'root:x:0:\ncairn:x:99:\nguests:x:4321:' > /etc/group
echo '127.0.0.1 localhost master.test' > /etc/hosts
/opt/cairn-*/install
cairn-csi --version
cairn --dir /srv/local up --s3 --no-mount
export CAIRN_MASTER=master.test:$(head -1 /srv/local/run/master.address | cut -d: -f2)
mount.fuse.cairn $CAIRN_MASTER /mnt -n
cp -a /opt /mnt/tree
cairn mount restart /mnt
cp -a /mnt/tree /srv/back
diff -r /opt /srv/back

cairn chown guest:guests /tree
test $(stat -c %u:%g /mnt/tree) = 4321:4321
rm /lib64/libnss_compat*
if cairn chown guest /tree; then exit 1; fi
umount /mnt
cairn --dir /srv/local down
"""

# What scripts/archive-glibc.c does by itself: constructors, exceptions, and waits on the steady clock.
PROBE = """
#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <ctime>
#include <future>
#include <mutex>
using namespace std::chrono;
const bool constructed = std::time(nullptr) > 0;
template <typename Wait> bool Sleeps(Wait wait) {
  const auto start = steady_clock::now();
  const auto cpu = std::clock();
  wait();
  return steady_clock::now() - start >= 300ms && std::clock() - cpu < CLOCKS_PER_SEC / 20;
}
int main() {
  if (!constructed) return 1;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  if (!Sleeps([&] { std::condition_variable().wait_for(lock, 300ms, [] { return false; }); })) return 2;
  std::timed_mutex held;
  held.lock();
  const auto attempt = [&] { return held.try_lock_for(300ms); };
  if (!Sleeps([&] { std::async(std::launch::async, attempt).get(); })) return 3;
  try { throw 0; } catch (int code) { return code; }
}
"""


def sysroot(glibc):
    path = Path(os.environ["CAIRN_ROOTS"], f"glibc-{glibc}/x86_64-conda-linux-gnu/sysroot")
    if not path.exists() or os.uname().machine != "x86_64":
        pytest.skip("this needs x86-64, and micromamba to get an old glibc")
    return path


def refuse_calls_of_linux_5():
    """Every system call from number 424 (Linux 5.1) on fails, in this process and its children."""
    load_number, jump_if_at_least, answer, fail, allow = 0x20, 0x35, 0x06, 0x50000, 0x7fff0000
    pr_set_seccomp, mode_filter = 22, 2
    rules = [(load_number, 0, 0, 0), (jump_if_at_least, 0, 1, 424),
             (answer, 0, 0, fail | errno.ENOSYS), (answer, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    assert ctypes.CDLL(None).prctl(pr_set_seccomp, ctypes.c_ulong(mode_filter), program) == 0


def use_archive(root, binaries, *command, prepare=None):
    run("tar", "-xf", *(binaries.parent / "packages").glob("cairn-*.tar.gz"), "-C", root / "opt")
    for folder in ("dev", "proc", "sys"):
        run("mount", "--rbind", "/" + folder, root / folder)
    subprocess.check_call(["/usr/sbin/chroot", root, *command], env={}, preexec_fn=prepare)


@pytest.mark.parametrize("suite", ["bullseye", "bookworm", "trixie"])
def test_it_runs_a_cluster_and_a_mount(namespaces, binaries, suite, tmp_path):
    run("mount", "-t", "tmpfs", "tmpfs", tmp_path)
    run("tar", "-xf", os.environ["CAIRN_ROOTS"] + f"/{suite}.tar", "-C", tmp_path)
    use_archive(tmp_path, binaries, "/bin/bash", "-euxc", USE)


@pytest.mark.parametrize("glibc, prepare",
                         [("2.28", None), ("2.28", refuse_calls_of_linux_5), ("2.34", None)])
def test_a_mount_copies_a_tree_with_an_old_glibc(namespaces, binaries, glibc, prepare, tmp_path):
    old = sysroot(glibc)
    run("mount", "-t", "tmpfs", "tmpfs", tmp_path)
    for folder in "dev etc mnt opt proc root run sbin srv sys tmp usr/bin var/lib".split():
        (tmp_path / folder).mkdir(parents=True)
    run("tar", "-xf", os.environ["CAIRN_ROOTS"] + "/busybox.tar", "-C", tmp_path, "./bin/busybox")
    run("/usr/sbin/chroot", tmp_path, "/bin/busybox", "--install", "-s", "/bin")
    run("cp", "-a", old / "lib64", tmp_path)
    run("cp", old / "usr/bin/getent", old.parents[1] / "bin/install", tmp_path / "bin")
    use_archive(tmp_path, binaries, "/bin/sh", "-euxc", USE_WITH_BUSYBOX, prepare=prepare)


def test_the_missing_functions_work_with_an_old_glibc(tmp_path):
    old = sysroot("2.28") / "lib64"
    for folder in ("bin", "lib"):
        (tmp_path / folder).mkdir()
    (tmp_path / "probe.cc").write_text(PROBE)
    run("g++", "-std=c++23", tmp_path / "probe.cc", "-o", tmp_path / "bin/probe")
    for library in ("libgcc_s.so.1", "libstdc++.so.6"):
        run("cp", "-L", run("g++", f"-print-file-name={library}").strip(), tmp_path / "lib")
    run(Path(__file__).parents[2] / "scripts/archive-glibc", tmp_path)
    run(old / "ld-linux-x86-64.so.2", "--library-path", f"{old}:{tmp_path}/lib", tmp_path / "bin/probe")
