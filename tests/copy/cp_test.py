#!/usr/bin/env python3
"""`cairn cp` against a real cluster: signals, sources that change, holes, and flags that GNU cp lacks."""

import os
import random
import shutil
import signal
import subprocess
import sys
import unittest
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import Cluster, enter_namespaces, run, scratch_directory, wait_until

PATIENCE_S = 60
CONTENT = random.Random(1).randbytes(3 << 20)
USER = 4101


class CpTest(unittest.TestCase):
    binaries: Path
    top: Path
    cairn: list[str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.top = cls.enterClassContext(scratch_directory("/tmp"))
        (cls.top / "mount").mkdir()
        cluster = Cluster(cls.top / "cluster", cls.binaries)
        # With so long a term, waiting for the lease of a stopped client ends in an error.
        cls.enterClassContext(cluster.running("--mount", cls.top / "mount",
                                              "--master-flag=--session-lease-ms=600000"))
        master = cluster.masters()
        cls.cairn = [str(shutil.copy(cls.binaries / "cairn", cls.top)), "--master", master]

    def setUp(self) -> None:
        self.local, self.remote = self.top / self.id(), self.top / "mount" / self.id()
        self.local.mkdir()
        self.remote.mkdir()
        self.directions = [(self.local, self.remote), (self.remote, self.local), (self.remote, self.remote)]

    def start(self, *arguments: str | Path, **options: Any) -> subprocess.Popen[bytes]:
        """Paths below the mount are passed as paths of the cluster."""
        words = [str(a).replace(f"{self.top}/mount", "cairn:") for a in arguments]
        process = self.enterContext(subprocess.Popen(
            ["env", "--default-signal", *self.cairn, *words], process_group=0, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options))
        self.addCleanup(process.kill)
        return process

    def finish(self, process: subprocess.Popen[bytes], code: int = 0, says: str = "") -> bytes:
        output, errors = process.communicate(timeout=PATIENCE_S)
        self.assertEqual(process.returncode, code, errors)
        self.assertIn(says.encode(), errors)
        return output

    def cp(self, *arguments: str | Path, code: int = 0, says: str = "", **options: Any) -> list[str]:
        return self.finish(self.start("cp", *arguments, **options), code, says).decode().splitlines()

    def wait_for(self, condition: Callable[[], bool]) -> None:
        self.assertTrue(wait_until(condition, PATIENCE_S, 0.005))

    def feed(self, process: subprocess.Popen[bytes]) -> None:
        """Returns when the process has read most of CONTENT."""
        assert process.stdin
        process.stdin.write(CONTENT)
        process.stdin.flush()

    def suspend(self, process: subprocess.Popen[bytes], number: int = signal.SIGTSTP) -> None:
        process.send_signal(number)
        status = os.waitpid(process.pid, os.WUNTRACED)[1]
        self.assertTrue(os.WIFSTOPPED(status))
        self.assertEqual(os.WSTOPSIG(status), number)

    def names(self, directory: Path) -> list[str]:
        return sorted(str(path.relative_to(directory)) for path in directory.rglob("*"))

    def test_every_signal_leaves_the_old_file_and_nothing_else(self) -> None:
        for directory in (self.local, self.remote):
            (directory / "f").write_text("old")
            for name in "INT", "TERM", "HUP", "QUIT", "USR1", "ALRM", "XCPU", "RTMIN":
                process = self.start("cp", "-", directory / "f")
                self.feed(process)
                process.send_signal(signal.Signals["SIG" + name])
                process.wait(PATIENCE_S)
                self.finish(process, 130)
                self.assertEqual((self.names(directory), (directory / "f").read_text()), (["f"], "old"))

    def test_files_that_are_written_in_place_survive_an_interruption(self) -> None:
        scratch = self.top / "scratch"
        scratch.mkdir()
        scratch.chmod(0o777)
        for directory in (self.local, self.remote):
            (directory / "f").touch()
            (directory / "f").chmod(0o666)
            os.link(directory / "f", directory / "g")
            for user in (0, USER):  # the latter cannot write to the directory
                (directory / "f").write_text("old")
                for interrupt in (True, False):
                    process = self.start("cp", "-", directory / "f", user=user, env={"TMPDIR": str(scratch)})
                    self.feed(process)
                    if interrupt:
                        process.terminate()
                    self.finish(process, 130 if interrupt else 0)
                    self.assertTrue((directory / "g").read_bytes() == (b"old" if interrupt else CONTENT))
                    self.assertEqual(self.names(directory) + self.names(scratch), ["f", "g"])

    def test_the_destination_may_be_linked_or_removed_meanwhile(self) -> None:
        for change, names in ((os.link, ["f", "g"]), (os.rename, ["f"])):
            (self.remote / "f").write_text("old")
            process = self.start("cp", "-", self.remote / "f")
            self.feed(process)
            change(self.remote / "f", self.remote / "g")
            self.finish(process)
            self.assertEqual([n for n in "fg" if (self.remote / n).read_bytes() == CONTENT], names)
            (self.remote / "g").unlink()

    def test_a_temporary_file_that_was_moved_away_is_reported(self) -> None:
        process = self.start("cp", "-", self.remote / "f")
        self.feed(process)
        self.remote.rename(f"{self.remote}.moved")
        self.finish(process, 1, "a temporary file may be left")

    def test_a_user_archives_read_only_files_with_links_and_attributes(self) -> None:
        (self.local / "f").touch(0o444)
        os.setxattr(self.local / "f", "user.note", b"kept")
        os.link(self.local / "f", self.local / "g")
        self.remote.chmod(0o777)
        for flag in ("-a", "--preserve=all", "--preserve=links,xattr"):
            self.cp(flag, self.local / "f", self.local / "g", self.remote, user=USER, umask=0o277)
            self.assertTrue((self.remote / "f").samefile(self.remote / "g"))
            self.assertEqual(os.getxattr(self.remote / "g", "user.note"), b"kept")
            run("rm", self.remote / "f", self.remote / "g")
        self.cp("--preserve=colour", self.local / "f", self.remote, code=2, says="timestamps")

    def test_an_overwrite_that_would_not_fit_is_not_begun(self) -> None:
        run("mount", "-t", "tmpfs", "-o", "size=4m", "small", self.local)
        self.addCleanup(run, "umount", self.local)
        (self.remote / "f").write_bytes(CONTENT)
        (self.local / "f").write_text("old")
        os.link(self.local / "f", self.local / "g")
        self.cp(self.remote / "f", self.local, code=1, says="it is unchanged")
        self.assertEqual((self.names(self.local), (self.local / "f").read_text()), (["f", "g"], "old"))

    def test_a_suspended_upload_blocks_nobody_and_goes_on(self) -> None:
        process = self.start("cp", "-", self.remote / "f")
        for number in (signal.SIGTSTP, signal.SIGTTIN, signal.SIGTSTP):
            self.feed(process)
            self.suspend(process, number)
            temporary, = self.remote.iterdir()
            self.assertTrue(temporary.read_bytes().startswith(CONTENT[:1 << 20]))
            for directory in (self.remote, self.remote.parent):
                (directory / "other").touch()
                (directory / "other").unlink()
            process.send_signal(signal.SIGCONT)
        self.finish(process)
        self.assertTrue((self.remote / "f").read_bytes() == CONTENT * 3)

    def test_a_suspended_reader_blocks_nobody_and_keeps_its_file(self) -> None:
        (self.remote / "f").write_bytes(CONTENT)
        process = self.start("cat", self.remote / "f")
        assert process.stdout
        first = os.read(process.stdout.fileno(), 1)
        self.suspend(process)
        (self.remote / "f").unlink()
        process.send_signal(signal.SIGCONT)
        self.assertTrue(first + self.finish(process) == CONTENT)

    def test_holes_are_skipped(self) -> None:
        size, offsets = 1 << 42, [0, (1 << 30) - 2, 1 << 41]
        for source, destination in self.directions:
            with open(source / "thin", "wb") as file:
                file.truncate(size)
                for offset in offsets:
                    os.pwrite(file.fileno(), b"data", offset)
            for flag in ("--verify", "--resume"):
                self.cp(flag, source / "thin", destination / "copy")
            with open(destination / "copy", "rb") as copy:
                self.assertEqual([os.pread(copy.fileno(), 5, at) for at in offsets], [b"data\0"] * 3)
            info = (destination / "copy").stat()
            self.assertEqual(info.st_size, size)
            self.assertLess(info.st_blocks * 512, 1 << 28)

    def test_a_dry_run_lists_what_the_copy_then_does(self) -> None:
        for name in ("a.c", "a.o", "tmp/x", "sub/tmp", "sub/b.o", "sub/build/x", "build", "esc\x1b[2J"):
            (self.local / name).parent.mkdir(exist_ok=True)
            (self.local / name).touch()
        arguments = ["-a", "--exclude", "*.o", "--exclude=/tmp", "--exclude", "build/", f"{self.local}/.",
                     str(self.remote)]
        planned = self.cp("--dry-run", *arguments)
        self.assertEqual((len(planned), self.names(self.remote)), (5, []))
        self.assertNotIn("\x1b", "".join(planned))
        self.assertCountEqual(self.cp("-v", *arguments), planned)
        self.assertEqual(self.names(self.remote), ["a.c", "build", "esc\x1b[2J", "sub", "sub/tmp"])
        self.assertEqual(self.cp("-uv", *arguments), [])
        planned = self.cp("-r", "--dry-run", "--exclude", "sub/build", "--exclude", "/tmp",
                          self.local / "sub", self.remote)
        self.assertEqual([line.rsplit("/", 1)[1] for line in planned], ["b.o'"])
        self.cp("--dry-run", self.local / "a.c", self.remote, user=USER, code=1)
        self.cp("--dry-run", self.local / "a.c", self.remote / "missing/a", code=1)

    def test_globs_are_expanded(self) -> None:
        for name in ("a.log", "b.log", "c.txt"):
            (self.remote / name).write_text(name)
        self.cp("--verify", self.remote / "*.log", self.local, says="verified: 2 files")
        self.assertEqual(self.names(self.local), ["a.log", "b.log"])
        self.cp(self.local / "a.log", self.remote / "c*", says="taken literally")
        self.cp("--no-glob", self.remote / "[a].log", self.local, code=1)
        self.cp(self.remote / "*.log", self.local / "one", code=1, says="not a directory")
        self.assertEqual(self.finish(self.start("cat", self.remote / "*.log")), b"a.logb.log")

    def test_a_rate_limit_holds_the_copy_back(self) -> None:
        for source, destination in self.directions:
            (source / "f").write_bytes(CONTENT)
            process = self.start("cp", "--resume", "--bwlimit", "1B/s", source / "f", destination / "copy")
            part = destination / ".copy.cairn-part"
            self.wait_for(lambda: part.exists() and part.stat().st_size > 0)
            process.terminate()
            self.finish(process, 130)
            self.assertEqual(part.stat().st_size, 4096)
            self.cp("--resume", source / "f", destination / "copy")
            self.assertTrue((destination / "copy").read_bytes() == CONTENT)
            (destination / "copy").unlink()
        self.cp("--bwlimit", "fast", self.local / "f", self.remote, code=2, says="--bwlimit")

    def test_a_change_by_another_client_is_noticed(self) -> None:
        (self.remote / "f").write_bytes(CONTENT)
        process = self.start("cp", self.remote / "f", "-")
        assert process.stdout
        os.read(process.stdout.fileno(), 1)
        with open(self.remote / "f", "r+b") as file:
            file.write(b"changed")
        self.finish(process, 1, "changed while it was read")

    def test_a_busy_log_is_copied_within_the_cluster(self) -> None:
        log = self.remote / "log"
        log.write_bytes(CONTENT)
        append = "import os, time\nwhile True: os.write(1, b'x' * 2000); time.sleep(0.002)"
        run(self.binaries / "cairn-mount", self.cairn[-1], self.local, "--log-file", self.top / "second.log")
        self.addCleanup(run, "umount", "-l", self.local)
        for path in (log, self.local / self.id() / "log"):
            writer = self.enterContext(subprocess.Popen(["sh", "-c", 'exec "$0" -c "$1" >> "$2"',
                                                         sys.executable, append, path]))
            self.addCleanup(writer.kill)
        for _ in range(20):
            self.cp(log, self.remote / "copy")
            copy = (self.remote / "copy").read_bytes()
            self.assertTrue(copy == CONTENT + b"x" * (len(copy) - len(CONTENT)))

    def test_pipes_devices_and_descriptors_are_read_and_written(self) -> None:
        process = self.start("cp", "/dev/stdin", self.remote / "f")
        self.feed(process)
        self.finish(process)
        with open(self.local / "out", "w+b") as out:
            self.cp(self.remote / "f", f"/dev/fd/{out.fileno()}", pass_fds=[out.fileno()])
            self.assertTrue(out.read() == CONTENT)
        for source in ("/proc/version", "/dev/null"):
            self.cp(source, self.remote / "f")
            self.assertEqual((self.remote / "f").read_bytes(), Path(source).read_bytes())


if __name__ == "__main__":
    enter_namespaces()
    os.umask(0o022)
    CpTest.binaries = Path(sys.argv.pop(1)).parent.resolve()
    unittest.main()
