#!/usr/bin/env python3
"""What goes on when a term ends: the process, open files, administrators' calls and their decisions.

CAIRN_HANDOVERS=200 gives the long form.
"""

import fcntl
import json
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import Cluster, attempt, fetch, main, require, run, wait_until

MASTERS = ("master1", "master2", "master3")
CONTENT = os.urandom(1 << 18)
FILES = 24
TIMED_OUT = "did not answer in time"


def server(g: Cluster, number: int) -> Any:
    return g.json("status")["servers"][number - 1]


def consoles(g: Cluster) -> dict[str, str]:
    return {master["name"]: master["console_url"] for master in g.json("master", "list")["masters"]}


def get(g: Cluster, url: str) -> str:
    """A console asks its own master, which forwards the call if it is a standby."""
    return fetch(url, token=g.admin_token("master1"))[1]


def require_no_lost_session(g: Cluster) -> None:
    if "session" in g.cairn("events", "--kind", "session.", "--json"):
        raise AssertionError("a session expired:\n" + g.cairn("events", "--kind", "session."))


def bad_flags_are_named(g: Cluster) -> None:
    check = (g.binaries / "cairn-master", "--check-config")
    for flags, complaint in (("--etcd 127.0.0.1:1 --listen 0.0.0.0:9400", "--advertise"),
                             ("--etcd 127.0.0.1:1 --advertise m1:http", "--advertise"),
                             ("--etcd 127.0.0.1:99999", "--etcd"), ("--name a/b", "--name"),
                             ("--etcd-prefix /x", "--etcd"), ("--leave-etcd", "--etcd")):
        result = attempt(*check, *flags.split())
        require(result.returncode == 2 and complaint in result.stderr, str(result))
    config = g.scratch / "master.conf"
    config.write_text("etcd = 127.0.0.1:1,127.0.0.1:2\nname = m1\nlisten = 0.0.0.0:9400\nadvertise = m1\n")
    result = attempt(*check, "--config", config)
    require(result.returncode == 0, str(result))


def masters_share_one_token(g: Cluster) -> None:
    g.cairn("up", "--masters=3", "--mount", g.directory / "mnt", "--chunkservers", "2", "--policy",
            "replicas=2,write_quorum=2")
    g.standbys()
    files = [g.data(master) / "admin-token" for master in MASTERS]
    require(len({file.read_text() for file in files}) == 1, "the tokens differ")
    require(all(file.stat().st_mode & 0o077 == 0 for file in files), "others may read a token")
    wrong = g.directory / "wrong-token"
    wrong.touch(0o600)
    wrong.write_text("0" * 64)
    for command in ("handover", "remove master3", "verify", f"backup {g.directory}/no --from master3"):
        g.require_refusal("token", "master", *command.split(), "--admin-token-file", str(wrong))
    for number in range(FILES):
        (g.directory / "mnt" / str(number)).write_bytes(CONTENT)


def handovers_disturb_no_file_and_no_process(g: Cluster) -> None:
    pids = [g.pid(master) for master in MASTERS]
    done = threading.Event()

    def ask(console: str) -> None:
        while not done.wait(0.005):
            for path in ("status", "browse?path=/", "server-chunks?server=1", "locks", "events"):
                answer = get(g, f"{console}api/{path}")
                require(TIMED_OUT not in answer, answer)

    def administer() -> None:
        while not done.is_set():
            for command in ("fsck --repair", "rebalance plan", f"master backup {g.directory}/backup"):
                g.attempt(*command.split())
            attempt("rm", "-rf", g.directory / "backup")

    count = int(os.environ.get("CAIRN_HANDOVERS", 4))
    other = g.mount("other") / "open"
    with open(g.directory / "mnt/open", "wb", buffering=0) as file, ThreadPoolExecutor(4) as pool:
        fcntl.flock(file, fcntl.LOCK_EX)
        callers = [pool.submit(ask, console) for console in consoles(g).values()] + [pool.submit(administer)]
        try:
            for number in range(count):
                file.write(b"x")
                successor = g.standbys()[number % 2]
                require(g.json("master", "handover", successor)["leader"] == successor, "another one leads")
                require(other.read_bytes() == b"x" * (number + 1), "a buffered write is lost")
                require(attempt("flock", "--nonblock", other, "true").returncode == 1, "the lock is lost")
        finally:
            done.set()
        for caller in callers:
            caller.result()
    require(all(os.path.exists(f"/proc/{pid}") for pid in pids), "a master died")
    events = g.cairn("events", "--kind", "master.")
    require(f"hands over to {successor}" in events and "leads in place of" in events, events)
    require_no_lost_session(g)


