#!/usr/bin/python3
"""The master's registry of machines, with real daemons and commands. The test plays the machines."""

import base64
import hmac
import json
import os
import struct
from pathlib import Path

from harness import attempt, crc32c, main, metrics_page, require, require_failure, run, wait_until
from harness.wire import Link, code, pb

MASTER = "127.0.0.1:9400"
ROLES = dict(master=pb.ROLE_MASTER, admin=pb.ROLE_ADMIN, chunkserver=pb.ROLE_CHUNKSERVER, host=pb.ROLE_HOST)
BOTH = dict(chunkserver=True, client=True)
machines = {}


def try_cairn(*words):
    return attempt("bin/cairn", "--master", MASTER, *words)


def cairn(*words):
    return json.loads(run("bin/cairn", "--master", MASTER, *words, "--json"))


def invite(*options):
    return cairn("machine", "invite", *options)["token"]


def listed():
    return {each["name"]: each for each in cairn("machine", "list")["machines"]}


def decode(text):
    letters = text.removeprefix("cairn1-").upper()
    return pb.JoinToken.FromString(base64.b32decode(letters + "=" * (-len(letters) % 8))[:-4])


def plain_token(text, role, secret):
    token = decode(text)
    token.ClearField("machine_roles")
    token.role, token.secret = ROLES[role], secret
    data = token.SerializeToString()
    return "cairn1-" + base64.b32encode(data + struct.pack("<I", crc32c(data))).decode().rstrip("=")


class Machine:
    def __init__(self, name, host, role, token):
        self.secret, self.token = os.urandom(32), token
        self.fields = dict(name=name, host=host, roles={role: True})

    def send(self, action, **fields):
        request = pb.MachineRequest(action=action, secret=self.secret, token_secret=decode(self.token).secret,
                                    **self.fields | fields)
        with Link(MASTER, "no certificate", "cairn-join") as link:
            link.send(pb.JoinRequest(machine=request.SerializeToString()))
            return link.read(pb.JoinReply)

    def ask(self, action, **fields):
        reply = self.send(action, **fields)
        require(code(reply) == "ok", f"{action}: {reply}")
        return pb.MachineView.FromString(reply.machine)

    def is_refused(self, reason, action, **fields):
        reply = self.send(action, **fields)
        require(reason in str(reply.status.message) and not reply.machine, f"expected '{reason}': {reply}")

    def join(self, role, directory):
        secret = hmac.digest(self.secret, b"cairn role token %d" % ROLES[role], "sha256")
        return try_cairn("join", plain_token(self.token, role, secret), "--identity", directory)


def start(program, *options, name=None):
    name = name or program
    run(f"bin/cairn-{program}", "--background", "--pid-file", Path(f"cluster/run/{name}.pid").absolute(),
        "--log-file", Path(f"cluster/log/{name}").absolute(), *options)


def start_master(data="meta"):
    start("master", "--data", Path(data).absolute(), "--listen", MASTER, "--secure", "--metrics-address",
          "127.0.0.1:9401", "--cluster-key-file", Path("key").absolute())


def start_chunkserver(machine, identity):
    require(machine.join("chunkserver", identity).returncode == 0, "the chunkserver cannot join")
    start("chunkserver", "--master", MASTER, "--data", Path("disk").absolute(), "--identity",
          Path(identity).absolute(), "--listen", machine.fields["host"] + ":9410")
    require(wait_until(lambda: [s.up for s in machine.ask("SYNC", servers=[1, 2]).servers] == [True]),
            "it did not register as cs1")


