"""Files, record queues, transactions and change feeds of a Cairn cluster, without a mount.

    with cairn.connect("m1.example") as cluster:
        cluster.write("/hello", b"hi")
"""

from .connection import Connection, connect
from .errors import Conflict, CursorExpired, PartialAppend, ReplicaWarning, UnknownOutcome
from .feed import Change, Watch
from .files import Attributes, Chunk, File, Replica
from .records import Producer, Reader, Record
from .transactions import ABSENT, Transaction, Version

__all__ = [
    "ABSENT", "Attributes", "Change", "Chunk", "Conflict", "Connection", "CursorExpired", "File",
    "PartialAppend", "Producer", "Reader", "Record", "Replica", "ReplicaWarning", "Transaction",
    "UnknownOutcome", "Version", "Watch", "connect",
]
