"""A machine gets further disks and mounts, and returns after it left or was forgotten. A long test."""

import shutil

from setting_up import (DAEMONS, DISK, INIT, TIMERS, ask, await_settled, each_unit, footprint, invite,
                        require_failover, require_files, require_refusal, set_up_cluster)

MASTER = "runuser -u cairn -- cairn-master --data /var/lib/cairn/master"
SERVER = "--role master,chunkserver"


def servers_up(machine):
    return {each["host_name"]: (each["server"], len(each["disks"]))
            for each in ask(machine, "status")["servers"] if each["state"] == "up"}


def test_one_run_names_all_problems(story):
    m1, s1 = map(story.server, ("m1", "s1"))
    m1.run(INIT)
    s1.run("""mkdir -p /mnt/full/x /opt/roots; mkdir -m 700 /closed /closed/disk
        runuser -u cairn -- ln -s /opt/roots /srv/cairn/planted""")
    before = footprint(s1)
    result = s1.attempt(invite(m1, "--role chunkserver") + " /dev/null /srv/cairn/planted /closed/disk /none"
                        " --mount /mnt/full --name m1 --address s1 2>&1")
    for problem in ("is a device", "symbolic link", "chmod o+x", "/none does not exist", "not empty",
                    "role client", "--replace m1", "loopback"):
        assert problem in result.stdout
    assert result.returncode == 1 and footprint(s1) == before


def test_a_repeat_adds_disks_and_mounts(story):
    m1, s1 = story.named("m1 s1")
    line = invite(m1, "--role chunkserver,client")
    s1.run(line + " --mount /mnt/a; mkdir -p /srv/cairn/disk2 '/data/50% #1'")
    process = each_unit(s1, "MainPID", "cairn-chunkserver")
    s1.run(line + " /srv/cairn/disk* --mount /mnt/b; mkdir /mnt/a/x; rmdir /mnt/b/x")
    assert each_unit(s1, "MainPID", "cairn-chunkserver") == process
    s1.run(line.replace(DISK, "/data/*"))
    assert servers_up(m1)["s1"] == (2, 3)


def test_disks_stay_their_servers_unless_that_was_removed(story):
    m1, s1 = story.named("m1 s1")
    for meanwhile, server in (("true", 2), ("cairn server remove cs2 --force --reason gone", 3)):
        s1.run("cairn machine leave; ! grep -r -e /data/ -e /mnt/ /etc/fstab /etc/cairn /etc/systemd/system")
        m1.wait(meanwhile)
        s1.run(invite(m1, "--role chunkserver") + " /srv/cairn/disk2 /data/*")
        assert servers_up(m1)["s1"] == (server, 3)


def test_a_new_disk_is_used_where_the_old_one_is_still_listed(story):
    m1, s1 = story.named("m1 s1")
    s1.run("mv /srv/cairn/disk2 /srv/cairn/pulled; mkdir /srv/cairn/disk2")
    m1.wait("cairn disk list | grep failed")
    s1.run("timeout 60 cairn machine join --disk /srv/cairn/disk2; test -e /srv/cairn/disk2/IDENTITY")


def test_the_only_master_leaves_by_force_and_is_adopted(story):
    [m1] = story.named("m1")
    m1.run("cairn mkdir /kept; cairn machine leave --force")
    require_refusal(m1, INIT, "--adopt")
    m1.run(f"{INIT} --adopt; cairn stat /kept")
    assert not ask(m1, INIT.removeprefix("cairn ") + " --adopt")["changed"]


def test_a_machine_that_a_restore_forgot_joins_again(story):
    [m1], m2 = story.named("m1"), story.server("m2", disks=0)
    m1.run("cairn master backup /var/backups/cairn/early")
    m2.run(invite(m1, "--role master,client"))
    m1.run(f"""systemctl stop cairn-master; mv /var/lib/cairn/master/meta /var/lib/cairn/master/meta.old
        {MASTER} --restore /var/backups/cairn/early; {INIT} --adopt""")
    require_refusal(m2, "cairn machine sync", "does not know this machine")
    m2.run(invite(m1, "--role master,client") + "; stat /mnt/cairn/kept")
    m2.run("cairn machine leave")
    assert m2.run("find /var/lib/cairn -name 'cluster-key*' ! -name '*.id*'") == ""


def settings(machine):
    return sorted(machine.run("grep '^[^#]' /etc/cairn/*.conf").splitlines())


def purge(fleet, machine):
    machine.run(f"""for unit in {TIMERS} {DAEMONS}; do systemctl disable --now $unit; done
        systemctl stop cairn-sync.service; rm /etc/cairn/*.conf
        [ ! -e /root/server.deb ] || dpkg --purge cairn-server""")
    fleet.install(machine, "server")


def test_a_purged_single_master_gets_its_settings_back(fleet):
    m1 = fleet.server("m1", disks=2)
    m1.run(f"{INIT} /srv/cairn/disk2 --rack r1 --backup-dir /srv/backups")
    before = settings(m1)
    purge(fleet, m1)
    m1.run("rm /etc/cairn/chunkserver.conf; cairn machine init --timeout 60s")
    assert settings(m1) == before and servers_up(m1) == {"m1": (1, 2)}


