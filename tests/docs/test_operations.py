"""The pages in docs/operations show what the commands print. The cases share one cluster, in order."""

import contextlib
import re

import pytest
from fleet import Fleet, together
from harness import ROOT, run, tmpfs
from power_site import PowerSite
from recovering import await_copies, save_key
from samples import Page, shell_at_home
from setting_up import await_settled, invite, join_lines, lead

PAGES = {path.stem: Page(str(path.relative_to(ROOT))) for path in ROOT.glob("docs/operations/*.md")}

# By test_by_hand.py, tests/kubernetes/test_chart.py and tests/export/servers_test.py.
CHECKED_ELSEWHERE = r"install-by-hand\.md|kubernetes\.md|nfs-ls"
IN_LOCAL_CLUSTER = 'cairn() { command cairn --dir ~/cluster "$@"; }\n'


class SmallFleet(Fleet):
    def new_disk(self):
        """Small enough that a hundred megabytes are worth rebalancing."""
        disk = self.folder / f"small{len(list(self.folder.glob('small*.img')))}"
        run("mkfs.ext4", "-q", "-m0", "-E", "lazy_journal_init", f"{disk}.img", "2G")
        run("mount", "--mkdir", "-o", "loop,noinit_itable", f"{disk}.img", disk)
        return disk


@pytest.fixture(scope="module")
def fleet(namespaces, binaries, tmp_path_factory):
    opened = SmallFleet(tmp_path_factory.mktemp("fleet"), binaries)
    for name in ("m1", "m2", "m3", "s4", "site-b"):
        opened.server(name, disks=2 if name == "m2" else 1)
    yield opened
    opened.close()


@pytest.fixture(scope="module")
def earlier_failures(request):
    return request.session.testsfailed


@pytest.fixture(autouse=True)
def story(request, earlier_failures):
    if request.session.testsfailed > earlier_failures:
        pytest.skip("an earlier case failed")


def show(page, beginning, machine, **options):
    return PAGES[page].show(beginning, machine.command, **options)


def test_installing(fleet):
    m1, m2, m3 = fleet.named("m1 m2 m3")
    m2.run("mkdir /root/spare; mount --bind /srv/cairn/disk2 /root/spare; "
           "umount /srv/cairn/disk2; rmdir /srv/cairn/disk2")
    line = join_lines(show("install", "cairn machine init", m1))[0]
    show("install", "cairn machine join", m2, token=re.search(r"cairn1-\w+", line)[0])
    m1.wait("cairn disk list | grep ^cs2")
    m3.run(line)
    await_settled(m1, m2, m3)
    show("install", "cairn machine list", m1)
    m1.run("cd /mnt/cairn; mkdir data home; head -c 96M /dev/zero | tr '\\0' x | split -b 2M - data/part-; "
           "echo draft > home/report.odt; cairn sync /")


def test_looking_at_a_healthy_cluster(fleet):
    [m1] = fleet.named("m1")
    m1.write("/etc/cairn/alarm.conf", 'program = "/usr/bin/true"\n')
    lead(m1)
    show("monitoring", "cairn status", m1)
    show("monitoring", "cairn doctor", m1, exit_code=1)
    show("monitoring", "cairn status --check", m1)
    show("monitoring", "cairn alarm", m1)
    m1.run("rm /etc/cairn/alarm.conf")
    show("masters", "cairn master list", m1)
    show("masters", "cairn master verify", m1)
    show("servers", "cairn disk list", m1)
    show("security", "cairn identity list", m1)
    show("troubleshooting", "cairn fsck", m1)
    show("upgrades", "cairn feature-level", m1)
    show("backups", "cairn master backup", m1)
    show("policies", "cairn policy set", m1)


