"""Stands in for systemd: runs Cairn's unit files and fstab, and answers the systemctl beside this file.

It has no sandboxing and no dependencies between units, and its timers run faster. It refuses what it does not
know. The same scenarios run under the real systemd in `scripts/test long machines`.
"""

import contextlib
import os
import pwd
import re
import shlex
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

LOCAL, PACKAGED = Path("/etc/systemd/system"), Path("/usr/lib/systemd/system")
TIMER_SPEED = 5
units = {}


class Failure(Exception):
    pass


def background(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def assignments(path):
    return re.findall(r"^(\w+)=(.*)$", path.read_text().replace("\\\n", " "), re.MULTILINE)


def seconds(text):
    number, unit = re.fullmatch(r"([\d.]+) ?(\w*)", text).groups()
    return float(number) * {"": 1, "s": 1, "ms": 0.001, "m": 60, "min": 60}[unit]


class Unit:
    """A thread runs `supervise` from start to stop, and sets `started` when `systemctl start` may return."""

    def __init__(self, name):
        self.name, self.settings = name, {}
        self.state, self.pid, self.invocation = "inactive", 0, ""
        self.thread, self.lock = None, threading.Lock()
        self.started, self.stopping = threading.Event(), threading.Event()

    def all(self, key):
        return self.settings.get(key, [])

    def get(self, key, default=""):
        return [default, *self.all(key)][-1]

    def link(self):
        return LOCAL / f"{self.get('WantedBy')}.wants" / self.name

    def file_state(self):
        return "enabled" if self.link().is_symlink() else "disabled" if self.get("WantedBy") else "static"

    def start(self):
        if not all(map(os.path.exists, self.all("ConditionPathExists"))):
            return True
        with self.lock:
            if not (self.thread and self.thread.is_alive()):
                self.started.clear()
                self.stopping.clear()
                self.state = "activating"
                self.thread = background(self.supervise)
        return self.started.wait(90) and self.state in ("active", "inactive")

    def stop(self):
        with self.lock:
            self.stopping.set()
            signalled, deadline = 0, time.monotonic() + seconds(self.get("TimeoutStopSec", "90"))
            while self.thread and self.thread.is_alive():
                overdue = time.monotonic() > deadline
                if (pid := self.pid) and (pid != signalled or overdue):
                    signalled = pid
                    with contextlib.suppress(ProcessLookupError):
                        os.killpg(pid, signal.SIGKILL if overdue else signal.SIGTERM)
                self.thread.join(0.05)
        return True

    def restart(self):
        return self.stop() and self.start()

    def settle(self, state):
        self.state = state
        self.started.set()


class Service(Unit):
    def spawn(self, line):
        environment = {"PATH": os.environ["PATH"], "INVOCATION_ID": self.invocation, "MAINPID": str(self.pid)}
        if self.get("Type") == "notify":
            environment["NOTIFY_SOCKET"] = f"@{self.invocation}"
        environment.update(word.split("=", 1) for word in shlex.split(" ".join(self.all("Environment"))))
        for path in self.all("EnvironmentFile"):
            environment.update((key, value.strip('"')) for key, value in assignments(Path(path)))
        prefix, command = re.fullmatch(r"([-+!]*)(.*)", line).groups()
        user = pwd.getpwnam("root" if prefix.strip("-") else self.get("User", "root"))
        with open(f"/var/log/{self.name}", "a") as log:
            return subprocess.Popen(shlex.split(command.replace("$$", "$")), env=environment, stdout=log,
                                    stderr=log, user=user.pw_uid, group=user.pw_gid, extra_groups=[],
                                    start_new_session=True)

    def run_all(self, key):
        codes = (self.spawn(line).wait() * (not line.startswith("-")) for line in self.all(key))
        return next(filter(None, codes), 0)

    def reload(self):
        return self.state == "active" and self.run_all("ExecReload") == 0

    def make_state_directories(self):
        user = self.get("User", "root")
        for name in self.get("StateDirectory").split():
            path = Path("/var/lib", name)
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(int(self.get("StateDirectoryMode", "755"), 8))
            if path.stat().st_uid != pwd.getpwnam(user).pw_uid:
                subprocess.check_call(["chown", "-R", f"{user}:", path])

    def await_readiness(self, notifications):
        while message := notifications.recv(4096):
            if b"READY=1" in message.split():
                self.settle("active")

    def run_once(self):
        self.invocation = os.urandom(16).hex()
        self.make_state_directories()
        if code := self.run_all("ExecStartPre"):
            return code
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications:
            notifications.bind(f"\0{self.invocation}")
            process = self.spawn(self.get("ExecStart"))
            self.pid = process.pid
            listener = background(self.await_readiness, notifications)
            if self.get("Type") not in ("notify", "oneshot"):
                self.settle("active")
            process.wait()
            self.pid = 0
            notifications.sendto(b"", f"\0{self.invocation}")
            listener.join()
        return process.returncode

    def supervise(self):
        while (code := self.run_once()) not in (0, -signal.SIGTERM):
            print(f"{self.name} failed with {code}", flush=True)
            if self.get("Restart", "no") == "no" or str(code) in self.get("RestartPreventExitStatus").split():
                return self.settle("failed")
            self.settle("activating")
            if self.stopping.wait(seconds(self.get("RestartSec", "100ms"))):
                break
        self.settle("inactive")


class Timer(Unit):
    def supervise(self):
        self.settle("active")
        pause = self.get("OnActiveSec") or self.get("OnBootSec")
        while not self.stopping.wait(seconds(pause) / TIMER_SPEED):
            # Not awaited, since the service may stop its own timer.
            background(find(self.get("Unit", self.name.removesuffix(".timer"))).start)
            pause = self.get("OnUnitInactiveSec") or self.get("OnUnitActiveSec")
        self.settle("inactive")


class Mount(Unit):
    def file_state(self):
        return "generated"

    def notice_unmount(self):
        if f" {self.get('Where')} " not in Path("/proc/mounts").read_text().replace("\\040", " "):
            self.state = "inactive"

    def change(self, program, state):
        with self.lock:
            self.notice_unmount()
            if self.state != state and subprocess.call([program, self.get("Where")]) == 0:
                self.state = state
        return self.state == state

    def start(self):
        return self.change("mount", "active")

    def stop(self):
        return self.change("umount", "inactive")


def load_units():
    for path in PACKAGED.glob("cairn-*"):
        settings = {}
        for part in (path, *sorted(LOCAL.glob(f"{path.name}.d/*.conf"))):
            for key, value in assignments(part):
                settings[key] = [*settings.get(key, []), value] if value else []
        kind = {".service": Service, ".timer": Timer}[path.suffix]
        units.setdefault(path.name, kind(path.name)).settings = settings
    for point in re.findall(r"^[^#\s]+\s+(\S+)\s+fuse.cairn", Path("/etc/fstab").read_text(), re.MULTILINE):
        point = point.replace("\\040", " ")
        with contextlib.suppress(OSError):
            os.lstat(point)  # as systemd's fstab generator does, which hangs with the mount
        name = re.sub(r"[^\w/.:]", lambda match: f"\\x{ord(match[0]):02x}", point[1:]).replace("/", "-")
        units.setdefault(f"{name}.mount", Mount(f"{name}.mount")).settings = {"Where": [point]}


def find(name):
    return units.get(name) or units.get(f"{name}.service") or Unit(name)


def show(unit, key):
    if isinstance(unit, Mount):
        unit.notice_unmount()
    return {"ActiveState": unit.state, "MainPID": unit.pid, "InvocationID": unit.invocation, "StatusText": "",
            "LoadState": "loaded" if unit.settings else "not-found",
            "UnitFileState": unit.file_state() if unit.settings else "",
            "ReadWritePaths": " ".join(unit.all("ReadWritePaths"))}[key]


def change(verb, unit, now, reload=True):
    if not unit.settings:
        raise Failure(f"Unit {unit.name} not found.")
    if verb == "reset-failed":
        unit.state = unit.state.replace("failed", "inactive")
    elif verb in ("enable", "disable"):
        unit.link().unlink(missing_ok=True)
        if verb == "enable" and unit.get("WantedBy"):
            unit.link().parent.mkdir(exist_ok=True)
            unit.link().symlink_to(PACKAGED / unit.name)
        if reload:
            load_units()
        if now:
            change("start" if verb == "enable" else "stop", unit, now)
    elif not getattr(unit, verb)():
        raise Failure(f"Job for {unit.name} failed.")


def power_off():
    for ending in (".timer", "sync.service", ".mount", "master.service", ".service"):
        for unit in list(units.values()):
            if unit.name.endswith(ending):
                unit.stop()
    os._exit(0)


def systemctl(words):
    """Returns the exit code and the lines to print."""
    match [word for word in words if word not in ("--", "--now", "--quiet", "--no-reload")]:
        case ["daemon-reload"]:
            load_units()
        case ["poweroff"]:
            power_off()
        case ["is-system-running"]:
            return 0, ["running"]
        case ["show", "--value", "-p", key, *names]:
            return 0, [show(find(name), key) for name in names]
        case ["is-active", name]:
            state = find(name).state
            return (0 if state == "active" else 3), [state]
        case ["is-enabled", name]:
            state = show(find(name), "UnitFileState")
            return int(state in ("", "disabled")), [state]
        case [verb, *names] if verb in "enable disable start stop restart reload reset-failed".split():
            print(time.strftime("%T"), *words, flush=True)
            for name in names:
                change(verb, find(name), "--now" in words, "--no-reload" not in words)
        case _:
            raise Failure(f"the stand-in for systemd does not know {words}")
    return 0, []


def answer(connection):
    with connection, contextlib.suppress(ConnectionError):
        words = connection.makefile().readline().split()
        try:
            code, lines = systemctl(words)
            reply = [f"{code} 1", *lines * ("--quiet" not in words)]
        except Failure as failure:
            reply = ["1 2", failure]
        connection.sendall("".join(f"{line}\n" for line in reply).encode())


def main():
    os.makedirs("/run/systemd/system")
    load_units()
    server = socket.create_server(("127.0.0.1", 1))
    for unit in units.values():
        if unit.file_state() in ("enabled", "generated"):
            background(unit.start)
    while True:
        background(answer, server.accept()[0])


if __name__ == "__main__":
    main()
