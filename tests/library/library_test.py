#!/usr/bin/env python3
"""libcairn.so on a real cluster. Usage: library_test.py BUILD/tests/c_api_test [GTEST-FLAGS]"""

import mmap
import os
import re
import subprocess
import sys
from pathlib import Path

from harness import ROOT, attempt, main, require, run, wait_until

PROGRAMS = os.environ.setdefault("CAIRN_BIN_DIR", str(Path(sys.argv[1]).resolve().parents[1] / "bin"))
LIBRARY = f"{PROGRAMS}/../lib/libcairn.so.0"
HEADER = ROOT / "library/include/cairn/cairn.h"
# The cases that sanitizers do not support.
THREADS_AFTER_FORK = "*.PermissionsHold*:*.AChild*:*.AClosedStandard*:*.Forks*:*.ExitFlushes*:*.ALackOf*"
LOADED = f"""
import _ctypes, ctypes, os, signal, sys
lib = ctypes.CDLL({LIBRARY!r})
lib.cairn_last_error.restype = ctypes.c_char_p
cluster = ctypes.c_int64(lib.cairn_connect(None, None))
if cluster.value < 0:
    sys.exit(lib.cairn_last_error())
"""


def start(cluster):
    cluster.cairn("up", "--no-mount", "--chunkservers", "3")
    cluster.top = cluster.mount("mnt")
    os.environ.update(CAIRN_MASTER=cluster.masters(), CAIRN_TEST_MOUNT=str(cluster.top),
                      PATH=f"{cluster.binaries}:{os.environ['PATH']}")


def only_the_header_is_exported_and_all_is_documented(cluster):
    declared = set(re.findall(r"(?m)^\w.*?\b(cairn_\w+)\(", HEADER.read_text()))
    symbols = set(run("nm", "-D", "--defined-only", "--format=just-symbols", LIBRARY).split())
    later = "cancel_when close_all consumer_open consumer_remove consumer_set queue_status seal trim".split()
    nodes = dict.fromkeys(declared, "CAIRN_0.1") | {f"cairn_{name}": "CAIRN_0.2" for name in later}
    wanted = {f"{name}@@{node}" for name, node in nodes.items()}
    require(symbols - set(nodes.values()) == wanted and declared, f"{sorted(symbols)}")
    missing = declared - set(re.findall(r"\w+", (ROOT / "docs/programming/c.md").read_text()))
    require(not missing, f"not in the manual: {missing}")
    dynamic = run("readelf", "-d", LIBRARY)
    require("[libcairn.so.0]" in dynamic and not re.search("tcmalloc|grpc|rocksdb|fuse", dynamic), dynamic)
    run("gcc", "-std=c99", "-Wall", "-Wextra", "-Wpedantic", "-Werror", "-fsyntax-only", "-xc", HEADER)
    run("g++", "-std=c++20", "-fsyntax-only", f"-I{ROOT}", "-xc++", ROOT / "client/client.h")
    require("libstdc++" not in dynamic or "san.so" in dynamic, "a program may have an older libstdc++")


def damage_one_replica(cluster):
    content = b"healthy" + os.urandom(16384)
    with open(cluster.top / "damaged", "wb", buffering=0) as file:
        file.write(content)
        os.fsync(file.fileno())

    def damaged():
        for path in (cluster.directory / "data/cs2").rglob("*"):
            if path.is_file() and path.stat().st_size >= len(content):
                with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as stored:
                    if (at := stored.find(content[:64], 0, 1 << 20)) >= 0:
                        stored[at] ^= 1
                        return True
        return False
    require(wait_until(damaged, 30), "cs2 does not have the content")