def test_mounts(fleet):
    [m1] = fleet.named("m1")
    traffic = r"^  .* through relays.*\n"
    show("mounting", "cairn mount status", m1, omit=traffic)
    show("mounting", "cairn mount restart", m1)
    m1.run("cairn machine join --mount /mnt/build --write-behind; "
           "mkdir /mnt/build/job; cd /mnt/build/job; touch $(seq 100); cairn sync /job")
    show("mounting", "cairn mount status /mnt/build", m1, omit=traffic)


def test_volumes_and_snapshots(fleet):
    [m1] = fleet.named("m1")
    m1.run("cairn volume create projects; cairn volume create photos; cairn policy set / trash=7d; "
           "cairn rm /home/report.odt")
    show("volumes", "cairn volume create", m1)
    show("volumes", "cairn trash ls", m1)
    show("volumes", "cairn quota set", m1)
    show("snapshots", "cairn snapshot create /projects before-upgrade", m1)
    show("snapshots", "cairn snapshot create /projects before-restore", m1)
    show("s3", "cairn chown", m1)


def test_streams_and_mirrors(fleet):
    m1, far = fleet.named("m1 site-b")
    show("snapshots", "cairn snapshot create /projects monday", m1)
    show("snapshots", "cairn snapshot receive", m1)
    far.run("cairn machine init --disk /srv/cairn/*; cairn volume create projects")
    far.wait("cairn status | grep 'Servers: *1 of 1 up'")
    far.run("cairn policy set /projects replicas=1,write_quorum=1")
    token = far.run("cairn token create --role host --name site-a --volume projects").strip()
    m1.run(f"echo {far.port.address} site-b >> /etc/hosts")
    show("snapshots", "cairn join", m1, token=token)
    show("snapshots", "cairn mirror status", far)
    far.cut_power()
    m1.run("rm -r /etc/cairn/site-b")


def test_a_stuck_lock(fleet):
    [m1] = fleet.named("m1")
    m1.run("cd /mnt/cairn; mkdir jobs; touch /root/busy; "
           "flock jobs/queue sh -c 'while [ -e /root/busy ]; do sleep 0.2; done' > /dev/null 2>&1 &")
    m1.wait("cairn lock ls /jobs/queue | grep held")
    show("troubleshooting", "cairn lock ls", m1)
    m1.run("rm /root/busy")


def test_finding_the_busiest(fleet):
    [m1] = fleet.named("m1")
    m1.run("touch /root/busy; while [ -e /root/busy ]; do "
           "dd if=/dev/zero of=/mnt/cairn/jobs/output bs=1M count=1 conv=notrunc,fsync; sleep 0.1; "
           "done > /dev/null 2>&1 &")
    m1.wait("cairn top --rounds 1 | grep /jobs/output")
    show("troubleshooting", "cairn top", m1)
    m1.run("rm /root/busy /mnt/cairn/jobs/output")


def test_a_server_comes_and_goes(fleet):
    m1, s4 = fleet.named("m1 s4")
    s4.run(invite(m1))
    s4.port.renumber("10.86.0.104")
    show("masters", "cairn machine move", s4)
    m1.wait("cairn status | grep 'cs4 *up .*10.86.0.104'")
    show("servers", "cairn rebalance plan", m1)
    show("servers", "cairn rebalance apply", m1)
    m1.wait("cairn rebalance status | grep ' left'")
    show("servers", "cairn rebalance status", m1)
    m1.run("cairn rebalance set-rate 0; cairn rebalance status --watch")
    show("servers", "cairn server drain cs4 --rate", m1)
    m1.run("cairn server undrain cs4")
    show("servers", "cairn server drain cs4 --wait", m1)
    show("install", "cairn machine leave", s4)
    s4.cut_power()


def test_servicing_a_server(fleet):
    m1, m2, m3 = fleet.named("m1 m2 m3")
    await_settled(m1, m2, m3)
    show("servers", "cairn server maintenance", m1)
    m2.run("mount --mkdir --bind /root/spare /srv/cairn/disk2")
    show("servers", "cairn machine join", m2)
    m1.wait("cairn disk list | grep 'up *ok .*disk2'")
    show("servers", "cairn disk drain", m1)


