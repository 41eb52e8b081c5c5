"""Starts the clusters of the tests of disks."""

import contextlib

import pytest
from yard import Yard


@pytest.fixture
def build(namespaces, binaries, tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda *shape, **sizes: stack.enter_context(Yard.built(tmp_path, binaries, *shape, **sizes))
