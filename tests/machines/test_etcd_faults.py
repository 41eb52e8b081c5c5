"""The hard cases of master_plan_test.cc against a real etcd. Only `scripts/test long machines` runs them."""

import json

from fleet import together
from setting_up import ask, etcdctl, eventually, invite, require_failover

MASTER = "runuser -u cairn -- cairn-master --config /etc/cairn/master.conf --data /var/lib/cairn/master"


def masters(fleet, *names):
    return [fleet.server(name, disks=0) for name in names]


def join(member, *machines):
    line = invite(member, f"--role master --uses {len(machines)}")
    together(*(lambda each=each: print(each.run(line)) for each in machines))


def await_failover(*machines):
    """Also until the masters have restarted with the new endpoints."""
    def check():
        for machine in machines:
            report = json.loads(machine.path("/etc/cairn/machine.json").read_text())["report"]
            assert report.get("votes")
            assert report["etcd_endpoints"] == ",".join(f"{each.port.host}:9479" for each in machines)
        require_failover(*machines)

    eventually(check)


def three_masters(fleet):
    m1, m2, m3 = masters(fleet, "m1", "m2", "m3")
    m1.run("cairn machine init; cairn mkdir /kept")
    join(m1, m2, m3)
    await_failover(m1, m2, m3)
    return m1, m2, m3


def stall_before_etcd_starts(member, machine):
    machine.run("echo ETCD_MAX_SNAPSHOTS=wrong >> /etc/cairn/etcd.conf")
    result = machine.attempt(invite(member, "--role master") + " --timeout 25s")
    assert "journalctl -u cairn-etcd" in result.stderr, result


def test_a_founder_and_a_learner_die_half_way_and_a_peer_has_two_addresses(fleet):
    m1, m2, m3, m4, m5, m6 = masters(fleet, "m1", "m2", "m3", "m4", "m5", "m6")
    m1.run("cairn machine init; cairn mkdir /kept")
    join(m1, m2)
    stall_before_etcd_starts(m1, m3)
    m3.cut_power()
    m4.run("ip address add 10.86.0.104/32 dev eth0; ip route replace 10.86.0.0/24 dev eth0 src 10.86.0.104")
    m4.run(invite(m1, "--replace m3") + f" --address {m4.port.host}")
    await_failover(m1, m2, m4)
    m2.run("ls /var/lib/cairn-etcd/member.old-*/wal; cairn ls /kept")
    stall_before_etcd_starts(m1, m5)
    m5.cut_power()
    line = invite(m1, "--role master")
    assert "cairn machine remove m5" in m6.attempt(line + " --timeout 10s").stderr
    m1.run("cairn machine remove m5")
    m6.run(line)
    await_failover(m1, m2, m4, m6)


def test_a_member_loses_its_data_and_the_machine_with_both_leaders_is_removed(fleet):
    m1, m2, m3 = three_masters(fleet)

    def member_id(machine):
        return json.loads(machine.run(f"{etcdctl(machine)} get x -w json"))["header"]["member_id"]

    former = member_id(m2)
    m2.run("systemctl stop cairn-etcd; rm -r /var/lib/cairn-etcd/member; systemctl start cairn-etcd")
    m2.wait(f"{etcdctl(m2)} get x")
    await_failover(m1, m2, m3)
    assert member_id(m2) != former
    for machine in m2, m3:
        machine.attempt(f"{etcdctl(machine)} move-leader {member_id(m1):x}")
    m1.attempt("cairn master handover m1")
    m2.wait("cairn machine remove m1")
    await_failover(m2, m3)


def test_the_way_back_after_two_of_three_are_lost(fleet):
    m1, m2, m3 = three_masters(fleet)
    together(m1.cut_power, m3.cut_power)
    m2.run(f"""systemctl stop cairn-master; sed -i /^etcd/d /etc/cairn/master.conf
        {MASTER} --accept-rollback --supersede-masters; systemctl start cairn-master""")
    m2.run("cairn machine remove m1; cairn machine remove m3")
    m4, m5 = masters(fleet, "m4", "m5")
    join(m2, m4, m5)
    await_failover(m2, m4, m5)
    m5.run("cairn ls /kept")


def test_going_back_to_one_master_stands_until_the_others_join_again(fleet):
    m1, m2, m3 = machines = three_masters(fleet)
    for machine in m3, m2, m1:
        machine.run("systemctl stop cairn-master")
    m1.run(f"{MASTER} --leave-etcd; sed -i /^etcd/d /etc/cairn/master.conf; systemctl start cairn-master")
    for machine in machines:
        assert not ask(machine, "machine sync")["changed"]
    assert "went back to one master" in m1.run("cairn machine list")
    for machine in m2, m3:
        machine.run("cairn machine leave")
    join(m1, m2, m3)
    await_failover(*machines)


def test_a_restored_registry_lacks_a_member(fleet):
    m1, m2, m3 = three_masters(fleet)
    m1.run("cairn master backup /var/backups/cairn/three --from m1")
    [m4] = masters(fleet, "m4")
    join(m1, m4)
    await_failover(m1, m2, m3, m4)
    for machine in m4, m3, m2, m1:
        machine.run("systemctl stop cairn-master; cd /var/lib/cairn/master; mv meta meta.old")
    m1.run(f"{MASTER} --restore /var/backups/cairn/three; {MASTER} --recover-etcd")
    for machine in m1, m2, m3:
        machine.run("systemctl start cairn-master")
    for machine in m1, m2, m3:
        machine.wait("cairn machine sync")
    m4.run(f"{etcdctl(m4)} get x")
    join(m1, m4)
    await_failover(m1, m2, m3, m4)
