#!/usr/bin/env python3
"""Joining, finding and renewing identities, with the mistakes that people make."""

import glob
import json
import os
import shutil
import socket
import subprocess
import textwrap
import time
from pathlib import Path
from unittest import mock

from harness import Cluster, as_uid, attempt, main, require, run, wait_until

SERVICE_UID = 1700


def cairn(cluster, *arguments, uid=0):
    """Names no cluster."""
    return attempt(*as_uid(uid), cluster.binaries / "cairn", *arguments)


def works(result):
    require(result.returncode == 0, str(result))
    return result.stdout


def fails(result, code, reason):
    require(result.returncode == code and reason in result.stderr, f"expected {code}, '{reason}': {result}")


def shown(cluster, directory):
    listed = works(cairn(cluster, "identity", "show", "--json", "--identity", directory))
    return json.loads(listed)["identities"][0]


def start(cluster):
    upper, work = cluster.scratch / "etc", cluster.scratch / "work"
    upper.mkdir()
    work.mkdir()
    run("mount", "-t", "overlay", "-o", f"lowerdir=/etc,upperdir={upper},workdir={work}", "overlay", "/etc")
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/var/lib")
    shutil.rmtree("/etc/cairn", ignore_errors=True)
    Path("/etc/passwd").write_text(f"root:x:0:0::/:\ncairn:x:{SERVICE_UID}:{SERVICE_UID}::/:\n")
    os.chdir(cluster.scratch)
    cluster.cairn("up", "--chunkservers", "1")


def a_pasted_token_works_and_a_damaged_one_changes_nothing(cluster):
    text = cluster.token("host", "--name", "pasted")
    for wrong, reason in ((text[:-9], "copy all of it"), (text[3:], "not a join token"), ("-", "not a join")):
        result = cairn(cluster, "join", wrong, "--identity", "pasted")
        fails(result, 2, reason)
        require(text[20:40] not in result.stderr and not os.path.exists("pasted"), str(result))
    lines = textwrap.wrap(text, 60)
    works(subprocess.run([cluster.binaries / "cairn", "join", "-", "--identity", "pasted"],
                         input=("“" + "\r\n> ".join(lines) + "”\r\n").encode("utf-16"), capture_output=True))
    first = shown(cluster, "pasted")
    works(cairn(cluster, "join", *lines, "--identity", "pasted/"))
    require(shown(cluster, "pasted")["id"] == first["id"], "a repeated join made another identity")
    fails(cairn(cluster, "join", text, "--identity", "second/use"), 1, "token")
    require(not os.path.exists("second"), "a refused join left files")


def a_wrong_directory_does_not_use_up_the_token(cluster):
    text = cluster.token("chunkserver", "--name", "misplaced")
    os.mkdir("public")
    os.chmod("public", 0o777)
    fails(cairn(cluster, "join", text, "--identity", "pasted"), 1, "another cluster, role")
    fails(cairn(cluster, "join", text, "--identity", "public"), 1, "another user can write")
    fails(cairn(cluster, "join", text, "--identity", "denied", uid=1600), 1, "Permission denied")
    works(cairn(cluster, "join", text, "--identity", "misplaced"))
    fails(cairn(cluster, "ls", "/", "--identity", "misplaced"), 1, "has the role chunkserver")
    fails(cluster.as_identity("public", "ls", "/"), 1, "there is no identity in")
    fails(cairn(cluster, "ls", "/", "--identity", "pasted", uid=1600), 1, "another user's")


def a_join_that_failed_after_the_answer_can_be_repeated(cluster):
    command = ("join", cluster.token("host", "--name", "halfway"), "--identity", "halfway")
    os.makedirs("halfway/certificate.pem")
    fails(cairn(cluster, *command), 1, "certificate.pem")
    require("halfway" in cluster.cairn("identity", "list"), "the master was not asked")
    os.rmdir("halfway/certificate.pem")
    works(cairn(cluster, *command))
    works(cairn(cluster, "ls", "/", "--identity", "halfway"))


