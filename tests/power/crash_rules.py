"""What ext4 (data=ordered, auto_da_alloc) may leave of a file after a power cut.

1. A file shows one of its versions, and none before the last that was on disk.
2. That version is whole, and so is one that replaced another by a rename.
3. Any other version may be short, and may have holes below surviving data. It never ends in zeros.

No version contains a zero byte. Times are those of time.monotonic.
"""

import math
from dataclasses import dataclass

BLOCK = 4096


@dataclass
class Version:
    data: bytes | None  # None: there is no file
    renamed: bool = False
    appended: bool = False
    synced: bool = False
    closed_at: float = math.inf


@dataclass
class Cut:
    at: float
    data_kept_until: float = -math.inf  # what was closed earlier is on disk, even without a sync
    metadata_kept_until: float = -math.inf
    # ext4 does not order an append to an allocated block before the new size. Cairn gets no such leave.
    pads_appends: bool = False


def on_disk(data):
    return Version(data, synced=True, closed_at=-math.inf)


def possible(versions, cut):
    """Rule 1. The first of the result was on disk."""
    return versions[max(index for index, version in enumerate(versions)
                        if version.closed_at < (cut.at if version.synced else cut.data_kept_until)):]


def is_remnant(found, data):
    """Rule 3."""
    return not found.endswith(b"\0") and all(
        data.startswith(found[at:at + BLOCK].rstrip(b"\0"), at) for at in range(0, len(found), BLOCK))


def explanations(found, versions, cut):
    """The versions of which the cut may have left `found`."""
    kept, *later = possible(versions, cut)

    def explains(version):
        if found == version.data:
            return True
        if found is None or version.renamed or version is kept:
            return False
        if not version.appended:
            return is_remnant(found, version.data)
        written = found.rstrip(b"\0")
        padded = cut.pads_appends and len(found) - len(written) <= -len(written) % BLOCK
        return (found.startswith(kept.data) and len(found) <= len(version.data)
                and is_remnant(written if padded else found, version.data))

    return list(filter(explains, [kept, *later]))


def lost_closed_data(found, versions, cut):
    """Whether the file must be named. It need not be if the cut may have taken every trace of the change."""
    if found is None:
        return False
    for version, successor in zip(versions, [*versions[1:], Version(None)]):
        if found == version.data and successor.closed_at > cut.metadata_kept_until:
            return False
    closed = [version for version in versions if version.closed_at < cut.at][-1]
    return not any(version.closed_at >= cut.at and (not version.appended or found.startswith(closed.data))
                   for version in explanations(found, versions, cut))


def describe(data):
    if data is None:
        return "no file"
    return f"{len(data)} bytes, {data.count(0)} of them zero, {data[:16]!r}...{data[-16:]!r}"


def expectation(versions, cut):
    kept, *later = possible(versions, cut)
    choices = [describe(kept.data)]
    for version in later:
        age = f"closed {cut.at - version.closed_at:.3f} s before" if version.closed_at < cut.at else "open at"
        share = "all" if version.renamed else "a start"
        choices.append(f"{share} of {describe(version.data)}, {age} the cut")
    if len(choices) > 6:
        choices[3:-2] = [f"one of {len(choices) - 5} more"]
    return "\n    or ".join(choices)
