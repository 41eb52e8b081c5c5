"""Gateways and keys of a local cluster, with boto3 and with requests that are signed by hand."""

import contextlib
import hashlib
import hmac
import http.client
import itertools
import os
import re
import socket
import subprocess
import time
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Self

import boto3
import botocore.config
import botocore.exceptions

from .checks import wait_until
from .commands import Word, new_certificate
from .volume import VolumeCluster

NUMBERS = itertools.count()

# Clients must find no credentials, proxy or endpoint but those that a test gives them.
for variable in [name for name in os.environ if re.match(r"(?i)AWS_|.*_proxy$", name)]:
    del os.environ[variable]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull,
                  AWS_SHARED_CREDENTIALS_FILE=os.devnull, AWS_DEFAULT_REGION="us-east-1")


def outcome(call: Callable[..., object], *arguments: Any, **options: Any) -> str:
    """S3's error code, or 'ok'."""
    try:
        call(*arguments, **options)
    except botocore.exceptions.ClientError as error:
        return str(error.response["Error"]["Code"])
    return "ok"


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


class Signed:
    """The head of a request, with Signature Version 4."""

    def __init__(self, address: str, key: Any, method: str, target: str, headers: Any,
                 age_s: float = 0) -> None:
        self.time = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() - age_s))
        self.scope = f"{self.time[:8]}/us-east-1/s3/aws4_request"
        self.secret = b"AWS4" + key["secret_access_key"].encode()
        for part in self.scope.split("/"):
            self.secret = hmac.digest(self.secret, part.encode(), "sha256")
        usual = {"host": address, "x-amz-date": self.time, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"}
        headers = {name: value for name, value in sorted((usual | headers).items()) if value is not None}
        path, _, query = target.partition("?")
        query = urllib.parse.urlencode(sorted(urllib.parse.parse_qsl(query, True)))
        lines = [f"{name}:{value}" for name, value in headers.items()]
        canonical = [method, path, query, *lines, "", ";".join(headers), headers["x-amz-content-sha256"]]
        self.sign("", sha256("\n".join(canonical).encode()))
        lines.append(f"authorization: AWS4-HMAC-SHA256 Credential={key['access_key_id']}/{self.scope}, "
                     f"SignedHeaders={';'.join(headers)}, Signature={self.last}")
        self.head = "\r\n".join([f"{method} {target} HTTP/1.1", *lines, "", ""]).encode()

    def sign(self, kind: str, *lines: str) -> bytes:
        text = "\n".join(["AWS4-HMAC-SHA256" + kind, self.time, self.scope, *lines])
        self.last = hmac.digest(self.secret, text.encode(), "sha256").hex()
        return self.last.encode()

    def chunk(self, data: bytes) -> bytes:
        signature = self.sign("-PAYLOAD", self.last, sha256(b""), sha256(data))
        return b"%x;chunk-signature=%b\r\n%b" % (len(data), signature, data and data + b"\r\n")


def connect(address: str) -> socket.socket:
    host, port = address.split(":")
    return socket.create_connection((host, int(port)), timeout=120)


def answer(connection: socket.socket) -> str | int:
    """S3's error code, or else the HTTP status."""
    with connection, http.client.HTTPResponse(connection) as response:
        response.begin()
        body = response.read()
        if response.status >= 500:
            print(body)  # shown only after a failure
        code = re.search(rb"<Code>(\w+)<", body)
        return code[1].decode() if code else response.status


class Gateway:
    def __init__(self, site: "S3Cluster", *flags: Word, prefix: Sequence[str] = ()) -> None:
        self.site, self.https = site, "--tls-cert" in flags
        name = f"gateway{next(NUMBERS)}"
        found = site.directory / "run" / name
        self.process = subprocess.Popen([*prefix, site.binaries / "cairn-s3", "--master", site.masters(),
                                         *flags, "--listen=127.0.0.1:0", "--address-file", found,
                                         "--log-file", site.directory / "log" / name])
        site.gateways.append(self)
        assert wait_until(lambda: found.exists() or self.process.poll() is not None, pause_s=0.02)
        self.address = found.read_text().strip()
        self.url = ("https://" if self.https else "http://") + self.address

    def client(self, key: Any = None, **options: Any) -> Any:
        key = key or self.site.key
        return boto3.client(
            "s3", endpoint_url=self.url, verify=str(self.site.certificate) if self.https else None,
            aws_access_key_id=key["access_key_id"], aws_secret_access_key=key["secret_access_key"],
            config=botocore.config.Config(**{"retries": {"max_attempts": 0}} | options))

    def send(self, data: bytes) -> socket.socket:
        connection = connect(self.address)
        connection.sendall(data)
        return connection

    def begin(self, method: str, target: str, body: bytes = b"", headers: Any = None, key: Any = None,
              age_s: float = 0) -> socket.socket:
        headers = {"content-length": len(body)} | (headers or {})
        signed = Signed(self.address, key or self.site.key, method, target, headers, age_s)
        return self.send(signed.head + body)

    def unsigned(self, method: str, target: str, body: Any = None, **headers: Any) -> tuple[int, Any, bytes]:
        """The status, headers and body."""
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=120)) as connection:
            connection.request(method, target.removeprefix(self.url), body,
                               {name.replace("_", "-"): value for name, value in headers.items()})
            response = connection.getresponse()
            return response.status, response.headers, response.read()

    def ask(self, *arguments: Any, **options: Any) -> str | int:
        return answer(self.begin(*arguments, **options))


