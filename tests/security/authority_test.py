#!/usr/bin/env python3
"""Tokens, identities and the cluster key on a single master, through crashes and restores."""

import base64
import json
import os
import shutil
import socket
import ssl
import time

from harness import attempt, main, require, require_failure, run, wait_until


def join(cluster, token, name):
    return attempt(cluster.binaries / "cairn", "join", token, "--identity",
                   cluster.scratch / f"identity-{name}")


def identities(cluster):
    return {each["name"]: each for each in cluster.json("identity", "list")["identities"]}


def read_as(cluster, name):
    return cluster.as_identity(cluster.scratch / f"identity-{name}", "cat", "/file")


def master(cluster, data, *options):
    return attempt(cluster.binaries / "cairn-master", "--data", data, "--listen", "127.0.0.1:0", *options)


def serve(cluster, data, *options):
    """Starts a master of another cluster, and returns a function that runs commands there."""
    address = data.with_suffix(".address")
    run(cluster.binaries / "cairn-master", "--data", data, "--listen", "0.0.0.0:0", "--background",
        "--address-file", address, "--log-file", data.with_suffix(".log"), *options)
    port = address.read_text().strip().split(":")[1]
    return lambda *words: attempt(cluster.binaries / "cairn", "--master", f"127.0.0.1:{port}",
                                  "--admin-token-file", data / "admin-token", *words)


def a_new_cluster_is_enforced(cluster):
    cluster.cairn("up", "--chunkservers", "1")
    require(cluster.json("status")["security"] == "enforced", "the cluster is not enforced")
    (cluster.scratch / "file").write_text("content")
    cluster.cairn("cp", cluster.scratch / "file", "cairn:/file")


def bad_requests_make_no_token(cluster):
    for reason, options in {
        "--role is": "root", "needs --uid": "user", "numeric": "user --uid alice",
        "only for --role user": "host --uid 5", "only for --role admin": "host --level view",
        "only for --role host": "admin --read-only", "view, operate or own": "admin --level all",
        "nowhere": "host --volume nowhere", "either": "host --volume / --all-volumes",
        "twice": "host --volume / --volume /:ro", "--expires": "host --expires 0",
        "365": "host --expires 99w",
        "--uses": "host --uses 0", "--name": "host --name local:0", "--address": "host --address 0.0.0.0",
    }.items():
        cluster.require_refusal(reason, "token", "create", "--role", *options.split())
    cluster.require_refusal("needs a value", "token", "create", "--role", "admin", "--level", "")
    require(cluster.json("token", "list")["tokens"] == [], "a refused request made a token")


def tokens_run_out(cluster):
    brief = cluster.token("host", "--expires", "1s")
    expired = time.time() + 1
    twice = cluster.token("host", "--name", "web", "--uses", "2")
    for name in ("web", "web-2"):
        require(f"as {name} " in join(cluster, twice, name).stdout, f"{name} did not join")
    require_failure(join(cluster, twice, "third"), "used already")
    withdrawn = cluster.token("host", "--name", "withdrawn")
    cluster.cairn("token", "revoke", "withdrawn")
    require_failure(join(cluster, withdrawn, "withdrawn"), "revoked")
    leaked = cluster.token("host")
    cluster.cairn("token", "revoke", leaked)
    require_failure(join(cluster, leaked, "leaked"), "revoked")
    wait_until(lambda: time.time() > expired)
    require_failure(join(cluster, brief, "late"), "expired")
    cluster.require_refusal("exists", "token", "create", "--role", "host", "--name", "web")
    require(set(identities(cluster)) == {"web", "web-2"}, "a refused join made an identity")
    require(cluster.json("token", "list")["tokens"] == [], "spent tokens are listed")


def a_host_name_does_not_take_a_reserved_name(cluster):
    run("hostname", "db")  # in this test's namespace
    reserved = cluster.token("host", "--name", "db")
    require("as host " in join(cluster, cluster.token("host"), "other").stdout, "it took the name")
    require("as db " in join(cluster, reserved, "db").stdout, "the name was not kept")