def only_the_right_master_hears_the_token(cluster):
    other = Cluster(cluster.scratch / "other", cluster.binaries)
    other.cairn("up", "--chunkservers", "1")
    command = ("join", cluster.token("host", "--name", "careful"), "--identity", "careful", "--master")
    fails(cairn(cluster, *command, other.masters()), 4, "no master of the token's cluster")
    other.freeze("master")
    works(cairn(cluster, *command, f"{other.masters()},{cluster.masters()}"))
    works(cairn(cluster, "ls", "/", "--master", f"{other.masters()},{cluster.masters()}"))
    other.thaw("master")
    fails(other.as_identity("careful", "ls", "/"), 4, "careful")

    for each in (cluster, other):
        works(cairn(cluster, "join", each.token("host", "--name", "usual")))
    fails(cairn(cluster, "status"), 2, "several clusters")
    other.cairn("down")
    shutil.rmtree("/etc/cairn")


def a_joined_machine_needs_no_options(cluster):
    works(cairn(cluster, "join", cluster.token("host", "--name", "workstation")))
    works(cairn(cluster, "mkdir", "/joined"))
    works(cairn(cluster, "token", "list"))  # root is still the local administrator
    os.mkdir("mnt")
    by_name = cluster.masters().replace("127.0.0.1", "localhost")
    for name, options in (("workstation", "defaults"), ("pasted", "identity=pasted")):
        run("env", "-u", "HOME", cluster.binaries / "cairn-mount", by_name, "mnt", "-o", options,
            "--log-file", cluster.directory / "log" / name)
        Path("mnt/joined/file").write_text(name)
        status = cluster.cairn("mount", "status", "mnt")
        require(f"identity {name} (role host), security enforced" in status, status)
        cluster.cairn("umount", "mnt")


def a_valid_identity_is_not_replaced(cluster):
    directory = cluster.join("first", "host")
    command = ("join", cluster.token("host", "--name", "next"), "--identity", directory)
    fails(cairn(cluster, *command), 1, "valid identity first")
    run(cluster.binaries / "cairn-mount", cluster.masters(), "mnt", "-o", f"identity={directory}",
        "--log-file", cluster.directory / "log" / "first")
    shutil.rmtree(directory)
    works(cairn(cluster, *command))
    for attempt_number in range(2):  # the first reconnection makes the mount read the directory again
        cluster.kill("master")
        cluster.cairn("up")
        os.mkdir(f"mnt/joined/{attempt_number}")
    require("identity first " in cluster.cairn("mount", "status", "mnt"), "the mount changed its identity")
    cluster.cairn("umount", "mnt")
    run("chmod", "-R", "o+rX", directory)
    fails(cluster.as_identity(directory, "ls", "/"), 0, "mode 600")


def an_identity_of_a_former_authority_is_named(first):
    cluster = Cluster(first.scratch / "renewed", first.binaries)
    cluster.cairn("up", "--chunkservers", "1")
    joined = json.loads(works(cairn(cluster, "join", "--json", cluster.token("host", "--name", "stale"))))
    cluster.cairn("down")
    run(cluster.binaries / "cairn-master", "--data", cluster.directory / "data/master", "--new-authority")
    cluster.require_refusal(joined["directory"], "up")
    works(cairn(cluster, "join", cluster.token("host", "--name", "fresh")))
    cluster.cairn("up")
    address = cluster.masters()
    cluster.cairn("down")
    for other in set(glob.glob("/etc/cairn/identities/*")) - {joined["directory"]}:
        shutil.rmtree(other)
    log = cluster.directory / "log" / "successor"
    run(cluster.binaries / "cairn-master", "--data", "/var/lib/successor/data", "--listen", address,
        "--background", "--log-file", log, "--secure")
    by_name = address.replace("127.0.0.1", "localhost")
    text = works(cairn(cluster, "token", "create", "--role", "host", "--master", by_name))
    works(cairn(cluster, "join", text))
    works(cairn(cluster, "ls", "/"))  # of two clusters at one address, the present one


