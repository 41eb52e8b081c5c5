#!/usr/bin/env python3
"""The four programs on flags and files as people write them. Usage: input_test.py PATH-OF-CAIRN"""

import copy
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

BINARIES = Path(os.environ.get("CAIRN_BIN_DIR", Path(sys.argv.pop(1)).parent)).resolve()
SOURCE = Path(__file__).resolve().parents[2]
CONFIGS = {
    "cairn": 'master = "127.0.0.1:1"\nmaster = "[::1]:2"\n',
    "cairn-master": 'data = "/srv/é #1"\nsession-lease-ms = "1m 30s"\nroot-squash = "yes"\n',
    "cairn-chunkserver": 'master = "127.0.0.1:1"\ndata = "/a"\ndata = "/b"\nscrub-rate = "1.5 MB/s"\n',
    "cairn-mount": 'options = "acl,user_xattr,default_permissions,intr,X-mount.mkdir"\nlog-level = "debug"\n',
}


def as_saved(text):
    yield from (text.replace("\n", end).encode() for end in ("\n", "\r\n", "\r", " \t\n\n  "))
    yield from (text.encode(encoding) for encoding in ("utf-8-sig", "utf-16"))
    yield re.sub(r"(?m)^[\w-]+", lambda key: key[0].upper().replace("-", "_"), text).rstrip().encode()


def with_one_wrong_value(value, depth):
    yield from (None, "x", -1e300, [[]], {})
    if depth and isinstance(value, (dict, list)):
        for key in value if isinstance(value, dict) else range(min(1, len(value))):
            for wrong in with_one_wrong_value(value[key], depth - 1):
                changed = copy.copy(value)
                changed[key] = wrong
                yield changed


class ProgramTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def call(self, program, *arguments, codes=(0,)):
        result = subprocess.run([BINARIES / program, *arguments], cwd=self.directory, capture_output=True,
                                env={"PATH": os.environ["PATH"], "HOME": str(self.directory),
                                     **{k: v for k, v in os.environ.items() if k.endswith("SAN_OPTIONS")}},
                                stdin=subprocess.DEVNULL, errors="replace", timeout=120)
        self.assertIn(result.returncode, codes, result)
        return result

    def write(self, name, content):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())
        path.chmod(0o600)
        return path


