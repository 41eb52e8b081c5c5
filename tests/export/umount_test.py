"""`cairn umount` returns after the mount's write-back, or says why not."""

import os
import signal
import subprocess
from pathlib import Path

from harness import attempt, run, wait_until
from machine import MountTest


class Umount(MountTest):
    def start_umount(self, mount):
        """Returns the command once the mount is gone, and checks that it still waits."""
        command = subprocess.Popen(["cairn", "umount", mount], stderr=subprocess.PIPE, text=True)
        self.assertTrue(wait_until(lambda: f" {mount} " not in Path("/proc/self/mounts").read_text()))
        self.assertRaises(subprocess.TimeoutExpired, command.wait, 0.1)
        return command

    def umount(self, mount):
        result = attempt("cairn", "umount", mount)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stderr

    def test_waits_for_the_disks(self):
        mount = self.mount()
        (mount / self.home / "f").write_text("closed, not synced")
        with self.cluster.paused("cs1", "cs2"):
            command = self.start_umount(mount)
            successor = self.mount()  # usually gets the same device number
        self.assertEqual((command.communicate()[1], command.returncode), ("", 0))
        self.assertTrue(wait_until(lambda: attempt("cairn", "mount", "status", successor).returncode == 0))
        self.assertEqual(self.umount(successor), "")

    def test_reports_a_process_that_dies_first(self):
        cluster = self.new_cluster("own")  # other tests would wait for the dead mount's leases
        mount = self.mount(cluster=cluster)
        (mount / "f").write_text("closed, not synced")
        with cluster.paused("cs1"):
            command = self.start_umount(mount)
            os.kill(int(Path(f"{mount}.pid").read_text()), signal.SIGKILL)
        self.assertIn("died before it had written back", command.communicate()[1])

    def test_reports_a_failed_sync(self):
        mount = self.mount("write_timeout_ms=200")
        (mount / self.home / "d").mkdir()
        self.enterContext(self.cluster.paused("master"))
        self.assertIn("its last sync failed", self.umount(mount))

    def test_waits_only_at_the_last_mount_point(self):
        mount = self.mount()
        run("mount", "--mkdir", "--bind", mount, self.local / "second")
        self.assertIn("still mounted elsewhere", self.umount(mount))
        self.assertEqual(self.umount(self.local / "second"), "")
