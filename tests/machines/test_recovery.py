"""`cairn machine recover` on a master's machine that has survived."""

import shutil

from fleet import Fleet, together
from machine import Machine
from recovering import MASTER_DATA, RECOVER, STOP_MASTER, chunkservers, kept_stores, plan_of, rejoin_lines
from setting_up import (INIT, ask, await_settled, each_unit, footprint, killed_at_every_step, require_files,
                        require_refusal, set_up_cluster)

# What a refusal or a dry run must leave alone. Running daemons change the rest.
SETTINGS = f"/etc/cairn/*.conf /etc/cairn/recovery.json /etc/fstab /etc/systemd/system {MASTER_DATA}/meta.*"


def leader_first(fleet: Fleet) -> list[Machine]:
    servers = fleet.named("m1 m2 m3")
    leader = ask(servers[0], "master list")["leader"]
    return sorted(servers, key=lambda each: each.name != leader)


def crash_while_writing(fleet: Fleet, name: str) -> list[Machine]:
    """The last change is in the tails, and the leader's machine comes first."""
    servers, [c1] = leader_first(fleet), fleet.named("c1")
    servers[0].wait("cairn master list --json | grep '\"commit_path\": \"tails\"'")
    c1.run(f"for n in $(seq 20); do mkdir /mnt/cairn/{name}$n; done; mkdir /mnt/cairn/{name}")
    together(*(each.cut_power for each in servers))
    return servers


def test_it_refuses_while_a_leader_serves(story: Fleet) -> None:
    for server in set_up_cluster(story)[:3]:
        before = footprint(server, SETTINGS)
        require_refusal(server, f"{RECOVER} --yes --stopped m1,m2,m3", "still serves")
        assert footprint(server, SETTINGS) == before


def test_a_lost_etcd_is_rebuilt_from_the_newest_store(story: Fleet) -> None:
    newest, other, behind = servers = leader_first(story)
    [c1] = story.named("c1")
    behind.run("systemctl stop cairn-master")
    c1.run("mkdir /mnt/cairn/late")
    together(*(lambda each=each: each.run("systemctl stop cairn-etcd; rm -r /var/lib/cairn-etcd/member")
               for each in servers))
    other.run("systemctl stop cairn-master")
    behind.run("systemctl start cairn-master")
    behind.wait(f"{RECOVER} --yes 2>&1 | grep 'store of {newest.name}; run this command there'")
    require_refusal(newest, f"{RECOVER} --yes --stopped m1,m2,m3", f"runs on {behind.name}, with no newer")
    behind.run(STOP_MASTER)

    before, stopped = footprint(newest, SETTINGS), f"--stopped {other.name},{behind.name}"
    require_refusal(newest, f"{RECOVER} --yes --stopped {other.name}", f"no master answers on {behind.name}")
    require_refusal(newest, f"{RECOVER} {stopped}", "confirm with --yes")
    plan = plan_of(newest, stopped)
    assert (plan["method"], plan["source"]["path"]) == ("roll-back", f"{MASTER_DATA}/meta")
    assert footprint(newest, SETTINGS) == before

    lines = rejoin_lines(killed_at_every_step(newest, f"{RECOVER} {stopped} --yes"))
    c1.wait("stat /mnt/cairn/late")
    killed_at_every_step(other, lines[other.name])
    behind.run(lines[behind.name])
    await_settled(*servers)
    require_files(c1)
    assert [len(kept_stores(each)) for each in servers] == [1, 1, 1]
    require_refusal(newest, f"{RECOVER} {stopped} --yes", "still serves")


def test_copied_tails_are_accepted_and_all_masters_go_on(story: Fleet) -> None:
    servers = crash_while_writing(story, "copied")
    for server in servers:
        tail = server.root / f"{MASTER_DATA[1:]}/tail"
        owner = tail.stat()
        shutil.copy(tail, tail.with_name("copy"))
        shutil.chown(tail.with_name("copy").replace(tail), owner.st_uid, owner.st_gid)
    together(*(each.boot for each in servers))
    servers[0].wait(f"{RECOVER} --dry-run --json | grep accept-copied-tails")
    assert "with the masters that it had" in servers[0].run(f"{RECOVER} --yes; cairn stat /copied")
    await_settled(*servers)


