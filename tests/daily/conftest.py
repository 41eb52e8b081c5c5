"""Starts the clusters of the tests of daily administration."""

import contextlib

import pytest
from archive import Archive


@pytest.fixture
def start(namespaces, binaries, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda servers, *options, **more: stack.enter_context(
            Archive.started(tmp_path, binaries, f"--chunkservers={servers}", *options, **more))
