"""Starts sites whose power can be cut, and keeps the logs of a test that fails."""

import contextlib
import os
import shutil
import tempfile
from pathlib import Path

import pytest
from harness import need_etcd, run
from power_site import PowerSite


@pytest.fixture
def scratch(namespaces, request):
    """Unlike tmp_path, other users can enter it, and later runs do not remove it."""
    path = Path(tempfile.mkdtemp(prefix="cairn-power-"))
    path.chmod(0o755)
    failures = request.session.testsfailed
    print(f"After a failure, the logs stay in {path}")
    yield path
    if request.session.testsfailed == failures:
        shutil.rmtree(path)


@pytest.fixture
def memory(scratch):
    """A tmpfs for disk images, so that a sync does not wait for the writes of other tests."""
    if not os.access("/dev/loop-control", os.W_OK):
        pytest.skip("this needs loop devices")
    path = scratch / "memory"
    path.mkdir()
    run("mount", "-t", "tmpfs", "tmpfs", path)
    yield path
    run("umount", "--lazy", path)


@pytest.fixture
def start(binaries, scratch, memory):
    """Takes options of `cairn up` and the keywords of PowerSite. A test calls it once."""
    def started(*options, **keywords):
        if keywords.get("masters", 1) > 1:
            need_etcd(pytest.skip)
        site = PowerSite(scratch / "site", binaries, memory, **keywords)
        stack.callback(site.close)
        site.start(*options)
        return site

    with contextlib.ExitStack() as stack:
        yield started
