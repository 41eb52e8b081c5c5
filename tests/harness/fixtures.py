"""The pytest plugin of the test_*.py files. CAIRN_BIN_DIR selects another build's programs."""

import contextlib
import os
import threading
from collections.abc import Callable, Generator, Iterator
from pathlib import Path
from typing import Any

import pytest

from .cluster import Cluster
from .commands import find_binaries
from .disks import DiskCluster
from .isolation import ISOLATED, avoid_vfork, can_isolate, restart_isolated
from .steps import need_etcd
from .volume import VolumeCluster


def pytest_configure(config: pytest.Config) -> None:
    """Restarts pytest in namespaces of its own where that is allowed, so daemons and mounts end with it."""
    if not ISOLATED and can_isolate():
        config.pluginmanager.getplugin("capturemanager").stop_global_capturing()
        restart_isolated()
    avoid_vfork()


def cluster_logs() -> str:
    return "".join(cluster.log_tails() for cluster in list(Cluster.instances))


def pytest_exception_interact(report: pytest.TestReport) -> None:
    if logs := cluster_logs():
        report.sections.append(("logs of the daemons", logs))


@pytest.hookimpl(hookwrapper=True)  # type: ignore[misc]
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, None, None]:
    """Prints the logs beside the stack of a case that hangs. They vanish when ctest ends the test."""
    with open(os.dup(2), "w", errors="replace") as uncaptured:
        timer = threading.Timer(float(item.config.getini("faulthandler_timeout")),
                                lambda: print(cluster_logs(), file=uncaptured, flush=True))
        timer.daemon = True
        timer.start()
        yield
        timer.cancel()


@pytest.fixture(scope="session")
def binaries() -> Path:
    if not (find_binaries() / "cairn").exists():
        pytest.fail(f"{find_binaries()} has no programs; run scripts/build", pytrace=False)
    return find_binaries()


@pytest.fixture(scope="session")
def namespaces() -> None:
    """For tests that mount, use fixed ports or change the host name."""
    if not ISOLATED or not os.access("/dev/fuse", os.W_OK):
        pytest.skip("this needs root, /dev/fuse and namespaces")


@pytest.fixture
def start(namespaces: None, binaries: Path, tmp_path: Path) -> Iterator[Callable[..., VolumeCluster]]:
    """Starts the test's cluster. Takes the number of chunkservers, then options of `cairn up`."""
    def started(servers: int, *options: str, kind: Any = VolumeCluster, small_disks: int = 0) -> Any:
        if "--masters=3" in options:
            need_etcd(pytest.skip)
        return stack.enter_context(
            kind.started(tmp_path, binaries, f"--chunkservers={servers}", *options, small_disks=small_disks))

    with contextlib.ExitStack() as stack:
        yield started


@pytest.fixture
def build(namespaces: None, binaries: Path, tmp_path: Path) -> Iterator[Callable[..., DiskCluster]]:
    """Like `start`, with the arguments of DiskCluster.built."""
    with contextlib.ExitStack() as stack:
        yield lambda *shape, **mib: stack.enter_context(DiskCluster.built(tmp_path, binaries, *shape, **mib))


@pytest.fixture
def memory_group() -> Iterator[Path]:
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    group = Path(f"/sys/fs/cgroup/memory{own.get('memory', '/none')}/cairn-test-{os.urandom(4).hex()}")
    try:
        group.mkdir()
    except OSError:
        pytest.skip("this needs the memory controller of cgroup v1")
    yield group
    group.rmdir()
