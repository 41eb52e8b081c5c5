"""An ext4 file system on a loop device, whose power can be cut."""

import fcntl
import os
import struct
from pathlib import Path

from .checks import wait_until
from .commands import attempt, run

EXT4_IOC_SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = struct.pack("I", 2)


def shut_down(top: Path) -> None:
    """Stops a mounted ext4 at once, without flushing its journal."""
    fd = os.open(top, os.O_RDONLY)
    try:
        fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH)
    finally:
        os.close(fd)


class LoopDisk:
    """A cut loses what the kernel had not sent to the disk, and if `forgetful`, what it had not flushed.

    The write cache of a forgetful disk is the page cache of another LoopDisk, which holds its image. A loop
    device turns a flush into an fsync of the image.
    """

    def __init__(self, image: Path, top: Path, forgetful: bool = False, options: str = "defaults") -> None:
        self.cache: LoopDisk | None = LoopDisk(image, image.with_suffix(".cache")) if forgetful else None
        self.image: Path = self.cache.top / "image" if self.cache else image
        self.top: Path = top
        self.options = options
        top.mkdir(parents=True)
        run("mkfs.ext4", "-q", "-m0", "-b4096", "-Jsize=16", "-N8000", self.image, "3G")
        run("sync", "-f", self.image)
        self.attach()

    def attach(self) -> None:
        if self.cache:
            self.cache.attach()
        if not self.attached():
            run("mount", "-t", "ext4", "-o", f"loop,noinit_itable,{self.options}", self.image, self.top)

    def attached(self) -> bool:
        return os.path.ismount(self.top)

    def cut(self) -> None:
        if self.cache:
            self.cache.cut()
        shut_down(self.top)

    def detach(self) -> None:
        assert wait_until(lambda: not self.attached() or attempt("umount", self.top).returncode == 0,
                          pause_s=0.02), f"{self.top} stays busy"
        if self.cache:
            self.cache.detach()