def test_purged_masters_get_their_settings_and_their_quorum_back(fleet):
    m1, m2, m3, _ = set_up_cluster(fleet)
    before = settings(m2), settings(m3)
    purge(fleet, m2)
    m2.wait("cairn machine sync 2>&1 | grep 'lost its settings'")
    purge(fleet, m3)
    for server in (m2, m3):
        server.run("cairn machine join")
    assert (settings(m2), settings(m3)) == before
    await_settled(m1, m2, m3)


def test_an_interrupted_join_is_reported_and_needs_no_token_to_go_on(fleet):
    m1, m2, m3 = map(fleet.server, ("m1", "m2", "m3"))
    m1.run(INIT)
    token = ask(m1, "machine init")["join"]["master"]["token"]
    require_refusal(m2, "cairn machine join", "token")
    m2.write("/root/systemctl", """#!/bin/sh
        case "$*" in enable*chunkserver*) kill -INT $PPID; exit 1; esac
        PATH=${PATH#*:} exec systemctl "$@"
        """)
    m2.run("chmod +x /root/systemctl")
    interrupted = m2.attempt(f"PATH=/root:$PATH cairn machine join --disk {DISK} {token}")
    assert "repeat the command" in interrupted.stderr
    m1.wait("cairn machine list | grep unfinished")
    m2.run("""echo 'rack = "edited"' >> /etc/cairn/chunkserver.conf; mkdir /srv/cairn/disk2
        cairn machine join '' --disk /srv/cairn/disk2 --rack r8; grep r8 /etc/cairn/chunkserver.conf""")
    assert "unfinished" not in m1.run("cairn machine list") and servers_up(m1)["m2"] == (2, 2)
    require_refusal(m2, "cairn machine join --mount /mnt/a", "a token is needed")
    assert "firewalls" not in m2.attempt("cairn doctor").stdout
    assert "would found etcd" in m3.run(f"cairn machine join {token} --dry-run")
    assert "would take the place of m2" in m3.run(invite(m1, "--replace m2") + " --dry-run")
    m1.run("cairn machine sync")
    tokens = {each["id"] for each in ask(m1, "token list")["tokens"]}
    assert ask(m1, "machine init")["join"]["master"] == {"token": "", "command": ""}
    assert {each["id"] for each in ask(m1, "token list")["tokens"]} == tokens


def test_failover_returns_after_a_new_authority(fleet):
    m1, m2, m3, c1 = set_up_cluster(fleet)
    for server in (m3, m2, m1):
        server.run("systemctl stop cairn-master")
    m1.wait(f"{MASTER} --config /etc/cairn/master.conf --leave-etcd")
    m1.run(f"{MASTER} --new-authority; cairn machine init --adopt")
    for server in (m2, m3):
        server.run(invite(m1, SERVER) + "; ls /var/lib/cairn/master/meta.old-*/CURRENT")
    c1.run(invite(m1, "--role client"))
    await_settled(m1, m2, m3)
    require_files(c1)
    c1.run("diff -r /root/files /mnt/cairn/files")


def test_two_of_three_masters_are_lost(fleet):
    m1, m2, m3, c1 = set_up_cluster(fleet)
    m1, m2 = fleet.reinstall(m1), fleet.reinstall(m2)
    m3.run(f"""systemctl stop cairn-master; {MASTER} --accept-rollback --supersede-masters
        cairn machine init --adopt""")
    for server in (m1, m2):
        server.run(invite(m3, f"--replace {server.name}"))
    await_settled(m1, m2, m3)
    require_files(c1)


def test_all_masters_are_lost_and_restored_at_a_new_address(fleet):
    m1, m2, m3, c1 = set_up_cluster(fleet)
    s1, m4, m5 = map(fleet.server, ("s1", "m4", "m5"))
    s1.run(invite(m1))
    m1.run("cairn server drain cs1 --wait; cairn master backup /var/backups/cairn/last --from m1")
    shutil.copytree(m1.path("/var/backups/cairn/last"), m4.path("/var/backups/cairn/last"))
    shutil.copy(m1.path("/var/lib/cairn/master/cluster-key"), m4.path("/var/lib/cairn"))
    for server in (m1, m3):
        server.cut_power()
    m2 = fleet.reinstall(m2)
    m4.run(f"""chown -R cairn: /var/backups/cairn /var/lib/cairn
        install -d -o cairn -g cairn -m 0700 /var/lib/cairn/master
        {MASTER} --restore /var/backups/cairn/last; cairn machine init --adopt""")
    s1.run(invite(m4))
    m2.run(invite(m4, "--replace m2"))
    m5.run(invite(m4, "--replace m3"))
    m4.run("cairn machine remove m1")
    c1.run(invite(m4, "--role client"))
    require_failover(m2, m4, m5)
    c1.wait("diff -r /root/files /mnt/cairn/files")
