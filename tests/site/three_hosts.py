"""A secure cluster on the hosts h1.test to h3.test, each with etcd, a master and a chunkserver.

A host is an address, a machine id and a group id, by which the firewall knows its packets.
"""

import contextlib
import fcntl
import json
import os
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

from harness import Daemons, attempt, etcd_command, fake_clock, new_certificate, run, wait_until

HOSTS = (1, 2, 3)
MASTERS = ",".join(f"h{n}.test:9400" for n in HOSTS)


class Site(Daemons):
    def __init__(self, folder, binaries, settable_clock=False):
        super().__init__(folder)
        self.binaries = binaries
        self.clock = []
        run("mount", "-t", "tmpfs", "-o", "size=8g", "tmpfs", folder)
        if settable_clock:
            self.set_clock("+0d")
            self.clock = [*fake_clock(), f"FAKETIME_TIMESTAMP_FILE={folder}/clock",
                          "FAKETIME_CACHE_DURATION=1"]
        os.environ["RESOLV_MULTI"] = "on"
        self.publish_names()
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        for name in ("hosts", "resolv.conf"):
            run("mount", "--bind", folder / name, f"/etc/{name}")
        run("nft", "add table inet site; add chain inet site out { type filter hook output priority 0; }")
        new_certificate("ca", "-days", "3650", "-keyout", folder / "ca.key", "-out", folder / "ca.pem")
        for n in HOSTS:
            run("ip", "address", "replace", f"10.9.0.{n}/32", "dev", "lo")
            (folder / f"id{n}").write_text(f"{n:032}\n")
            self.issue(f"etcd{n}")
            self.issue(f"m{n}")

    def publish_names(self, hosts=HOSTS, first=""):
        lines = "".join(f"10.9.0.{n} h{n}.test\n" for n in hosts)
        with open(self.directory / "hosts", "r+" if (self.directory / "hosts").exists() else "w") as file:
            file.write(("127.0.0.1 localhost\n" + first + lines).ljust(1000))

    def set_clock(self, offset):
        (self.directory / "next").write_text(offset)
        (self.directory / "next").rename(self.directory / "clock")

    def issue(self, name, days=3650):
        names = ",".join(f"DNS:h{n}.test,IP:10.9.0.{n}" for n in HOSTS)
        new_certificate("cairn", "-days", str(days), "-CA", self.directory / "ca.pem", "-CAkey",
                        self.directory / "ca.key", "-keyout", self.directory / f"{name}.key", "-out",
                        self.directory / f"{name}.pem", "-addext", "basicConstraints=CA:FALSE", "-addext",
                        f"subjectAltName={names}")

    def spawn_on(self, name, host, *command):
        script = '[ ! -e /etc/machine-id ] || mount --bind "$0" /etc/machine-id; exec "$@"'
        named = f"echo h{host} > /proc/sys/kernel/hostname; {script}"
        self.spawn(name, "unshare", "--mount", "--uts", "sh", "-c", named, self.directory / f"id{host}",
                   *command, group=100 + host)

    def start(self, name, wrapper=()):
        n, own = int(name[-1]), self.directory / name
        at, ca = f"10.9.0.{n}", self.directory / "ca.pem"
        if name.startswith("etcd"):
            peers = {f"etcd{i}": f"http://10.9.0.{i}:2380" for i in HOSTS}
            self.spawn_on(name, n, *etcd_command(name, own / "data", f"https://{at}:2379", peers),
                          "--client-cert-auth", f"--trusted-ca-file={ca}", f"--cert-file={own}.pem",
                          f"--key-file={own}.key")
        elif name.startswith("m"):
            self.spawn_on(name, n, *wrapper, *self.clock, self.binaries / "cairn-master", "--secure",
                          f"--name={name}", f"--data={own}", f"--listen={at}:9400",
                          f"--advertise=h{n}.test:9400", f"--cluster-key-file={self.directory}/cluster-key",
                          "--etcd=" + MASTERS.replace("9400", "2379"), f"--etcd-cacert={ca}",
                          f"--etcd-cert={own}.pem", f"--etcd-key={own}.key",
                          f"--backup-dir={own}-share/backups")
        else:
            port = 9410 if name.startswith("cs") else 9411
            self.spawn_on(name, n, *wrapper, *self.clock, self.binaries / "cairn-chunkserver",
                          f"--master={MASTERS}", f"--data={own}", f"--listen={at}:{port}",
                          f"--advertise=h{n}.test:{port}", f"--identity={self.directory}/identity-cs{n}")

    def join(self, name, role):
        command = [self.binaries / "cairn", "--master", "10.9.0.1:9400", "token", "create", "--role", role]
        assert wait_until(lambda: attempt(*command).returncode == 0)
        run(self.binaries / "cairn", "join", run(*command).split()[0], "--master", "10.9.0.1:9400",
            "--identity", self.directory / f"identity-{name}")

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
        self.close()
        print(self.log_tails())
        run("umount", "--lazy", self.directory, "/etc/hosts", "/etc/resolv.conf")

    def mount(self, name):
        point = self.directory / name
        point.mkdir()
        self.spawn(name, *self.clock, self.binaries / "cairn-mount", "--foreground", MASTERS, point, "-o",
                   "hard", "--identity", self.directory / "identity-host")
        assert wait_until(point.is_mount)
        return point

    def cairn(self, *arguments):
        masters = ",".join(f"10.9.0.{n}:9400" for n in HOSTS)
        return attempt(*self.clock, self.binaries / "cairn", "--master", masters, "--identity",
                       self.directory / "identity-admin", *arguments)

    def etcdctl(self, *arguments):
        return run("etcdctl", "--endpoints=https://10.9.0.1:2379", f"--cacert={self.directory}/ca.pem",
                   f"--cert={self.directory}/etcd1.pem", f"--key={self.directory}/etcd1.key", *arguments)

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
        self.stop(server, timeout_s=40)
        shutil.copytree(self.directory / server, self.directory / to)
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
            self.kill(self.leader())
            advance()
        finally:
            done.set()
        writer.result(90)
        assert attempt("flock", "--nonblock", self.far / name, "true").returncode == 1
        assert (self.far / name).read_bytes() == b"".join(records)
        os.close(fd)
