"""A file handle opens its own file or nothing."""

import contextlib
import errno
import os
import shutil

from harness import run
from harness.libc import handle_of, open_by_handle
from machine import MountTest, shell


@contextlib.contextmanager
def opened(*arguments):
    fd = open_by_handle(*arguments)
    try:
        yield fd
    finally:
        os.close(fd)


def read(mount, handle):
    with opened(mount, handle) as fd:
        return os.read(fd, 100)


class Handles(MountTest):
    def assert_stale(self, mount, handle, flags=os.O_PATH):
        with self.fails_with(errno.ESTALE), opened(mount, handle, flags):
            pass

    def test_every_type_opens_on_a_new_mount_after_a_rename(self):
        shell("mkdir -p a/dir x/y; cd a; printf old >file; ln -s file link; mkfifo fifo; mknod dev c 1 3",
              self.remote)
        handles = {path.name: handle_of(path) for path in (self.remote / "a").iterdir()}
        for name in handles:
            (self.remote / "a" / name).rename(self.remote / "x/y" / name.upper())
        mount = self.mount()
        for name, handle in handles.items():
            with self.subTest(name), opened(mount, handle, os.O_PATH) as fd:
                self.assertEqual(os.fstat(fd)[:2], os.lstat(self.remote / "x/y" / name.upper())[:2])
        with opened(mount, handles["dir"]) as fd:
            self.assertEqual(os.readlink(f"/proc/self/fd/{fd}"), f"{mount}/{self.home}/x/y/DIR")
        with opened(mount, handles["file"], os.O_WRONLY) as fd:
            os.write(fd, b"new")
        self.assertEqual((self.remote / "x/y/FILE").read_text(), "new")

    def test_a_handle_survives_eviction_and_stays_coherent(self):
        mount = self.mount()
        (mount / self.home / "f").write_text("first")
        handle = handle_of(mount / self.home / "f")
        run("mount", "--internal-only", "-o", "remount", mount)  # evicts this mount's unused inodes
        with opened(mount, handle) as fd:
            self.assertEqual(os.pread(fd, 100, 0), b"first")
            (self.remote / "f").write_text("the second")
            self.assertEqual(os.pread(fd, 100, 0), b"the second")

    def test_deleted_files_are_stale(self):
        uncached = self.mount()
        for trash in ("0", "1h"):
            with self.subTest(trash=trash):
                cached = self.mount()  # a new one: after ESTALE, a mount holds open what is looked up next
                self.cluster.cairn("policy", "set", f"/{self.home}", f"trash={trash}")
                shell("printf old >f; mkdir -p d", self.remote)
                file, directory = (handle_of(cached / self.home / name) for name in "fd")
                shell("rm -r f d; printf new >f; mkdir d", self.remote)
                for mount in (self.whole, uncached):
                    self.assert_stale(mount, file)
                    self.assert_stale(mount, directory)
                self.assert_stale(cached, file, os.O_RDONLY)

    def test_undelete_revives_a_handle(self):
        self.cluster.cairn("policy", "set", f"/{self.home}", "trash=1h")
        (self.remote / "f").write_text("back")
        handle = handle_of(self.remote / "f")
        (self.remote / "f").unlink()
        self.cluster.cairn("undelete", f"/{self.home}/f")
        self.assertEqual(read(self.whole, handle), b"back")

    def test_a_deleted_file_opens_only_where_it_is_still_open(self):
        (self.remote / "f").write_text("kept")
        handle = handle_of(self.remote / "f")
        with open(self.remote / "f"):
            (self.remote / "f").unlink()
            self.assertEqual(read(self.whole, handle), b"kept")
            self.assert_stale(self.mount(), handle)

    def test_a_mount_of_a_subdirectory_stays_inside_it(self):
        shell("mkdir -p in/a/b in/left out; touch out/f in/left/f; printf 1 >in/a/f; printf 2 >out/linked;"
              "ln out/linked in/a/", self.remote)
        outside = {name: handle_of(self.remote / name) for name in (".", "out", "out/f", "in/left/f", "in")}
        shell("mv in/left out", self.remote)
        mount = self.mount(f"subdir=/{self.home}/in")
        for name, handle in outside.items():
            with self.subTest(name):
                self.assert_stale(mount, handle)
        self.assertEqual(read(mount, handle_of(self.remote / "in/a/f")), b"1")
        self.assertEqual(read(mount, handle_of(self.remote / "out/linked")), b"2")
        with opened(mount, handle_of(self.remote / "in/a/b")) as fd:
            self.assertEqual(os.readlink(f"/proc/self/fd/{fd}"), f"{mount}/a/b")
        with opened(mount, handle_of(self.whole)) as fd:
            self.assertEqual(os.listdir(fd), ["a"])

    def test_the_same_inode_number_in_another_cluster_is_stale(self):
        first, second = (self.mount(cluster=self.new_cluster(name)) for name in "ab")
        os.mknod(first / "f")
        os.mknod(second / "f")
        self.assertEqual(os.stat(first / "f").st_ino, os.stat(second / "f").st_ino)
        self.assert_stale(second, handle_of(first / "f"))

    def test_a_restore_keeps_the_handles_of_the_files_in_the_backup(self):
        cluster = self.new_cluster("restored")

        def create(name):
            mount = self.mount(cluster=cluster)
            (mount / name).write_text(name)
            handle = handle_of(mount / name)
            run("cairn", "umount", mount)
            return handle

        kept = create("kept")
        cluster.cairn("master", "backup", self.local / "backup")
        lost = create("lost")
        cluster.cairn("down")
        shutil.rmtree(cluster.directory / "data/master")
        run("cairn-master", "--data", cluster.directory / "data/master", "--restore", self.local / "backup")
        cluster.cairn("up")
        create("lost")
        mount = self.mount(cluster=cluster)
        self.assertEqual(read(mount, kept), b"kept")
        self.assert_stale(mount, lost)
