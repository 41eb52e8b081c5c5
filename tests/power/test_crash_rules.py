"""The crash test's rules refuse what they should. ext4 shows only that they allow enough."""

import pytest
from crash_rules import BLOCK, Cut, Version, explanations, lost_closed_data, on_disk

OLD, NEW = b"o" * 100, b"n" * 2 * BLOCK
FORBIDDEN, NAMED, ALLOWED = "forbidden", "named", "allowed"
CUT = Cut(at=10, data_kept_until=5, metadata_kept_until=8)
CASES = {
    "rename done": (Version(NEW, renamed=True, closed_at=6), NEW, ALLOWED),
    "rename undone": (Version(NEW, renamed=True, closed_at=9), OLD, ALLOWED),
    "rename empty": (Version(NEW, renamed=True), b"", FORBIDDEN),
    "file gone": (Version(NEW), None, FORBIDDEN),
    "open and short": (Version(NEW), NEW[:9], ALLOWED),
    "closed and empty": (Version(NEW, closed_at=9), b"", NAMED),
    "hole": (Version(NEW, closed_at=9), bytes(BLOCK) + NEW[BLOCK:], NAMED),
    "zeros at the end": (Version(NEW), NEW[:BLOCK] + bytes(BLOCK), FORBIDDEN),
    "too long": (Version(NEW), NEW + b"n", FORBIDDEN),
    "mixed": (Version(NEW), OLD + NEW[100:], FORBIDDEN),
    "synced and undone": (Version(NEW, synced=True, closed_at=9), OLD, FORBIDDEN),
    "aged and short": (Version(NEW, closed_at=4), NEW[:9], FORBIDDEN),
    "append lost": (Version(OLD + NEW, appended=True, closed_at=6), OLD, NAMED),
    "append padded": (Version(OLD + NEW, appended=True), OLD + bytes(9), FORBIDDEN),
    "more than the append lost": (Version(OLD + NEW, appended=True), OLD[:9], FORBIDDEN),
}


@pytest.mark.parametrize("case", CASES)
def test_an_outcome_gets_its_verdict(case):
    version, found, verdict = CASES[case]
    outcome = found, [on_disk(OLD), version], CUT
    assert bool(explanations(*outcome)) == (verdict != FORBIDDEN)
    assert verdict == FORBIDDEN or lost_closed_data(*outcome) == (verdict == NAMED)
