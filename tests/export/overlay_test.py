"""An overlay whose upper layer is on Cairn behaves like one on a local file system."""

import os
import struct

from harness import attempt, run
from machine import ALICE, MountTest, shell

AS_ALICE = {"user": ALICE, "group": ALICE, "extra_groups": []}
LOWER = """
    mkdir -p tree/sub again/old moved/sub sticky
    for f in a b c d e f g tree/sub/f again/old/f moved/sub/f sticky/f; do echo $f >$f; done
    ln -s a link; ln e hard; mkfifo fifo; chmod 1777 sticky; chmod 444 g
"""
CHANGES = """
    mv a renamed; echo more >>c; mv b c; rm d; echo new >d; chmod 600 e; ln f f2; truncate -s 1 f
    mv link link2; mv fifo fifo2; mv g g2; rm -r tree again; mkdir again; mv moved again/; ln -s c tree
    rm sticky/f; mkdir sticky/f; mv renamed a; cp /bin/true program; ./program
"""
SURVEY = r"""
    find . ! -type d -printf '%p %y %m %U %G %n %s %l\n' -o -printf '%p %m %U %G\n' | sort
    find . -type f -exec cksum {} + | sort
"""


class Overlay(MountTest):
    maxDiff = None

    def setUp(self):
        super().setUp()
        self.merged = self.local / "merged"
        self.on_cairn = self.mount() / self.home
        shell(f"mkdir lower merged; cd lower; {LOWER} chown -hR {ALICE}:{ALICE} .; chmod 6755 a",
              self.local)
        self.addCleanup(attempt, "umount", self.merged)

    def mount_command(self, base, options):
        shell(f"mkdir -p upper work; chown {ALICE}:{ALICE} upper work", base)
        return (f"mount -t overlay overlay {self.merged} "
                f"-o lowerdir={self.local}/lower,upperdir={base}/upper,workdir={base}/work,{options}")

    def results(self, base, options, identity):
        """What the overlay shows after the changes, and when it is mounted again."""
        for script in (CHANGES + SURVEY, SURVEY):
            shell(self.mount_command(base, options), "/")
            yield shell(script, self.merged, **identity)
            run("umount", self.merged)

    def compare(self, options, **identity):
        self.assertEqual("".join(self.results(self.on_cairn, options, identity)),
                         "".join(self.results(self.local, options, identity)))
        self.assertTrue((self.remote / "upper/b").is_char_device())
        self.assertEqual(os.getxattr(self.remote / "upper/again", "trusted.overlay.opaque"), b"y")
        self.cluster.require_sound()

    def test_as_root_with_a_trash(self):
        self.cluster.cairn("policy", "set", f"/{self.home}", "trash=1h")
        self.compare("index=off")

    def test_as_a_user(self):
        self.compare("index=off", **AS_ALICE)

    def test_with_an_index_redirects_and_metadata_copies(self):
        self.compare("index=on,redirect_dir=on,metacopy=on", **AS_ALICE)

    def test_rootless(self):
        expected = list(self.results(self.local, "index=off", AS_ALICE))[0]
        script = self.local / "script"
        script.write_text(f"{self.mount_command(self.on_cairn, 'userxattr')}; cd merged {CHANGES} {SURVEY}")
        self.assertEqual(shell(f"unshare --map-root-user --mount sh -eu {script}", self.local, **AS_ALICE),
                         expected.replace(f"{ALICE} {ALICE}", "0 0"))

    def test_changes_by_other_clients_outside_the_layers_leave_it_working(self):
        shell(self.mount_command(self.on_cairn, "index=off"), "/")
        before = shell(CHANGES + SURVEY, self.merged)
        (self.remote / "unrelated").mkdir()
        self.assertEqual(shell(SURVEY, self.merged), before)
        shell("rm f2; rm -r ./*", self.merged)
        self.assertEqual(os.listdir(self.merged), [])

    def test_a_copy_up_keeps_privileges_and_chown_clears_them(self):
        net_raw = struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)
        os.setxattr(self.local / "lower/a", "security.capability", net_raw)
        shell(self.mount_command(self.on_cairn, "index=off"), "/")
        os.utime(self.merged / "a")
        copy = self.remote / "upper/a"
        self.assertEqual((copy.stat().st_mode & 0o7777, copy.stat().st_uid), (0o6755, ALICE))
        self.assertEqual(os.getxattr(copy, "security.capability"), net_raw)
        (self.merged / "b").unlink()
        lookalikes = (self.merged / "b", self.on_cairn / "#1")  # b is made in the work directory too
        for path in lookalikes:
            os.mknod(path, 0)
            path.chmod(0o6755)
        for path in (self.merged / "a", *lookalikes):
            os.chown(path, 0, 0)
            self.assertEqual((path.stat().st_mode & 0o7777, os.listxattr(path)), (0o755, []), path)

    def test_a_users_write_clears_set_id_bits_and_roots_keeps_them(self):
        shell(self.mount_command(self.on_cairn, "index=off"), "/")
        as_alice = f"setpriv --reuid {ALICE} --regid {ALICE} --clear-groups"
        for change in ("echo >> s", ": > s", "truncate -s 1 s", "fallocate -l 1M s"):
            for who, mode in ((as_alice, "777\n"), ("", "6777\n")):
                script = f"echo text > s; chmod 6777 s; {who} sh -c '{change}'; stat -c %a s"
                self.assertEqual(shell(script, self.merged), mode, script)
        # Overlayfs keeps its own copy of the mode, which stat does not show.
        script = f"install -m 4777 /usr/bin/id id; {as_alice} sh -c './id -u; echo >> id; ./id -u'"
        self.assertEqual(shell(script, self.merged), f"0\n{ALICE}\n")

    def test_a_remount_revives_the_other_names_of_a_hard_link(self):
        shell(self.mount_command(self.on_cairn, "index=off"), "/")
        self.assertEqual(shell(f"ln f f2; cat f2; rm f; mount -o remount {self.merged}; cat f2", self.merged),
                         "f\nf\n")

    def test_fuse_overlayfs_needs_no_remount(self):
        command = self.mount_command(self.on_cairn, "allow_other")
        shell(command.replace("mount -t overlay overlay", "fuse-overlayfs"), "/")
        self.assertEqual(shell("mv b x; test ! -e b; ln x y; cat y; rm x; cat y", self.merged), "b\nb\n")

    def test_a_replaced_file_stays_readable_while_it_is_open(self):
        shell(self.mount_command(self.on_cairn, "index=off"), "/")
        (self.merged / "target").write_text("replaced")
        with open(self.merged / "target") as target:
            (self.merged / "a").rename(self.merged / "target")
            os.posix_fadvise(target.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            self.assertEqual(target.read(), "replaced")
