"""Each mistake gets a clear error, and changes neither the machine nor the cluster."""

import contextlib
import subprocess
import sys
import time

import pytest
from setting_up import (BY_HAND, DISK, INIT, ask, at_time, each_unit, footprint, invite, killed_at_every_step,
                        require_refusal, require_undone)

LISTEN = "import socket, sys; s = socket.create_server(('', int(sys.argv[1]))); print(); sys.stdin.read()"


@pytest.fixture(scope="module")
def first(shared_fleet):
    machine = shared_fleet.server("m1")
    machine.run(f"{INIT}; systemctl stop cairn-sync-master.timer")  # saves processor time
    return machine


@pytest.fixture(scope="module")
def new(shared_fleet):
    return shared_fleet.server("m2")


@pytest.fixture(scope="module")
def join(first):
    return invite(first, "--role master,chunkserver,client")


@contextlib.contextmanager
def unchanged(first, machine, *places):
    def state():
        return (footprint(machine, *places), ask(first, "token list"),
                [(each["name"], each["state"] == "leaving")
                 for each in ask(first, "machine list")["machines"]])

    before = state()
    yield
    assert state() == before


@pytest.fixture
def refused(first, new):
    def check(reason, *commands):
        with unchanged(first, new):
            for command in commands:
                require_refusal(new, command, reason)

    return check


def test_a_damaged_token(refused, join):
    token = join.split()[3]
    damaged = ("nonsense", token[:-9], token[:30] + token[30:50][::-1] + token[50:])
    refused("token", *(join.replace(token, each) for each in damaged))


def test_a_token_for_something_else(refused, first, join):
    plain = first.run("cairn token create --role host").strip()
    refused("cairn join", f"cairn machine join {plain} --mount /mnt/a")
    refused("cairn machine join", f"cairn join {join.split()[3]}")
    refused("chunkserver", invite(first, "--role client") + f" --disk {DISK}")


def test_a_token_that_is_revoked_expired_or_used(refused, first, shared_fleet):
    expired, revoked, used = (invite(first, options) for options in ("--expires 1s", "", "--role client"))
    first.run(f"cairn token revoke {revoked.split()[3]}")
    shared_fleet.client("c1").run(used)
    time.sleep(1)
    refused("expired", expired)
    refused("revoked", revoked)
    refused("used already", used)


@pytest.mark.parametrize("port", ["9400", "9410", "9478", "9479"])
def test_a_taken_port(refused, new, join, port):
    command = ["nsenter", f"--net={new.port.namespace}", sys.executable, "-uISc", LISTEN, port]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as listener:
        assert listener.stdout.readline()
        refused(f"{port}.*(in use|taken)", join, INIT)


def test_an_unresolvable_name(refused, join):
    refused("resolve.*nowhere.test", f"{join} --address nowhere.test", f"{INIT} --address nowhere.test")


def test_unsuitable_names_and_addresses(refused, join):
    for address, reason in (("10.86.0.99", "not an address of this machine"), ("m2", "loopback")):
        refused(reason, f"{join} --address {address}", f"{INIT} --address {address}")
    refused("--replace m1", f"{join} --name m1")


@pytest.mark.parametrize("offset", ["+5m", "-5m", "-3y"])
def test_a_wrong_clock(refused, join, offset):
    refused("clock", f"{at_time(offset)} {join}")


@pytest.mark.parametrize("program", ["etcd", "etcdctl"])
def test_missing_etcd(refused, new, join, program, request):
    new.run(f"mv /usr/bin/{program} /usr/bin/hidden")
    request.addfinalizer(lambda: new.run(f"mv /usr/bin/hidden /usr/bin/{program}"))
    refused(f"{program}.*install", join)


def test_a_flag_in_other_words_is_no_other_installation(new, join, request):
    new.run("sed -i 's/^secure = true/secure = yes/' /etc/cairn/master.conf")
    request.addfinalizer(lambda: new.run("sed -i 's/^secure = yes/secure = true/' /etc/cairn/master.conf"))
    new.run(f"{join} --dry-run")


def test_a_disk_with_other_data(refused, new, join, request):
    new.run(f"echo precious > {DISK}/thesis")
    request.addfinalizer(lambda: new.run(f"rm {DISK}/thesis"))
    refused(f"{DISK}.*thesis", join, INIT)


def test_an_installation_made_by_hand_and_its_disk(shared_fleet, first, join):
    own = shared_fleet.server("own")
    own.run(BY_HAND)
    processes = each_unit(own, "MainPID", "cairn-master cairn-chunkserver")
    with unchanged(first, own, "/etc/cairn /etc/systemd/system"):
        for command in (join, INIT):
            require_refusal(own, command, "by hand|--adopt")
        for command in ("sync", "leave --force"):
            own.attempt(f"cairn machine {command}")
    assert each_unit(own, "MainPID", "cairn-master cairn-chunkserver") == processes
    heir = shared_fleet.reinstall(own)
    with unchanged(first, heir):
        for command in (join, INIT):
            require_refusal(heir, command, f"^.*{DISK} belongs to another cluster.*\n.*nothing was")


def test_the_only_master_cannot_go(first):
    with unchanged(first, first, "/etc/cairn/*.conf"):
        for command in ("leave", "remove m1 --force"):
            require_refusal(first, f"cairn machine {command}", "only master")


def test_dry_runs_change_nothing_and_the_token_still_works(first, new, join):
    with unchanged(first, new):
        for command in (INIT, join):
            plan = ask(new, command.removeprefix("cairn ") + " --mount /mnt/cairn --dry-run")
            assert plan["dry_run"] and any("chunkserver.conf" in step for step in plan["steps"])
        first.run("cairn machine invite --dry-run")
    assert ask(new, join.removeprefix("cairn ").removesuffix(f"--disk {DISK}"))["changed"]
    with unchanged(first, new, "/etc/cairn/*.conf /etc/cairn/identities /etc/systemd/system"):
        for command in ("sync", "leave", "remove m2"):
            assert ask(new, f"machine {command} --dry-run")["dry_run"]


def test_this_clusters_disk_is_taken_only_by_a_replacement_and_kept_when_that_leaves(shared_fleet, first):
    old = shared_fleet.server("s3")
    old.run(invite(first))
    first.run("echo bytes to keep > /root/file; cairn cp /root/file cairn:/file")
    heir, stranger = shared_fleet.reinstall(old), invite(first)
    heir.run("ip address add 10.86.0.200/24 dev eth0")
    with unchanged(first, heir):
        require_refusal(heir, f"{stranger} --name s4 --address 10.86.0.200", "belongs to chunkserver@s3")
    first.wait("cairn machine invite --replace s3 --dry-run")
    heir.run(invite(first, "--replace s3"))
    require_refusal(heir, "cairn machine leave", "holds replicas")
    killed_at_every_step(heir, "cairn machine leave --force")
    require_undone(heir)
    heir.run(f"grep -rq 'bytes to keep' {DISK}")


def test_a_disk_that_was_mounted_at_its_last_use(first, shared_fleet):
    machine = shared_fleet.server("swapped")
    machine.run(invite(first, "--role chunkserver"))
    machine.run(f"umount --lazy {DISK}")
    require_refusal(machine, f"cairn machine join --disk {DISK}", f"{DISK} is not mounted")
