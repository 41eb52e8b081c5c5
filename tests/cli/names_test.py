#!/usr/bin/env python3
"""Runs every command over awkward names, on a terminal and with --json. Usage: names_test.py PATH-OF-CAIRN

The commands come from --help, so a new one fails this test until a step of Tour runs it.
"""

import base64
import contextlib
import fcntl
import functools
import json
import os
import re
import subprocess
import sys
import tempfile
import tty
import unittest
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from harness import Cluster, enter_namespaces, fetch, find_binaries, require, wait_until

BINARIES = find_binaries(sys.argv[1])
# C0, DEL, C1, a bidirectional override, UTF-8, Latin-1 and a newline.
LABEL = os.fsdecode(b"q\x1b[31m\r\x07\x7f\xc2\x9b\xe2\x80\xae\xc3\xbc\xe9\nFORGED")
PRINTED = r"q\033[31m\015\007\177\302\233\342\200\256ü\351\012FORGED"
NAME = LABEL + "\t\\350"  # only looks like an escape
TOP = f"/{NAME}"
FILE = f"{TOP}/{NAME}"
RAW = re.compile("[\0-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\udc80-\udcff]|\n *FORGED|FORGED\t")
OWN_SEQUENCES = re.compile(r"\r\x1b\[K|\x1b\[H\x1b\[2J")


def require_text(output, source):
    require(not RAW.search(OWN_SEQUENCES.sub("", output)), f"raw bytes from {source!a}: {output!a}")


def through_pipe(program, *arguments):
    result = subprocess.run([BINARIES / program, *arguments], stdin=subprocess.DEVNULL, capture_output=True,
                            timeout=120)
    require_text(os.fsdecode(result.stderr), arguments)
    return result.returncode, os.fsdecode(result.stdout), os.fsdecode(result.stderr)


def on_terminal(program, *arguments):
    reader, writer = os.openpty()
    tty.setraw(writer)
    output = b""
    with subprocess.Popen(["timeout", "120", BINARIES / program, *arguments], stdin=subprocess.DEVNULL,
                          stdout=writer, stderr=writer) as process:
        os.close(writer)
        with contextlib.suppress(OSError):  # EIO is a terminal's end of file
            while block := os.read(reader, 65536):
                output += block
    os.close(reader)
    require_text(os.fsdecode(output), (program, *arguments))
    require(0 <= process.returncode < 124, f"{program} {arguments!a} crashed or hung: {output!a}")
    return process.returncode, os.fsdecode(output)


@functools.cache
def commands(*words):
    """Maps each command that can be run to its help page."""
    page = through_pipe("cairn", *words, "--help")[1]
    found = {} if re.search(r"(?m)^Usage: .* SUBCOMMAND$", page) else {" ".join(words): page}
    for word in re.findall(r"(?m)^  ([\w-]+)", page.partition("Subcommands:\n")[2].split("\n\n")[0]):
        found.update(commands(*words, word))
    return found


def value_options(page):
    return re.findall(r"(?m)^  (?:-\w,)*(--[\w-]+)\S* [A-Z]", page)


