"""Calls cairn-csi as Kubernetes does."""

import subprocess
from pathlib import Path

import grpc
from cluster import wait_until
from google.protobuf import descriptor_pb2, message_factory

MIB = 1 << 20
ROOT = Path(__file__).resolve().parents[2]
SHARED = {"mount": {}, "access_mode": {"mode": "MULTI_NODE_MULTI_WRITER"}}
FILES = descriptor_pb2.FileDescriptorSet.FromString(subprocess.check_output(
    ["protoc", "--include_imports", "-o/dev/stdout", "proto/kubernetes/csi.proto"], cwd=ROOT)).file
MESSAGES = message_factory.GetMessages(FILES)
SERVICES = {method.name: service.name for service in FILES[-1].service for method in service.method}


def outcome(call, *arguments, **options):
    """gRPC's code and message, or 'OK'."""
    try:
        call(*arguments, **options)
    except grpc.RpcError as error:
        return f"{error.code().name} {error.details()}"
    return "OK"


class Plugin:
    def __init__(self, socket):
        self.socket = socket

    def call(self, method, **fields):
        request = MESSAGES[f"csi.v1.{method}Request"](**fields).SerializeToString()
        with grpc.insecure_channel(f"unix:{self.socket}", [("grpc.use_local_subchannel_pool", 1)]) as channel:
            answer = channel.unary_unary(f"/csi.v1.{SERVICES[method]}/{method}")(request, timeout=120)
        return MESSAGES[f"csi.v1.{method}Response"].FromString(answer)

    def settled(self, method, **fields):
        """Repeats a call while it is in progress."""
        wait_until(lambda: not outcome(self.call, method, **fields).startswith("ABORTED"), 200)
        return self.call(method, **fields)

    def create(self, name, size=8 * MIB, source=None, **parameters):
        return self.settled("CreateVolume", name=name, capacity_range={"required_bytes": size},
                            volume_capabilities=[SHARED], parameters=parameters,
                            volume_content_source=source).volume.volume_id
