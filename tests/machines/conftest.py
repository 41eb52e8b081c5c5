"""The scenarios type what an administrator would, on machines that share only a bridge.

Cases that take `story` build on one another. CAIRN_MACHINE_IMAGE selects containers of that image instead of
namespaces, and `scripts/test long machines` leaves one in build/long/machine. CAIRN_ETCD_DIR selects another
etcd. CAIRN_KILL_SET_UP=1, which ctest sets, kills and repeats the set-up of test_life.py after every step.
"""

import os

import pytest
from fleet import Fleet


def open_fleet(binaries, tmp_path_factory):
    image = os.environ.get("CAIRN_MACHINE_IMAGE")
    software = binaries.parent / "packages" if image else binaries
    opened = Fleet(tmp_path_factory.mktemp("fleet"), software, image, os.environ.get("CAIRN_ETCD_DIR"))
    yield opened
    opened.close()


@pytest.fixture
def fleet(namespaces, binaries, tmp_path_factory):
    yield from open_fleet(binaries, tmp_path_factory)


@pytest.fixture(scope="module")
def shared_fleet(namespaces, binaries, tmp_path_factory):
    yield from open_fleet(binaries, tmp_path_factory)


@pytest.fixture
def story(request, shared_fleet):
    """For tests that each build on the one before."""
    if hasattr(request.module, "failed"):
        pytest.skip(f"{request.module.failed} failed")
    return shared_fleet


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and report.when != "teardown":
        item.module.failed = item.name
        for used in filter(None, map(item.funcargs.get, ("fleet", "shared_fleet"))):
            report.sections += [(f"logs of {each.name}", each.log_tails()) for each in used.running()]
