"""Every command, and every sync of the timers, is killed after each of its steps and repeated."""

from setting_up import (DISK, INIT, ask, await_settled, eventually, invite, join_lines, killed_at_every_step,
                        require_failover, require_files, require_refusal, require_undone, write_files)


def test_set_up(story):
    m1, m2, m3, c1 = *map(story.server, ("m1", "m2", "m3")), story.client("c1")
    master, _, client = join_lines(killed_at_every_step(m1, INIT))
    killed_at_every_step(m2, master)
    killed_at_every_step(c1, client)
    write_files(c1)
    killed_at_every_step(m3, master)
    await_settled(m1, m2, m3)
    require_files(c1)
    assert all("killed after step" in each.log("cairn-sync") for each in (m1, m2))
    names = [each["name"] for each in ask(m1, "identity list")["identities"]]
    assert {name.partition("@")[2] for name in names} == {"m1", "m2", "m3", "c1"}


def test_a_new_system_takes_over_the_first_machines_name_address_and_disk(story):
    old, m2, m3, c1 = story.named("m1 m2 m3 c1")

    def chunkservers():
        return {each["server_uuid"] for each in ask(m2, "status")["servers"]}

    before = chunkservers()
    m1 = story.reinstall(old)
    assert m1.run(f"stat -c %U {DISK}") == "earlier\n"
    m2.wait("cairn machine invite --replace m1 --dry-run")
    killed_at_every_step(m1, invite(m2, "--replace m1"))
    await_settled(m1, m2, m3)
    assert chunkservers() == before
    require_files(c1)


def test_the_leaders_machine_leaves_and_keeps_its_data(story):
    *servers, c1 = story.named("m1 m2 m3 c1")
    [leader] = story.named(ask(servers[0], "master list")["leader"])
    servers.remove(leader)
    require_refusal(leader, "cairn machine leave", "holds replicas")
    leader.run("systemctl stop cairn-chunkserver")
    listing = f"find {DISK} -type f -printf '%p %s %T@\\n' | sort"
    chunks = leader.run(listing)
    leader.wait("cairn machine leave --dry-run")
    killed_at_every_step(leader, "cairn machine leave")
    require_undone(leader)
    assert leader.run(listing) == chunks
    leader.run("ls /var/lib/cairn/master/meta/CURRENT /var/lib/cairn-etcd/member/wal/*.wal")
    assert leader.run("find /var/lib/cairn -name cluster-key -o -name admin-token") == ""
    eventually(lambda: require_failover(*servers))
    servers[0].wait("cairn status | grep -E 'cannot lose a member|voting members'")
    require_files(c1)


def test_the_client_leaves(story):
    [c1] = story.named("c1")
    c1.run("cp -a /etc/cairn/identities/*-host /root/old; cairn --identity /root/old ls /")
    killed_at_every_step(c1, "cairn machine leave")
    require_undone(c1)
    require_refusal(c1, "cairn --identity /root/old ls /", "revoked")