class ConfigTest(ProgramTest):
    def check(self, program, content, *flags, code=0):
        self.write("conf", content)
        file = ["conf"] if program == "cairn" else ["--config", "conf"]
        result = self.call(program, "--check-config", *file, *flags, codes=(code,))
        self.assertEqual(os.listdir(self.directory), ["conf"])
        return re.sub(r"(?m)^#.*\n", "", result.stdout), result.stderr

    def test_files_read_the_same_however_they_were_saved(self):
        for program, text in CONFIGS.items():
            for content in as_saved(text):
                self.assertEqual(self.check(program, content), (text, ""), content)

    def test_errors_name_file_line_and_nearest_key(self):
        for program in CONFIGS:
            key = "master" if program == "cairn" else "log-file"
            _, errors = self.check(program, f"# x\r\n{key[1:]} = 1\r\n{key}: 1\r\n", code=2)
            self.assertIn(f"conf:2: unknown key '{key[1:]}'; did you mean '{key}'?", errors)
            self.assertIn("conf:3: expected `name = value`", errors)
        for line in ("session-lease-ms = 11min", "cache-mib = 5s", "root-squash = maybe", "log-level = loud",
                     "accept-rollback = true", "listen = nowhere", "data = [a, b]", "backup-keep = 0"):
            self.assertIn("conf:2: ", self.check("cairn-master", f"\n{line}\n", code=2)[1])
        self.assertRegex(self.check("cairn-mount", "o = alow_other", code=2)[1], "conf:1: .*'allow_other'")
        self.assertIn("--console-remote", self.check("cairn-master", "console = 0.0.0.0:1", code=2)[1])

    def test_lists_add_and_other_keys_keep_their_first_value(self):
        text = "data = a\nzone = 1\nmaster = localhost\ndata = [a, b]\nzone = 2\n"
        values, warning = self.check("cairn-chunkserver", text)
        self.assertEqual(values, 'master = "localhost"\ndata = "a"\ndata = "b"\nzone = "1"\n')
        self.assertIn("conf:2,5: 'zone' takes one value; only line 2 counts", warning)
        self.assertEqual(self.check("cairn-chunkserver", text, "--data", "c", "--zone", "3"),
                         ('master = "localhost"\ndata = "c"\nzone = "3"\n', ""))

    def test_doubtful_values_draw_a_warning(self):
        for line, warning in [("data = /x // main disk", "conf:2: // and what follows"),
                              ("data = /srv/disk 1", "conf:2: the data directory '1' is relative"),
                              ("data = /x,/x/", "are the same"), ("data = /x/y /x", "are nested"),
                              ("data = ~/x", "not expanded"), ("data = $HOME/x", "not expanded"),
                              ("data = /srv/d*", "not expanded"), ("data = /x\nlisten = 9410", "HOST:9410")]:
            with self.subTest(line):
                self.assertIn(warning, self.check("cairn-chunkserver", f"master = localhost\n{line}")[1])
        self.assertEqual(self.check("cairn-chunkserver", 'master = localhost\ndata = /x /x1 "/x 2"')[1], "")

    def test_errors_say_what_to_write(self):
        for name, line, error in [("master", "root-squash = flase", "'flase' is not true or false"),
                                  ("master", "listen = 9400", "the host is missing"),
                                  ("master", "session-lease-ms = 1y6m", "minutes or months"),
                                  ("master", "session-lease-ms = 1 year 6M", "minutes or months"),
                                  ("chunkserver", "max-open-files = many", "'many' is not a number"),
                                  ("mount", "o = timeo=600", "request_timeout_ms"),
                                  ("mount", "o = rsize=8192", "leave it out")]:
            with self.subTest(line):
                self.assertIn(error, self.check(f"cairn-{name}", line, code=2)[1])

    def test_only_numbers_lose_their_digit_separators(self):
        values, _ = self.check("cairn-master", "data = 1_0\nsession-lease-ms = 10_000")
        self.assertEqual(values, 'data = "1_0"\nsession-lease-ms = "10000"\n')

    def test_stray_characters_only_draw_a_warning(self):
        values, warnings = self.check("cairn-master", "root-squash = {}\n=\nx=\n\x1a")
        self.assertEqual((values, warnings.count("is ignored")), ('root-squash = "true"\n', 3))

    def test_bare_numbers_keep_their_meaning(self):
        text = "master = localhost\ndata = a\nsync-rate = 8\nreserve-mib = 010"
        _, warnings = self.check("cairn-chunkserver", text)
        self.assertIn("conf:3: --sync-rate: '8' has no unit and means 8 MiB/s", warnings)
        self.assertIn("conf:4: --reserve-mib: '010' is read as 8", warnings)

    def test_packaged_examples_and_printed_defaults_draw_no_warning(self):
        for name in ("master", "chunkserver"):
            program = f"cairn-{name}"
            text = re.sub(r"(?m)^#(?=\w)", "", (SOURCE / f"scripts/systemd/{name}.conf").read_text())
            text = re.sub(r"(?m)^etcd-(cacert|cert|key) .*", "", text)  # masters/tls_test.py has the files
            self.assertEqual(self.check(program, text)[1], "")
            usage = self.call(program, "--help").stdout
            defaults = re.findall(r"(--\S+) (?:SIZE|RATE|TIME).*=([\w/]+)", usage)
            self.assertGreater(len(defaults), 8)
            self.assertEqual(self.check(program, text, *map("=".join, defaults))[1], "")


