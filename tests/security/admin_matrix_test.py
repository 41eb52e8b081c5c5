#!/usr/bin/python3
"""Every gRPC method and console route against every kind of identity, at the leader and at a standby.

A new method, action or route fails this test until it has a row."""

import base64
import http.client
import json
import re
import ssl
import urllib.parse
from types import SimpleNamespace

from google.protobuf import symbol_database
from grpc_link import ABORTED, OK, PERMISSION_DENIED, UNAUTHENTICATED, GrpcLink
from harness import ROOT, Cluster, attempt, main, require, run, wait_until
from harness.wire import pb

OUTSIDER, MEMBER, VIEW, OPERATE, OWN, MASTER = range(6)
# "Method", "Method.flag" or "Method.ACTION", by the level that they need.
GRPC_ROWS = {
    MEMBER: "Status List Activity",
    VIEW: """Browse Events ExplainChunk FsckPolicy FsckReplicas Locks Losses PreviewPolicy ServerChunks
        Sessions WhatIf ConsoleLogin FeatureLevel RestoreChanges ChangeServer.preview ChangeDisk.preview
        Fsck.FSCK_CHECK Fsck.FSCK_PREVIEW Quarantine.QUARANTINE_LIST Quarantine.QUARANTINE_LIST_HELD
        Rebalance.REBALANCE_STATUS Rebalance.REBALANCE_PLAN Security.STATUS Security.LIST_IDENTITIES
        Volumes.LIST Snapshots.LIST Quotas.LIST Trash.TRASH_LIST Security.LIST_S3_KEYS Settings Inspect
        Security.LIST_PUBLIC Security.LIST_MACHINES Rollbacks Survey""",
    OPERATE: """BreakLocks EvictSession LogLevel SetServer Handover Remove Digest Digest.place
        ChangeServer.SERVER_ACTION_UNSPECIFIED ChangeServer.SERVER_DRAIN ChangeServer.SERVER_UNDRAIN
        ChangeServer.SERVER_MAINTENANCE ChangeServer.SERVER_REMOVE ChangeDisk.DISK_ACTION_UNSPECIFIED
        ChangeDisk.DISK_DRAIN ChangeDisk.DISK_UNDRAIN ChangeDisk.DISK_FORGET Quotas.SET Quotas.REMOVE
        Rebalance.REBALANCE_APPLY Rebalance.REBALANCE_PAUSE Rebalance.REBALANCE_RESUME
        Rebalance.REBALANCE_CANCEL Rebalance.REBALANCE_SET Snapshots.CREATE Inspect.with_log
        Rollbacks.dismiss""",
    OWN: """AcceptLoss Backup FeatureLevel.raise RestoreChanges.dismiss Fsck.FSCK_REPAIR
        Quarantine.QUARANTINE_RESTORE Quarantine.QUARANTINE_RESTORE_ALL Quarantine.QUARANTINE_APPROVE
        Security.ENABLE Security.ENFORCE Security.RELAX Security.ROTATE_KEYS Security.CREATE_TOKEN
        Security.LIST_TOKENS Security.REVOKE_TOKEN Security.REVOKE_IDENTITY Security.GRANT_VOLUME
        Snapshots.RESTORE Quarantine.QUARANTINE_READ Security.CREATE_S3_KEY Security.REVOKE_S3_KEY
        Security.ALLOW_PUBLIC Security.DENY_PUBLIC Security.INVITE_MACHINE Security.REMOVE_MACHINE
        Volumes.CREATE Volumes.SET Volumes.REMOVE Trash.TRASH_RESTORE Trash.TRASH_PURGE""",
    MASTER: "Seed",
}
GRPC_NEEDS = {row: level for level, rows in GRPC_ROWS.items() for row in rows.split()}
# Level, route and body. The changes name what does not exist, so that they fail after they are admitted.
HTTP_ROWS = [
    *((OUTSIDER, route, None)
      for route in ("status", "masters", "history", "capacity", "session", "parse?size=1K")),
    *((VIEW, route, None) for route in ("sessions", "locks", "rebalance", "events", "chunk?chunk=9", "trash",
                                        "browse?path=/&max=9", "server-chunks?server=1", "volumes", "quotas",
                                        "snapshots?volume=0", "activity", "rollbacks",
                                        "identities", "s3-keys", "machines")),
    (VIEW, "whatif", {"servers": [1]}),
    (VIEW, "server", {"server": 1, "action": "SERVER_DRAIN", "preview": True}),
    (OPERATE, "server", {"server": 99, "action": "SERVER_DRAIN"}),
    (OPERATE, "rebalance", {"action": "REBALANCE_RESUME"}),
    (OPERATE, "evict", {"session": 1}),
    (OPERATE, "handover", {"name": "nobody"}),
    (OPERATE, "remove-master", {"name": "nobody"}),
    (OPERATE, "quotas", {"action": "REMOVE", "inode": 1}),
    (OPERATE, "snapshots", {"action": "CREATE"}),
    (OWN, "snapshots", {"action": "RESTORE"}),
    (OWN, "volumes", {"action": "REMOVE"}),
    (OWN, "security", {"action": "REVOKE_IDENTITY", "name": "nobody"}),
    (OWN, "trash", {"action": "TRASH_PURGE", "inode": 1}),
    (OUTSIDER, "login", {}),
    (OUTSIDER, "logout", {}),
]
PRIVATE = "hush"  # the name of a volume
OTHER_MACHINE = "192.0.2.1"  # an address of this test's own network namespace
w = SimpleNamespace()