def no_secret_is_stored_or_logged(cluster):
    made = cluster.json("token", "create", "--role", "admin")
    require("loopback" in made["warnings"][0], f"no warning: {made}")
    digits = made["token"].removeprefix("cairn1-").upper()
    message = base64.b32decode(digits + "=" * (-len(digits) % 8))
    require(message[34:36] == b"\x12\x14", "the secret does not follow the fingerprint")
    files = [*cluster.directory.glob("data/master/meta/*"), *cluster.directory.glob("log/*")]
    stored = b"".join(path.read_bytes() for path in files)
    require(b"BEGIN CERTIFICATE" in stored, "the search does not see the metadata")
    key = (cluster.directory / "data/cluster-key").read_bytes().strip()
    for secret in (message[36:56], made["token"].encode(), key, b"PRIVATE KEY"):
        require(secret not in stored, f"{secret} is stored")


def local_users_can_be_revoked_and_let_back(cluster):
    cluster.cairn("identity", "revoke", "local:1600")
    require_failure(cluster.as_user(1600, "cat", "/file"), "revoked")
    cluster.cairn("volume", "grant", "/", "local:1600", "--read-only")
    require(cluster.as_user(1600, "cat", "/file").stdout == "content", "the grant did not work")
    cluster.require_refusal("every right", "identity", "revoke", "local:0")
    cluster.require_refusal("no identity", "identity", "revoke", f"local:{2**32 + 1600}")


def a_revocation_survives_a_crash(cluster):
    cluster.cairn("master", "backup", cluster.scratch / "backup")
    cluster.join("later", "host")
    cluster.cairn("identity", "revoke", "web")
    cluster.kill("master")
    cluster.cairn("up")
    require_failure(read_as(cluster, "web"), "revoked")
    require(read_as(cluster, "later").stdout == "content", "a join was lost")


def a_wiped_store_does_not_open_the_cluster(cluster):
    cluster.cairn("down")
    shutil.rmtree(cluster.directory / "data/master")
    cairn = cluster.command()
    attempt(*cairn, "up")  # its chunkserver is refused
    require(cluster.json("security", "status")["mode"] == "enforced", "the new cluster is open")
    require(wait_until(lambda: "restore a backup" in attempt(*cairn, "status").stdout), "no advice")
    cluster.cairn("down")


def a_restore_says_that_it_undoes_revocations(cluster):
    restored = cluster.attempt("master", "restore", cluster.scratch / "backup")
    require("valid again" in restored.stdout + restored.stderr, f"no warning: {restored}")
    cluster.cairn("up")
    require(read_as(cluster, "web").stdout == "content", "the restored identity does not work")
    cluster.join("successor", "host")
    require_failure(read_as(cluster, "later"), "unknown")


def a_lost_key_costs_no_file(cluster):
    data, key = cluster.directory / "data/master", cluster.directory / "data/cluster-key"
    token = (data / "admin-token").read_text()
    require(master(cluster, data, "--new-authority").returncode > 0, "it ran beside the master")
    require(not (data / "cluster-key").exists(), "the refused command made a key")
    key.write_text("0" * 64)
    require("does not fit" in cluster.as_user(0, "status").stdout, "the status hides a wrong key")
    key.unlink()
    require("no cluster key" in cluster.as_user(0, "status").stdout, "the status hides a lost key")
    backup = cluster.as_user(0, "master", "backup", cluster.scratch / "keyless")
    require("bring it back" in backup.stderr, str(backup))
    run(cluster.binaries / "cairn", "join", cluster.cairn("token", "create", "--role", "master"),
        "--identity", key.parent)
    require("cluster key" not in cluster.as_user(0, "status").stdout, "the warning stays")
    cluster.cairn("down")
    key.chmod(0o644)
    require_failure(master(cluster, data), "have mode 600")
    key.chmod(0o600)
    key.write_text("0" * 64)
    require_failure(master(cluster, data), "does not fit")
    os.chown(key, 1600, 1600)
    require_failure(master(cluster, data, "--background", "--log-file", cluster.scratch / "log"),
                    f"{key} is ignored")
    key.unlink()
    require_failure(master(cluster, data, "--secure"), "no cluster key")
    require("web-2 (host)" in master(cluster, data, "--new-authority").stdout, "it names no machine")
    require((data / "admin-token").read_text() != token, "the admin token stayed")
    cluster.cairn("up")
    require_failure(read_as(cluster, "web"), "authority")
    cluster.join("web", "host")
    require(read_as(cluster, "web").stdout == "content", "the file is lost")
    cluster.cairn("master", "backup", cluster.scratch / "second")
    cluster.cairn("down")
    cluster.cairn("master", "restore", cluster.scratch / "second")
    require((data / "cluster-key").exists(), "the restore moved the new key aside")


