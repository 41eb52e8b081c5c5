"""Runs the manual's own NFS and Samba recipes. Only the master's address is replaced."""

import errno
import os
import random
import signal
import socket
import subprocess
from pathlib import Path

from docs.samples import Page
from harness import attempt, run, wait_until
from libnfs import NfsClient
from machine import ALICE, STAFF, MountTest, shell

MANUAL = Page("docs/operations/mounting.md")
EXPORT = "/srv/cairn"
DATA = random.Random(1).randbytes(300_000)


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class ServerTest(MountTest):
    def setUp(self):
        super().setUp()
        self.assertEqual(run("ip", "-brief", "link", "show", "up").count("\n"), 1, "needs a private network")
        # The servers see none of the machine's sockets and state, and change nothing in it.
        for path in ("/run", "/srv", "/var/lib", "/var/log", "/var/cache"):
            self.cover(path, "-t", "tmpfs", "-o", "mode=755")
        shell("mkdir etc work", self.local)
        self.cover("/etc", "-t", "overlay", "-o",
                   f"lowerdir=/etc,upperdir={self.local}/etc,workdir={self.local}/work")
        socket.sethostname("gateway")
        Path("/etc/hosts").write_text("127.0.0.1 localhost gateway\n")
        Path("/etc/nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
        shell(f"sed -i '1i alice:x:{ALICE}:{ALICE}::/:/bin/false' passwd;"
              f"sed -i '1i alice:x:{ALICE}:\\nteam:x:{STAFF}:alice' group", "/etc")
        shell(f"chown {ALICE} .; install -m 600 /dev/null secret", self.remote)
        self.mount_export()
        self.addCleanup(attempt, "umount", "--lazy", EXPORT)

    def cover(self, path, *options):
        run("mount", "--no-mtab", *options, "cover", path)
        self.addCleanup(run, "umount", "--no-mtab", "--lazy", path)

    def mount_export(self):
        shell(MANUAL.recipe("mkdir -p /srv").replace("m1.example:9400", self.cluster.masters()), "/")

    def configure(self, path):
        Path(path).write_text(MANUAL.recipe(f"# {path}"))

    def start(self, ready, *command):
        log = self.local / f"{command[0]}.log"
        with open(log, "w") as output:
            server = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                      start_new_session=True)
        self.addCleanup(self.crash, server)
        started = wait_until(lambda: server.poll() is not None or ready(log))
        self.assertTrue(started and server.poll() is None, log.read_text())
        return server

    @staticmethod
    def crash(server):
        if server.poll() is None:
            os.killpg(server.pid, signal.SIGKILL)
            server.wait()

    def remount(self):
        """As after a reboot, the new mount has another device number."""
        device = os.stat(EXPORT).st_dev
        run("mount", "--mkdir", "--bind", EXPORT, self.local / "old")
        run("umount", "--lazy", EXPORT)
        self.mount_export()
        run("umount", "--lazy", self.local / "old")
        self.assertNotEqual(os.stat(EXPORT).st_dev, device)


