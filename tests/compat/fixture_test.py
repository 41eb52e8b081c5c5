#!/usr/bin/env python3
"""fixture_test.py PATH_OF_CAIRN [TEST ...]: this build serves a cluster that the first release wrote."""

import json
import os
import sys
import unittest
from typing import Any

import fixture
from fixture import HOME, MOUNT, content
from harness import Cluster, enter_namespaces, find_binaries, run


def without_new_keys(now: Any, before: Any) -> Any:
    if isinstance(now, dict) and isinstance(before, dict):
        return {key: without_new_keys(now[key], before[key]) for key in now if key in before}
    if isinstance(now, list) and isinstance(before, list) and len(now) == len(before):
        return list(map(without_new_keys, now, before))
    return now


class FixtureTest(unittest.TestCase):
    cluster: Cluster
    maxDiff = None

    def unpack(self, boot_id: str) -> None:
        self.enterContext(fixture.unpacked(fixture.ARCHIVE, boot_id))
        self.expected = json.loads((HOME / "expected.json").read_text())
        self.addCleanup(self.cluster.cairn, "down", "--force")
        self.addCleanup(lambda: print(self.cluster.log_tails()))  # shown only after a failure

    def start(self) -> None:
        # A short lease ends the wait for the fixture's killed mount sooner.
        self.cluster.cairn("up", "--master-flag=--session-lease-ms=4000")
        self.cluster.wait_healthy()

    def check_files(self) -> None:
        self.assertEqual((MOUNT / "open").read_bytes(), content("open", 20_000))
        tree = fixture.describe_tree()
        del tree["open"]
        self.assertEqual(tree, self.expected["tree"])
        self.cluster.wait_healthy()

    def check_answers(self) -> None:
        self.assertEqual(fixture.servers(self.cluster), self.expected["servers"])
        for command, before in self.expected["answers"].items():
            now = self.cluster.json(*command.split())
            self.assertEqual(fixture.shape(before) - fixture.shape(now), set(), command)
            if command in fixture.STABLE_ANSWERS:
                self.assertEqual(without_new_keys(now, before), before, command)

    def check_writes(self) -> None:
        files = {name: (MOUNT / name).read_bytes() for name in ("open", "chunks/cut", "pair/file")}
        files["new"] = b""
        for name in files:
            with open(MOUNT / name, "ab") as file:
                file.write(content("more", 70_000))
        os.unlink(MOUNT / "chunks/several")
        self.cluster.cairn("down")
        self.start()
        for name, before in files.items():
            self.assertEqual((MOUNT / name).read_bytes(), before + content("more", 70_000), name)
        self.assertEqual(fixture.describe(MOUNT / "chunks/copy"), self.expected["tree"]["chunks/copy"])
        self.cluster.require_sound()

    def check_write_behind_falls_back(self) -> None:
        fast = self.cluster.mount("fast", "-owrite_behind")
        for number in range(10):
            (fast / f"made{number}").mkdir()
        self.assertEqual(self.cluster.json("mount", "status", fast)[0]["queue"]["sent"], 0)
        self.assertTrue((MOUNT / "made9").is_dir())
        run("umount", fast)

    def test_everything_is_there_after_a_crash_and_stays_at_the_first_level(self) -> None:
        self.unpack(fixture.FIRST_BOOT)
        families = fixture.column_families()
        self.assertEqual(len({database for database, _ in families}), 5)
        self.start()
        self.check_files()
        self.check_answers()
        self.cluster.cairn("undelete", "/home/folder")
        self.assertEqual((MOUNT / "home/folder/report").read_bytes(), content("'home/folder/report'", 9000))
        self.assertIn("rack A", self.cluster.cairn("rebalance", "show", HOME / "plan.json"))
        self.cluster.cairn("rebalance", "apply", "--plan", HOME / "plan.json")
        self.check_write_behind_falls_back()
        self.check_writes()
        self.assertEqual(fixture.column_families(), families)
        self.assertEqual(self.cluster.feature_level(), 1)

    def test_everything_is_there_after_a_reboot_and_the_level_can_be_raised(self) -> None:
        self.unpack(fixture.LATER_BOOT)
        self.start()
        self.check_files()
        self.cluster.require_refusal("feature-level raise", "quota", "set", "/", "--bytes", "1T")
        self.cluster.cairn("feature-level", "raise")
        self.check_writes()
        highest = int(self.cluster.json("feature-level")["max_feature_level"])
        self.assertGreater(highest, 1)
        self.assertEqual(self.cluster.feature_level(), highest)
        walked = self.cluster.json("du", "-s", "--exclude=nothing", "/")[0]
        counted = self.cluster.json("quota", "set", "/", "--bytes", "1T")["quotas"][0]
        self.assertEqual((counted["used_bytes"], counted["used_inodes"]),
                         (walked["allocated_bytes"], walked["files"] + walked["directories"]))

    def test_the_backup_is_restored(self) -> None:
        self.unpack(fixture.FIRST_BOOT)
        self.cluster.cairn("master", "restore", HOME / "backup")
        self.cluster.cairn("up", "--master-flag=--session-lease-ms=4000")
        self.assertEqual(fixture.describe_tree(), self.expected["tree_in_backup"])
        self.cluster.cairn("fsck", "--metadata-only")
        self.assertEqual(self.cluster.feature_level(), 1)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    enter_namespaces()
    FixtureTest.cluster = Cluster(HOME, find_binaries(sys.argv.pop(1)))
    unittest.main(verbosity=2, buffer=True)