def a_failed_first_start_does_not_leave_an_open_cluster(cluster):
    data = cluster.scratch / "failed"
    require_failure(master(cluster, data, "--secure", "--cluster-key-file", data / "no/key"), "no/key")
    planted = cluster.scratch / "cluster-key"
    planted.touch(0o600)
    planted.write_text("0" * 64)
    os.chown(planted, 1600, 1600)
    require("enforced" in serve(cluster, data, "--secure")("security", "status").stdout, "it is open")
    require((data / "cluster-key").exists(), "it adopted another user's key")


def an_open_backup_can_be_secured_before_it_serves(cluster):
    cairn = serve(cluster, cluster.scratch / "open")
    require("Security: open" in cairn("status").stdout, "the status does not say so")
    require_failure(cairn("security", "enforce"), "security enable")
    backup, data = cluster.scratch / "open-backup", cluster.scratch / "secured"
    cairn("master", "backup", backup)
    require("OPEN" in master(cluster, data, "--secure", "--restore", backup).stderr, "no warning")
    require_failure(master(cluster, data, "--new-authority"), "is open")
    master(cluster, data, "--new-authority", "--secure")
    require("enforced" in serve(cluster, data)("security", "status").stdout, "it is open")


def the_status_warns_of_a_restored_open_backup(cluster):
    data = cluster.scratch / "reopened"
    master(cluster, data, "--secure", "--restore", cluster.scratch / "open-backup")
    cairn = serve(cluster, data, "--secure")
    require("OPEN" in cairn("status").stdout, "no warning")
    cairn("master", "changes", "--dismiss")
    require("OPEN" not in cairn("status").stdout, "the warning cannot be dismissed")


def an_operators_intermediate_signs(cluster):
    os.chdir(cluster.scratch)
    for name, signer in (("root", ""), ("ca", "-CA root.pem -CAkey root.key")):
        run(*f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -keyout {name}.key "
            f"-out {name}.pem {signer}".split())
    data = cluster.scratch / "own"
    require_failure(master(cluster, data, "--ca-cert", "ca.pem", "--ca-key", "root.key"), "does not belong")
    (cluster.scratch / "both.pem").write_text(run("cat", "ca.pem", "ca.key"))
    require_failure(master(cluster, data, "--ca-cert", "both.pem", "--ca-key", "both.pem"), "two files")
    for command in ("link add near type veth", "address add 192.0.2.1/24 dev near", "link set near up"):
        run("ip", *command.split())
    cairn = serve(cluster, data, "--secure", "--ca-cert", "ca.pem", "--ca-key", "ca.key")
    require(cairn("security", "status", "--certificate").stdout == run("cat", "ca.pem"), "another CA")
    made = json.loads(cairn("token", "create", "--role", "host", "--json").stdout)
    require("at 192.0.2.1:" in join(cluster, made["token"], "own").stdout, f"a wrong address: {made}")
    run("openssl", "verify", "-CAfile", "root.pem", "-untrusted", "ca.pem", "identity-own/certificate.pem")
    own = ("--secure", "--ca-cert", "ca.pem", "--ca-key", "ca.key")
    require("days left" in master(cluster, data, *own, "--check-config").stderr, "no warning of the expiry")
    serve(cluster, cluster.scratch / "named", *own, "--advertise", "m1.example:9400", "--console-remote",
          "--console", "0.0.0.0:9480")
    browser = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    browser.load_verify_locations("root.pem")
    with browser.wrap_socket(socket.create_connection(("127.0.0.1", 9480)),
                             server_hostname="m1.example") as link:
        link.sendall(b"GET / HTTP/1.1\r\nHost: m1.example:9480\r\n\r\n")
        require(b" 200 " in link.makefile("rb").readline(), "the console refuses the advertised name")


if __name__ == "__main__":
    main(a_new_cluster_is_enforced, bad_requests_make_no_token, tokens_run_out,
         a_host_name_does_not_take_a_reserved_name, no_secret_is_stored_or_logged,
         local_users_can_be_revoked_and_let_back, a_revocation_survives_a_crash,
         a_wiped_store_does_not_open_the_cluster, a_restore_says_that_it_undoes_revocations,
         a_lost_key_costs_no_file, a_failed_first_start_does_not_leave_an_open_cluster,
         an_open_backup_can_be_secured_before_it_serves, the_status_warns_of_a_restored_open_backup,
         an_operators_intermediate_signs)
