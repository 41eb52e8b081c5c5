"""Writes backup streams from the grammar in docs/reference/formats.md, without any of the product's code."""

import hashlib
import struct

from harness import crc32c

REGULAR, DIRECTORY, SYMLINK = 1, 2, 3


def varint(value):
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def message(*fields):
    return b"".join(varint(number << 3) + varint(value) if isinstance(value, int)
                    else varint(number << 3 | 2) + varint(len(value)) + value for number, value in fields)


def record(kind, body):
    return struct.pack("<BI", kind, len(body)) + body


def key(number):
    return number.to_bytes(16, "big")


def header(name, base=b""):
    def guid(text):
        return text and hashlib.sha256(text).digest()[:16]

    return record(1, message((1, name), (2, guid(name)), (3, message((1, 2))), (4, guid(base)), (5, base)))


def inode(number, kind, *names, size=0, target=b""):
    """`names`: pairs of a parent's number and a name. The root is number 0."""
    links = [(16, message((1, key(parent)), (2, name))) for parent, name in names]
    image = message((1, key(number)), (3, kind), (4, 0o777), (8, size), (13, target), *links)
    return record(3 if size else 2, image)


def removal(number):
    return record(2, message((1, key(number)), (2, 1)))


def data(offset, content):
    return record(4, struct.pack("<Q", offset) + content)


def stream(*records):
    """One block for each record, as a zstd frame without compression."""
    result = b"CAIRNSNP" + struct.pack("<I", 1)
    for content in (*records, b""):
        frame = content and (struct.pack("<IBI", 0xFD2FB528, 0xA0, len(content))
                             + (len(content) << 3 | 1).to_bytes(3, "little") + content)
        lengths = struct.pack("<II", len(frame), len(content))
        result += lengths + struct.pack("<I", crc32c(lengths)) + frame
        result += hashlib.sha256(result).digest()
    return result
