"""Machines get other addresses: one, and then all at once, while they run and while they are off."""

import json
import subprocess
from functools import partial

from fleet import together
from setting_up import (INIT, TIMERS, ask, await_settled, each_unit, etcdctl, footprint, invite,
                        killed_at_every_step, masters_in, require_files, require_refusal, set_up_cluster,
                        verifying_load, write_files)

MOVE = "cairn machine move"


def move_to(*masters):
    return f"{MOVE} --master " + ",".join(each.port.host for each in masters)


def member_ids(server):
    members = json.loads(server.run(f"{etcdctl(server)} member list -w json"))["members"]
    return {each["name"]: each["ID"] for each in members}


def require_recorded(*machines):
    listed = {each["name"]: each["host"] for each in ask(machines[0], "machine list")["machines"]}
    assert listed == {each.name: each.port.address for each in machines}


def test_the_leaders_machine_moves_under_load(story):
    *servers, c1 = set_up_cluster(story)
    [leader] = story.named(ask(servers[0], "master list")["leader"])
    members = member_ids(leader)
    with verifying_load(c1):
        leader.port.renumber("10.86.0.101")
        assert "would record 10.86.0.101" in leader.run(f"{MOVE} --dry-run")
        print(leader.run(MOVE))
        await_settled(*servers)
    assert member_ids(leader) == members
    require_recorded(*servers, c1)
    assert not ask(leader, "machine move")["changed"]


def test_a_wrong_address_changes_nothing(story):
    m1, m2, m3, c1 = story.named("m1 m2 m3 c1")
    m1.run(f"systemctl stop {TIMERS} cairn-sync.service")  # it also writes machine.json
    before = footprint(m1, "/etc/cairn/*.conf /etc/cairn/machine.json")
    require_refusal(m1, f"{MOVE} --address 10.86.0.77", "not an address of this machine")
    require_refusal(m1, f"{MOVE} --address 127.0.0.1", "cannot reach")
    require_refusal(m1, f"{MOVE} --address 'a b'", "a b")
    m1.run(f"ip link add spare up type bridge; ip address add {m2.port.address}/32 dev spare")
    require_refusal(m1, f"{MOVE} --address {m2.port.address} --master {m3.port.host}", "m2.* has the address")
    m1.run("ip link delete spare")
    assert footprint(m1, "/etc/cairn/*.conf /etc/cairn/machine.json") == before
    m1.run(f"systemctl start {TIMERS}")
    await_settled(m1, m2, m3)


def test_a_running_site_is_renumbered_one_machine_at_a_time(story):
    machines = story.named("m1 m2 m3 c1")
    *servers, c1 = machines
    members = member_ids(servers[0])
    # This program keeps the mount busy, so it can only follow by itself.
    script = "exec 3>>/mnt/cairn/held; echo before >&3; sync /mnt/cairn/held; echo; read go; echo after >&3"
    with subprocess.Popen(c1.command(script), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        for number, machine in enumerate(machines, 1):
            machine.port.renumber(f"10.87.0.{number}")
        require_refusal(c1, MOVE, "--master")
        for machine in machines:
            print(machine.run(move_to(*servers)))
        await_settled(*servers)
        c1.wait("diff -r /root/files /mnt/cairn/files")
        holder.communicate(b"\n", 120)
    assert holder.returncode == 0 and servers[0].run("cairn cat /held") == "before\nafter\n"
    assert member_ids(servers[0]) == members
    assert masters_in(c1, "/etc/fstab") == {each.port.host for each in servers}
    require_recorded(*machines)
    assert "HTTPS_PROXY" not in servers[0].run(
        "cat /etc/cairn/etcd.conf /proc/$(systemctl show --value -p MainPID cairn-etcd)/environ")


def test_a_site_boots_with_new_addresses_and_every_move_is_killed_at_every_step(story):
    machines = story.named("m1 m2 m3 c1")
    *servers, c1 = machines
    members = member_ids(servers[0])
    for number, machine in enumerate(machines, 1):
        machine.cut_power()
        machine.port.renumber(f"10.88.0.{number}")
    together(*(each.boot for each in machines))
    killed_at_every_step(servers[2], move_to(*servers))
    together(*(partial(killed_at_every_step, each, move_to(*servers)) for each in (*servers[:2], c1)))
    await_settled(*servers)
    assert member_ids(servers[0]) == members
    require_recorded(*machines)
    require_files(c1)
    c1.run("diff -r /root/files /mnt/cairn/files")


def test_a_single_master_moves_and_a_mount_that_joined_by_hand_follows(fleet):
    m1, c1, c2 = fleet.server("m1"), fleet.client("c1"), fleet.client("c2")
    m1.run(f"{INIT}; cairn policy set / replicas=1,write_quorum=1")
    c1.run(invite(m1, "--role client"))
    write_files(c1)

    def join():
        return c2.attempt("cairn join " + m1.run("cairn token create --role host --all-volumes").strip())

    assert join().returncode == 0
    c2.run(f"mount --mkdir -t fuse.cairn {m1.port.host} /mnt/cairn")
    chunkserver = each_unit(m1, "MainPID", "cairn-chunkserver")
    m1.port.renumber("10.86.0.101")
    killed_at_every_step(m1, MOVE)
    assert each_unit(m1, "MainPID", "cairn-chunkserver") != chunkserver
    c1.run(move_to(m1))
    c1.wait("diff -r /root/files /mnt/cairn/files")
    require_refusal(c2, move_to(m1), "cairn join")
    certificate = "/etc/cairn/identities/*/certificate.pem"
    c2.run(f"cp {certificate} /root/before.pem")
    followed = join()
    assert followed.returncode == 0 and "token was not used" in followed.stderr
    c2.wait("cat /mnt/cairn/files/* | wc -l | grep -x 200000")
    c2.wait(f"! cmp -s {certificate} /root/before.pem")  # the mount's renewal must keep the new address
    assert "valid identity" in join().stderr
