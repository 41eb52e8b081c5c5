"""Files, record queues, transactions and change feeds of a Cairn cluster, without a mount.

    with cairn.connect("m1.example") as cluster:
        cluster.write("/hello", b"hi")
"""

from .connection import Connection, connect
from .errors import Conflict, CursorExpired, PartialAppend, ReplicaWarning, Sealed, Trimmed, UnknownOutcome
from .feed import Change, Watch
from .files import Attributes, Chunk, File, Replica
from .queues import Consumer, ConsumerStatus, QueueStatus
from .records import END, START, Position, Producer, Reader, Record
from .transactions import ABSENT, Transaction, Version

__all__ = [
    "ABSENT", "END", "START", "Attributes", "Change", "Chunk", "Conflict", "Connection", "Consumer",
    "ConsumerStatus", "CursorExpired", "File", "PartialAppend", "Position", "Producer", "QueueStatus",
    "Reader", "Record", "Replica", "ReplicaWarning", "Sealed", "Transaction", "Trimmed", "UnknownOutcome",
    "Version", "Watch", "connect",
]