def grpc_cases():
    """Yields row, method and request."""
    files = (pb.StatusRequest.DESCRIPTOR.file, pb.SeedRequest.DESCRIPTOR.file)
    for method in (m for file in files for s in file.services_by_name.values() for m in s.methods):
        fields = method.input_type.fields_by_name
        variants = {f"{method.name}.{value.name}": {name: value.number}
                    for name in set(fields) & {"action", "mode"} for value in fields[name].enum_type.values}
        variants = variants or {method.name: {}}
        variants.update({row: {name: True} for name in fields
                         if (row := f"{method.name}.{name}") in GRPC_NEEDS})
        usual = {"Digest": {"mark": "m"}, "Backup": {"directory": bytes(w.backup)},
                 "ChangeServer": {"server": 1}}.get(method.name, {})
        request = symbol_database.Default().GetSymbol(method.input_type.full_name)
        for row, values in variants.items():
            yield row, f"{method.containing_service.name}/{method.name}", request(**usual, **values)


def web(url, route, body=None, headers=(), ca=None, source="127.0.0.1"):
    """Returns status and text. With `ca`, over HTTPS."""
    where = dict(host=urllib.parse.urlsplit(url).netloc, timeout=90, source_address=(source, 0))
    link = (http.client.HTTPSConnection(**where, context=ssl.create_default_context(cafile=ca)) if ca
            else http.client.HTTPConnection(**where))
    link.request("GET" if body is None else "POST", f"/api/{route}",
                 None if body is None else json.dumps(body),
                 {"Content-Type": "application/json", **dict(headers)})
    with link.getresponse() as answer:
        return answer.status, answer.getheader("Location") or answer.read().decode()


def log_in(cluster, identity, url):
    code = {"token": cluster.as_identity(identity, "console", "login").stdout.strip()}
    status, text = web(url, "login", code)
    require(status == 200, text)
    require(web(url, "login", code)[0] == 401, "a code worked twice")
    return {"Cairn-Session": json.loads(text)["session"]}


def changes(cluster):
    events = map(json.loads, cluster.cairn("events", "--json").splitlines())
    return [(e["kind"], e["operator"]) for e in events if e["operator"]]


def await_standby(cluster):
    cluster.cairn("master", "verify")


def start(cluster):
    cluster.cairn("up", "--no-mount", "--masters", "2")
    cluster.cairn("volume", "create", PRIVATE, "--quota", "1G")
    cluster.cairn("policy", "set", f"/{PRIVATE}", "replicas=5")  # a finding that names the volume
    w.admins = {level: cluster.join(name, "admin", "--level", name)
                for level, name in ((VIEW, "view"), (OPERATE, "operate"), (OWN, "own"))}
    w.members = [cluster.join("tenant", "host", "--volume", PRIVATE), cluster.join("server", "chunkserver"),
                 cluster.join("reader", "user", "--uid", "1600", "--gid", "1600", "--read-only")]
    w.revoked = cluster.join("revoked", "admin")
    cluster.cairn("identity", "revoke", "revoked")
    w.elsewhere = Cluster(cluster.scratch / "elsewhere", cluster.binaries)
    w.certificate, w.key = cluster.scratch / "console.pem", cluster.scratch / "console.key"
    run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=console", "-addext",
        "subjectAltName=IP:127.0.0.1", "-out", w.certificate, "-keyout", w.key)
    w.elsewhere.cairn("up", "--no-mount", "--chunkservers", "1", f"--master-flag=--console-key={w.key}",
                      f"--master-flag=--console-cert={w.certificate}")
    w.outsiders = ["plaintext", "no certificate", w.revoked, w.elsewhere.join("foreign", "admin")]
    w.masters = sorted(cluster.json("master", "list")["masters"], key=lambda master: master["role"])
    require([master["role"] for master in w.masters] == ["leader", "standby"], f"{w.masters}")
    w.token_file = cluster.directory / "data" / w.masters[0]["name"] / "admin-token"
    w.token = w.token_file.read_text().strip()
    w.bearer = {"Authorization": f"Bearer {w.token}"}
    w.backup = cluster.scratch / "backup"
    await_standby(cluster)


