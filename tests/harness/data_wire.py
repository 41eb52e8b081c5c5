"""Requests to a chunkserver, byte by byte as in docs/reference/formats.md."""

import struct
from typing import Any, NamedTuple

from .wire import CODES, Link, Session, enumerators

TYPES = enumerators("common/wire/frame.h", "MessageType")
CAPABILITY_BIT = 0x40
HELLO = struct.pack("<16sIBH", b"", 0, 2, 0)  # claims to be a chunkserver, which must count for nothing


class Answer(NamedTuple):
    code: str | None
    message: bytes
    rest: bytes
    data: bytes

    def items(self) -> list["Answer"]:
        """Of a batch: an Answer each, whose rest is the replica's state."""
        items, rest = [], self.rest[4:]
        while rest:
            item = answer(rest)
            items.append(item._replace(rest=item.rest[:81]))
            rest = item.rest[81:]
        return items


def answer(meta: bytes, data: bytes = b"") -> Answer:
    number, length = struct.unpack_from("<HH", meta)
    return Answer(CODES[number], meta[4:4 + length], meta[4 + length:], data)


def listed(*items: bytes) -> bytes:
    return struct.pack("<I", len(items)) + b"".join(items)


def numbers(*values: int) -> bytes:
    return struct.pack(f"<{len(values)}Q", *values)


def stamped(layout: Any) -> bytes:
    return numbers(layout.chunk, layout.sealed.epoch, layout.sealed.seq)


def read_request(layout: Any) -> bytes:
    return stamped(layout) + struct.pack("<?QI", True, 0, 8)


def capabilities(session: Session, *chunks: int) -> list[bytes]:
    session.ok(capabilities={"chunks": chunks})
    return list(session.last.capabilities.granted)


class DataLink(Link):
    def __init__(self, address: str, identity: Any) -> None:
        super().__init__(address, identity)
        self.round = 0
        self.greeting = self.ask("kHello", HELLO)

    def post(self, kind: str, meta: bytes, data: bytes = b"", shown: list[bytes] | None = None) -> None:
        if shown is None:
            return self.send_frame(TYPES[kind], meta, data)
        self.round += 1
        self.send_frame(TYPES[kind] | CAPABILITY_BIT, struct.pack("<I", self.round) + listed(*shown) + meta,
                        data)

    def ask(self, kind: str, meta: bytes, data: bytes = b"", shown: list[bytes] | None = None) -> Answer:
        self.post(kind, meta, data, shown)
        return answer(*self.read_frame()[1:])