def exact_strings(value):
    """All strings of a document, by the rule of docs/reference/names.md."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, list):
        for item in value:
            yield from exact_strings(item)
    elif isinstance(value, dict):
        for key, member in value.items():
            if key.endswith("_base64"):
                yield from (os.fsdecode(base64.b64decode(x, validate=True)) for x in exact_strings(member))
            elif f"{key}_base64" not in value:
                yield from exact_strings(member)


class Tour:
    """The life of a cluster in which every name, label and reason is awkward."""

    def __init__(self, as_json):
        self.as_json = as_json
        self.directory = Path.cwd() / NAME
        self.mount = self.directory / "mnt"
        self.visited = set()

    def run(self, command, *arguments, shows=None, codes=(0,)):
        self.visited.add(command)
        line = ["--dir", self.directory, *command.split(), *arguments]
        as_json = self.as_json and re.search(r"(?m)^  --json", commands()[command])
        if as_json:
            status, output, errors = through_pipe("cairn", *line, "--json")
            require_text(output, line)
        else:
            (status, output), errors = on_terminal("cairn", *line), ""
        require(status in codes, f"{line!a} ended with {status}: {output}{errors}")
        if as_json:
            documents = [json.loads(text) for text in re.split(r"\n(?=[{\[])", output) if text]
            names = [text for text in exact_strings(documents) if "FORGED" in text]
            require(all(LABEL in text for text in names), f"{line!a} changes a name: {output}")
            require(not shows or str(shows) in names, f"{line!a} lacks {shows!a}: {output}")
        else:
            require(not shows or PRINTED in output, f"{line!a} lacks the name: {output}")

    def piped(self, *arguments):
        status, output, errors = through_pipe("cairn", "--dir", self.directory, *arguments)
        require(status == 0, f"{arguments!a}: {errors}")
        return output

    def query(self, *arguments):
        return json.loads(self.piped(*arguments, "--json"))

    def start(self):
        labels = [f"--chunkserver-flag=--{key}={LABEL}" for key in ("zone", "rack", "storage-class")]
        verbose = [f"--{part}-flag=--log-level=debug" for part in ("master", "chunkserver", "mount")]
        self.run("up", "--mount", self.mount, "--metrics", "--chunkservers", "3", *labels, *verbose,
                 shows=NAME)
        self.run("mount status", self.mount, shows=self.mount)
        self.run("mount restart", self.mount, shows=self.mount)
        self.run("version")
        self.run("help", NAME, shows=NAME, codes=(2,))

    def files(self):
        source = self.directory / "source" / NAME
        source.parent.mkdir()
        source.write_text("content\n")
        self.run("mkdir", "-v", TOP, f"{FILE}.d", shows=TOP)
        self.run("rmdir", f"{FILE}.d")
        self.run("cp", "-v", source, f"cairn:{FILE}.new", shows=FILE)
        self.run("mv", "-v", f"{FILE}.new", FILE, shows=FILE)
        self.run("clone", FILE, FILE, shows=FILE, codes=(1,))
        self.run("rsync", "-i", f"cairn:{TOP}/", self.directory / "synced", shows=NAME)
        self.run("ln", "-s", NAME, "/link")
        self.run("chmod", "600", FILE)
        self.run("chown", "1:1", FILE)
        for command in ("touch", "sync", "cat"):
            self.run(command, FILE)
        self.run("ls", "-lR", "/", shows=NAME)
        self.run("stat", "/link", shows=NAME)
        for command in ("stat", "find", "du", "df", "file explain", "chunk explain"):
            self.run(command, FILE, shows=FILE)
        self.run("xattr set", FILE, f"user.{NAME}", NAME)
        self.run("xattr list", "-l", FILE, shows=f"user.{NAME}")
        self.run("xattr get", FILE, f"user.{NAME}", shows=NAME)
        require(self.piped("xattr", "get", FILE, f"user.{NAME}") == NAME + "\n", "a piped value is exact")
        self.run("xattr remove", FILE, f"user.{NAME}")
        require(self.piped("find", TOP, "--print0") == f"{TOP}\0{FILE}\0", "piped paths are exact")
        listed = re.sub("[\0-\x1f\x7f]", lambda c: f"\\{ord(c[0]):03o}", NAME)
        require(self.piped("ls", TOP) == listed + "\n", "a piped listing escapes only ASCII controls")
        require(self.query("stat", TOP)[0]["path"] == os.fsencode(TOP).decode(errors="replace"),
                "the plain key keeps its value")

    def policies(self):
        self.run("policy set", TOP, "--class", LABEL, "--preview", shows=TOP)
        self.run("policy set", TOP, "--class", LABEL, "--trash", "1d", shows=LABEL)
        self.run("policy get", TOP, shows=TOP)
        self.run("volume create", NAME, codes=(2,))
        self.run("volume create", "named")
        self.run("volume set", "named", "--servers", NAME, codes=(1, 2))
        self.run("volume list")
        self.run("volume remove", "named")
        self.run("quota set", TOP, "--bytes", "1G", shows=TOP)
        self.run("quota get", TOP, shows=TOP)
        self.run("quota list", shows=TOP)
        self.run("quota remove", TOP, shows=TOP)
        self.run("policy plan")

    def trash(self):
        self.run("rm", "-v", FILE, shows=FILE)
        self.run("trash ls", TOP, shows=FILE)
        self.run("undelete", FILE)
        self.run("rm", FILE)
        printed = on_terminal("cairn", "--dir", self.directory, "trash", "ls")[1].split()[-1]
        require(printed == rf"/{PRINTED}\011\350" * 2, f"directory and name are printed alike: {printed}")
        self.run("undelete", printed)
        self.run("rm", FILE)
        self.run("trash restore", str(self.query("trash", "ls")[0]["number"]), "--to", FILE)
        self.run("rm", "-r", TOP)
        self.run("undelete", FILE)
        require((self.mount / NAME / NAME).read_text() == "content\n", "the file is back under its name")
        self.run("trash purge", "--all", "--yes")

    def web(self):
        def get(url):
            status, text = fetch(url, token=cluster.admin_token("master"))
            require(status == 200, text)
            return text

        def browse(path):
            text = get(f"http://{console}/api/browse?max=9&path={urllib.parse.quote(os.fsencode(path))}")
            require_text(text, "the console")
            return json.loads(text)

        cluster = Cluster(self.directory, BINARIES)
        console = cluster.address("master", "console")
        for path in (browse(TOP)["path"], TOP):
            require({TOP, NAME} <= set(exact_strings(browse(path))), f"the console finds {path!a}")
        for address in cluster.addresses("", "metrics").values():
            require("\nFORGED" not in get(f"http://{address}/metrics"), "a label stays on its line")

    def streams(self):
        stream = self.directory / "stream"
        self.piped("volume", "create", "sent")
        self.piped("touch", f"/sent/{NAME}")
        self.piped("snapshot", "create", "/sent", "first")
        self.run("snapshot send", "/sent", "first", "-o", stream)
        self.run("snapshot send", "/sent", "first", codes=(2,))  # neither to a terminal nor with --json
        self.run("snapshot receive", "/received", stream)
        self.run("snapshot receive", TOP, stream, codes=(1,))
        self.run("snapshot restore", "/sent", "first", "--yes")
        target = Cluster(self.directory, BINARIES).address("master") + "/received"
        self.run("mirror run", "/sent", "--to", TOP, "--once", codes=(2,))
        self.run("mirror run", "/sent", "--to", target, "--once")
        self.run("mirror verify", "/sent", "--to", target)
        self.run("mirror status")
        self.run("mirror promote", "/received")
        self.run("mirror demote", "/received")
        self.run("mirror forget", "/sent", NAME, codes=(1,))
        self.run("snapshot create", "/sent", NAME, shows=f"/sent/.snapshots/{NAME}")
        self.run("snapshot list", shows=f"/sent/.snapshots/{NAME}")
        self.piped("mkdir", f"/sent/{NAME}.new")
        self.run("snapshot diff", "/sent", NAME, shows=f"{NAME}.new")
        self.run("snapshot hold", "/sent", NAME)
        self.run("snapshot remove", "/sent", NAME, codes=(1,))
        self.run("snapshot release", "/sent", NAME)
        self.run("snapshot remove", "/sent", NAME)
        self.run("snapshot schedule", "/sent", "--every", "1d", "--keep", "1", "--name", NAME, shows=NAME)

    def programs(self):
        path, script = f"/sent/{NAME}.records", self.directory / "script"
        self.run("feed enable", "/sent")
        self.run("feed status")
        self.run("feed cursor", f"/sent/{NAME}")
        self.run("swap", path, "absent")
        self.run("swap", path, "absent", codes=(7,))
        self.run("version-of", path)
        script.write_text("require-absent " + "".join(f"\\{byte:03o}" for byte in os.fsencode(path)))
        self.run("transaction", script, codes=(7,))
        self.run("record append", path)
        subprocess.run([BINARIES / "cairn", "--dir", self.directory, "record", "append", "-z", path],
                       input=os.fsencode(NAME), check=True)
        self.run("record read", path, shows=NAME)
        self.run("record consumer set", path, "c", "start")
        self.run("record status", path, shows=path)
        self.run("status")
        self.run("record trim", path, "--consumed")
        self.run("record consumer remove", path, "c")
        self.run("record seal", path)
        self.run("locate", path, shows=LABEL)
        self.run("watch", "/sent", "--since", "oldest", "--no-follow", shows=path)
        self.run("feed search", "/sent", "--name", f"*{LABEL[-8:]}*", shows=path)
        self.run("feed disable", "/sent")
        self.piped("rm", "--", path)

    def insight(self):
        self.run("config set", "max-repairs", NAME, codes=(1, 2))
        self.run("config unset", NAME, codes=(1, 2))
        self.run("config show", "--all", shows=self.directory / "data/master")
        self.run("bench", TOP, "--seconds", "1")
        with subprocess.Popen(["sh", "-c", 'while mkdir "$0" && rmdir "$0"; do :; done',
                               self.mount / f"{NAME}.busy"]) as busy:
            try:
                self.run("mount profile", self.mount, "--seconds", "3", shows=f"{TOP}.busy")
            finally:
                busy.kill()

    def sessions(self):
        with open(self.mount / NAME / NAME) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            self.run("lock ls", shows=FILE)
            self.run("lock break", FILE, "--all", shows=FILE)
        self.run("session list", "--leases")
        self.run("top", "-n", "1", "--seconds", "0.1")
        self.run("doctor", codes=(1, 2))
        self.run("alarm", "--test", "--settings", self.directory / NAME, codes=(1,))
        self.run("console login")
        self.run("session evict", self.query("session", "list")[0]["session"], "--reason", NAME, "--no-wait")
        self.run("umount", self.mount)

    def rebalance(self):
        plan = self.directory / "plan"
        self.run("rebalance plan", "--path", TOP, "--class", LABEL, "--only", f"rack:{LABEL}", "--save", plan)
        self.run("rebalance show", plan)
        self.run("rebalance apply", "--plan", plan)
        self.run("rebalance set-rate", "10MB/s")
        self.run("rebalance auto", "off")
        self.run("rebalance status")
        for action in ("pause", "resume", "cancel"):
            self.run(f"rebalance {action}", codes=(0, 1))  # with nothing to move, it may be over

    def servers(self):
        path = os.fsdecode(base64.b64decode(self.query("disk", "list", "cs1")[0]["path_base64"]))
        require(Path(path).is_dir(), f"{path!a} is the disk")
        self.run("disk list", shows=path)
        self.run("disk show", f"cs1:{path}", shows=path)
        for action in ("drain", "undrain", "forget"):  # refused for a server's only disk
            self.run(f"disk {action}", f"cs1:{path}", "--reason", NAME, codes=(1,))
        self.run("whatif", "--lose", f"zone:{LABEL}", shows=FILE)
        self.run("server set", "cs1", "--name", NAME, codes=(2,))
        self.run("server set", "cs1", "--name", "first")
        self.run("log-level", "cs1", "debug")
        self.run("server maintenance", "cs1", "--for", "1h", "--force", "--reason", NAME)
        self.run("server list", shows=NAME)
        self.run("server show", "cs1", shows=NAME)
        self.run("status", shows=self.mount)
        self.run("server undrain", "cs1", "--reason", NAME)
        self.run("fsck", TOP, "--metadata-only")
        self.run("server drain", "cs1", "--force", "--reason", NAME)

    def security(self):
        self.run("token create", "--role", "host", "--name", NAME, codes=(2,))
        self.run("token create", "--role", "host", "--volume", NAME, codes=(1, 2))
        self.run("token create", "--role", "host")
        identity = self.directory / "identity"
        self.run("join", NAME, "--identity", identity, codes=(2,))
        self.run("join", self.piped("token", "create", "--role", "host"), "--identity", identity,
                 shows=identity)
        self.run("identity show", "--identity", identity, shows=identity)
        self.run("token revoke", NAME, codes=(1,))
        self.run("identity revoke", NAME, codes=(1,))
        self.run("volume grant", "/", "local:1600")
        self.run("s3 key create", NAME, "--uid=0", codes=(1, 2))
        self.run("s3 key create", "app", "--uid=0")
        self.run("s3 key list")
        self.run("s3 public allow", "/", "--host", NAME, codes=(1, 2))
        self.run("s3 public deny", NAME, codes=(1, 2))
        self.run("s3 public list")
        self.run("s3 key revoke", NAME, codes=(1,))
        for command in ("token list", "identity list", "security status", "security enable",
                        "security rotate-keys", "security relax", "security enforce"):
            self.run(command)

    def machines(self):
        self.run("machine invite")
        self.run("machine invite", "--replace", NAME, codes=(1,))
        self.run("machine list")
        self.run("machine remove", NAME, codes=(1,))
        # Dry runs, because these would change the machine on which the tests run.
        self.run("machine init", "--dry-run", "--disk", NAME, codes=(2,))
        token = self.query("machine", "invite")["token"]
        self.run("machine join", token, "--dry-run", "--name", NAME, codes=(1, 2))
        for command in ("machine sync", "machine leave"):
            self.run(command, "--dry-run", codes=(0, 3))
        self.run("machine move", "--dry-run", "--address", NAME, codes=(1, 2))
        self.run("machine restart", "--dry-run", "--skip", NAME, codes=(1, 7))
        self.run("machine recover", "--dry-run", "--name", NAME, codes=(1, 2))

    def recovery(self):
        self.run("quarantine list")
        self.run("quarantine export", "1", f"{NAME}.chunk", shows=f"{NAME}.chunk")
        self.run("quarantine restore", "--all")
        self.run("quarantine approve", "--yes")
        self.run("feature-level")
        self.run("feature-level raise")
        self.run("master list")
        self.run("master verify")
        self.run("master handover", NAME, codes=(1,))
        self.run("master remove", NAME, codes=(1,))
        self.run("master backup", self.directory / "backup", "--from", NAME, codes=(1,))
        self.run("master changes")
        self.run("master backup", self.directory / "backup")
        chunk = self.query("chunk", "explain", FILE)["chunk"]
        for server in ("cs1", "cs2", "cs3"):
            self.run("server remove", server, "--force", "--reason", NAME)
        losses = ("cairn", "--dir", self.directory, "loss", "list")
        require(wait_until(lambda: PRINTED in through_pipe(*losses)[1]), "the file is lost")
        self.run("loss list", TOP, shows=FILE, codes=(6,))
        self.run("chunk accept-loss", chunk, "--reason", NAME, shows=FILE, codes=(1,))  # not confirmed
        self.run("loss dismiss", FILE)
        self.run("loss accept", FILE, "--reason", NAME, "--yes", shows=FILE)
        self.run("events", "-n", "1000")
        self.run("support-bundle", self.directory / "bundle", shows=NAME)

    def wrong_arguments(self):
        """Puts a name that means nothing in the place of each operand and each option's value."""
        wrong = f"/proc/{NAME}/{NAME}"
        lines = []
        for command, page in commands().items():
            operands = [wrong] * len(re.search(r"(?m)^Usage: .*\[OPTIONS\](.*)", page)[1].split())
            lines.append([*command.split(), *(operands or [wrong])])
            if command != "up":  # it would store the values
                lines += [[*command.split(), *operands, option, wrong] for option in value_options(page)]
        lines = [[*line, "--dry-run"] if line[0] == "machine" else line for line in lines]
        lines = lines[::int(os.environ.get("CAIRN_NAMES_STRIDE", 1))]
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda line: on_terminal("cairn", "--dir", self.directory, *line), lines))

    def stop(self):
        self.run("down")
        self.run("master restore", self.directory / "backup", shows=NAME)
        for log in self.directory.glob("log/*"):
            require_text(os.fsdecode(log.read_bytes()), log)
        require(PRINTED in (self.directory / "log/master.log").read_text(), "the log has the name")
        self.run("down", "--purge", shows=NAME, codes=(2,))


