#!/usr/bin/python3
"""An open cluster is secured under load, and its peers never go back to plaintext by themselves."""

import contextlib
import ctypes
import os
import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from harness import as_uid, attempt, main, require, run, wait_until
from harness.data_wire import DataLink
from harness.load import ThreadLoad

CLONE_NEWNET = 0x40000000
FAR = "10.79.0.2:9400"
AS_OTHER_USER = as_uid(1600)
world = SimpleNamespace()


def endpoint(address):
    host, port = address.split(":")
    return host, int(port)


def forward_from_afar(master):
    """At FAR the master seems to be on another machine, although its local socket is within reach."""
    def listen():
        require(ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0, "no network namespace")
        run("ip", "link", "add", "far", "up", "type", "veth", "peer", "near", "netns", str(os.getpid()))
        run("ip", "address", "add", "10.79.0.2/24", "dev", "far")
        return socket.create_server(endpoint(FAR))

    def copy(source, sink):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_WR)

    def serve():
        while True:
            with contextlib.suppress(OSError):
                ends = listener.accept()[0], socket.create_connection(endpoint(master))
                for direction in (ends, ends[::-1]):
                    threading.Thread(target=copy, args=direction, daemon=True).start()

    with ThreadPoolExecutor(1) as thread:
        listener = thread.submit(listen).result()
    run("ip", "address", "add", "10.79.0.1/24", "dev", "near")
    run("ip", "link", "set", "near", "up")
    threading.Thread(target=serve, daemon=True).start()


def load_goes_on():
    for load in world.loads:
        load.require_progress()


def status_of(cluster, mount):
    return attempt(cluster.binaries / "cairn", "mount", "status", mount).stdout


def await_status(cluster, mount, text):
    require(wait_until(lambda: text in status_of(cluster, mount), 30), status_of(cluster, mount))


def start_server(cluster, name, master):
    return subprocess.Popen([cluster.binaries / "cairn-chunkserver", "--master", master, "--data",
                             cluster.directory / "data" / name, "--listen", "127.0.0.1:9555",
                             "--log-file", cluster.directory / "log" / f"{name}.log"])


def await_log(cluster, name, text):
    require(wait_until(lambda: text in cluster.log(name), 30), f"{name} does not say '{text}'")


def join(cluster, role, name):
    token = cluster.cairn("token", "create", "--role", role, "--name", name)
    run(cluster.binaries / "cairn", "join", token, "--master", FAR, "--identity",
        cluster.scratch / "afar/cairn/identities" / role)


def sessions(cluster):
    return sorted(s["session"] for s in cluster.json("session", "list") if "mount" in str(s))


def an_open_cluster_is_under_load(cluster):
    cluster.cairn("up", "--open", "--chunkservers", "2")
    forward_from_afar(cluster.masters())
    world.near, world.far = cluster.mount("near"), cluster.scratch / "far"
    world.far.mkdir()
    os.environ["XDG_CONFIG_HOME"] = str(cluster.scratch / "afar")
    world.server = start_server(cluster, "cs3", FAR)
    run(cluster.binaries / "cairn-mount", FAR, world.far, "--log-file", cluster.directory / "log/far")
    del os.environ["XDG_CONFIG_HOME"]
    require(wait_until(lambda: len(cluster.json("status")["servers"]) == 3), "cs3 did not register")
    cluster.cairn("policy", "set", "/", "--replicas", "3", "--write-quorum", "3")
    world.sessions = sessions(cluster)
    world.loads = [ThreadLoad(name, lambda turn: os.urandom(1 << turn % 20), files=5) for name in "ab"]
    world.loads[0].start(world.near, world.far)
    world.loads[1].start(world.far, world.near)
    load_goes_on()


def only_local_peers_move_to_tls_by_themselves(cluster):
    cluster.cairn("security", "enable")
    await_status(cluster, world.near, "identity local:0")
    load_goes_on()
    await_status(cluster, world.far, "no identity")
    cluster.require_refusal("cs3", "security", "enforce")


def running_peers_notice_their_join(cluster):
    join(cluster, "host", "laptop")
    join(cluster, "chunkserver", "shelf")
    enforce = cluster.command("security", "enforce")
    require(wait_until(lambda: attempt(*enforce).returncode == 0, 30), cluster.cairn("security", "status"))
    await_status(cluster, world.far, "identity laptop (role host), security enforced")
    load_goes_on()


def no_program_sees_an_error(cluster):
    for command, mode in (("relax", "switching"), ("enforce", "enforced")):
        cluster.cairn("security", command)
        await_status(cluster, world.far, f"security {mode}")
        load_goes_on()
    for load in world.loads:
        load.finish()
    require(len(world.sessions) == 2 and sessions(cluster) == world.sessions, "a session was replaced")


def a_revoked_mount_works_again_after_a_new_join(cluster):
    (world.near / "empty").mkdir()  # the revoked session holds no lease here, which others would wait for
    cluster.cairn("identity", "revoke", "laptop")
    await_status(cluster, world.far, "revoked")
    join(cluster, "host", "laptop2")
    await_status(cluster, world.far, ": connected")
    (world.far / "empty/again").write_text("back")
    require((world.near / "empty/again").read_text() == "back", "the write was lost")


def plaintext_greeting():
    with contextlib.suppress(ConnectionRefusedError), DataLink("127.0.0.1:9555", "plaintext") as link:
        return link.greeting.code


def a_restarted_chunkserver_refuses_plaintext_without_a_master(cluster):
    cluster.kill("master", "cs1", "cs2")
    (cluster.directory / "data/cs2/index/SECURITY").unlink()
    for name, expected in (("cs2", "ok"), ("cs1", "access_denied")):
        world.server.kill()
        world.server.wait()
        world.server = start_server(cluster, name, cluster.masters())
        require(wait_until(plaintext_greeting) and plaintext_greeting() == expected,
                f"{name} answers {plaintext_greeting()}")


def peers_refuse_a_replacement_for_their_master(cluster):
    data = cluster.scratch / "replacement"
    run("install", "-d", "-o", "1600", data)
    for name, flags, reason in (("open", [], "security was enforced"), ("secure", ["--secure"], "uid 1600")):
        master = subprocess.Popen([*AS_OTHER_USER, cluster.binaries / "cairn-master", "--data", data / name,
                                   "--listen", cluster.masters(), "--log-level", "error", *flags])
        await_log(cluster, "cs1", reason)
        if flags:
            await_status(cluster, world.near, reason)
        master.kill()
        master.wait()


if __name__ == "__main__":
    main(an_open_cluster_is_under_load, only_local_peers_move_to_tls_by_themselves,
         running_peers_notice_their_join, no_program_sees_an_error,
         a_revoked_mount_works_again_after_a_new_join,
         a_restarted_chunkserver_refuses_plaintext_without_a_master,
         peers_refuse_a_replacement_for_their_master)
