#!/usr/bin/env python3
"""Administrators' commands, the console's API and the metrics, while masters and etcd members fail."""

import concurrent.futures
import ctypes.util
import json
import re
import select
import socket
import socketserver
import subprocess
import sys
import threading
from pathlib import Path

from harness import ROOT, fetch, main, require, run, wait_until

MASTERS = ("master1", "master2", "master3")


def expect(cluster, code, text, *arguments):
    result = cluster.attempt(*arguments)
    require(result.returncode == code and text in result.stdout + result.stderr,
            f"expected exit code {code} and '{text}': {result}")
    return result.stdout


def await_finding(cluster, text):
    require(wait_until(lambda: text in cluster.cairn("status")), f"the status lacks '{text}'")


def http(cluster, master, port, path, body=None, token=None):
    return fetch(f"http://{cluster.address(master, port)}{path}", body, token)


def metrics(cluster, *masters):
    return "".join(map(cluster.metrics, masters))


def start(cluster, *more):
    cluster.cairn("up", "--masters", "3", "--metrics", *more)
    cluster.standbys()
    cluster.wait_healthy()


def a_single_master_lists_itself(cluster):
    cluster.cairn("up", "--open", "--chunkservers", "1", "--policy", "replicas=1,write_quorum=1")
    group = cluster.json("master", "list")
    require([one["role"] for one in group["masters"]] == ["leader"] and "etcd" not in group, str(group))
    expect(cluster, 1, "single master", "master", "handover")
    expect(cluster, 0, "no other master", "master", "verify")


def an_unconfirmed_change_is_not_repeated(cluster):
    address = cluster.address("master")
    token = cluster.admin_token("master").encode()

    class CutAtToken(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(tuple(address.split(":"))) as master:
                while True:
                    source = select.select([master, self.request], [], [])[0][0]
                    data = source.recv(65536)
                    if not data or token in data:
                        return
                    (self.request if source is master else master).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), CutAtToken) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        expect(cluster, 3, "may or may not have been made", "server", "set", "cs1", "--rack", "twice",
               "--master", f"127.0.0.1:{proxy.server_address[1]},{address}",
               "--admin-token-file", cluster.directory / "data/master/admin-token")
        proxy.shutdown()
    require(cluster.json("status")["servers"][0]["rack"] == "", "the change went to the second address")


def every_master_serves_administrators(cluster):
    start(cluster, "--mount", cluster.directory / "mnt")
    (cluster.directory / "mnt/file").write_text("content")
    for master in MASTERS:
        through = ("--master", cluster.address(master))
        roles = sorted(one["role"] for one in cluster.json("master", "list", *through)["masters"])
        require(roles == ["leader", "standby", "standby"], str(roles))
        cluster.cairn("server", "set", "cs1", "--rack", master, *through)
        status = json.loads(http(cluster, master, "console", "/api/status")[1])
        require(status["servers"][0]["rack"] == master, str(status))
    expect(cluster, 0, "The stores are equal", "master", "verify")
    standby = cluster.standbys(1)[0]
    expect(cluster, 0, f"{standby}'s machine", "master", "backup", cluster.directory / "b", "--from", standby)
    for command in (("handover",), ("remove",), ("backup", cluster.directory / "c", "--from")):
        cluster.require_refusal("nobody", "master", *map(str, command), "nobody")
    cluster.require_refusal("stop", "master", "remove", standby)


def the_installed_token_serves_only_listed_masters(cluster):
    # Private overlays: this test has a mount namespace of its own.
    for folder in ("etc", "var/lib"):
        upper, work = cluster.directory / "upper" / folder, cluster.directory / "work" / folder
        (upper / "cairn/master").mkdir(parents=True)
        work.mkdir(parents=True)
        run("mount", "-t", "overlay", "-o", f"lowerdir=/{folder},upperdir={upper},workdir={work}", "none",
            f"/{folder}")
    run("install", "-m", "600", cluster.data("master") / "admin-token", "/var/lib/cairn/master")
    address = cluster.address("master")
    # No interface has 0.0.0.0, so the same master counts as another machine's under that address.
    masters = f"{address},{address.replace('127.0.0.1', '0.0.0.0')}"
    change = ("server", "set", "cs1", "--rack", "listed", "--master", masters)
    cluster.require_refusal("token", *change)
    Path("/etc/cairn/cairn.conf").write_text(f"master = {masters}\n")
    cluster.cairn(*change)


def the_cluster_is_counted_once(cluster):
    require(cluster.json("master", "handover", "master2")["leader"] == "master2", "the named one leads")
    text = metrics(cluster, *MASTERS)
    for series, count in (("leader 1", 1), ("leader 0", 2), ("inodes ", 1), ("server_up{", 3),
                          ("member_ready{", 3), ("etcd_member_up{", 3), ("etcd_quorum 1", 3)):
        require(text.count(f"\ncairn_master_{series}") == count, f"not {count} of {series}:\n{text}")
    for name in ("alerts.yml", "dashboard.json"):
        rules = (ROOT / "scripts/monitoring" / name).read_text()
        for metric in re.findall(r"cairn_master_(?:etcd|member|leader)_\w+", rules):
            require(f"# TYPE {metric} " in text, f"{name} uses {metric}, which no master has")


