"""A cluster whose volume /v cools, and a record of what its files must hold."""

import contextlib
import os
import random
import re
import subprocess

from cluster import run, wait_until
from gateway import MIB, Site

BRISK = "--policy=chunk_bytes=4MiB", "--master-flag=--repair-grace-ms=2s"


class Archive(Site):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.files = {}

    def change(self, name, offset, data):
        self.write(name, offset, data)
        before = self.files.get(name, b"").ljust(offset, b"\0")
        self.files[name] = before[:offset] + data + before[offset + len(data):]

    def store(self, *names, size=8 * MIB):
        for name in names:
            self.change(name, 0, random.Random(name).randbytes(size))

    def policy(self, text, *options):
        return self.cairn("policy", "set", "/v", text, *options)

    def chunks(self, name):
        return self.json("chunk", "explain", "--all", f"/v/{name}")

    def wait_sealed(self, name):
        """While a file has a writer, the master lists chunks announced ahead, and knows no lengths."""
        self.expect(lambda: all(chunk["state"] == "sealed" for chunk in self.chunks(name)))

    def coded(self, *names):
        return ["fragment" in chunk["members"][0] for name in names for chunk in self.chunks(name)]

    def servers_of(self, name):
        """Of its first chunk, in the order of the fragments."""
        members = sorted(self.chunks(name)[0]["members"], key=lambda each: each.get("fragment", 0))
        return [f"cs{each['server']}" for each in members]

    def expect(self, condition):
        assert wait_until(condition, 150), self.cairn("status") + "".join(
            self.cairn("chunk", "explain", f"/v/{name}") for name in self.files)

    def cool(self, code="4+2"):
        """What is warmed afterwards stays so."""
        self.policy(f"cold_after=1s,cold_code={code}")
        while not all(self.coded(*self.files)):  # as long as it makes progress
            before = self.json("status").get("cold")
            self.expect(lambda: all(self.coded(*self.files)) or self.json("status").get("cold") != before)
        self.policy("cold_after=1h")

    def stored(self):
        return sum(self.used().values())

    def takes_at_most(self, factor):
        self.expect(lambda: self.stored() <= factor * sum(map(len, self.files.values())))

    def read(self, name, *options):
        return subprocess.check_output([self.binaries / "cairn", "--dir", self.directory, "cat", *options,
                                        f"/v/{name}"])

    def check(self, top=None):
        """A new session reads too, since a mount has caches."""
        for name, data in self.files.items():
            with open((top or self.top) / name, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                same = file.read() == data == self.read(name)
            assert same, name

    def rot(self, disk, name, offset):
        """Damages the file's bytes at `offset`, wherever the disk has them."""
        for path in self.disk(disk).rglob("*.seg"):
            with contextlib.suppress(FileNotFoundError), open(path, "r+b") as file:
                for found in re.finditer(re.escape(self.files[name][offset:offset + 32]), file.read()):
                    os.pwrite(file.fileno(), bytes(32), found.start())

    def destroy(self, *servers):
        self.kill(*servers)
        run("rm", "-r", *map(self.disk, servers))