def rebalancing_outlives_a_frozen_leader(g: Cluster) -> None:
    g.cairn("up", "--masters=3", "--chunkservers", "3")
    g.cairn("server", "set", "cs3", "--rack", "kept")
    g.cairn("rebalance", "auto", "off")
    old, standby, urls = g.leader(), g.standbys()[0], consoles(g)
    g.cairn("rebalance", "apply", "--threshold", "0", "--rate", "32KiB")  # two minutes' work
    g.freeze(old)
    forwarded = get(g, urls[standby] + "api/status")
    require(TIMED_OUT not in forwarded, "a forwarded call waited for the frozen leader")
    g.leader(other_than=old)
    state = g.json("status")["rebalance"]
    require(state["state"] == "running" and not state["automatic"], str(state))
    require(server(g, 3)["rack"] == "kept", "the rack is forgotten")
    g.cairn("rebalance", "set-rate", "1GiB")
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(get, g, urls[old] + "api/events")
        require(wait_until(lambda: int(server(g, 3)["chunks"]) >= FILES // 2), "rebalancing does not go on")
        g.thaw(old)
        answer = waiting.result()
    require("events" not in json.loads(answer) or "1GiB" in answer.replace(" ", ""), f"stale: {answer}")
    require(old in g.standbys(), "the thawed leader does not follow")


def a_drain_outlives_a_killed_leader(g: Cluster) -> None:
    g.freeze("cs3")  # the drain needs it, and so cannot finish under this leader
    g.cairn("server", "drain", "cs1")
    require(server(g, 1)["mode"] == "draining", "the drain is over too early")
    old = g.leader()
    g.kill(old)
    g.thaw("cs3")
    g.leader(other_than=old)
    require(wait_until(lambda: server(g, 1)["mode"] == "drained"), "the drain does not go on")
    g.cairn("up", "--only", old)
    g.standbys()


def a_leader_behind_a_firewall_hands_over(g: Cluster) -> None:
    old = g.leader()
    run("nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; "
        f"add rule inet wall in tcp dport {g.address(old).split(':')[1]} drop")
    (g.directory / "mnt/behind").write_text("written")
    require(f"no chunkserver reaches master {old}" in g.cairn("events"), "no event gives the reason")
    run("nft", "delete table inet wall")
    require(old in g.standbys(), "it still leads")


def a_stopped_leader_resigns_and_fails_waiting_calls(g: Cluster) -> None:
    g.cairn("server", "maintenance", "cs2", "--for", "1h", "--force", "--reason", "test")
    old = g.leader()
    pid, url = g.pid(old), consoles(g)[g.standbys()[0]]
    g.freeze("cs2")  # the leader waits for its description of the chunk
    inode = (g.directory / "mnt/0").stat().st_ino
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(get, g, f"{url}api/chunk?inode={inode}")
        get(g, url + "api/status")
        os.kill(pid, signal.SIGTERM)
        require(TIMED_OUT not in waiting.result(), "the call was never answered")
    g.thaw("cs2")
    require(wait_until(lambda: not os.path.exists(f"/proc/{pid}")), "the master does not stop")
    g.leader(other_than=old)
    require(server(g, 2)["mode"] == "maintenance", "the maintenance is forgotten")
    require(wait_until(lambda: "is down: stopped" in g.cairn("events")), "the stop was taken for a crash")


def service_returns_with_the_quorum(g: Cluster) -> None:
    url = consoles(g)[g.leader()]
    stopped = g.wait_role("down")[0]
    g.kill("etcd1", "etcd2")
    g.cairn("up", "--only", stopped)
    require(wait_until(lambda: "no etcd quorum" in get(g, url + "api/status")),
            "the refusal lacks its reason")
    g.cairn("up", "--masters=3")
    g.standbys()
    for number in range(FILES):
        require((g.directory / "other" / str(number)).read_bytes() == CONTENT, f"file {number} differs")
    require_no_lost_session(g)
    g.cairn("master", "verify")


if __name__ == "__main__":
    main(bad_flags_are_named, masters_share_one_token, handovers_disturb_no_file_and_no_process,
         rebalancing_outlives_a_frozen_leader, a_drain_outlives_a_killed_leader,
         a_leader_behind_a_firewall_hands_over, a_stopped_leader_resigns_and_fails_waiting_calls,
         service_returns_with_the_quorum, etcd=True)