def test_without_tails_the_cluster_goes_on_from_a_store_and_etcd(story: Fleet) -> None:
    servers = crash_while_writing(story, "untailed")
    for server in servers:
        (server.root / f"{MASTER_DATA[1:]}/tail").unlink()
    together(*(each.boot for each in servers))
    first, *others = servers
    first.wait("cairn master list 2>&1 | grep \"only in the masters' tails\"")
    for other in others:
        other.run(STOP_MASTER)
    lines = rejoin_lines(first.run(f"{RECOVER} --yes --stopped {others[0].name},{others[1].port.address}"))
    first.run("cairn stat /untailed")
    together(*(lambda each=each: each.run(lines[each.name]) for each in others))
    await_settled(*servers)
    require_files(*story.named("c1"))


def test_most_masters_are_lost_and_the_survivors_own_mount_hangs(fleet: Fleet) -> None:
    m1, m2, m3, c1 = set_up_cluster(fleet)
    m3.run(ask(m1, "machine invite --role client")["command"].removeprefix("sudo "))
    m3.run("""systemctl stop mnt-cairn.mount; sed -i /fuse.cairn/s/defaults/hard/ /etc/fstab
        systemctl daemon-reload; systemctl start mnt-cairn.mount; ls /mnt/cairn/files""")
    servers = chunkservers(m3)
    m1.cut_power()
    m2 = fleet.reinstall(m2)
    m4 = fleet.install(fleet.bare("m4", m1.disks.values()), "server")
    m3.wait("! timeout -s KILL 3 stat /mnt/cairn")
    output = m3.run(f"timeout 120 {RECOVER} --yes --stopped m1,m2 --backup-dir /srv/backups")
    print(output)
    lines = rejoin_lines(output)
    m4.run(lines["m1"])
    m2.run(lines["m2"])
    await_settled(m2, m3, m4)
    assert chunkservers(m3) == servers
    require_files(c1)
    m3.run("ls /mnt/cairn/files/xaa; systemctl is-enabled cairn-master")


def test_a_single_master_is_started_as_it_is_or_taken_back_to_a_backup(fleet: Fleet) -> None:
    m1 = fleet.server("m1")
    m1.run(f"{INIT}; cairn master backup /var/backups/cairn/early; cairn mkdir /late")
    m1.run("systemctl stop cairn-master")
    assert ask(m1, "machine recover --yes")["method"] == "start"
    m1.run("cairn stat /late; systemctl stop cairn-master")
    assert kept_stores(m1) == []
    require_refusal(m1, f"{RECOVER} --yes --from /srv/none", "neither a backup")
    output = killed_at_every_step(m1, f"{RECOVER} --yes --from /var/backups/cairn/early")
    assert f"{MASTER_DATA}/meta is newer, and is not used" in output
    require_refusal(m1, "cairn stat /late", "late")
    [kept] = kept_stores(m1)

    # The choice was wrong.
    m1.run(f"systemctl stop cairn-master; {RECOVER} --yes --from {kept.removesuffix('/CURRENT')}")
    m1.run("cairn stat /late")
    assert each_unit(m1, "ActiveState", "cairn-master cairn-chunkserver") == ["active", "active"]


def test_a_running_master_on_an_old_directory_does_not_count_as_serving(fleet: Fleet) -> None:
    m1 = fleet.server("m1")
    m1.run(f"""{INIT}; systemctl stop cairn-master; cp -a {MASTER_DATA}/meta /root/old
        systemctl start cairn-master; cairn mkdir /late; cairn master backup /var/backups/cairn/late""")
    m1.wait("cairn status --json | grep '\"state\": \"up\"' && sleep 1")  # its chunkserver sees that
    m1.run(f"systemctl stop cairn-master; rm -r {MASTER_DATA}/meta; mv /root/old {MASTER_DATA}/meta")
    m1.run("systemctl start cairn-master")
    m1.wait("cairn status | grep 'out of date'")
    recovered = ask(m1, "machine recover --yes")
    assert recovered["method"] == "restore" and recovered["sources"][0]["out_of_date"]
    m1.run("cairn stat /late")