def the_console_of_a_standby_hands_over(cluster):
    cluster.standbys()
    for path in ("/api/handover", "/api/remove-master"):
        require(http(cluster, "master3", "console", path, {"name": "master1"})[0] == 401, f"{path} is open")
    answer = http(cluster, "master3", "console", "/api/handover", {"name": "master1"},
                  cluster.admin_token("master2"))
    require(answer[0] == 200 and cluster.leader() == "master1", str(answer))


def commands_leave_a_frozen_leader(cluster):
    follow = cluster.command("events", "--follow", "--master", cluster.address("master1"))
    with subprocess.Popen(follow, stdout=subprocess.PIPE, text=True) as events:
        try:
            events.stdout.readline()
            cluster.freeze("master1")
            cluster.cairn("server", "set", "cs2", "--rack", "thawed")
            require(any("thawed" in line for line in events.stdout), "events --follow ended")
        finally:
            events.kill()
    cluster.kill("master1")
    run(cluster.binaries / "cairn", "file", "explain", cluster.directory / "mnt/file")  # its source: master1


def a_dead_master_is_reported_until_it_is_removed(cluster):
    await_finding(cluster, "cairn master remove master1")
    expect(cluster, 1, "degraded", "status", "--check")
    expect(cluster, 3, "master1: not compared", "master", "verify")
    cluster.cairn("master", "remove", "master1")
    cluster.wait_healthy()
    cluster.cairn("down", "--only", cluster.standbys(1)[0])
    await_finding(cluster, "there is no standby")
    cluster.require_refusal("standby", "master", "handover")


def add_stray_record(store):
    """Through RocksDB's C interface, behind the back of the log."""
    library = ctypes.CDLL(ctypes.util.find_library("rocksdb"))
    pointer, size, error = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_char_p()

    def call(name, *arguments):
        function = getattr(library, f"rocksdb_{name}")
        function.restype = pointer
        result = function(*arguments)
        require(not error, f"{name}: {error.value}")
        return pointer(result)

    options, count, failure = call("options_create"), size(), ctypes.byref(error)
    names = call("list_column_families", options, bytes(store), ctypes.byref(count), failure)
    families, their_options = (pointer * count.value)(), (pointer * count.value)(*[options] * count.value)
    db = call("open_column_families", options, bytes(store), count.value, names, their_options, families,
              failure)
    meta = ctypes.cast(names, ctypes.POINTER(ctypes.c_char_p))[:count.value].index(b"meta")
    call("put_cf", db, call("writeoptions_create"), pointer(families[meta]), b"stray", size(5), b"x", size(1),
         failure)
    for family in families:
        call("column_family_handle_destroy", pointer(family))
    call("close", db)


def verify_finds_one_stray_record(cluster):
    start(cluster, "--chunkservers", "1", "--policy", "replicas=1,write_quorum=1")
    standby = cluster.standbys()[0]
    cluster.cairn("down", "--only", standby)
    add_stray_record(cluster.data(standby) / "meta")
    cluster.cairn("up", "--masters=3")
    cluster.standbys()
    report = json.loads(expect(cluster, 6, "the stores differ", "master", "verify", "--json"))
    require(not report["equal"] and report["differing_families"] == ["meta"], str(report))


def reports_need_no_leader(cluster):
    cluster.kill("etcd1")
    await_finding(cluster, f"etcd member {cluster.address('etcd1')} is down")
    cluster.kill("etcd2")
    for series in ("leader", "etcd_quorum"):
        require(wait_until(lambda: metrics(cluster, *MASTERS).count(f"\ncairn_master_{series} 0") == 3),
                series)
    checks = [(3, "no etcd quorum", "status", "--json"), (0, "no etcd quorum", "master", "list", "--json"),
              (2, "CRITICAL", "status", "--check"),
              (0, "master2's machine", "master", "backup", cluster.directory / "b", "--from", "master2")]
    with concurrent.futures.ThreadPoolExecutor(len(checks)) as pool:
        status, group, *_ = pool.map(lambda check: expect(cluster, *check), checks)
    require(json.loads(status)["health"] == "unavailable" and "inodes" not in json.loads(status), status)
    require(all(one["role"] != "leader" for one in json.loads(group)["masters"]), group)
    require(json.loads(group)["etcd"]["problem"].count("quorum") == 1, group)
    require("no etcd quorum" in http(cluster, "master1", "console", "/api/masters")[1], "no reason given")


# The steps of a story share a cluster.
STORIES = (
    (a_single_master_lists_itself, an_unconfirmed_change_is_not_repeated,
     the_installed_token_serves_only_listed_masters),
    (every_master_serves_administrators, the_cluster_is_counted_once, the_console_of_a_standby_hands_over,
     commands_leave_a_frozen_leader, a_dead_master_is_reported_until_it_is_removed),
    (verify_finds_one_stray_record, reports_need_no_leader),
)


if __name__ == "__main__":
    if len(sys.argv) > 2:
        sys.exit(main(*STORIES[int(sys.argv[2])], etcd=True))
    children = [subprocess.Popen([sys.executable, *sys.argv, str(number)]) for number in range(len(STORIES))]
    codes = {child.wait() for child in children}
    sys.exit(codes.pop() if len(codes) == 1 else 1)