class NamesTest(unittest.TestCase):
    def setUp(self):
        os.environ["HOME"] = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.chdir(os.environ["HOME"]))
        self.replace_file("/etc/resolv.conf", "nameserver 127.0.0.1\n")

    def replace_file(self, path, text):
        """Within this test's mount namespace."""
        if not Path(path).exists():
            return False
        copy = Path(Path(path).name)
        copy.write_text(text)
        subprocess.run(["mount", "--bind", copy, path], check=True)
        self.addCleanup(subprocess.run, ["umount", path], check=True)
        return True

    def take_tour(self, as_json):
        tour = Tour(as_json)
        self.addCleanup(through_pipe, "cairn", "--dir", tour.directory, "down", "--force")
        for step in (tour.start, tour.files, tour.policies, tour.trash, tour.web, tour.insight,
                     tour.sessions, tour.streams, tour.programs, tour.rebalance, tour.security,
                     tour.machines, tour.servers, tour.recovery):
            step()
        if not as_json:
            tour.wrong_arguments()
        tour.stop()
        self.assertEqual(tour.visited, set(commands()))

    def test_every_command_prints_text_on_a_terminal(self):
        self.take_tour(as_json=False)

    def test_every_command_gives_exact_names_in_json(self):
        self.take_tour(as_json=True)

    def test_file_commands_warn_of_a_path_below_a_mount(self):
        cairn = functools.partial(through_pipe, "cairn", "--dir", "cluster")
        mount = Path.cwd() / "mnt"
        self.addCleanup(cairn, "down", "--force")
        self.assertEqual(cairn("up", "--chunkservers", "1", "--mount", mount)[0], 0)
        (mount / "file").touch()
        for command in ("ls", "find", "mkdir", "mv /file", "ln /file", "xattr list", "rm -f"):
            errors = cairn(*command.split(), mount / "file")[2]
            self.assertRegex(errors, r"warning: .* write cairn://[^/]+/file\n", command)
        self.assertEqual(cairn("rm", errors.split()[-1]), (0, "", ""))
        for path in (f"cairn:{mount}/file", f"{mount}2/file"):
            self.assertEqual(cairn("rm", "-f", path), (0, "", ""))

    def test_errors_of_all_programs_quote_arguments_as_text(self):
        Path(NAME).write_bytes(os.fsencode(LABEL.split("\n")[0] + " = 1\n"))
        wrong = f"/proc/{NAME}"
        lines = [("cairn", LABEL), ("cairn", "--check-config", NAME), ("cairn", "status", "--master", LABEL),
                 ("cairn", "up", "--dir", "cluster", f"--master-flag=--{LABEL}")]
        master = ("cairn-master", "--listen", "127.0.0.1:0", "--data", wrong)
        chunkserver = ("cairn-chunkserver", *master[1:], "--master", "127.0.0.1:1")
        mount = ("cairn-mount", "127.0.0.1:1", wrong)
        lines += [master, chunkserver, (*mount, "-o", LABEL)]
        for more in ((NAME,), (f"--{LABEL}",), ("--config", NAME), ("--config", wrong), ("--log-level", NAME),
                     ("--log-file", wrong), ("--check-config",)):
            lines += [(*daemon, *more) for daemon in (master, chunkserver, mount)]
        for line in lines:
            with self.subTest(ascii(line)):
                self.assertIn(PRINTED, on_terminal(*line)[1])

    def test_admin_commands_reach_the_hosts_that_file_commands_reach(self):
        self.assertEqual(through_pipe("cairn", "up", "--dir", "cluster", "--only", "master")[0], 0)
        self.addCleanup(through_pipe, "cairn", "down", "--dir", "cluster")
        port = Path("cluster/run/master.address").read_text().strip().rpartition(":")[2]
        hosts = ["127.1", "localhost", "unknown.invalid:1,127.0.0.1"]  # only getaddrinfo knows the first
        if self.replace_file("/etc/hosts", "127.0.0.1 unix dns both\n::1 both\n"):
            hosts += ["unix", "dns", "both"]  # two of gRPC's schemes; the master listens on IPv4 alone
        proxies = dict.fromkeys(("http_proxy", "https_proxy", "grpc_proxy"), "http://127.0.0.1:1")
        self.enterContext(mock.patch.dict(os.environ, proxies))
        for host in hosts:
            for command in ("ls", "status"):
                with self.subTest(host=host, command=command):
                    status, _, errors = through_pipe("cairn", command, "--master", f"{host}:{port}")
                    self.assertEqual(status, 0, errors)
        status, _, errors = through_pipe("cairn", "status", "--master", "unknown.invalid")
        self.assertEqual(status, 3)
        self.assertIn("cannot resolve host 'unknown.invalid'", errors)


if __name__ == "__main__":
    os.environ["PYTHONUTF8"] = "1"
    enter_namespaces()
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
