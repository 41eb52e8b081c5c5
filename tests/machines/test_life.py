"""A cluster from its first machine to that machine's loss. Only printed lines travel between machines."""

import os
from itertools import product

import pytest
from fleet import together
from harness import wait_until
from setting_up import (DAEMONS, INIT, TIMERS, ask, at_time, await_settled, each_unit, etcdctl, eventually,
                        footprint, invite, join_lines, killed_at_every_step, masters_in, require_failover,
                        require_files, require_refusal, require_undone, verifying_load, write_files)

SETTINGS = "/etc/cairn/*.conf /etc/cairn/etcd* /etc/fstab"
TLS_CLIENT = "openssl s_client -CAfile /etc/cairn/etcd-ca.pem"
EDITS = {"/etc/cairn/master.conf": "backup-keep = 7  # ours", "/etc/cairn/etcd.conf": "ETCD_MAX_SNAPSHOTS=3",
         "/etc/cairn/chunkserver.conf": 'zone = "cellar"', "/etc/fstab": "tmpfs  /scratch tmpfs noauto 0 0"}


def set_up(machine, command):
    """CI has time for only one cluster, so there this one also gets the kills of test_kills.py."""
    if os.environ.get("CAIRN_KILL_SET_UP"):
        return killed_at_every_step(machine, command)
    return machine.run(f"umask 077; {command}")


@pytest.fixture(scope="module")
def lines(shared_fleet):
    printed = set_up(shared_fleet.server("m1"), INIT)
    assert "cluster-key" in printed
    return dict(zip(("master", "chunkserver", "client"), join_lines(printed), strict=True))


def test_two_servers_and_a_client_store_files(story, lines):
    m2, c1 = story.server("m2"), story.client("c1")
    for name, line in EDITS.items():
        m2.run(f"echo '{line}' >> {name}")
    m2.run(lines["master"] + " --rack r2 --mount /mnt/cairn")
    set_up(c1, lines["client"])
    write_files(c1)
    assert [(each["name"], each["state"]) for each in ask(m2, "machine list")["machines"]] == [
        ("c1", "ready"), ("m1", "ready"), ("m2", "waiting")]
    assert ("m2", "cellar", "r2") in [
        (each["host_name"], each["zone"], each["rack"]) for each in ask(m2, "status")["servers"]]
    story.named("m1")[0].wait("ls /var/backups/cairn/*")


def test_the_third_master_brings_failover_under_load(story, lines):
    m1, m2, c1 = story.named("m1 m2 c1")
    m3 = story.server("m3")
    with verifying_load(c1):
        set_up(m3, lines["master"])
        eventually(lambda: require_failover(m1, m2, m3))
    require_files(c1)
    await_settled(m1, m2, m3)


def test_repeating_the_commands_changes_nothing(story, lines):
    for machine, line in zip(story.named("m1 m3 c1"), (INIT, lines["master"], lines["client"])):
        machine.run("cairn machine sync")
        before = footprint(machine, SETTINGS), each_unit(machine, "MainPID", DAEMONS)
        assert not ask(machine, line.removeprefix("cairn "))["changed"]
        assert machine.run("cairn machine sync 2>&1") == ""
        assert (footprint(machine, SETTINGS), each_unit(machine, "MainPID", DAEMONS)) == before


def test_no_identity_of_the_cluster_can_use_etcd(story):
    m1, m2 = story.named("m1 m2")
    assert m2.run(f"{etcdctl(m1)} get --prefix --keys-only --limit 1 ''").strip()
    for role in ("host", "chunkserver"):
        folder = m2.run(f"ls -d /etc/cairn/identities/*-{role}").strip()
        key = f"-cert {folder}/certificate.pem -key {folder}/key.pem"
        # etcdctl would only time out, as on a slow machine. With TLS 1.2 the handshake has the verdict.
        for port in (9478, 9479):
            connect = f"{TLS_CLIENT} -tls1_2 -connect {m1.port.host}:{port}"
            m2.run(f"{connect} -cert /etc/cairn/etcd.pem -key /etc/cairn/etcd.key")
            require_refusal(m2, f"{connect} {key}", "alert (bad certificate|unknown ca)")


def test_daemons_cannot_write_the_configuration(story):
    [m2] = story.named("m2")
    for pid in each_unit(m2, "MainPID", DAEMONS):
        assert m2.run(f"ps -o user= -p {pid}").strip() == "cairn"
    as_daemon = "setpriv --reuid cairn --regid cairn --init-groups"
    assert m2.run(f"{as_daemon} find /etc/cairn -maxdepth 1 -writable -o -user cairn") == ""
    m2.run(f"{as_daemon} test ! -r /etc/cairn/machine.json")
    assert m2.run("find $(grep -rl 'PRIVATE KEY' /etc/cairn) -perm /o=r") == ""