class Bucket:
    """Passes boto3's calls on, with its name."""

    def __init__(self, client: Any, name: str, path: Path) -> None:
        self.client, self.name, self.path = client, name, path

    def __getattr__(self, call: str) -> Any:
        return lambda **options: getattr(self.client, call)(Bucket=self.name, **options)

    def through(self, client: Any) -> "Bucket":
        return Bucket(client, self.name, self.path)

    def put(self, key: str, body: bytes = b"", **options: Any) -> Any:
        return self.put_object(Key=key, Body=body, **options)["ETag"]

    def get(self, key: str, **options: Any) -> Any:
        return self.get_object(Key=key, **options)["Body"].read()

    def etag(self, key: str) -> Any:
        return self.head_object(Key=key)["ETag"]

    def keys(self, call: str = "list_objects_v2", **options: Any) -> list[str]:
        names = []
        for page in self.client.get_paginator(call).paginate(Bucket=self.name, **options):
            entries = [*page.get("Contents", []), *page.get("Versions", []), *page.get("CommonPrefixes", [])]
            names += sorted(entry.get("Key") or entry["Prefix"] for entry in entries)
        return names

    def upload(self, key: str, *bodies: bytes) -> tuple[Any, Any]:
        """The arguments that name the upload, and those that complete it."""
        upload = {"Key": key, "UploadId": self.create_multipart_upload(Key=key)["UploadId"]}
        parts = [{"PartNumber": n, "ETag": self.upload_part(**upload, PartNumber=n, Body=body)["ETag"]}
                 for n, body in enumerate(bodies, 1)]
        return upload, upload | {"MultipartUpload": {"Parts": parts}}


class S3Cluster(VolumeCluster):
    """The volume /v belongs to uid 1000, who has `key`."""

    def __init__(self, directory: Path, binaries: Path) -> None:
        super().__init__(directory, binaries)
        self.gateways: list[Gateway] = []
        self.certificate = directory / "cert.pem"

    @classmethod
    @contextlib.contextmanager
    def serving(cls, *arguments: Any, **options: Any) -> Iterator[Self]:
        with cls.started(*arguments, **options) as site, site.with_gateway():
            yield site

    @contextlib.contextmanager
    def with_gateway(self) -> Iterator[None]:
        os.chown(self.top, 1000, 1000)
        self.key: Any = self.new_key("--volume=v", "--uid=1000")
        try:
            self.gateway: Gateway = Gateway(self)
            self.s3 = self.gateway.client()
            yield
        finally:
            for each in self.gateways:
                each.process.terminate()
            codes = {each.process.wait() for each in self.gateways}
        assert codes <= {0, -9}

    def new_key(self, *options: str) -> Any:
        return self.json("s3", "key", "create", f"key{next(NUMBERS)}", *options)

    def user(self, *options: str) -> Any:
        return self.gateway.client(self.new_key("--volume=v", *options))

    def allow_public(self) -> None:
        self.cairn("s3", "public", "allow", "v")
        probe = self.bucket()
        assert wait_until(lambda: outcome(probe.put, "f", ACL="public-read") == "ok")
        assert wait_until(lambda: self.gateway.unsigned("GET", f"/{probe.name}/f")[0] == 200)

    def new_certificate(self) -> tuple[Word, ...]:
        """Returns the gateway's flags."""
        key = self.directory / "key.pem"
        new_certificate("s3", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out",
                        self.certificate)
        return "--tls-cert", self.certificate, "--tls-key", key

    def bucket(self) -> Bucket:
        name = f"bucket{next(NUMBERS)}"
        self.s3.create_bucket(Bucket=name)
        return Bucket(self.s3, name, self.top / name)