def test_restarting(fleet):
    m1, m2, m3 = fleet.named("m1 m2 m3")
    for machine in (m1, m2, m3):
        machine.upgrade(fleet.software)
    lead(m1)
    show("upgrades", "cairn machine restart", m1)


def test_losing_data(fleet):
    m1, m3 = fleet.named("m1 m3")
    m1.run("cairn volume create scratch; cairn policy set /scratch replicas=1,write_quorum=1; "
           "cairn volume set scratch --servers cs3; seq 100000 | cairn cp - cairn:/scratch/results; "
           "cairn sync /; cairn volume set scratch --servers all")
    m3.run("systemctl stop cairn-chunkserver")
    m1.wait("cairn loss list | grep /scratch/results")
    show("troubleshooting", "cairn status", m1, omit=r"^ +i .*\n|^Cluster:(.*\n)*")
    show("backups", "cairn loss list", m1, exit_code=6)
    show("backups", "cairn loss accept", m1)


def test_recovering(fleet):
    m1, m2, m3 = fleet.named("m1 m2 m3")
    await_copies(m1)
    key = save_key(m1)
    together(m2.cut_power, m3.cut_power)
    m1 = fleet.reinstall(m1)
    m1.write("/root/saved-key", key)
    m1.run("chmod 600 /root/saved-key")
    show("backups", "cairn machine recover", m1)


def test_cold_data(namespaces, binaries, tmp_path):
    """In a local cluster, because the code needs seven servers."""
    shell = shell_at_home(tmp_path, binaries, IN_LOCAL_CLUSTER)
    with tmpfs(tmp_path):
        try:
            run(*shell("cairn up --no-mount --chunkservers 7; cairn mkdir /archive; "
                       "cairn policy set /archive cold_after=1s,cold_code=4+2,cold_compress=zstd; "
                       "for n in 1 2 3; do seq 500000 | cairn cp - cairn:/archive/$n; done; "
                       "until cairn status | grep ' in 3 coded'; do sleep 0.5; done"))
            PAGES["policies"].show("cairn status", shell)
        finally:
            run(*shell("cairn down"))


def test_changes_after_a_restore(namespaces, binaries, tmp_path):
    shell = shell_at_home(tmp_path, binaries, IN_LOCAL_CLUSTER)
    with tmpfs(tmp_path):
        try:
            run(*shell("cairn up --mount ~/top; mkdir top/home; seq 9999 > top/home/ledger; cairn sync /; "
                       "cairn umount top; cairn master backup ~/backup; cairn up; "
                       "echo 0 | dd of=top/home/ledger conv=notrunc,fsync; cairn down; "
                       "cairn up --recover --from ~/backup --yes; "
                       "until cairn master changes | grep -e --dismiss; do sleep 0.5; done"))
            PAGES["backups"].show("cairn master changes", shell)
        finally:
            run(*shell("cairn down"))


def test_a_power_cut(namespaces, binaries, tmp_path):
    with tmpfs(tmp_path), contextlib.closing(
            PowerSite(tmp_path / "cluster", binaries, tmp_path, periodic_sync=False)) as site:
        site.start()
        run("sh", "-ec", f"cd {site.top}; mkdir logs; seq 1000 > logs/job.log; sync logs/job.log; "
                         "seq 500 >> logs/job.log")
        site.cairn("cat", "/logs/job.log")  # makes the writer report its size, and forget the data
        site.power_cycle(*site.chunkservers)
        assert site.rolled_back()
        shell = shell_at_home(tmp_path, binaries, IN_LOCAL_CLUSTER)
        PAGES["troubleshooting"].show("cairn loss list", shell, exit_code=6)
        PAGES["troubleshooting"].show("cairn loss dismiss", shell)


def test_no_block_was_left_out(fleet):
    left = [block for page in PAGES.values() for block in page.unchecked()]
    assert [block for block in left if not re.search(CHECKED_ELSEWHERE, block)] == []