class Nfs(ServerTest):
    def setUp(self):
        super().setUp()
        shell("mkdir -p /run/rpcbind /run/ganesha /var/lib/nfs/ganesha", "/")
        self.configure("/etc/ganesha/ganesha.conf")
        self.start(lambda _: listens(111), "rpcbind", "-f")
        self.server = self.start_ganesha()

    def start_ganesha(self):
        return self.start(lambda log: "NFS SERVER INITIALIZED" in log.read_text(),
                          "ganesha.nfsd", "-F", "-L", "STDERR", "-f", "/etc/ganesha/ganesha.conf")

    def listing(self, version):
        lines = run("nfs-ls", f"nfs://127.0.0.1{EXPORT}/{self.home}/d?version={version}").splitlines()
        return sorted(line.split()[-1] for line in lines)

    def use_and_restart(self, version):
        """Returns a new connection, and a file that was opened through the old one."""
        nfs, folder, remote = NfsClient(EXPORT, version, ALICE), f"/{self.home}/d", self.remote / "d"
        nfs.call("mkdir", folder)
        nfs.create(f"{folder}/new", DATA)
        nfs.call("rename", f"{folder}/new", f"{folder}/f")
        nfs.call("symlink", "f", f"{folder}/link")
        self.assertEqual((remote / "link").read_bytes(), DATA)
        self.assertEqual((remote / "f").stat().st_uid, ALICE)
        self.assertEqual(nfs.contents(f"{folder}/f"), DATA)
        nfs.call("unlink", f"{folder}/link")
        self.assertEqual(self.listing(version), ["f"])
        for client in (nfs, NfsClient(EXPORT, version, 0)):
            with self.fails_with(errno.EACCES):
                client.open(f"/{self.home}/secret")

        shell(f"mv f doomed; printf changed >f; chown {ALICE} f", remote)
        self.assertEqual(nfs.contents(f"{folder}/f"), b"changed")
        self.assertEqual(self.listing(version), ["doomed", "f"])

        kept, doomed = nfs.open(f"{folder}/f", os.O_RDWR), nfs.open(f"{folder}/doomed")
        for size in (1, 2):
            os.truncate(remote / "doomed", size)
            self.assertEqual(nfs.inode_and_size(doomed)[1], size)
        self.crash(self.server)
        shell("rm doomed; mv f ../moved; touch later", remote)
        self.remount()
        self.start_ganesha()
        nfs = NfsClient(EXPORT, version, ALICE)
        self.assertEqual(nfs.inode_and_size(kept), ((self.remote / "moved").stat().st_ino, len("changed")))
        with self.assertRaisesRegex(OSError, "STALE"):
            nfs.inode_and_size(doomed)
        self.assertEqual(self.listing(version), ["later"])
        return nfs, kept

    def test_version_3(self):
        nfs, kept = self.use_and_restart(3)
        self.assertEqual(nfs.read(kept), b"changed")
        nfs.write(kept, DATA)
        self.assertEqual((self.remote / "moved").read_bytes(), DATA)

    def test_version_4(self):
        self.use_and_restart(4)  # libnfs cannot reclaim its open files, so it only inspects them

    def test_the_manual_shows_the_listing(self):
        self.crash(self.server)
        self.cluster = self.new_cluster("fresh")
        self.remount()
        shell("mkdir home", EXPORT)
        self.start_ganesha()
        MANUAL.show("nfs-ls", lambda script: ["sh", "-ec", script])


class Samba(ServerTest):
    def start_samba(self):
        return self.start(lambda _: listens(445),
                          "smbd", "--foreground", "--no-process-group", "--debug-stdout")

    def smbclient(self, commands):
        result = attempt("smbclient", "//127.0.0.1/cairn", "-U", "alice%test", "-D", self.home,
                         "-c", f"lcd {self.local}; {commands}")
        return result.stdout + result.stderr

    def succeeds(self, commands):
        output = self.smbclient(commands)
        self.assertNotIn("NT_STATUS", output)
        return output

    def test_share(self):
        shell("mkdir -p /run/samba /var/lib/samba/private /var/log/samba /var/cache/samba", "/")
        self.configure("/etc/samba/smb.conf")
        shell(r"printf 'test\ntest\n' | smbpasswd -s -a alice", "/")
        shell(f"install -d -m 770 -g {STAFF} team", self.remote)
        (self.local / "data").write_bytes(DATA)
        server = self.start_samba()
        self.succeeds("mkdir d; put data d/new; rename d/new team/f; rmdir d; setmode team/f +h;"
                      "get TEAM/F copy")
        self.assertEqual((self.remote / "team/f").read_bytes(), DATA)
        self.assertEqual((self.remote / "team/f").stat().st_uid, ALICE)
        self.assertEqual((self.local / "copy").read_bytes(), DATA)
        self.assertIn("NT_STATUS_ACCESS_DENIED", self.smbclient("get secret"))

        self.crash(server)
        (self.remote / "team/f").write_text("changed")
        self.remount()
        self.start_samba()
        self.assertRegex(self.succeeds("ls team/f; get team/f copy; del team/f"), r"f +A?H +7 ")
        self.assertEqual((self.local / "copy").read_text(), "changed")
        self.assertEqual(os.listdir(self.remote / "team"), [])
