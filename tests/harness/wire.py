"""A client of Cairn's protocols that sends exactly what a test says. Needs Debian's python3-protobuf."""

import importlib
import re
import socket
import ssl
import struct
import sys
import tempfile
from types import SimpleNamespace
from typing import Any, Self

from .checks import require
from .commands import ROOT, run
from .files import crc32c

WIRE_VERSION = 2
CODE_NAMES = dict(re.findall(r'StatusCode::(k\w+), "(\w+)"', (ROOT / "common/status.cc").read_text()))


def enumerators(header: str, name: str) -> dict[str, int]:
    """The values of a C++ enum class, by name."""
    body = re.findall(rf"enum class {name}\b.*?{{(.*?)^}};", (ROOT / header).read_text(), re.S | re.M)[0]
    return {key: int(value) for key, value in re.findall(r"^\s*(k\w+) =\s+(\d+)", body, re.M)}


def load_protos() -> Any:
    with tempfile.TemporaryDirectory() as folder:
        run("protoc", "-I", ROOT, f"--python_out={folder}", *ROOT.glob("proto/cairn/*.proto"))
        sys.path.insert(0, folder)
        names = {}
        for name in ("types", "session", "cluster", "identity", "admin", "masters", "snapshot_ops",
                     "transactions", "feed", "compare", "objects", "machines"):
            names.update(vars(importlib.import_module(f"proto.cairn.{name}_pb2")))
        sys.path.remove(folder)
    return SimpleNamespace(**names)


pb = load_protos()
CODES = {value: CODE_NAMES.get(key) for key, value in enumerators("common/status.h", "StatusCode").items()}
FRAMES = enumerators("common/net/control_connection.h", "ControlFrame")


def code(reply: Any) -> str | None:
    """For example "ok" or "access_denied"."""
    return CODES[reply.status.code]


class Ended(Exception):
    """The master ended the stream, with this status."""

    def __init__(self, status: Any) -> None:
        super().__init__(f"{CODES[status.code]}: {status.message!r}")
        self.status = status


class Link:
    """Frames on one connection. `identity`: a directory, "plaintext" or "no certificate"."""

    def __init__(self, address: str, identity: Any, alpn: str = "cairn") -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=90)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if identity != "plaintext":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            context.set_alpn_protocols([alpn])
            if identity != "no certificate":
                context.load_cert_chain(identity / "certificate.pem", identity / "key.pem")
            self.socket = context.wrap_socket(self.socket)
        self.input = self.socket.makefile("rb")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def send_frame(self, kind: int, meta: bytes = b"", data: bytes = b"", request_id: int = 0) -> None:
        header = struct.pack("<4sBBHQIII", b"CRNF", WIRE_VERSION, kind, 0, request_id, len(meta), len(data),
                             crc32c(meta))
        self.socket.sendall(header + struct.pack("<I", crc32c(header)) + meta + data)

    def read_frame(self) -> tuple[int, bytes, bytes]:
        """Returns type, meta and data."""
        header = self.input.read(32)
        if len(header) < 32:
            raise EOFError("the connection was closed without a reason")
        meta_bytes, data_bytes = struct.unpack_from("<II", header, 16)
        return header[5], self.input.read(meta_bytes), self.input.read(data_bytes)

    def send(self, message: Any) -> None:
        self.send_frame(FRAMES["kMessage"], message.SerializeToString())

    def read(self, message_type: Any) -> Any:
        kind, meta, _ = self.read_frame()
        if kind == FRAMES["kEnd"]:
            raise Ended(pb.StatusProto(code=int.from_bytes(meta[:2], "little"), message=meta[2:]))
        require(kind == FRAMES["kMessage"], f"unexpected frame {kind}")
        return message_type.FromString(meta)


class Session(Link):
    """Claims to be root. It answers recalls and renews only during calls, so keep it short."""

    def __init__(self, address: str, identity: Any, **hello: Any) -> None:
        super().__init__(address, identity)
        self.number = 0
        self.send(pb.ClientMessage(hello=dict(wire_version=WIRE_VERSION, **hello)))
        self.hello = self.read(pb.MasterMessage).hello_reply
        if self.hello.status.code:
            self.close()
            raise Ended(self.hello.status)

    def __exit__(self, *_: object) -> None:
        self.send(pb.ClientMessage(goodbye={}))
        while self.read_frame()[0] != FRAMES["kEnd"]:
            pass
        self.close()

    def call(self, **request: Any) -> Any:
        """Returns the Reply. The MasterMessage around it is left in `last`."""
        self.number += 1
        self.send(pb.ClientMessage(renew={}))
        request = {"number": self.number, "credentials": {"groups_known": True}, **request}
        self.send(pb.ClientMessage(request=request))
        while True:
            self.last = self.read(pb.MasterMessage)
            if self.last.HasField("reply"):
                return self.last.reply
            for item in self.last.recall.items:
                self.send(pb.ClientMessage(recall_reply=dict(inode=item.inode, number=item.number, done=True,
                                                             keep=pb.LEASE_NONE)))

    def expect(self, wanted: str, **request: Any) -> Any:
        reply = self.call(**request)
        require(code(reply) == wanted, f"{request}: wanted {wanted}, got {code(reply)}: {reply}")
        return reply

    def ok(self, **request: Any) -> Any:
        return self.expect("ok", **request)

    def resolve(self, path: str) -> Any:
        """The EntryResult, with layout."""
        entry = pb.EntryResult(attr={"inode": 1})
        for name in path.encode().strip(b"/").split(b"/"):
            entry = self.ok(lookup=dict(parent=entry.attr.inode, name=name, want_layout=True)).entry
        return entry
