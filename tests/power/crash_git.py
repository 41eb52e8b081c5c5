"""The crash test's git workload.

git replaces its index and branches by renames, but gives objects new names and does not sync them. So on ext4
too a branch may lead to a short object, and only the commits that were on disk must be complete.
"""

import hashlib
import re
import shutil
import time
import zlib

from crash_load import Syncs, Workload, read, sync_tree
from crash_rules import Version, describe, on_disk, possible
from harness import attempt


class Git(Workload):
    syncs = Syncs.IMPLIED
    pause_s = 0.15

    def git(self, *arguments):
        return ("env", "-i", "GIT_CONFIG_NOSYSTEM=1", shutil.which("git"), "-C", self.top, "-c",
                "user.name=test", "-c", "user.email=test@example.org", "-c", "maintenance.auto=0", *arguments)

    def commit(self, load):
        source = self.local / f"file{self.random.randrange(4)}"
        source.write_text(self.random.randbytes(1000).hex())
        load.run("cp", source, self.top)
        load.run(*self.git("add", source.name))
        output = load.run(*self.git("-c", "core.abbrev=40", "commit", "-m", "change"))
        return re.search("[0-9a-f]{40}", output)[0].encode() + b"\n"

    def prepare(self, load):
        shutil.rmtree(self.top)
        self.top.mkdir()
        load.run(*self.git("init", "--template=", "--initial-branch=main"))
        self.heads = [on_disk(self.commit(load))]
        sync_tree(self.top)

    def step(self, load):
        self.heads.append(Version(None))  # its id is not known yet
        self.heads[-1] = Version(self.commit(load), closed_at=time.monotonic())

    def check(self, cut, findings):
        heads = [version.data for version in possible(self.heads, cut)]
        path = self.top / ".git/refs/heads/main"
        head = read(path) or b""
        unknown = re.fullmatch(b"[0-9a-f]{40}\n", head) and all(head != each.data for each in self.heads)
        findings.expect(head in heads or unknown and None in heads, path, f"one of {heads}", describe(head))
        path = self.top / ".git/index"
        index = read(path) or b""
        findings.expect(hashlib.sha1(index[:-20]).digest() == index[-20:], path, "its checksum to match",
                        describe(index))
        log = attempt(*self.git("log", "--patch", heads[0].strip()))
        findings.expect(log.returncode == 0, self.top, f"the whole history of {heads[0]}", log.stderr)
        for path in self.top.glob(".git/objects/??/" + "?" * 38):
            data, stream = read(path), zlib.decompressobj()
            try:
                name = hashlib.sha1(stream.decompress(data)).hexdigest()
                valid = name == path.parent.name + path.name or not stream.eof
            except zlib.error:
                valid = False
            findings.expect(valid, path, "the object or a start of it", describe(data))
            if not stream.eof:  # git closes an object before it gives it this name
                findings.losses[path] = describe(data)
