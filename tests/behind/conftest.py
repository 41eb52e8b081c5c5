import pytest
from queue_site import QueueSite


@pytest.fixture
def begin(start):
    sites = []

    def begun(*options, lease_ms=2000):
        site = start(3, "--open", f"--master-flag=--session-lease-ms={lease_ms}", *options, kind=QueueSite)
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
