"""Two kinds of machine with one interface. Both need the fixture `namespaces`, and live in memory.

`root` shows a machine's own files, also while it is off, and `path` what its programs see, mounts included.
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

from harness import ROOT, attempt, log_tails, run, wait_until

GUEST = Path(__file__).with_name("guest")
SCRIPTS = ROOT / "scripts"
ENVIRONMENT = ["env", "-i", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root",
               *(f"{key}={value}" for key, value in os.environ.items() if key.endswith("SAN_OPTIONS"))]
AUTOFS = os.path.exists("/dev/autofs")


class Machine:
    def __init__(self, folder, name, port, disks):
        """`port` connects it to a bridge. `disks` are directories, which appear as /srv/cairn/diskN."""
        self.folder, self.name, self.port, self.root = folder, name, port, folder / "root"
        self.disks = {f"/srv/cairn/disk{n}": disk for n, disk in enumerate(disks, 1)}
        self.process = None
        run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", folder)

    def overlay(self, lower, target):
        upper, work = (self.folder / f"{target.name}.{part}" for part in ("upper", "work"))
        for path in (upper, work, target):
            path.mkdir(parents=True)
        run("mount", "-t", "overlay", "-o", f"lowerdir={lower},upperdir={upper},workdir={work}",
            "overlay", target)

    def write(self, name, text):
        path = self.root / name.lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # a link would lead out of the machine
        path.write_text(text)

    def forget_the_host(self):
        for name in ("etc/systemd/system", "etc/cairn", "var/lib/cairn", "srv/cairn", "etc/init.d"):
            shutil.rmtree(self.root / name, ignore_errors=True)
        (self.root / "etc/systemd/system").mkdir(parents=True)
        (self.root / "var/lib/man-db/auto-update").unlink(missing_ok=True)  # takes minutes in an emulator

    def personalise(self):
        self.write("/etc/fstab", "")
        self.write("/etc/machine-id", os.urandom(16).hex() + "\n")
        self.write("/etc/hostname", self.name + "\n")
        self.write("/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {self.name}\n")  # as on Debian
        self.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")

    def launch(self, init, *command):
        """The command's child named `init` becomes process 1, and has the machine's root by then."""
        console = self.folder / "console"
        with open(console, "a") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        find = ["pgrep", "--parent", str(self.process.pid), "--exact", init]
        wait_until(lambda: self.process.poll() is not None or attempt(*find).returncode == 0, pause_s=0.05)
        assert self.process.poll() is None, console.read_text()
        self.init = int(run(*find))

    def halt(self):
        self.request_shutdown()
        self.process.wait(120)
        self.cut_power()

    def cut_power(self):
        """Its peers hear nothing more, not even a reset. Unsynced writes survive."""
        if not self.process:
            return
        if self.port:
            self.port.unplug()
        if self.process.poll() is None:
            os.kill(self.init, signal.SIGKILL)
        self.process.wait(120)
        self.process = None

    def reboot(self):
        self.halt()
        self.boot()

    def path(self, name):
        return Path(f"/proc/{self.init}/root{name}")

    def command(self, script):
        assert self.process, f"{self.name} is off"
        return ["nsenter", f"--target={self.init}", "--all", "--root", "--wd", *ENVIRONMENT,
                "sh", "-ec", script]

    def attempt(self, script):
        print(time.strftime("%T"), f"{self.name}# {script:.100}")
        return attempt(*self.command(script), patience=2)  # `cairn machine` waits for up to 5 minutes

    def run(self, script):
        result = self.attempt(script)
        assert result.returncode == 0, f"{self.name}: {script}\n{result.stdout}{result.stderr}"
        return result.stdout

    def wait(self, script, pause_s=1):
        if not wait_until(lambda: self.attempt(script).returncode == 0, 150, pause_s):
            print(self.log_tails())
            self.run(script)


class Container(Machine):
    """The real systemd and packages, over the files of `image`."""

    def __init__(self, folder, name="host", port=None, disks=(), image="/"):
        super().__init__(folder, name, port, disks)
        self.groups = []
        self.overlay(image, self.root)
        if image == "/":
            self.forget_the_host()
        self.personalise()
        # A sandbox has its own /proc with the host's boot id, so a power cut would pass for a crash.
        for unit in ("master", "chunkserver"):
            self.write(f"/usr/local/lib/systemd/system/cairn-{unit}.service.d/boot-id.conf",
                       "[Service]\nBindReadOnlyPaths=/etc/boot-id:/proc/sys/kernel/random/boot_id\n")

    def make_control_groups(self):
        """In one group, each container's systemd would take the others' services for its own."""
        own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        name = f"cairn-test-{os.urandom(4).hex()}"
        for hierarchy, key in (("", ""), ("unified", ""), ("systemd", "name=systemd")):
            parent = Path(f"/sys/fs/cgroup/{hierarchy}{own.get(key, '/none')}")
            if (parent / "cgroup.procs").exists():
                (parent / name).mkdir()
                self.groups.append(parent / name)

    def boot(self):
        self.make_control_groups()
        self.write("/etc/boot-id", Path("/proc/sys/kernel/random/uuid").read_text())
        enter = "".join(f"echo $$ > '{group}/cgroup.procs'; " for group in self.groups)
        enter += 'mount -t tmpfs tmpfs /run; exec "$@"'
        self.launch("systemd", "unshare", "--mount", "sh", "-ec", enter, "sh",
                    "systemd-nspawn", "--boot", "--directory", self.root, f"--machine={self.name}",
                    f"--network-namespace-path={self.port.plug()}" if self.port else "--private-network",
                    "--register=no", "--keep-unit", "--link-journal=no", "--console=read-only",
                    "--resolv-conf=off", "--bind=/dev/fuse", *["--bind=/dev/autofs"] * AUTOFS,
                    *(f"--bind={disk}:{point}" for point, disk in self.disks.items()))
        self.wait("systemctl is-active multi-user.target", 0.3)

    def request_shutdown(self):
        self.process.terminate()

    def cut_power(self):
        super().cut_power()
        while self.groups:
            for group, _, _ in os.walk(self.groups.pop(), topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(group)

    def install(self, packages, parts=("common", "server", "client")):
        for name in parts:
            shutil.copy(next(Path(packages).glob(f"cairn-{name}_*.deb")), self.root / f"root/{name}.deb")
        self.run("cd /root; dpkg --force-confold -i " + " ".join(f"{name}.deb" for name in parts))

    def upgrade(self, packages, downgrade=False):
        """A prompt fails, since there is no input."""
        names = self.run("cd /root; ls *.deb").split()
        for name in names:
            shutil.copy(next(Path(packages).glob(f"cairn-{name[:-4]}_*.deb")), self.root / "root" / name)
        back = "--allow-downgrades -o Dpkg::Options::=--force-confold" * downgrade
        self.run(f"apt-get install -y --reinstall {back} /root/*.deb < /dev/null")

    def log(self, unit):
        return self.run(f"journalctl --no-pager -o cat -u {unit}")

    def log_tails(self):
        return self.attempt("""for unit in master etcd chunkserver sync; do
            journalctl --no-pager -n 20 -u cairn-$unit; done; journalctl --no-pager -n 20""").stdout


class Namespaces(Machine):
    """Overlays of this host's /usr and /etc, run by guest/service_manager.py."""

    BOOT = """mount --rbind "$0" "$0"; cd "$0"; hostname -F etc/hostname
        mount -t proc proc proc; mount -t sysfs -o ro sysfs sys; mount --rbind /dev dev
        mount -t tmpfs -o mode=755 tmpfs run; mkdir -m 1777 run/lock
        cat proc/sys/kernel/random/uuid > run/boot_id; mount --bind run/boot_id proc/sys/kernel/random/boot_id
        while [ $# -gt 0 ]; do mount --mkdir --bind "$2" ".$1"; shift 2; done
        pivot_root . mnt; umount --lazy /mnt
        exec bash -c '/usr/bin/python3 -IS /usr/lib/service_manager.py; exit'"""

    def __init__(self, folder, name, port, disks=(), etcd=None):
        """`etcd` is a directory whose etcd and etcdctl replace this host's."""
        super().__init__(folder, name, port, disks)
        for top in ("usr", "etc"):
            self.overlay(f"/{top}", self.root / top)
        for top in ("bin", "sbin", "lib", "lib64"):
            (self.root / top).symlink_to(f"usr/{top}")
        for path in "proc sys dev run mnt srv root tmp var/lib var/log var/backups".split():
            (self.root / path).mkdir(parents=True)
        (self.root / "tmp").chmod(0o1777)
        self.forget_the_host()
        self.personalise()
        for place in ("usr/lib/systemd/system", "usr/local/bin"):
            for path in self.root.glob(f"{place}/cairn*"):
                path.unlink()
        for table in ("passwd", "group"):
            self.write(f"/etc/{table}", re.sub(r"(?m)^cairn:.*\n", "", Path("/etc", table).read_text()))
        self.copy("usr/lib", GUEST / "service_manager.py")
        self.copy("usr/bin", GUEST / "systemctl", *(Path(etcd, name) for name in ("etcd", "etcdctl") if etcd))

    def copy(self, folder, *files):
        run("install", "-D", "-t", self.root / folder, *files)

    def copy_runtime(self, binaries):
        """Programs that were not installed look for the compiler's libstdc++ in their build directory."""
        for library in binaries.absolute().parent.glob("lib/cairn/*"):
            self.copy(library.parent.relative_to("/"), library)

    def boot(self):
        self.launch("bash", "nsenter", f"--net={self.port.plug()}", *ENVIRONMENT, "unshare", "--mount",
                    "--uts", "--pid", "--kill-child", "sh", "-ec", self.BOOT, self.root,
                    *(word for pair in self.disks.items() for word in pair))
        self.wait("systemctl is-system-running", 0.05)

    def request_shutdown(self):
        self.attempt("systemctl poweroff")

    def install(self, binaries, parts=("common", "server", "client")):
        """Does with a directory of programs what the packages would."""
        units = SCRIPTS / "systemd"
        self.copy_runtime(binaries)
        self.copy("usr/bin", binaries / "cairn", binaries / "cairn-mount")
        self.copy("usr/sbin", *SCRIPTS.glob("*mount.fuse.cairn"))
        for unit in units.glob("cairn-*" if "server" in parts else "cairn-sync*"):
            self.write(f"/usr/lib/systemd/system/{unit.name}", unit.read_text())
        if "server" in parts:
            self.copy("usr/bin", binaries / "cairn-master", binaries / "cairn-chunkserver")
            for name in ("master.conf", "chunkserver.conf", "etcd.conf"):
                self.write(f"/etc/cairn/{name}", (units / name).read_text())
            self.copy("usr/share/cairn", units / "prepare-server")
        if "s3" in parts:
            self.copy("usr/bin", binaries / "cairn-s3")
            self.copy("usr/lib/systemd/system", units / "cairn-s3.service")
            self.copy("usr/share/cairn/config", units / "s3.conf")
        scripts = {"common": "common/postinst", "server": "postinst", "s3": "s3/postinst"}
        for script in (scripts[part] for part in parts if part in scripts):
            self.copy("root", units / "debian" / script)
            self.run("/root/postinst configure")

    def upgrade(self, binaries, downgrade=False):
        self.copy_runtime(binaries)
        self.copy("usr/bin", *(binaries / each.name for each in self.root.glob("usr/bin/cairn*")))

    def log(self, unit):
        return (self.root / f"var/log/{unit}.service").read_text(errors="replace")

    def log_tails(self):
        logs = [*self.root.glob("var/log/*.service"), *self.root.glob("var/log/cairn/*")]
        return log_tails([self.folder / "console", *logs])
