"""An ext4 file system on a loop device, whose power can be cut."""

import fcntl
import os
import struct

from cluster import attempt, run, wait_until

EXT4_IOC_SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = struct.pack("I", 2)


class Disk:
    """A cut loses what the kernel had not sent to the disk, and if `forgetful`, what it had not flushed.

    The write cache of a forgetful disk is the page cache of another Disk, which holds its image. A loop
    device turns a flush into an fsync of the image.
    """

    def __init__(self, image, top, forgetful=False, options="defaults"):
        self.cache = Disk(image, image.with_suffix(".cache")) if forgetful else None
        self.image = self.cache.top / "image" if forgetful else image
        self.top, self.options = top, options
        top.mkdir(parents=True)
        run("mkfs.ext4", "-q", "-m0", "-b4096", "-Jsize=16", "-N8000", self.image, "3G")
        run("sync", "-f", self.image)
        self.attach()

    def attach(self):
        if self.cache:
            self.cache.attach()
        if not self.attached():
            run("mount", "-t", "ext4", "-o", f"loop,noinit_itable,{self.options}", self.image, self.top)

    def attached(self):
        return os.path.ismount(self.top)

    def cut(self):
        if self.cache:
            self.cache.cut()
        fd = os.open(self.top, os.O_RDONLY)
        try:
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH)
        finally:
            os.close(fd)

    def detach(self):
        assert wait_until(lambda: not self.attached() or attempt("umount", self.top).returncode == 0,
                          pause_s=0.02), f"{self.top} stays busy"
        if self.cache:
            self.cache.detach()
