"""Fixtures for the pytest files, test_*.py. CAIRN_BIN_DIR selects another build's programs."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
UNSHARE = ["unshare", "--mount", "--net", "--uts", "--pid", "--kill-child", "--mount-proc"]
ISOLATED = bool(os.environ.pop("CAIRN_IN_NAMESPACES", None))


def pytest_configure(config: pytest.Config) -> None:
    """Restarts pytest in namespaces of its own where that is allowed, so daemons and mounts end with it."""
    if ISOLATED:
        subprocess.check_call(["ip", "link", "set", "lo", "up"])
    elif subprocess.call([*UNSHARE, "true"], stderr=subprocess.DEVNULL) == 0:
        config.pluginmanager.getplugin("capturemanager").stop_global_capturing()
        os.environ["CAIRN_IN_NAMESPACES"] = "1"
        # The shell stays as process 1, which reaps the daemons.
        init = ["bash", "-c", '"$@"; exit $?', "init"]
        os.execvp("unshare", [*UNSHARE, *init, sys.executable, *sys.orig_argv[1:]])


@pytest.fixture(scope="session")
def binaries() -> Path:
    folder = Path(os.environ.get("CAIRN_BIN_DIR") or ROOT / "build/release/bin").resolve()
    if not (folder / "cairn").exists():
        pytest.fail(f"{folder} has no programs; run scripts/build", pytrace=False)
    return folder


@pytest.fixture(scope="session")
def namespaces() -> None:
    """For tests that mount, use fixed ports or change the host name."""
    if not ISOLATED or not os.access("/dev/fuse", os.W_OK):
        pytest.skip("this needs root, /dev/fuse and namespaces")


@pytest.fixture
def memory_group():
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    group = Path(f"/sys/fs/cgroup/memory{own.get('memory', '/none')}/cairn-test-{os.urandom(4).hex()}")
    try:
        group.mkdir()
    except OSError:
        pytest.skip("this needs the memory controller of cgroup v1")
    yield group
    group.rmdir()
