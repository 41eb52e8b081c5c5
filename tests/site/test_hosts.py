"""Shares, clones, dead clients, power cuts and clocks."""

import contextlib
import os
import re
import signal
import uuid

import pytest
from harness import attempt, run, wait_until
from three_hosts import Site


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    with Site(tmp_path_factory.mktemp("site"), binaries, settable_clock=True) as started:
        yield started


@contextlib.contextmanager
def dying_writer(site, name):
    point = site.mount(name)
    fd = os.open(point / name, os.O_WRONLY | os.O_CREAT | os.O_SYNC)
    os.write(fd, b"first")
    yield fd
    site.kill(name)
    with contextlib.suppress(OSError):
        os.close(fd)
    run("umount", "--lazy", point)


def test_a_hung_backup_directory_is_named_and_delays_neither_start_nor_stop(site):
    unserved = ('exec 7<>/dev/fuse; '
                'mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0,allow_other x "$0"; exec "$@"')
    with site.writer_then_failover():
        standby = site.standby()
        share = site.directory / f"{standby}-share"
        share.mkdir(exist_ok=True)
        site.kill(standby)
        site.start(standby, ["sh", "-c", unserved, share])
        site.wait_finding("backup", str(share))
        site.wait_ok()
    site.stop(standby, timeout_s=40)


def test_a_cloned_chunkserver_is_named(site):
    with site.writer_then_failover():
        site.copy_disks("cs2", "clone2")
        site.start("clone2")
        site.wait_finding("cs2", "has a clone", "keep its data")
    site.kill("clone2")


def test_a_dead_mounts_missing_copy_is_named_and_the_remedy_works(site):
    with site.writer_then_failover():
        with dying_writer(site, "dead") as fd:
            site.drop("meta skgid 0 ip daddr 10.9.0.3 tcp dport 9410")
            os.write(fd, b" second line")
            site.processes["cs3"].send_signal(signal.SIGSTOP)  # a dead process's socket escapes the rule
        site.kill("cs3")
        run("nft", "flush chain inet site out")
        site.start("cs3")

        def remedies():
            return re.findall(r"lack a copy.* /dead: .* evict (\d+)", "\n".join(site.findings()))

        def copied():  # repair needs no help if the mount reported the server before it died
            return attempt("grep", "-rqF", " second line", site.directory / "cs3").returncode == 0

        assert wait_until(lambda: remedies() or copied(), 60, 2), site.findings()
        for session in remedies():
            assert site.cairn("session", "evict", session).returncode == 0
        assert wait_until(copied, 60, 2)
        site.wait_ok()
    assert (site.far / "dead").read_bytes() == b"first second line"


def test_files_that_wait_for_a_server_after_a_power_cut_are_listed(site):
    site.heal()
    with dying_writer(site, "journal"):
        for name in ("journal", "cs1", "cs2", "cs3"):
            site.processes[name].send_signal(signal.SIGSTOP)
    (site.directory / "boot").write_text(f"{uuid.uuid4()}\n")
    rebooted = ["sh", "-c", 'mount --bind "$0" /proc/sys/kernel/random/boot_id; exec "$@"']
    for name in ("cs1", "cs2", "cs3"):
        site.kill(name)
    for name in ("cs1", "cs2"):
        site.start(name, [*rebooted, site.directory / "boot"])
    assert wait_until(lambda: "/journal" in site.cairn("loss", "list").stdout, 90, 1)
    site.wait_finding("cairn loss list")
    site.heal()
    assert (site.far / "journal").read_bytes() == b"first"


def test_certificates_are_renewed_after_a_clock_correction(site):
    with site.writer_then_failover():
        site.set_clock("+200d")
        site.wait_finding("clock jumped")
        for name in ("cs1", "cs2"):  # only new connections show a certificate
            site.kill(name)
            site.start(name)