def an_identity_means_tls_or_nothing(cluster):
    directory, = Path("/etc/cairn/identities").iterdir()
    details = json.loads((directory / "identity.json").read_text())
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        details["masters"] = [f"127.0.0.1:{listener.getsockname()[1]}"]
        (directory / "identity.json").write_text(json.dumps(details))
        client = subprocess.Popen([cluster.binaries / "cairn", "ls", "/"], stderr=subprocess.DEVNULL)
        for _ in range(4):
            with listener.accept()[0] as connection:
                require(connection.recv(1) == b"\x16", "the client tried plaintext")
        client.kill()
    (directory / "key.pem").write_text("")
    fails(cairn(cluster, "ls", "/", "--master", cluster.masters()), 1, "run `cairn join` again")
    shutil.rmtree("/etc/cairn")


def root_joins_for_the_packaged_user(cluster):
    previous = os.umask(0o077)
    for role in ("chunkserver", "master"):
        works(cairn(cluster, "join", cluster.token(role, "--name", f"packaged-{role}")))
    os.umask(previous)
    key, = glob.glob("/etc/cairn/identities/*/key.pem")
    for path in (key, "/var/lib/cairn/cluster-key"):
        works(attempt(*as_uid(SERVICE_UID), "cat", path))
        fails(attempt(*as_uid(1600), "cat", path), 1, "Permission denied")
    server = subprocess.Popen([*as_uid(SERVICE_UID), cluster.binaries / "cairn-chunkserver", "--data",
                               "/var/lib/cairn/disk", "--listen", "127.0.0.1:0", "--log-level", "error"])
    require(wait_until(lambda: len(cluster.json("status")["servers"]) == 2, 30), "it did not register")
    revoke = ("identity", "revoke", "packaged-chunkserver", "--master", cluster.masters())
    fails(cairn(cluster, *revoke), 0, "cs2")
    server.terminate()


def an_identity_renews_long_after_its_expiry(cluster):
    cluster.kill("master")
    past = {"LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketime.so.1")[0], "FAKETIME": "-200d",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}
    with mock.patch.dict(os.environ, past):
        cluster.cairn("up")
    old, fixed, revoked, behind = (cluster.join(name, "admin") for name in ("old", "fixed", "gone", "behind"))
    cluster.cairn("identity", "revoke", "gone")
    cluster.kill("master")
    cluster.cairn("up")

    def expired(directory):
        return shown(cluster, directory)["expires_unix_seconds"] < time.time() - 100 * 86_400

    run("chown", "-R", "1600", old)
    run("mount", "--bind", "-o", "ro", fixed, fixed)
    for directory in (old, fixed):
        require(expired(directory), "the certificate is not old")
        works(cluster.as_identity(directory, "token", "list"))
        require(works(cluster.as_identity(directory, "cat", "/joined/file")) == "pasted", "other content")
    require(not expired(old) and expired(fixed), "only the writable directory should have changed")
    works(cairn(cluster, "ls", "/", "--identity", old, uid=1600))
    fails(cluster.as_identity(revoked, "ls", "/"), 1, "revoked")
    with mock.patch.dict(os.environ, past):  # by its own clock, nothing is due
        works(cluster.as_identity(behind, "ls", "/"))


if __name__ == "__main__":
    main(start, a_pasted_token_works_and_a_damaged_one_changes_nothing,
         a_wrong_directory_does_not_use_up_the_token, a_join_that_failed_after_the_answer_can_be_repeated,
         only_the_right_master_hears_the_token, a_joined_machine_needs_no_options,
         an_identity_means_tls_or_nothing, an_identity_renews_long_after_its_expiry,
         a_valid_identity_is_not_replaced, root_joins_for_the_packaged_user,
         an_identity_of_a_former_authority_is_named)
