#!/usr/bin/env python3
"""The installation guide on several machines, whose clocks are a day off and whose links are captured."""

import glob
import json
import os
import socket
import subprocess
import threading
import time
from pathlib import Path

from harness import attempt, main, new_certificate, require, run, wait_until
from harness.load import ThreadLoad

SECRET = "confidential-payroll"
MASTERS = "10.78.0.1:9400,10.78.0.2:9400"
ETCD = "10.78.0.254:2379"
machines = {}


class Machine:
    """Has its own network, /etc, /var/lib, home and wall clock."""

    def __init__(self, cluster, name, host, skew):
        self.cluster, self.name, self.address = cluster, name, f"10.78.0.{host}"
        self.folder = cluster.scratch / name
        self.holder = subprocess.Popen(["unshare", "--net", "--mount", "sh", "-c", "echo; exec sleep 600"],
                                       stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.enter = ["nsenter", "--net", "--mount", "--target", str(self.holder.pid)]
        run("ip", "link", "add", name, "up", "master", "br0", "type", "veth", "peer", "name", "eth0",
            "netns", str(self.holder.pid))
        run(*self.enter, "sh", "-ec", f"""
            mkdir -p {self.folder}; cd {self.folder}; mkdir etc work mnt data
            mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=work overlay /etc; rm -rf /etc/cairn
            mount -t tmpfs tmpfs /var/lib; printf '%032d\\n' {host} >/etc/machine-id
            ip link set lo up; ip link set eth0 up; ip address add {self.address}/24 dev eth0""")
        self.enter += ["env", f"HOME={self.folder}"]
        if skew:
            self.enter += ["LD_PRELOAD=" + glob.glob("/usr/lib/*/faketime/libfaketime.so.1")[0],
                           f"FAKETIME={skew}", "FAKETIME_DONT_FAKE_MONOTONIC=1", "NO_FAKE_STAT=1"]
            off = abs(int(run(*self.enter, "date", "+%s")) - time.time())
            require(off > 86_000, f"the clock of {name} is only {off} s off")
        self.mount = f"/proc/{self.holder.pid}/root{self.folder}/mnt"
        machines[name] = self

    def attempt(self, *arguments):
        return attempt(*self.enter, self.cluster.binaries / "cairn", "--master", MASTERS, *arguments)

    def cairn(self, *arguments):
        result = self.attempt(*arguments)
        require(result.returncode == 0, f"{self.name}: {result}")
        return result.stdout

    def join(self, role, *options):
        token = machines["m1"].cairn("token", "create", "--role", role, "--name", self.name, *options)
        run(*self.enter, self.cluster.binaries / "cairn", "join", token.strip())

    def start(self, program, *arguments):
        log = self.cluster.directory / "log" / self.name
        self.daemon = subprocess.Popen([*self.enter, self.cluster.binaries / program, *arguments,
                                        "--log-file", log])

    def start_master(self):
        self.start("cairn-master", "--secure", "--data", "/var/lib/cairn/master", "--name", self.name,
                   "--listen", f"{self.address}:9400", "--etcd", ETCD, "--certificate-lifetime", "4s",
                   *(f"--etcd-{flag}={self.cluster.scratch}/etcd.pem" for flag in ("cacert", "cert", "key")))

    def roles(self):
        listed = json.loads(self.attempt("master", "list", "--json").stdout or "{}")
        return sorted(master["role"] for master in listed.get("masters", []))


def content(turn):
    return f"{SECRET} {turn}\n".encode() * (20_000 if turn % 4 == 0 else 10)


class Capture(threading.Thread):
    """Of every link in the test's own network namespace."""

    def __init__(self):
        super().__init__(daemon=True)
        self.bytes = self.readable = 0

    def run(self):
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)) as tap:
            tap.setsockopt(socket.SOL_SOCKET, 33, 256 << 20)  # SO_RCVBUFFORCE
            while True:
                packet = tap.recv(1 << 17)
                self.bytes += len(packet)
                self.readable += SECRET.encode() in packet


capture, load = Capture(), ThreadLoad(SECRET, content, files=7)


