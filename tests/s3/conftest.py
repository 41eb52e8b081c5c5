"""One cluster for the tests of a file, and a bucket for each."""

import pytest
from gateway import Site


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    with Site.serving(tmp_path_factory.mktemp("site"), binaries) as made:
        yield made


@pytest.fixture
def bucket(site):
    return site.bucket()
