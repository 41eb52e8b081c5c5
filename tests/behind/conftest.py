import pytest
from queue_site import QueueSite


@pytest.fixture
def begin(start):
    sites = []

    def begun(*options):
        site = start(3, "--open", "--master-flag=--session-lease-ms=2000", *options, kind=QueueSite)
        site.policy("trash=0")
        site.mount_fast()
        sites.append(site)
        return site

    yield begun
    # A mount that outlived its cluster would answer `mount status` for the next one with its device number.
    for site in sites:
        site.end_fast_mounts()


@pytest.fixture
def site(begin):
    return begin()