def a_quorum_read_reports_a_damaged_replica_once(cluster):
    def reported():
        damage_one_replica(cluster)
        return re.fullmatch(r"1 0 b.*cs2.*\n", run(sys.executable, "-c", LOADED + """
file = ctypes.c_int64(lib.cairn_open(cluster, b"/damaged", 0x101, 0))  # CAIRN_READ | CAIRN_QUORUM_ALL
start, report = ctypes.create_string_buffer(8), ctypes.c_char_p()
if lib.cairn_pread(file, start, ctypes.c_size_t(7), ctypes.c_uint64(0)) > 0:
    assert start.value == b"healthy"
    print(lib.cairn_differences(file, ctypes.byref(report)), lib.cairn_differences(file, None), report.value)
"""))
    # The chunkserver's own checks may find the damage first.
    require(any(reported() for _ in range(5)), "no difference was reported")


def the_c_tests_pass_and_nothing_is_logged(cluster):
    command = sys.argv[1:]
    if sanitized := os.environ.get("CAIRN_SANITIZED_TESTS"):
        command = [f"{sanitized}/c_api_test", f"--gtest_filter=-{THREADS_AFTER_FORK}"]
    result = subprocess.run(command, stderr=subprocess.PIPE, errors="replace")
    require(result.returncode == 0 and not result.stderr, f"{result}")


def exit_ends_the_session_also_after_dlclose(cluster):
    shown = run(sys.executable, "-c", LOADED + "print(os.getpid(), flush=True)\n"
                "os.system('cairn session list --json'); _ctypes.dlclose(lib._handle)")
    name = f':{shown.split()[0]}"'
    require(name in shown, shown)
    require(name not in cluster.cairn("session", "list", "--json"), "the session is still there")


def the_cluster_is_found_as_by_the_command(cluster):
    for folder in filter(os.path.isdir, ("/var/lib", "/etc/cairn")):  # hides this machine's own clusters
        run("mount", "-t", "tmpfs", "tmpfs", folder)
    connect = ("env", "-i", f"HOME={Path.home()}", sys.executable, "-c", LOADED)
    require("no cluster is known" in attempt(*connect).stderr, "a cluster was found")
    local = Path("/var/lib/cairn/local/cluster.json")
    local.parent.mkdir(parents=True)
    local.write_bytes((cluster.directory / "cluster.json").read_bytes())
    run(*connect)
    local.write_text('{"parts": [1]}')
    require("is damaged" in attempt(*connect).stderr, "the damage was not reported")
    config = Path.home() / ".config/cairn/config"
    config.parent.mkdir(parents=True)
    config.write_text(f"master = {cluster.masters()}\nunknown = 1\n")
    quiet, logging = attempt(*connect), attempt(*connect[:2], "CAIRN_LOG=warning", *connect[2:])
    require((quiet.returncode, quiet.stderr) == (0, ""), f"{quiet}")
    require("unknown key" in logging.stderr, f"{logging}")


def exit_does_not_hang_when_the_cluster_is_gone(cluster):
    pids = [cluster.pid(part) for part in ("master", "cs1", "cs2", "cs3")]
    result = attempt(sys.executable, "-c", LOADED + f"""
import struct
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
hasty = ctypes.c_int64(lib.cairn_connect(None, struct.pack("IIPPqqq", 48, 0, 0, 0, 0, 2000, 1000)))
lib.cairn_close(cluster)
file = ctypes.c_int64(lib.cairn_open(hasty, b"/last", 6, 0o666))
assert file.value > 0, lib.cairn_last_error()
for pid in {pids}:
    os.kill(pid, signal.SIGKILL)
lib.cairn_pwrite(file, b"x", ctypes.c_size_t(1), ctypes.c_uint64(0))
""")
    require((result.returncode, result.stderr) == (0, ""), f"{result}")


if __name__ == "__main__":
    main(start, only_the_header_is_exported_and_all_is_documented,
         a_quorum_read_reports_a_damaged_replica_once, the_c_tests_pass_and_nothing_is_logged,
         exit_ends_the_session_also_after_dlclose,
         the_cluster_is_found_as_by_the_command, exit_does_not_hang_when_the_cluster_is_gone)
