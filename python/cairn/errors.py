"""What Cairn raises besides Python's own subclasses of OSError."""

from collections.abc import Sequence


class Conflict(OSError):
    """A precondition does not hold. Nothing has changed."""


class UnknownOutcome(OSError):
    """The change may or may not have happened."""

    offsets: Sequence[int] = ()  # after Producer.extend: of the leading records that are certainly stored


class PartialAppend(OSError):
    """Only the first records of a batch were stored, at `offsets`."""

    offsets: Sequence[int] = ()


class CursorExpired(OSError):
    """The feed no longer has the changes after the cursor."""


class Trimmed(OSError):
    """The record file no longer has the offset."""


class Sealed(OSError):
    """The record file takes no more records, and a reader would wait in vain."""


class ReplicaWarning(RuntimeWarning):
    """A quorum read outvoted a replica. The bytes returned are the majority's."""
