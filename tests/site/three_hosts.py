"""A secure cluster on the hosts h1.test to h3.test, each with etcd, a master and a chunkserver.

A host is an address, a machine id and a group id, by which the firewall knows its packets.
"""

import contextlib
import fcntl
import glob
import json
import os
import shutil
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import attempt, run, wait_until

HOSTS = (1, 2, 3)
MASTERS = ",".join(f"h{n}.test:9400" for n in HOSTS)
FAKETIME = ["env", "LD_PRELOAD=" + glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
            "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0", "NO_FAKE_STAT=1"]
NEW_CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes".split()


class Site:
    def __init__(self, folder, binaries, fake_clock=False):
        self.folder, self.binaries, self.processes = folder, binaries, {}
        self.clock = []
        run("mount", "-t", "tmpfs", "-o", "size=8g", "tmpfs", folder)
        if fake_clock:
            self.set_clock("+0d")
            self.clock = [*FAKETIME, f"FAKETIME_TIMESTAMP_FILE={folder}/clock", "FAKETIME_CACHE_DURATION=1"]
        os.environ["RESOLV_MULTI"] = "on"
        self.publish_names()
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        for name in ("hosts", "resolv.conf"):
            run("mount", "--bind", folder / name, f"/etc/{name}")
        run("nft", "add table inet site; add chain inet site out { type filter hook output priority 0; }")
        run(*NEW_CERTIFICATE, "-days", "3650", "-subj", "/CN=ca", "-keyout", folder / "ca.key",
            "-out", folder / "ca.pem")
        for n in HOSTS:
            run("ip", "address", "replace", f"10.9.0.{n}/32", "dev", "lo")
            (folder / f"id{n}").write_text(f"{n:032}\n")
            self.issue(f"etcd{n}")
            self.issue(f"m{n}")

    def publish_names(self, hosts=HOSTS, first=""):
        lines = "".join(f"10.9.0.{n} h{n}.test\n" for n in hosts)
        with open(self.folder / "hosts", "r+" if (self.folder / "hosts").exists() else "w") as file:
            file.write(("127.0.0.1 localhost\n" + first + lines).ljust(1000))

    def set_clock(self, offset):
        (self.folder / "next").write_text(offset)
        (self.folder / "next").rename(self.folder / "clock")

    def issue(self, name, days=3650):
        names = ",".join(f"DNS:h{n}.test,IP:10.9.0.{n}" for n in HOSTS)
        run(*NEW_CERTIFICATE, "-days", str(days), "-subj", "/CN=cairn", "-CA", self.folder / "ca.pem",
            "-CAkey", self.folder / "ca.key", "-keyout", self.folder / f"{name}.key",
            "-out", self.folder / f"{name}.pem", "-addext", "basicConstraints=CA:FALSE",
            "-addext", f"subjectAltName={names}")

    def spawn(self, name, host, *command):
        script = '[ ! -e /etc/machine-id ] || mount --bind "$0" /etc/machine-id; exec "$@"'
        named = f"echo h{host} > /proc/sys/kernel/hostname; {script}"
        with open(self.folder / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(
                ["unshare", "--mount", "--uts", "sh", "-c", named, self.folder / f"id{host}", *command],
                stdout=log, stderr=log, group=100 + host)

    def start(self, name, wrapper=()):
        n, own = int(name[-1]), self.folder / name
        at, ca = f"10.9.0.{n}", self.folder / "ca.pem"
        if name.startswith("etcd"):
            peers = ",".join(f"etcd{i}=http://10.9.0.{i}:2380" for i in HOSTS)
            self.spawn(name, n, "etcd", f"--name={name}", f"--data-dir={own}/data",
                       f"--initial-cluster={peers}", f"--listen-client-urls=https://{at}:2379",
                       f"--advertise-client-urls=https://{at}:2379", f"--listen-peer-urls=http://{at}:2380",
                       f"--initial-advertise-peer-urls=http://{at}:2380", "--client-cert-auth",
                       f"--trusted-ca-file={ca}", f"--cert-file={own}.pem", f"--key-file={own}.key")
        elif name.startswith("m"):
            self.spawn(name, n, *wrapper, *self.clock, self.binaries / "cairn-master", "--secure",
                       f"--name={name}", f"--data={own}", f"--listen={at}:9400",
                       f"--advertise=h{n}.test:9400", f"--cluster-key-file={self.folder}/cluster-key",
                       "--etcd=" + MASTERS.replace("9400", "2379"), f"--etcd-cacert={ca}",
                       f"--etcd-cert={own}.pem", f"--etcd-key={own}.key", f"--backup-dir={own}-share/backups")
        else:
            port = 9410 if name.startswith("cs") else 9411
            self.spawn(name, n, *wrapper, *self.clock, self.binaries / "cairn-chunkserver",
                       f"--master={MASTERS}", f"--data={own}", f"--listen={at}:{port}",
                       f"--advertise=h{n}.test:{port}", f"--identity={self.folder}/identity-cs{n}")

    def stop(self, name, number=signal.SIGKILL):
        self.processes[name].send_signal(number)
        return self.processes.pop(name).wait(40)

    def join(self, name, role):
        command = [self.binaries / "cairn", "--master", "10.9.0.1:9400", "token", "create", "--role", role]
        assert wait_until(lambda: attempt(*command).returncode == 0)
        run(self.binaries / "cairn", "join", run(*command).split()[0], "--master", "10.9.0.1:9400",
            "--identity", self.folder / f"identity-{name}")

    def __enter__(self):
        for name in ("etcd1", "etcd2", "etcd3", "m1"):
            self.start(name)
        self.join("admin", "admin")
        self.join("host", "host")
        for n in HOSTS:
            self.join(f"cs{n}", "chunkserver")
            self.start(f"cs{n}")
            assert wait_until(lambda: len(self.status().get("servers", [])) == n)
        self.start("m2")
        self.start("m3")
        self.wait_ok()
        self.near, self.far = self.mount("near"), self.mount("far")
        return self

    def __exit__(self, *_):
        for name in list(self.processes):
            self.stop(name)
        print(attempt("tail", "-n", "20", *sorted(self.folder.glob("[!e]*.log"))).stdout)
        run("umount", "--lazy", self.folder, "/etc/hosts", "/etc/resolv.conf")

    def mount(self, name):
        point = self.folder / name
        point.mkdir()
        with open(self.folder / f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(
                [*self.clock, self.binaries / "cairn-mount", "--foreground", MASTERS, point, "-o", "hard",
                 "--identity", self.folder / "identity-host"], stdout=log, stderr=log)
        assert wait_until(point.is_mount)
        return point

    def cairn(self, *arguments):
        masters = ",".join(f"10.9.0.{n}:9400" for n in HOSTS)
        return attempt(*self.clock, self.binaries / "cairn", "--master", masters,
                       "--identity", self.folder / "identity-admin", *arguments)

    def etcdctl(self, *arguments):
        return run("etcdctl", "--endpoints=https://10.9.0.1:2379", f"--cacert={self.folder}/ca.pem",
                   f"--cert={self.folder}/etcd1.pem", f"--key={self.folder}/etcd1.key", *arguments)

    def status(self):
        return json.loads(self.cairn("status", "--json").stdout or "{}")

    def findings(self):
        status = self.status()
        return status.get("reasons", ["no status"]) + status.get("warnings", [])

    def wait_finding(self, *words):
        def named():
            return any(all(word in finding for word in words) for finding in self.findings())
        assert wait_until(named, 60, 1), self.findings()

    def wait_ok(self):
        def ok():
            status = self.status()
            roles = sorted(master["role"] for master in status.get("master_group", {}).get("masters", []))
            return status.get("health") == "healthy" and roles == ["leader", "standby", "standby"]
        assert wait_until(ok, 90, 0.5), self.findings()

    def leader(self):
        names = []

        def known():
            names.append(self.status().get("master_group", {}).get("leader"))
            return names[-1] in self.processes
        assert wait_until(known, 60, 0.5)
        return names[-1]

    def standby(self):
        return min({"m1", "m2", "m3"} - {self.leader()})

    def copy_disks(self, server, to):
        self.stop(server, signal.SIGTERM)
        shutil.copytree(self.folder / server, self.folder / to)
        self.start(server)
        self.wait_ok()

    def drop(self, rule):
        run("nft", f"add rule inet site out {rule} drop")

    def heal(self):
        run("nft", "flush chain inet site out")
        self.publish_names()
        for name in (f"{kind}{n}" for kind in ("etcd", "m", "cs") for n in HOSTS):
            if name not in self.processes:
                self.start(name)
        self.wait_ok()

    @contextlib.contextmanager
    def writer_then_failover(self):
        """A program holds a lock and writes through the block and the leader's death. It sees no error."""
        self.heal()
        name, records, done = os.urandom(4).hex(), [], threading.Event()
        fd = os.open(self.near / name, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        fcntl.flock(fd, fcntl.LOCK_EX)

        def write():
            while not done.wait(0.2):
                record = b"%d\n" % len(records)
                assert os.write(fd, record) == len(record)
                os.fsync(fd)
                (self.near / f"{name}-{len(records)}").mkdir()  # needs a master
                records.append(record)

        def advance():
            goal = len(records) + 3
            assert wait_until(lambda: len(records) >= goal or writer.done())
            if writer.done():
                writer.result()

        writer = ThreadPoolExecutor(1).submit(write)
        try:
            advance()
            yield
            advance()
            self.stop(self.leader())
            advance()
        finally:
            done.set()
        writer.result(90)
        assert attempt("flock", "--nonblock", self.far / name, "true").returncode == 1
        assert (self.far / name).read_bytes() == b"".join(records)
        os.close(fd)
