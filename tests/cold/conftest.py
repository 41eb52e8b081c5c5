"""The clusters of the tests of cold data have small chunks, and repair soon."""

import pytest

BRISK = "--policy=chunk_bytes=4MiB", "--master-flag=--repair-grace-ms=2s"


@pytest.fixture
def start(start):
    return lambda servers, *options, **more: start(servers, *BRISK, *options, **more)