def every_method_and_route_has_a_row(_):
    missing = {row for row, _, _ in grpc_cases()} ^ GRPC_NEEDS.keys()
    routes = re.findall(r'\{"(\w+)",\s+"/api/([^"]+)"', (ROOT / "master/console/api.cc").read_text())
    missing |= set(routes) ^ {("GET" if body is None else "POST", route.partition("?")[0])
                              for _, route, body in HTTP_ROWS}
    require(not missing, f"only in the product, or only in this test: {missing}")


def check_calls(link, level, metadata, who):
    for row, method, request in grpc_cases():
        need = GRPC_NEEDS[row]
        if level < need:
            answer = link.call(method, request, metadata)
            right = answer.code in (PERMISSION_DENIED, UNAUTHENTICATED) and not answer.body
            right = right and re.search("identity|certificate|token", answer.message)
        else:
            answer = link.call(method, request, {**metadata, "cairn-query-only": "1"})
            right = answer.code == (ABORTED if need > VIEW or row == "ConsoleLogin" else OK)
        if row == "Status" or level < VIEW:
            right = right and (PRIVATE in str(answer)) == (level >= VIEW)
        require(right, f"{who}, {row}: {answer}")


def calls_need_their_level(cluster):
    before = changes(cluster)
    token = {"cairn-admin-token": w.token}
    root = pb.AdminCaller(role=pb.ROLE_ADMIN, id=1 << 48, encrypted=True, console=True).SerializeToString()
    claim = {"cairn-caller-bin": base64.b64encode(root).decode(), "cairn-console": ""}
    callers = [*((OUTSIDER, one, {}) for one in w.outsiders), *((MEMBER, one, {}) for one in w.members),
               *((level, one, {}) for level, one in w.admins.items()),
               (OWN, "no certificate", token), (OUTSIDER, "plaintext", token), (OUTSIDER, w.revoked, token),
               (OUTSIDER, "no certificate", {"cairn-admin-token": "0" * 64}),
               (OUTSIDER, "plaintext", claim), (MEMBER, w.members[1], claim)]
    for master in w.masters:
        for level, identity, metadata in callers:
            with GrpcLink(master["address"], identity) as link:
                check_calls(link, level, metadata, (master["role"], identity, *metadata))
    require(changes(cluster) == before and not w.backup.exists(), "a refused call changed something")


def routes_need_their_level(cluster):
    before = changes(cluster)
    for url in (master["console_url"] for master in w.masters):
        visitors = [(OUTSIDER, {}), (OUTSIDER, {"Authorization": "Bearer " + "0" * 64}), (OWN, w.bearer),
                    *((level, log_in(cluster, one, url)) for level, one in w.admins.items())]
        for level, headers in visitors:
            for need, route, body in HTTP_ROWS:
                status, text = web(url, route, body, headers)
                wanted = (200, 400, 404, 409) if level >= need else (401,) if level == OUTSIDER else (403,)
                require(status in wanted and (level >= VIEW or PRIVATE not in text),
                        f"level {level} at {url}, {route}: {status} {text}")
    require(changes(cluster) == before, "a refused request changed something")


def events_name_who_was_authenticated(cluster):
    request = pb.LogLevelRequest(level="info", master=True, operator="own")
    for master in w.masters:
        with GrpcLink(master["address"], w.admins[OPERATE]) as link:
            link.call("AdminService/LogLevel", request)
        url = master["console_url"]
        for login in (log_in(cluster, w.admins[OWN], url), w.bearer):
            web(url, "rebalance", {"action": "REBALANCE_SET", "operator": "view"}, login)
        actors = [actor for _, actor in changes(cluster)[-3:]]
        require(actors == ["operate (own)", "own (console)", "the admin token (console)"], f"{actors}")
    cluster.cairn("--identity", w.admins[OWN], "master", "backup", w.backup)
    require(wait_until(lambda: ("backup.written", "own") in changes(cluster)), "no event of the backup")


