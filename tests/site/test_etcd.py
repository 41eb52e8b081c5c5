"""An etcd that could not take the next failure."""

import re

import pytest
from harness import attempt, run, wait_until
from three_hosts import Site


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    with Site(tmp_path_factory.mktemp("site"), binaries) as started:
        yield started


def test_certificates_are_named_before_they_expire(site):
    with site.writer_then_failover():
        site.issue("m2", days=20)
        site.wait_finding("on m2", "--etcd-cert", "expires in 19 days")
        site.kill("etcd2")
        site.issue("etcd2", days=10)
        site.start("etcd2")
        site.wait_finding("etcd member h2.test:2379", "expires in 9 days")
        site.issue("m2")
        assert wait_until(lambda: "--etcd-cert" not in " ".join(site.findings()), 60, 1)


def test_a_member_with_a_hung_disk_is_named(site):
    disk, image = site.directory / "disk", site.directory / "image"
    disk.mkdir()
    run("mkfs.ext4", "-q", image, "400M")
    if attempt("mount", "-o", "loop", image, disk).returncode != 0:
        pytest.skip("this needs a loop device")
    site.kill("etcd3")
    run("mv", site.directory / "etcd3", disk)
    (site.directory / "etcd3").symlink_to(disk / "etcd3")
    site.wait_finding("etcd member h3.test:2379", "is down")
    try:
        with site.writer_then_failover():
            run("fsfreeze", "--freeze", disk)
            site.wait_finding("etcd member h3.test:2379")
    finally:
        attempt("fsfreeze", "--unfreeze", disk)


def test_a_standby_that_misses_a_member_is_named(site):
    with site.writer_then_failover():
        standby = site.standby()
        site.drop(f"meta skgid 10{standby[-1]} ip daddr 10.9.0.3 tcp dport 2379")
        site.wait_finding(f"on {standby}", "h3.test:2379 cannot be reached")


def test_a_voter_that_never_started_is_named(site):
    with site.writer_then_failover():
        added = site.etcdctl("member", "add", "ghost", "--peer-urls=http://10.9.0.1:2390")
        site.wait_finding("4 voting members")
        assert "the loss of an etcd member stops service" in site.cairn("doctor").stdout
    site.etcdctl("member", "remove", re.search(r"Member +(\w+) added", added)[1])


def test_a_broken_link_between_followers_is_named(site):
    site.heal()
    members = site.status()["master_group"]["etcd"]["members"]
    one, other = (member["address"][1] for member in members if member["role"] == "follower")
    site.drop(f"meta skgid 10{one} ip daddr 10.9.0.{other} tcp dport 2380")
    site.drop(f"meta skgid 10{other} ip daddr 10.9.0.{one} tcp dport 2380")
    site.wait_finding("a link is broken", f"h{one}.test:2379 and h{other}.test:2379")