def backdate_certificate(server, days):
    """It lasts a year. The timer stays enabled, and stopped."""
    server.run(f"systemctl stop {TIMERS} cairn-sync.service")
    server.attempt(f"{at_time(f'-{days}d')} cairn machine sync")


def served_lasts_a_month(server, port):
    return f"{TLS_CLIENT} -connect {server.port.host}:{port} | openssl x509 -noout -checkend 2600000"


def test_a_certificate_near_its_end_is_renewed_without_a_restart(story):
    servers = story.named("m1 m2 m3")

    def processes():
        return [each_unit(each, "MainPID", DAEMONS) for each in servers]

    before = processes()
    for server in servers:
        backdate_certificate(server, 364)
        assert "will expire" in server.attempt(served_lasts_a_month(server, 9479)).stdout
        server.run("systemctl start cairn-sync-master.timer")
    for server in servers:
        for port in (9478, 9479):
            server.wait(served_lasts_a_month(server, port))
    assert processes() == before


def test_stopped_units_stay_stopped_and_the_quorum_is_guarded(story, lines):
    m1, m2, m3 = story.named("m1 m2 m3")
    m3.run(f"for unit in {DAEMONS}; do systemctl stop $unit; done")
    m3.wait("cairn machine sync")
    m1.wait(f"cairn master list | grep '{m3.port.host}:9479 *down'")
    for command in ("remove m2 --force", "invite --replace m2", "leave"):
        require_refusal(m2, f"cairn machine {command}", "quorum")
    assert each_unit(m3, "ActiveState", DAEMONS) == ["inactive"] * 3
    m3.run(lines["master"])
    await_settled(m1, m2, m3)


def test_the_first_machine_is_destroyed_and_replaced_under_load(story):
    m1, m2, m3, c1 = story.named("m1 m2 m3 c1")
    m4 = story.server("m4")
    m3.run(f"sed -i 's/^master *=.*/master = {m3.port.host}:9400/' /etc/cairn/cairn.conf")
    c1.run("sed -i s/_netdev/_netdev,nosuid,noexec/ /etc/fstab")
    with verifying_load(c1) as load:
        m1.cut_power()
        load.require_progress()
        m2.wait("cairn machine invite --replace m1 --dry-run")
        m4.run(invite(m2, "--replace m1"))
        m2.wait("cairn server remove cs1 --force --reason destroyed")
        await_settled(m2, m3, m4)


def test_the_addresses_reach_every_machine_and_edits_stay(story):
    m2, m3, m4, c1 = story.named("m2 m3 m4 c1")

    def reached():
        for machine, name in [*product((c1, m2), ("fstab", "cairn/cairn.conf")),
                              *product((m2, m3, m4), ["cairn/chunkserver.conf"])]:
            assert masters_in(machine, f"/etc/{name}") == {each.port.host for each in (m2, m3, m4)}

    eventually(reached)
    assert masters_in(m3, "/etc/cairn/cairn.conf") == {m3.port.host}
    c1.run("grep nosuid,noexec /etc/fstab")
    for name, line in EDITS.items():
        assert line in m2.path(name).read_text().splitlines()


def test_the_replaced_machine_returns_is_refused_and_undoes_its_set_up(story):
    m1, m2, m3, m4 = story.named("m1 m2 m3 m4")
    for link in m1.root.glob("etc/systemd/system/*.wants/cairn-sync*"):
        link.unlink()
    m1.boot()
    require_refusal(m1, f"cairn --master {m2.port.host}:9400 --identity /etc/cairn/identities/*-admin ls /",
                    "revoked")
    assert wait_until(lambda: "chunkserver@m1 was revoked" in m1.log("cairn-chunkserver"))
    m1.run("systemctl enable --now cairn-sync-master.timer")
    eventually(lambda: require_undone(m1))
    m1.cut_power()
    await_settled(m2, m3, m4)


def test_all_start_again_after_their_certificates_expired(story):
    *servers, c1 = story.named("m2 m3 m4 c1")
    c1.halt()
    for server in servers:
        backdate_certificate(server, 400)
        assert "will expire" in server.attempt("openssl x509 -checkend 0 -in /etc/cairn/etcd.pem").stdout
    together(*(each.cut_power for each in servers))
    together(*(each.boot for each in (c1, *servers)))
    await_settled(*servers)
    c1.wait("diff -r /root/files /mnt/cairn/files && echo new | dd of=/mnt/cairn/new conv=fsync")
    servers[0].wait("grep -x new /mnt/cairn/new")
