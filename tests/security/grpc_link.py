"""Just enough HTTP/2 for gRPC calls on one connection. Unlike a stock client, it never reconnects."""

import struct
import urllib.parse
from collections import namedtuple

from harness import require
from harness.wire import Link

OK, PERMISSION_DENIED, ABORTED, UNAUTHENTICATED = 0, 7, 10, 16
DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 4, 6, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
STATIC_ENTRIES = 61

Answer = namedtuple("Answer", "code message body")


def hpack_integer(first, bits, rest):
    mask = (1 << bits) - 1
    value, shift = first & mask, 0
    more = value == mask
    while more:
        byte = next(rest)
        value, shift, more = value + ((byte & 127) << shift), shift + 7, byte & 128
    return value


def hpack_string(rest):
    """gRPC uses Huffman codes only for binary metadata, which no test reads."""
    return bytes(next(rest) for _ in range(hpack_integer(next(rest), 7, rest))).decode(errors="replace")


class GrpcLink(Link):
    def __init__(self, address, identity):
        super().__init__(address, identity, "h2")
        self.stream, self.table = -1, []
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.put(SETTINGS, 0, 0, b"")
        self.put(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30))

    def put(self, kind, flags, stream, body):
        self.socket.sendall(struct.pack(">IBI", len(body) << 8 | kind, flags, stream) + body)

    def entry(self, index):
        return self.table[index - STATIC_ENTRIES - 1] if index > STATIC_ENTRIES else ("", "")

    def headers(self, block):
        rest = iter(block)
        for first in rest:
            if first & 128:
                yield self.entry(hpack_integer(first, 7, rest))
            elif first >> 5 == 1:  # the table's size
                hpack_integer(first, 5, rest)
            else:
                index = hpack_integer(first, 6 if first & 64 else 4, rest)
                header = (self.entry(index)[0] if index else hpack_string(rest), hpack_string(rest))
                if first & 64:
                    self.table.insert(0, header)
                yield header

    def call(self, method, request, metadata=()):
        """`method`: "Service/Method". The answer must fit into 64 KiB."""
        self.stream += 2
        headers = {":method": "POST", ":scheme": "http", ":path": f"/cairn.proto.{method}",
                   ":authority": "master.cairn", "content-type": "application/grpc", "te": "trailers",
                   **dict(metadata)}
        block = "".join(f"\0{len(key):c}{key}{len(value):c}{value}" for key, value in headers.items())
        self.put(HEADERS, END_HEADERS, self.stream, block.encode("ascii"))
        message = request.SerializeToString()
        self.put(DATA, END_STREAM, self.stream, struct.pack(">BI", 0, len(message)) + message)
        body, received = b"", {}
        while "grpc-status" not in received:
            head = self.input.read(9)
            require(len(head) == 9, f"{method}: the connection was closed without a reason")
            kind, flags, payload = head[3], head[4], self.input.read(int.from_bytes(head[:3], "big"))
            if kind == DATA:
                body += payload
            elif kind == HEADERS:
                received.update(self.headers(payload))
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.put(kind, ACK, 0, payload if kind == PING else b"")
        return Answer(int(received["grpc-status"]), urllib.parse.unquote(received.get("grpc-message", "")),
                      body[5:])
