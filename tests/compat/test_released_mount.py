"""Cases of tests/fuse/test_restart.py, with a release's running mount that restarts into this build."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness import Cluster
from test_restart import (  # noqa: F401
    Mounts,
    test_locks_stay_held_and_waits_go_on,
    test_open_things_stay,
    test_restarts_under_load_cause_no_error_gap_or_duplicate,
    test_what_the_kernel_cached_before_is_recalled_afterwards,
)

pytestmark = pytest.mark.skipif("CAIRN_OLD_BIN" not in os.environ, reason="scripts/upgrade-test runs this")


class ReleasedMounts(Mounts):
    upgraded = False

    def restart(self) -> Any:
        """Rolls back first if need be, so that every restart is an upgrade."""
        if self.upgraded:
            self.old.take_over(self.top.parent)
        self.upgraded = True
        return self.take_over(self.top.parent)


@pytest.fixture
def mounts(namespaces: None, binaries: Path, tmp_path: Path) -> Iterator[ReleasedMounts]:
    old = Cluster(tmp_path / "cluster", Path(os.environ["CAIRN_OLD_BIN"]))
    if not old.can_restart_mounts():
        pytest.skip("this release cannot restart a mount")
    with ReleasedMounts.started(tmp_path, binaries) as made:
        made.old, made.other, made.top = old, made.top, old.mount("old") / "v"
        yield made
        made.cairn("umount", "--lazy", made.top.parent)
