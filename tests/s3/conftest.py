"""One cluster for the tests of a file, and a bucket for each."""

import pytest
from harness.s3 import S3Cluster


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    with S3Cluster.serving(tmp_path_factory.mktemp("site"), binaries) as made:
        yield made


@pytest.fixture
def bucket(site):
    return site.bucket()