def a_named_identity_is_raised_only_by_a_named_token(cluster):
    pause = ("--identity", str(w.admins[VIEW]), "rebalance", "pause")
    cluster.require_refusal("needs the level operate", *pause)
    cluster.require_refusal("identity view", *pause[:2], "policy", "set", "/", "trash=2d")
    cluster.cairn(*pause, "--admin-token-file", w.token_file)
    require(changes(cluster)[-1][1] == "view with the admin token (root)", f"{changes(cluster)}")


def an_ordinary_user_can_monitor(cluster):
    for command in (["status"], ["status", "--json"], ["status", "--check"], ["master", "list"]):
        user, root = cluster.as_user(1600, *command), cluster.as_user(0, *command)
        require(user.returncode == root.returncode and user.stdout and PRIVATE not in user.stdout, f"{user}")


def revocation_ends_connections_and_logins(cluster):
    identity = w.admins[OPERATE]
    held = [(GrpcLink(m["address"], identity), m["console_url"], log_in(cluster, identity, m["console_url"]))
            for m in w.masters]

    def answers():
        return {(link.call("AdminService/Events", pb.EventsRequest()).code,
                 web(url, "events", None, login)[0]) for link, url, login in held}

    require(answers() == {(OK, 200)}, f"{answers()}")
    cluster.cairn("identity", "revoke", "operate")
    await_standby(cluster)
    require(answers() == {(PERMISSION_DENIED, 401)}, f"{answers()}")


def other_machines_need_https(cluster):
    run("ip", "address", "add", f"{OTHER_MACHINE}/32", "dev", "lo")
    with_own_certificate = (w.elsewhere.directory / "run/console-url").read_text().strip()
    for url, ca in ((w.masters[1]["console_url"], w.admins[OWN] / "ca.pem"),
                    (with_own_certificate, w.certificate)):
        plain = web(url, "status?x=1", source=OTHER_MACHINE)
        require(plain == (307, url.replace("http:", "https:") + "api/status?x=1"), f"{plain}")
        require(web(url, "status", ca=ca, source=OTHER_MACHINE)[0] == 200, f"no HTTPS at {url}")
    data = cluster.scratch / "unused"
    for key in ([], ["--console-key", w.admins[OWN] / "key.pem"], ["--console-key", data]):
        result = attempt(cluster.binaries / "cairn-master", "--data", data, "--console-cert", w.certificate,
                         *key)
        require(result.returncode == 2 and "--console-key" in result.stderr and not data.exists(),
                f"{result}")


def a_restore_at_the_console_reaches_mounts(cluster):
    cluster.cairn("policy", "set", "/", "trash=1d")
    mount, url = cluster.mount("mount"), w.masters[1]["console_url"]
    for name in ("wanted", "replaced"):
        (mount / name).write_text(name)
        (mount / name).unlink()
    (mount / "replaced").touch()
    require(not (mount / "wanted").exists(), "not deleted")  # the mount caches this answer
    entries = {e["path"]: e["inode"] for e in json.loads(web(url, "trash", None, w.bearer)[1])["entries"]}
    for limit in ("--bytes", "--inodes"):
        cluster.cairn("quota", "set", "/", limit, "1")
        answer = web(url, "trash", {"action": "TRASH_RESTORE", "inode": entries["/wanted"]}, w.bearer)
        require(answer[0] == 409 and "no room in the quota" in str(answer[1]), f"{limit}: {answer}")
        cluster.cairn("quota", "remove", "/")
    for action, path, status in (("RESTORE", "/wanted", 200), ("PURGE", "/wanted", 404),
                                 ("RESTORE", "/replaced", 409), ("PURGE", "/replaced", 200)):
        answer = web(url, "trash", {"action": f"TRASH_{action}", "inode": entries[path]}, w.bearer)
        require(answer[0] == status, f"{action} {path}: {answer}")
    require((mount / "wanted").read_text() == "wanted", "the restored file differs")
    require(cluster.json("status")["trash_files"] == "0", "the trash is not empty")
    require([kind for kind, _ in changes(cluster)].count("trash.restored") == 1, f"{changes(cluster)}")


if __name__ == "__main__":
    main(start, every_method_and_route_has_a_row, calls_need_their_level, routes_need_their_level,
         events_name_who_was_authenticated, a_named_identity_is_raised_only_by_a_named_token,
         an_ordinary_user_can_monitor, revocation_ends_connections_and_logins, other_machines_need_https,
         a_restore_at_the_console_reaches_mounts)
