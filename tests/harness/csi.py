"""Calls cairn-csi as Kubernetes does."""

import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, message_factory

from .checks import wait_until
from .commands import ROOT
from .files import MIB

SHARED = {"mount": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}}
FILES = descriptor_pb2.FileDescriptorSet.FromString(subprocess.check_output(
    ["protoc", "--include_imports", "-o/dev/stdout", "proto/kubernetes/csi.proto"], cwd=ROOT)).file
MESSAGES = message_factory.GetMessages(FILES)
SERVICES = {method.name: service.name for service in FILES[-1].service for method in service.method}


def outcome(call: Callable[..., object], *arguments: object, **options: Any) -> str:
    """gRPC's code and message, or 'OK'."""
    try:
        call(*arguments, **options)
    except grpc.RpcError as error:
        return f"{error.code().name} {error.details()}"
    return "OK"


class Plugin:
    def __init__(self, socket: Path) -> None:
        self.socket = socket
        # Undoes avoid_vfork: grpcio 1.51 can hang in its fork handlers, and vfork runs none.
        setattr(subprocess, "_USE_VFORK", True)

    def call(self, method: str, **fields: Any) -> Any:
        request = MESSAGES[f"csi.v1.{method}Request"](**fields).SerializeToString()
        with grpc.insecure_channel(f"unix:{self.socket}", [("grpc.use_local_subchannel_pool", 1)]) as channel:
            answer = channel.unary_unary(f"/csi.v1.{SERVICES[method]}/{method}")(request, timeout=120)
        return MESSAGES[f"csi.v1.{method}Response"].FromString(answer)

    def settled(self, method: str, **fields: Any) -> Any:
        """Repeats a call while it is in progress."""
        wait_until(lambda: not outcome(self.call, method, **fields).startswith("ABORTED"), 200)
        return self.call(method, **fields)

    def create(self, name: str, size: int = 8 * MIB, source: object = None, **parameters: Any) -> Any:
        return self.settled("CreateVolume", name=name, capacity_range={"required_bytes": size},
                            volume_capabilities=[SHARED], parameters=parameters,
                            volume_content_source=source).volume.volume_id