def invitations_are_checked(cluster):
    os.chdir(cluster.scratch)
    run("mkdir", "-p", "cluster/log", "cluster/run")
    Path("nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
    run("mount", "--bind", "nsswitch.conf", "/etc/nsswitch.conf")
    start_master()
    for reason, *options in (("--adopt", "--role", "master"), ("--role takes", "--role", "host"),
                             ("needs a value", "--role", ""), ("needs a value", "--replace", ""),
                             ("no machine", "--replace", "nobody"), ("--uses", "--uses", "0"),
                             ("--role client", "--role", "chunkserver", "--volume", "/")):
        require_failure(try_cairn("machine", "invite", *options), reason)
    require(cairn("machine", "invite", "--volume", "/:ro", "--dry-run")["roles"] == ["client"], "too wide")
    require(not cairn("token", "list")["tokens"], "a token was made")


def a_machine_token_is_no_plain_token(_):
    token = invite()
    require("machine:chunkserver,client" in try_cairn("token", "list").stdout, "it is not listed")
    for text in (token, plain_token(token, "host", decode(token).secret)):
        require_failure(try_cairn("join", text, "--identity", "unused"), "cairn machine join")
    cairn("token", "revoke", token)
    Machine("c", "127.0.0.9", "client", token).is_refused("revoked", "ENROL")
    plain = cairn("token", "create", "--role", "host")["token"]
    Machine("c", "127.0.0.9", "client", plain).is_refused("is for `cairn join`", "ENROL")


def refusals_and_previews_change_nothing(_):
    client = machines["c"] = Machine("c", "localhost", "client", invite("--volume", "/:ro"))
    client.is_refused("cannot resolve", "PREVIEW", host="nowhere.invalid")
    client.is_refused("does not allow the role master", "ENROL", roles=dict(master=True))
    client.is_refused("no role", "ENROL", roles={})
    for text in ("", "-a", "a b", "a,b", "a\nb", 'a"', "a=b", "é", "a\0", "a" * 254):
        client.is_refused("--name", "ENROL", name=text)
        client.is_refused("--address", "ENROL", host=text)
    for text in ("0.0.0.0", "::", "10.1", "a:9400", "[::1]", "fe80::1"):
        client.is_refused("--address", "ENROL", host=text)
    require(client.ask("PREVIEW").master_addresses == [MASTER] and not listed(), "the preview is wrong")
    view = client.ask("ENROL")
    require(not view.etcd_seed and not view.masters, f"a client learns too much: {view}")
    client.is_refused("only the machine of a master", "FOUND_ETCD")
    Machine("d", "localhost", "client", client.token).is_refused("used already", "ENROL")
    Machine("C", "::1", "client", invite()).is_refused("has this name", "ENROL")


def a_revoked_identity_stays_revoked(_):
    client = machines["c"]
    require("host@c" in client.join("host", "c").stdout, "the client cannot join")
    require(cairn("identity", "list")["identities"][0]["access"]["volumes"][0]["read_only"], "it may write")
    client.ask("ENROL")
    require(client.join("host", "c").returncode == 0, "the join cannot be repeated")
    cairn("identity", "revoke", "host@c")
    require("revoked" in str(client.ask("ENROL").warnings), "no warning")
    require_failure(client.join("host", "c"), "revoked")
    require_failure(client.join("host", "c-again"), "used already")


def a_new_machine_takes_over_the_disks(cluster):
    old = Machine("s", "127.0.0.2", "chunkserver", invite())
    old.ask("ENROL")
    old.ask("SYNC", report=dict(set_up=True))
    require(listed()["s"]["state"] == "joining", "it is ready without its chunkserver")
    start_chunkserver(old, "s-old")
    require(listed()["s"]["state"] == "ready", "it is not ready")
    new = machines["s"] = Machine("s", "127.0.0.3", "chunkserver", invite("--replace", "s"))
    run("bin/cairn", "--master", MASTER, "policy", "set", "/", "replicas=1,write_quorum=1")
    run("bin/cairn", "--master", MASTER, "cp", "nsswitch.conf", "cairn:/file")
    require_failure(try_cairn("machine", "remove", "s"),
                    "server drain cs1 --wait` and `cairn server remove cs1`")
    require_failure(try_cairn("machine", "invite", "--replace", "s"), "holds replicas")
    new.is_refused("holds replicas", "ENROL")
    require("server remove cs1" in str(cairn("machine", "remove", "s", "--force", "--dry-run")), "no advice")
    other = Machine("t", "127.0.0.4", "chunkserver", invite())
    other.is_refused("has this address", "ENROL", host="127.0.0.2")
    require(other.ask("PREVIEW", servers=[1]).servers[0].owner == "chunkserver@s", "the disks seem free")
    cluster.kill("chunkserver")
    require(wait_until(lambda: code(new.send("PREVIEW")) == "ok"), "the replacement is refused")
    require(not new.ask("PREVIEW", servers=[1]).servers[0].owner, "the disks seem taken")
    require(listed()["s"]["state"] == "down", "it is not down")
    new.is_refused("--role chunkserver,client --replace s`", "ENROL", roles=BOTH)
    require("cs1" in str(new.ask("PREVIEW").warnings), "no warning of the disks that it lacks")
    warnings = str(new.ask("ENROL", servers=[1]).warnings)
    require("former machine s" in warnings and "cs1" not in warnings, warnings)
    other.token = new.token
    other.is_refused("--role chunkserver`", "ENROL")
    start_chunkserver(new, "s-new")
    require("hosts" in try_cairn("cat", "/file").stdout, "the file is lost")
    require(old.ask("SYNC").self.state == pb.MachineRecord.REMOVED, "the old machine does not learn it")
    old.is_refused("was removed", "ENROL")


def problems_are_shown(_):
    for machine in machines.values():
        machine.ask("SYNC", report=dict(set_up=True, problem="disk\nfull" + "é" * 2000))
    status = json.loads(try_cairn("status", "--json").stdout)
    require("machine s: disk" in str(status["warnings"]) and "machine c" in str(status["notes"]), str(status))
    problem = listed()["s"]["problem"]
    require(len(problem.encode()) <= 1000 and "\n" not in problem, problem)
    require(wait_until(lambda: "machine_warnings 1" in metrics_page("127.0.0.1:9401")), "the metric is wrong")


def removal_survives_a_crash(cluster):
    late = Machine("late", "::1", "client", invite())
    late.ask("ENROL")
    require(cairn("machine", "remove", "late")["changed"], "nothing changed")
    cluster.kill("master")
    start_master()
    require(not cairn("machine", "remove", "late")["changed"] and list(listed()) == ["c", "s"], "it is back")
    require_failure(late.join("host", "late"), "revoked")
    require(try_cairn("fsck").returncode == 0, "fsck complains")


def uses_count_machines(_):
    token = invite("--uses", "3")
    first, second, third, fourth = (Machine(f"u{n}", f"127.0.1.{n}", "client", token) for n in range(4))
    first.ask("ENROL")
    first.ask("ENROL", roles=BOTH)
    second.ask("ENROL")
    third.ask("ENROL")
    require(second.ask("ENROL", roles=BOTH).self.roles.chunkserver, "the role was not added")
    fourth.is_refused("used already: get a new one with `cairn machine invite --role chunkserver,", "ENROL")
    fourth.token = invite("--expires", "3s")
    fourth.ask("ENROL")
    require(wait_until(lambda: code(fourth.send("PREVIEW", roles=BOTH)) != "ok"), "it does not expire")
    fourth.is_refused("expired: get a new one with `cairn machine invite --role chunk", "ENROL", roles=BOTH)
    fourth.token = token
    fourth.is_refused("used already", "ENROL", roles=BOTH)
    cairn("token", "revoke", token)
    third.is_refused("revoked", "ENROL", roles=BOTH)


def the_advice_on_a_drained_server_ends_healthy(_):
    machine = Machine("d", "127.0.0.5", "chunkserver", invite())
    machine.ask("ENROL")
    machine.join("chunkserver", "d")
    start("chunkserver", "--master", MASTER, "--data", Path("disk2").absolute(), "--identity",
          Path("d").absolute(), "--listen", "127.0.0.5:9410", name="second")
    require(wait_until(lambda: [s.up for s in machine.ask("SYNC", servers=[1, 2]).servers] == [True, True]),
            "they did not register")
    run("bin/cairn", "--master", MASTER, "server", "drain", "cs1", "--wait")
    require("`cairn server remove cs1`" in str(cairn("machine", "remove", "s")["warnings"]), "no advice")
    require(wait_until(lambda: not machine.ask("SYNC", servers=[1]).servers[0].up), "it is not cut off")
    run("bin/cairn", "--master", MASTER, "server", "remove", "cs1")
    require(wait_until(lambda: json.loads(try_cairn("status", "--json").stdout)["health"] == "healthy"),
            try_cairn("status").stdout)


def a_restore_and_a_new_authority_forget_machines(cluster):
    cairn("master", "backup", Path("backup").absolute())
    young = Machine("young", "::1", "client", invite())
    young.ask("ENROL")
    young.join("host", "young")
    cluster.kill("master")
    offline = ("bin/cairn-master", "--data", "restored", "--cluster-key-file", Path("key").absolute())
    run(*offline, "--restore", "backup")
    start_master("restored")
    machines["c"].ask("SYNC")
    young.is_refused("does not know", "SYNC")
    young.token = invite()
    young.ask("ENROL")
    require("host@young " in young.join("host", "young").stdout, "it cannot join again")
    cluster.kill("master")
    require("--adopt" in run(*offline, "--new-authority"), "no advice")
    start_master("restored")
    young.is_refused("unknown", "ENROL")


main(invitations_are_checked, a_machine_token_is_no_plain_token, refusals_and_previews_change_nothing,
     a_revoked_identity_stays_revoked, a_new_machine_takes_over_the_disks, problems_are_shown,
     removal_survives_a_crash, uses_count_machines, the_advice_on_a_drained_server_ends_healthy,
     a_restore_and_a_new_authority_forget_machines)
