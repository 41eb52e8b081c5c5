"""A cluster for each file of tests, and places for each test's copies."""

import contextlib
import os
import subprocess

import pytest
from harness import MIB, VolumeCluster, attempt, wait_until


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    with VolumeCluster.started(folder, binaries, "--master-flag=--write-timeout-ms=3s") as made:
        yield made


class Copies:
    def __init__(self, site, folder):
        self.program = site.command()
        self.source, self.expected, self.back = folder / "source", folder / "expected", folder / "back"
        self.remote, self.mounted = f"cairn:/v/{folder.name}", site.top / folder.name
        self.source.mkdir()

    def make(self, *paths):
        for path in paths:
            (self.source / path).parent.mkdir(parents=True, exist_ok=True)
            (self.source / path).write_text(path)

    def rsync(self, *flags, code=0, command="rsync"):
        result = attempt(*self.program, command, *flags, f"{self.source}/.", self.remote)
        assert result.returncode == code, result.stderr
        return result

    @contextlib.contextmanager
    def midway(self, *command):
        (self.source / "large").write_bytes(os.urandom(MIB))
        slow = *self.program, *command, f"{self.source}/.", self.remote
        with subprocess.Popen(slow) as copy:
            assert wait_until(lambda: list(self.mounted.glob(".large.cairn-cp.*")))
            yield copy


@pytest.fixture
def copies(site, tmp_path):
    return Copies(site, tmp_path)
