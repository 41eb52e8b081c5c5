import pytest
from queue_site import QueueSite


@pytest.fixture
def begin(start):
    def begun(*options):
        site = start(3, "--open", "--master-flag=--session-lease-ms=2000", *options, kind=QueueSite)
        site.policy("trash=0")
        site.mount_fast()
        return site

    return begun


@pytest.fixture
def site(begin):
    return begin()