class ClusterTest(ProgramTest):
    def cairn(self, *arguments, codes=(0,)):
        return self.call("cairn", "--dir", self.directory / "c", *arguments, codes=codes)

    def up(self, *flags):
        self.addCleanup(self.cairn, "down")
        result = self.cairn("up", "--chunkservers", "2", *flags)
        logs = "".join(log.read_text() for log in self.directory.glob("c/log/*"))
        self.assertNotIn(": warning: ", result.stderr + logs)

    def test_values_reach_the_cluster(self):
        self.up("--chunkserver-flag=--scrub-rate=1.5MB/s", "--policy", "Replicas=2, trash=1w,chunk-bytes=8MB")
        self.assertRegex(self.cairn("policy", "get", "/").stdout, r"(?s)8MiB.*7d")
        self.assertRegex(self.cairn("disk", "list", "--json").stdout, r"\b1500000\b")
        self.assertIn("means 7 seconds", self.cairn("policy", "set", "/", "trash=7", "--preview").stderr)
        for hours in ("2h30m", "2.5"):
            plan = self.cairn("policy", "plan", "--repair-hours", hours, "--json")
            self.assertEqual(json.loads(plan.stdout)["repair_hours"], 2.5)
        for content in as_saved((self.directory / "c/data/master/admin-token").read_text()):
            token = self.write("token", content)
            state = self.cairn("--admin-token-file", token, "rebalance", "set-rate", "100MB/s", "--json")
            self.assertEqual(int(json.loads(state.stdout)["bytes_per_second"]), 10**8)
        master = (self.directory / "c/run/master.address").read_text()
        self.write(".config/cairn/config", f"colour = blue\nmaster = {master}admin-token-file = {token}")
        self.assertEqual(self.call("cairn", "rebalance", "pause").stderr.count("config:1: unknown key"), 1)

    def test_slips_are_accepted_or_explained(self):
        self.up("--policy", "replicas=2,write_quorum=2")
        self.cairn("touch", "/a", "/b", "/c", "/d", "/e")
        self.write("token", "0123")
        self.cairn("rebalance", "plan", "--save", self.directory / "plan")
        plan = json.loads((self.directory / "plan").read_text())
        for name, servers in [("named", ["cs1", "cs2"]), ("wrong", ["one"])]:
            plan["request"]["scope"] = {"servers": servers}
            self.write(name, json.dumps(plan))
        for line, code, output in [("mv --backup=numbered /a /b", 2, "write simple or none"),
                                   ("mv --backup=simple /a /b", 0, "^$"),
                                   ("mv --backup=none /b /c", 0, "^$"),
                                   ("rm --interactive=once /c", 2, "write always or never"),
                                   ("rm --interactive=always /c", 0, r"remove .*/c\?"),
                                   ("rm -i --interactive=never /d", 0, "^$"),
                                   ("rm --verbose=loud /c", 2, "--verbose is a switch"),
                                   ("mv --no-clob /e /c", 2, "did you mean '--no-clobber'"),
                                   ("mv /e /e*", 0, "only sources are patterns"),
                                   ("rm -f ''", 0, "^$"),
                                   ("rm ''", 1, "the path is empty"),
                                   ("ls /", 0, r"^b~\nc\ne\*$"),
                                   ("policy set / replicas=1", 2, "present value.*replicas=1,write_quorum=1"),
                                   ("policy set / failure_domain=host --preview", 1, "space +none"),
                                   ("--admin-token-file token rebalance pause", 1, "if it is a copy"),
                                   ("rebalance auto on --window 22:00-24:00 --json", 0, "22:00-00:00"),
                                   ("rebalance show named", 0, "Only .*cs1"),
                                   ("rebalance show wrong", 1, "servers.*expected a whole number")]:
            with self.subTest(line):
                result = self.cairn(*shlex.split(line), codes=(code,))
                self.assertRegex(result.stdout + result.stderr, output)

    @unittest.skipUnless(os.geteuid() == 0, "dropping capabilities needs root")
    def test_a_refusal_names_the_path_and_no_inode(self):
        self.up()
        self.cairn("mkdir", "-m", "0", "/private")
        for path in ("/private", "/private/file"):
            result = self.call(shutil.which("setpriv"), "--bounding-set=-all", BINARIES / "cairn",
                               "--dir", "c", "ls", path, codes=(1,))
            self.assertRegex(result.stderr, "/private.*permission")
            self.assertNotRegex(result.stderr, r"(directory|inode) \d")

    def test_an_edited_plan_never_aborts(self):
        self.up()
        self.cairn("rebalance", "plan", "--save", self.directory / "plan")
        plan = json.loads((self.directory / "plan").read_text())
        for edited in with_one_wrong_value(plan, 1):
            self.cairn("rebalance", "show", self.write("plan", json.dumps(edited)), codes=(0, 1))
        deep = json.dumps(plan | {"request": "@"}).replace('"@"', "[" * 100_000 + "]" * 100_000)
        for text, reason in [("{\n,", "line 2"), ('{"format": "1"}', "format must be"), (deep, "too deeply")]:
            self.write("plan", text)
            self.assertIn(reason, self.cairn("rebalance", "show", "plan", codes=(1,)).stderr)
        self.cairn("rebalance", "show", self.directory, codes=(1,))
        plan["request"]["bytes_per_second"] = "5MB/s"
        self.write("plan", f"// slower\n{json.dumps(plan)}".encode("utf-16"))
        applied = json.loads(self.cairn("rebalance", "apply", "--plan", "plan", "--json").stdout)
        self.assertEqual(int(applied["state"]["bytes_per_second"]), 5_000_000)

    def test_an_edited_cluster_file_never_aborts(self):
        layout = {"format": 1, "console": False, "master_flags": ["x"], "parts": [{"name": "master"}]}
        (self.directory / "c/run").mkdir(parents=True)
        for edited in with_one_wrong_value(layout, 3):
            self.write("c/cluster.json", json.dumps(edited))
            result = self.cairn("down", codes=(0, 1))
            self.assertEqual("cluster.json" in result.stderr, result.returncode == 1, edited)
        self.write("c/cluster.json", '{"format": 1}')
        self.assertIn("parts lacks", self.cairn("up", codes=(1,)).stderr)


if __name__ == "__main__":
    unittest.main()