def each_machine_joins_with_one_command(cluster):
    (cluster.directory / "log").mkdir(parents=True)
    run("ip", "link", "add", "br0", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", "10.78.0.254/24", "dev", "br0")
    capture.start()
    pem = cluster.scratch / "etcd.pem"
    pem.write_text(new_certificate("etcd", "-addext", "subjectAltName=IP:10.78.0.254", "-keyout", "-"))
    subprocess.Popen(["etcd", f"--data-dir={cluster.scratch}/etcd", f"--listen-client-urls=https://{ETCD}",
                      f"--advertise-client-urls=https://{ETCD}", f"--cert-file={pem}", f"--key-file={pem}"],
                     stderr=subprocess.DEVNULL, env={"PATH": os.environ["PATH"]})
    first = Machine(cluster, "m1", 1, "")
    second = Machine(cluster, "m2", 2, "+1d")
    first.start_master()
    require(wait_until(lambda: first.roles() == ["leader"], 30), "no leader")
    first.cairn("mkdir", f"/{SECRET}")  # travels to the second master with its seed
    second.join("master")
    second.start_master()
    require(wait_until(lambda: first.roles() == ["leader", "standby"], 30), "no standby")
    for number, skew in enumerate(("-1d", "", "+1d"), 1):
        server = Machine(cluster, f"s{number}", 10 + number, skew)
        server.join("chunkserver")
        server.start("cairn-chunkserver", "--master", MASTERS, "--data", server.folder / "data",
                     "--listen", f"{server.address}:9410")
    require(wait_until(lambda: len(json.loads(first.attempt("status", "--json").stdout)["servers"]) == 3, 30),
            "the chunkservers did not register")
    first.cairn("volume", "create", "team", "--quota", "1GiB")
    for name, host, skew in (("early", 21, "-1d"), ("late", 22, "+1d")):
        client = Machine(cluster, name, host, skew)
        refused = client.attempt("ls", "/")
        require(refused.returncode > 0 and "cairn join" in refused.stderr, str(refused))
        client.join("host", "--volume", "team")
        client.start("cairn-mount", MASTERS, client.folder / "mnt", "--foreground", "-o", "subdir=/team")
        require(wait_until(lambda: os.stat(client.mount).st_dev != os.stat(client.folder).st_dev, 30),
                f"{name} did not mount")


def keys_and_certificates_rotate_under_load(cluster):
    def certificates():
        files = (path for path in (machines["s2"].folder / "etc").rglob("*") if path.is_file())
        return {path.read_bytes() for path in files if path.suffix == ".pem"}

    load.start(Path(machines["early"].mount), Path(machines["late"].mount))
    before = certificates()
    for _ in range(3):
        load.require_progress()
        machines["m1"].cairn("security", "rotate-keys")
    require(wait_until(lambda: certificates() != before, 30), "no certificate was renewed")
    load.require_progress()


def the_leader_dies_under_load(cluster):
    machines["m1"].daemon.kill()
    load.require_progress()
    machines["m2"].cairn("security", "rotate-keys")
    alone = machines["m1"].attempt("status")
    require("its own master" in alone.stdout + alone.stderr, str(alone))
    machines["m1"].cairn("join", machines["m2"].cairn("token", "create", "--role", "admin").strip())
    machines["m1"].cairn("token", "list")
    load.require_progress()
    load.finish()


def the_links_carried_no_name_or_content(cluster):
    explained = machines["m2"].cairn("chunk", "explain", f"/team/{SECRET}.0")
    require(SECRET in explained and SECRET in machines["late"].cairn("ls", "/team"), explained)
    require(capture.bytes > 10 << 20 and not capture.readable,
            f"{capture.readable} readable packets in {capture.bytes} bytes")
    with socket.socket(type=socket.SOCK_DGRAM) as control:
        control.sendto(SECRET.encode(), (machines["late"].address, 9))
    require(wait_until(lambda: capture.readable > 0, 10), "the capture misses plaintext")


if __name__ == "__main__":
    main(each_machine_joins_with_one_command, keys_and_certificates_rotate_under_load,
         the_leader_dies_under_load, the_links_carried_no_name_or_content)
