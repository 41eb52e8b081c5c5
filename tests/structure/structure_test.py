#!/usr/bin/env python3
"""Checks the shape of the source tree: who includes what, who touches sockets, and which words users see."""

import graphlib
import posixpath
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# What each top-level folder may include besides itself and proto.
LAYERS = {
    "common": set(),
    "master": {"common"},
    "chunkserver": {"common"},
    "client": {"common"},
    "fuse": {"common", "client"},
    "s3": {"common", "client"},
    "csi": {"common", "client", "cli", "fuse"},
    "library": {"common", "client"},
    "cli": {"common", "client", "fuse"},  # fuse: to recognize mount points
}
SOCKET_CALL = re.compile(
    r"(?<![\w.>])(?:send|recv)(?:msg|to|from|file)?\([^)]|(?<![\w.>])(?:readv|writev|splice)\(")
MAY_CALL_SOCKETS = {
    "common/net/stream.cc",
    "common/net/zero_copy_sender.cc",  # part of the TCP stream
    "common/net/local_socket.cc",  # Unix socket
    "cli/machine/address_relay.cc",  # passes on etcd's bytes, which are not Cairn's frames
    "common/readiness.cc",  # Unix socket
    "fuse/mount_status.cc",  # Unix socket
    "fuse/kernel_protocol.cc",  # /dev/fuse
    "fuse/kernel_cache.cc",  # /dev/fuse
}
TEXT_DECISION = re.compile(
    r"(?:message|what)\(\)\)?\.(?:r?find|starts_with|ends_with)\(|message\(\) ==|find\(std::strerror")
MAY_DECIDE_BY_TEXT = {
    "common/status.cc",  # not to repeat a path
    "master/service/store_survey.cc",  # only shortens a message
    "common/daemon_flags.cc",  # CLI11 names the option only there
}
# Names from the code that users do not know. docs/glossary.md gives the words to use instead.
RETIRED_WORD = re.compile(
    r"(?<![\w-])(?:carrier|stamp|amnesi[ac]|laggard|log\stail|epoch\sfloor|incarnation|history\smark)s?\b",
    re.IGNORECASE)
PAGES_ABOUT_THE_CODE = {"design", "decisions", "development", "glossary.md"}


def product_sources():
    paths = (path for top in LAYERS for path in (ROOT / top).rglob("*") if path.suffix in (".cc", ".h"))
    return {str(path.relative_to(ROOT)): re.sub(r"//.*", "", path.read_text()) for path in sorted(paths)}


def includes(sources):
    for path, text in sources.items():
        for header in re.findall(r'^#include "([^"]+)"', text, re.MULTILINE):
            yield path, header


def component(path):
    """Its folder. The state machine's features share a transaction with its core, so they count as one.

    So do the mount's groups: they are members of its FileSystem, and call back into it.
    """
    if path.startswith("fuse/"):
        return "fuse"
    return re.sub(r"^master/state/(?!ops$).*", "master/state", posixpath.dirname(path))


def folder_cycle(sources, folder_of=component):
    """One include for each step of a cycle between folders; empty if there is none."""
    graph = {}
    for path, header in includes(sources):
        user, used = folder_of(path), folder_of(header)
        if user != used and posixpath.basename(path) != "main.cc":  # nothing can include a main.cc
            graph.setdefault(user, {})[used] = f"{path} includes {header}"
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1]
        return [graph[user][used] for used, user in zip(cycle, cycle[1:])]
    return []


def layer_violations(sources):
    found = []
    for path, header in includes(sources):
        user, used = path.split("/")[0], header.split("/")[0]
        if used not in LAYERS[user] | {user, "proto"}:
            found.append(f"{path} includes {header}")
    return found


def texts_for_users(sources):
    """String literals of several words, and the manual's prose."""
    for path, text in sources.items():
        literals = re.findall(r'"((?:\\.|[^"\\\n])*)"', text)
        yield path, "\n".join(literal for literal in literals if " " in literal)
    for page in sorted((ROOT / "docs").rglob("*.md")):
        if page.relative_to(ROOT).parts[1] not in PAGES_ABOUT_THE_CODE:
            yield str(page.relative_to(ROOT)), re.sub(r"(?s)(`+).*?\1|\]\(.*?\)", "", page.read_text())


class StructureTest(unittest.TestCase):
    maxDiff = None
    sources = product_sources()

    def test_folders_depend_on_one_another_one_way(self):
        self.assertEqual(folder_cycle(self.sources), [])

    def test_the_groups_of_the_mount_depend_on_one_another_one_way(self):
        groups = {path: text for path, text in self.sources.items() if re.match(r"fuse/\w+/", path)}
        self.assertTrue(groups)
        self.assertEqual(folder_cycle(groups, posixpath.dirname), [])

    def test_a_cycle_through_three_folders_is_found(self):
        ring = {f"m/{user}/x.h": f'#include "m/{used}/x.h"' for user, used in ("ab", "bc", "ca")}
        self.assertEqual(len(folder_cycle(ring)), 3)

    def test_programs_do_not_include_one_another(self):
        self.assertEqual(layer_violations(self.sources), [])
        self.assertTrue(layer_violations({"client/x.cc": '#include "master/x.h"'}))

    def test_only_the_stream_does_tcp_io(self):
        callers = {path for path, text in self.sources.items() if SOCKET_CALL.search(text)}
        self.assertEqual(callers, MAY_CALL_SOCKETS)

    def test_errors_are_told_apart_by_code_or_cause(self):
        readers = {path for path, text in self.sources.items() if TEXT_DECISION.search(text)}
        self.assertEqual(readers, MAY_DECIDE_BY_TEXT)

    def test_messages_and_the_manual_avoid_the_retired_words(self):
        texts = texts_for_users(self.sources)
        self.assertEqual({(path, word) for path, text in texts for word in RETIRED_WORD.findall(text)}, set())


if __name__ == "__main__":
    unittest.main()
