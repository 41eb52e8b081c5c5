"""Slower scenarios, each on a cluster of its own. Only `scripts/test long machines` runs them."""

import itertools

from fleet import together
from setting_up import (BY_HAND, DISK, INIT, ask, await_settled, eventually, invite, join_lines,
                        require_failover, require_files, require_undone, set_up_cluster, verifying_load,
                        write_files)


def test_a_load_outlasts_a_reinstalled_first_machine_and_reboots_of_all_servers(fleet):
    old, m2, m3, c1 = set_up_cluster(fleet)
    c1.run("""sed -i s/_netdev/_netdev,hard/ /etc/fstab; cairn machine sync
        systemctl daemon-reload; systemctl restart mnt-cairn.mount""")
    m2.run("""head -c 9M /dev/urandom > /root/kept; cairn volume create v; cairn quota set /v --bytes 1G
        cairn policy set /v cold_after=1s,cold_code=2+1; cairn cp /root/kept cairn:/v/kept""")
    m2.wait("cairn chunk explain /v/kept | grep -i 'fragment 0'")
    m2.run("cairn snapshot create /v before; cairn rm /v/kept")
    with verifying_load(c1) as load:
        servers = fleet.reinstall(old), m2, m3
        m2.wait("cairn machine invite --replace m1 --dry-run")
        servers[0].run(invite(m2, "--replace m1"))
        for server in servers:
            await_settled(*servers)
            server.reboot()
            load.require_progress()
        together(*(each.halt for each in servers))
        together(*(each.boot for each in servers))
        await_settled(*servers)
    together(*(each.cut_power for each in fleet.running()))
    together(*(each.boot for each in (c1, *servers)))
    await_settled(*servers)
    c1.wait("diff -r /root/files /mnt/cairn/files")
    load.verify(c1.path("/mnt/cairn"))
    m2.wait("cairn cat /v/.snapshots/before/kept | cmp - /root/kept")


def with_power_cuts(machine, command):
    """Unlike a kill, this starts whatever is enabled by then."""
    seen, steps = set(), 1
    for cuts in itertools.count():
        result = machine.attempt(f"CAIRN_KILL_AFTER_STEPS={steps} {command} 2>&1 || exit")
        print(result.stdout)
        if result.returncode != 137 or cuts == 100:
            assert result.returncode == 0 and cuts >= 3
            return result.stdout
        steps = steps + 1 if result.stdout in seen else 1
        seen.add(result.stdout)
        machine.cut_power()
        machine.boot()


def test_the_power_is_cut_after_every_step(fleet):
    m1, m2, m3, c1 = *map(fleet.server, ("m1", "m2", "m3")), fleet.client("c1")
    master, _, client = join_lines(with_power_cuts(m1, INIT))
    m2.run(master)
    with_power_cuts(c1, client)
    write_files(c1)
    with_power_cuts(m3, master)
    await_settled(m1, m2, m3)
    require_files(c1)


def test_five_masters_over_ipv6_and_back_to_three(fleet):
    fleet.ipv6 = True
    m1, m2, m3, c1 = set_up_cluster(fleet)
    m4, m5 = fleet.server("m4", disks=0), fleet.server("m5", disks=0)
    line = invite(m1, "--role master --uses 2")
    with verifying_load(c1):
        together(lambda: m4.run(line), lambda: m5.run(line))
        await_settled(m1, m2, m3, m4, m5)
        m5.cut_power()
        m1.wait("cairn machine remove m5")
        m1.wait("cairn machine remove m4")
        await_settled(m1, m2, m3)
    eventually(lambda: require_undone(m4))


def test_dns_names_and_a_further_server_with_a_disk_elsewhere(fleet):
    *servers, s4 = machines = [*map(fleet.server, ("m1", "m2", "m3", "s4"))]
    hosts = "".join(f"{each.port.address} {each.name}.test\n" for each in machines)
    for machine in machines:
        machine.write("/etc/hosts", "127.0.0.1 localhost\n" + hosts)
        machine.port.host = f"{machine.name}.test"
    master, further, _ = join_lines(servers[0].run(f"{INIT} --address m1.test"))
    for server in servers[1:]:
        server.run(f"{master} --address {server.port.host}")
    require_failover(*servers)  # as soon as the third command returns
    s4.run("mkdir -p '/data/odd disk'; " + further.replace(DISK, "'/data/odd disk' --mount '/mnt/odd place'"))
    s4.reboot()
    s4.wait("mountpoint '/mnt/odd place' && echo x | dd of='/mnt/odd place/x' conv=fsync")
    await_settled(*servers)
    assert [each["state"] for each in ask(servers[0], "status")["servers"]] == ["up"] * 4


def test_a_member_loses_its_data_and_a_machine_leaves_and_returns(fleet):
    m1, m2, m3, c1 = set_up_cluster(fleet)
    m2.run("systemctl stop cairn-etcd; rm -r /var/lib/cairn-etcd/member; systemctl start cairn-etcd")
    await_settled(m2, m1, m3)
    m1.run("systemctl stop cairn-chunkserver")
    m1.wait("cairn machine leave")
    eventually(lambda: require_failover(m2, m3))
    m1.run(invite(m2, "--role master,chunkserver"))
    await_settled(m1, m2, m3)
    require_files(c1)


def test_a_master_made_by_hand_is_adopted_and_gets_failover(fleet):
    m1, m2, m3 = map(fleet.server, ("m1", "m2", "m3"))
    m1.run(f"""{BY_HAND}
        export CAIRN_MASTER=127.0.0.1:9400; cairn policy set / replicas=1,write_quorum=1
        cairn cp /etc/hostname cairn:/old""")
    master, _, _ = join_lines(m1.run(f"{INIT} --adopt"))
    m2.run(master)
    m3.run(master)
    await_settled(m1, m2, m3)
    assert m3.run("cairn cat /old") == "m1\n"
