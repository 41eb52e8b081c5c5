"""Firewalls and the name service."""

import json
import signal
import socket

import pytest
from harness import fake_clock, wait_until
from three_hosts import Site


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    with Site(tmp_path_factory.mktemp("site"), binaries) as started:
        yield started


def doctor(site):
    result = site.cairn("doctor", "--json")
    return result.returncode, json.loads(result.stdout)


def test_the_doctor_finds_nothing_on_a_sound_site(site):
    (site.near / "file").write_text("x")
    assert wait_until(lambda: doctor(site)[0] == 0, 30, 1), doctor(site)
    assert {each["check"] for each in doctor(site)[1]} == {
        "kernel", "fuse", "clocks", "names", "ports", "cluster", "certificates", "versions", "failures"}


def test_a_failover_needs_no_name_service(site):
    with socket.socket(type=socket.SOCK_DGRAM) as silent, site.writer_then_failover():
        silent.bind(("127.0.0.1", 53))
        site.publish_names(hosts=())
        site.wait_finding("name service")


def test_an_unreachable_standby_is_named_and_gets_no_handover(site):
    with site.writer_then_failover():
        standby = site.standby()
        site.drop(f"ip daddr 10.9.0.{standby[-1]} tcp dport 9400")
        refused = site.cairn("master", "handover", standby)
        assert refused.returncode != 0 and "cannot take over" in refused.stderr
        site.wait_finding(f"master {standby}", "cannot take over", "firewall")
        code, results = doctor(site)
        assert code == 1 and any(each["check"] == "ports" and standby in each["text"] for each in results)


def test_a_mount_that_cannot_reach_a_standby_is_named(site):
    with site.writer_then_failover():
        standby = site.standby()
        site.drop(f"meta skgid 0 ip daddr 10.9.0.{standby[-1]} tcp dport 9400")
        site.wait_finding(standby, "would cut off session", "and 1 more")
        refused = site.cairn("master", "handover", standby)
        assert refused.returncode != 0 and "would cut off" in refused.stderr and "--force" in refused.stderr
        site.heal()
        assert wait_until(lambda: not any("cut off" in finding for finding in site.findings()))


def test_a_standby_with_a_wrong_clock_gets_a_handover_only_by_force(site):
    site.heal()
    standby = site.standby()
    site.stop(standby, timeout_s=40)
    site.start(standby, [*fake_clock(), "FAKETIME=+3m"])
    site.wait_finding(standby, "clock differs")
    assert "clock differs" in site.cairn("master", "handover", standby).stderr and site.leader() != standby
    assert wait_until(lambda: site.cairn("master", "handover", "--force", standby).returncode == 0)
    assert site.leader() == standby
    site.stop(standby, timeout_s=40)


def test_a_standby_that_has_just_frozen_gets_no_handover(site):
    site.heal()
    leader, standby = site.leader(), site.standby()
    site.processes[standby].send_signal(signal.SIGSTOP)
    refused = site.cairn("master", "handover", standby)
    site.processes[standby].send_signal(signal.SIGCONT)
    assert "cannot take over" in refused.stderr and site.leader() == leader


def test_a_leader_that_only_its_own_host_reaches_yields(site):
    with site.writer_then_failover():
        leader = site.leader()
        site.drop(f"meta skgid != 10{leader[-1]} ip daddr 10.9.0.{leader[-1]} tcp dport 9400")
        assert wait_until(lambda: site.leader() != leader, 60, 1)
        site.heal()


def test_a_partition_between_chunkservers_is_named(site):
    with site.writer_then_failover():
        assert site.cairn("master", "handover", "m1").returncode == 0
        site.drop("meta skgid 102 ip daddr 10.9.0.3 tcp dport 9410")
        site.wait_finding("cs2 cannot reach cs3", "firewalls")


def test_every_address_of_a_name_is_tried(site):
    with site.writer_then_failover():
        site.drop("ip daddr 127.0.0.9")
        site.publish_names(first="127.0.0.9 h1.test h2.test h3.test\n")
        assert socket.getaddrinfo("h1.test", 1)[0][4][0] == "127.0.0.9"
        standby = site.standby()
        site.kill(standby)
        site.wait_finding(standby, "is down")
        site.start(standby)
        site.wait_ok()
