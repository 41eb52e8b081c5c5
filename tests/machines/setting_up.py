"""What an administrator types, and how the scenarios judge the outcome."""

import contextlib
import json
import re
import tempfile
from pathlib import Path

from fleet import together
from harness import attempt, fake_clock, wait_until
from harness.load import Load

DISK = "/srv/cairn/disk1"
INIT = f"cairn machine init --disk {DISK}"
DAEMONS = "cairn-master cairn-etcd cairn-chunkserver"
TIMERS = "cairn-sync.timer cairn-sync-master.timer"
PLACES = "/etc/cairn /etc/fstab /etc/systemd/system /var/lib/cairn* /var/backups /srv /mnt"
BY_HAND = f"chown cairn: {DISK}; for unit in master chunkserver; do systemctl enable --now cairn-$unit; done"
ETCD_TLS = "--cacert /etc/cairn/etcd-ca.pem --cert /etc/cairn/etcd.pem --key /etc/cairn/etcd.key"


def join_lines(output):
    """The printed commands, with the disk filled in."""
    return [line.replace("--disk DIR", f"--disk {DISK}")
            for line in re.findall(r"(?m)^ *sudo (cairn machine join .*)", output)]


def invite(machine, options=""):
    [line] = join_lines(machine.run(f"cairn machine invite {options}"))
    return line


def killed_at_every_step(machine, command):
    """From now on, the same happens to the sync that its timer starts."""
    machine.write("/etc/systemd/system/cairn-sync.service.d/kill.conf",
                  "[Service]\nExecStart=\nExecStart=/usr/bin/kill-at-every-step cairn machine sync\n")
    result = attempt(*machine.command(f"systemctl daemon-reload; kill-at-every-step {command}"), patience=3)
    print(result.stdout)
    assert result.returncode == 0 and "killed after step" in result.stdout, result.stderr
    return result.stdout


def ask(machine, command):
    return json.loads(machine.run(f"cairn {command} --json"))


def at_time(offset):
    return " ".join([*fake_clock(), f"FAKETIME={offset}"])


def each_unit(machine, key, units):
    return machine.run(f"systemctl show --value -p {key} {units}").split()


def etcdctl(machine):
    return f"etcdctl --endpoints https://{machine.port.host}:9479 {ETCD_TLS}"


def eventually(check):
    def passes():
        with contextlib.suppress(AssertionError):
            check()
            return True

    if not wait_until(passes, 150, 1.5):
        check()


def require_failover(*servers):
    """Exactly these vote, as etcd itself says, and each one's master leads or could."""
    members = json.loads(servers[0].run(f"{etcdctl(servers[0])} member list -w json"))["members"]
    assert sorted((*each["peerURLs"], each.get("isLearner", False)) for each in members) == sorted(
        (f"https://{each.port.host}:9478", False) for each in servers), members
    roles = {each["name"]: each["role"] for each in ask(servers[0], "master list")["masters"]}
    assert sorted(roles) == sorted(each.name for each in servers), roles
    assert sorted(roles.values()) == ["leader", *["standby"] * (len(servers) - 1)], roles


def await_settled(*servers):
    """Afterwards no master's restart is due, and no repair."""
    def settled():
        for server in servers:
            report = json.loads((server.root / "etc/cairn/machine.json").read_text())["report"]
            endpoints = set(report.get("etcd_endpoints", "").split(","))
            assert endpoints == {f"{each.port.host}:9479" for each in servers}, report
        status = ask(servers[0], "status")
        assert (status["health"], int(status["chunks_below_policy"])) == ("healthy", 0), status["reasons"]
        require_failover(*servers)

    eventually(settled)


def lead(m1):
    """A loaded machine may have caused an election."""
    m1.wait("cairn master list | grep -q '^m1 *leader' || { cairn master handover m1; false; }")


def masters_in(machine, name):
    return set(re.findall(r"([\w.]+|\[[\w:]+\]):9400", re.sub("#.*", "", machine.path(name).read_text())))


def footprint(machine, places=PLACES):
    """Any change to a file's content, owner or mode moves its ctime."""
    files = machine.attempt(f"find {places} -printf '%p %C@\\n'").stdout
    return {*files.splitlines(), *enumerate(each_unit(machine, "ActiveState", f"{DAEMONS} {TIMERS}"))}


def require_refusal(machine, command, reason):
    result = machine.attempt(command)
    print(result.stderr)
    assert 0 < result.returncode < 10 and re.search(reason, result.stderr), result


def require_undone(machine):
    assert not machine.path("/etc/cairn/machine.json").exists()
    assert set(each_unit(machine, "ActiveState", f"{DAEMONS} {TIMERS}")) == {"inactive"}
    assert "enabled" not in each_unit(machine, "UnitFileState", f"{DAEMONS} {TIMERS}")
    assert "fuse.cairn" not in machine.run("cat /etc/fstab /proc/mounts")
    assert not machine.attempt("grep -rl 'PRIVATE KEY' /etc/cairn/identities /etc/cairn/etcd*").stdout


def write_files(client):
    client.run("mkdir /root/files; cd /root/files; seq 200000 | split -l 30000; cp -r . /mnt/cairn/files; "
               "sync /mnt/cairn/files/*")


def require_files(client):
    """Not through the mount, whose cache could answer."""
    client.wait("rm -rf /root/copy; cairn cp -r cairn:/files /root/copy")
    client.run("diff -r /root/files /root/copy")


@contextlib.contextmanager
def verifying_load(client):
    """Writes through the client's own mount and reads through a second one. No call may fail."""
    client.run("set -f; mount --mkdir -t fuse.cairn -o $(findmnt -sno OPTIONS,SOURCE /mnt/cairn) /mnt/reader")
    model = Path(tempfile.mkdtemp(dir=client.folder))
    load = Load(model.name, client.path("/mnt/cairn"), client.path("/mnt/reader"), model, pause_s=0.1)
    load.require_progress()
    yield load
    load.require_progress()
    print(load.finish())
    load.verify(client.path("/mnt/reader"))
    client.run("umount /mnt/reader")


def set_up_cluster(fleet):
    """Three servers and a client with files. All join at once, as under Ansible."""
    machines = [*map(fleet.server, ("m1", "m2", "m3")), fleet.client("c1")]
    m1, m2, m3, c1 = machines
    master, _, client = join_lines(m1.run(INIT))
    together(lambda: m2.run(master), lambda: m3.run(master), lambda: c1.run(client))
    await_settled(m1, m2, m3)
    write_files(c1)
    return machines
