"""A local cluster, which is the default one of this process and its children."""

import os
from pathlib import Path

import pytest
from secured import Secured


@pytest.fixture(scope="session")
def servers(binaries, tmp_path_factory):
    made = Secured(tmp_path_factory.mktemp("python") / "cluster", binaries)
    os.environ.pop("CAIRN_MASTER", None)
    # With so long a term, a session that is left behind shows.
    made.cairn("up", "--no-mount", "--open", "--metrics", "--master-flag=--session-lease-ms=60000")
    os.environ.update(CAIRN_MASTER=made.masters(), CAIRN_LIBRARY=str(binaries.parent / "lib/libcairn.so.0"),
                      PYTHONPATH=str(Path(__file__).resolve().parents[2] / "python"))
    yield made
    made.cairn("down", "--force")
