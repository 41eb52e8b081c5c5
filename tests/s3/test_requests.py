"""Requests that are wrong, cut or unsupported get S3's error and change nothing."""

import base64
import http.client
import os
import socket
import time
import urllib.request
import zlib

import pytest
from harness import MIB
from harness.s3 import Gateway, Signed, answer, connect, sha256

TRAILER = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
           "x-amz-trailer": "x-amz-checksum-crc32"}
DELETE = b"<Delete><Object><Key>%b</Key></Object></Delete>"
REFUSED = [
    ("BadDigest", "PUT /f", b"new", {"content-md5": "A" * 22 + "=="}),
    *(("BadDigest", "PUT /f", b"new", {f"x-amz-checksum-{name}": "AAAAAA=="})
      for name in ("crc32", "crc32c", "crc64nvme", "sha1", "sha256")),
    ("BadDigest", "PUT /f", b"1\r\nx\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n", TRAILER),
    ("IncompleteBody", "PUT /f", b"1\r\nx\r\n0\r\n\r\n", TRAILER),
    ("IncompleteBody", "PUT /new/f", b"x" * MIB, {"content-length": MIB + 1}),
    ("XAmzContentSHA256Mismatch", "PUT /f", b"new", {"x-amz-content-sha256": sha256(b"other")}),
    ("InvalidRequest", "PUT /f", b"1\r\nx\r\n0\r\n\r\n", {"content-encoding": "aws-chunked"}),
    ("MissingContentLength", "PUT /f", b"", {"content-length": None}),
    ("EntityTooLarge", "PUT /f", b"", {"content-length": (5 << 30) + 1}),
    ("MetadataTooLarge", "PUT /f", b"", {"x-amz-meta-a": "x" * 9000}),
    ("RequestHeaderSectionTooLarge", "PUT /f", b"", {"x-amz-meta-a": "x" * 70000}),
    *(("NotImplemented", "PUT /f", b"new", {name: value}) for name, value in {
        "x-amz-server-side-encryption": "AES256", "x-amz-acl": "public-read", "content-range": "bytes 0-2/9",
        "x-amz-object-lock-mode": "COMPLIANCE", "x-amz-checksum-xxhash3": "AA==",
        "x-amz-write-offset-bytes": 3, "x-amz-content-sha256": "STREAMING-OTHER"}.items()),
    *(("NotImplemented", line, b"", {}) for line in (
        "PUT /f?retention", "PUT /f?partNumber=1", "PUT ?versioning", "PUT ?encryption", "GET ?policy",
        "PUT ?object-lock")),
    *(("InvalidArgument", "PUT /" + key, b"x", {})
      for key in ("/f", "./f", "a/../f", "a//f", "f%00", "%ff", ".cairn-s3/x", "folder/")),
    ("KeyTooLongError", "PUT /" + "x" * 256, b"", {}),
    ("ObjectNameConflict", "PUT /f/below", b"", {}),
    ("NoSuchVersion", "DELETE /f?versionId=1", b"", {}),
    ("NoSuchUpload", "DELETE /f?uploadId=..", b"", {}),
    *((204, "DELETE /" + key, b"", {}) for key in ("f/", "/f", "./f")),
    *(("MalformedXML", "POST ?delete", body, {}) for body in (
        DELETE[:-1] % b"f", DELETE % b"f&#0;x", DELETE % b"f<a/>", DELETE % (b"<a>" * 1_000_000))),
    (200, "POST ?delete", DELETE % b"f<!-- -->x", {}),
    ("MaxMessageLengthExceeded", "POST ?delete", b"", {"content-length": 1 << 30}),
]


@pytest.mark.parametrize("case", REFUSED, ids=lambda case: f"{case[0]} {case[1][:20]}")
def test_nothing_changes(site, bucket, case):
    expected, line, body, headers = case
    bucket.put("f", b"old")
    method, target = line.split()
    connection = site.gateway.begin(method, f"/{bucket.name}{target}", body, headers)
    connection.shutdown(socket.SHUT_WR)
    assert answer(connection) == expected
    assert (os.listdir(bucket.path), bucket.get("f")) == (["f"], b"old")


@pytest.mark.parametrize("trailer", [False, True])
@pytest.mark.parametrize("forged", [False, True])
def test_signed_chunks_within_http_chunks(site, bucket, trailer, forged):
    headers = TRAILER if trailer else {}
    signed = Signed(site.gateway.address, site.key, "PUT", f"/{bucket.name}/f", headers | {
        "x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" + "-TRAILER" * trailer,
        "transfer-encoding": "chunked", "content-encoding": "aws-chunked"})
    body = signed.chunk(b"one") + signed.chunk(b"two") + signed.chunk(b"")
    if trailer:
        line = b"x-amz-checksum-crc32:" + base64.b64encode(zlib.crc32(b"onetwo").to_bytes(4, "big"))
        signature = signed.sign("-TRAILER", signed.last, sha256(line + b"\n" * (1 + forged)))
        body += b"%b\r\nx-amz-trailer-signature:%b\r\n" % (line, signature)
    elif forged:
        body = body.replace(b"two", b"owt")
    result = answer(site.gateway.send(signed.head + b"%x\r\n%b\r\n\r\n0\r\n\r\n" % (len(body) + 2, body)))
    assert result == ("SignatureDoesNotMatch" if forged else 200)
    assert [bucket.get(key) for key in bucket.keys()] == ([] if forged else [b"onetwo"])


def test_a_request_is_authenticated_before_its_body_is_asked_for(site, bucket):
    request = "PUT", f"/{bucket.name}/f", b"", {"content-length": 9, "expect": "100-continue"}
    for options, status in (({}, b"100"), ({"key": site.key | {"secret_access_key": "x"}}, b"403"),
                            ({"age_s": 1000}, b"403"), ({"age_s": -1000}, b"403")):
        with site.gateway.begin(*request, **options) as connection:
            assert connection.recv(12) == b"HTTP/1.1 " + status


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_a_presigned_url_allows_its_own_request_alone(site, bucket, version):
    def ask(method, url, extra=""):
        head = f"{method} {url.removeprefix(site.gateway.url)} HTTP/1.1\r\nhost: {site.gateway.address}\r\n"
        return answer(site.gateway.send(f"{head}{extra}content-length: 1\r\n\r\nx".encode()))

    sign = site.gateway.client(signature_version=version).generate_presigned_url
    name = {"Bucket": bucket.name, "Key": "a b+é"}
    bucket.put("secret", b"secret")
    url = sign("put_object", name)
    assert ask("PUT", url) == 200
    expired = sign("put_object", name, ExpiresIn=1)
    time.sleep(1.1)
    attempts = [ask("DELETE", url), ask("PUT", url.replace("a%20b", "c")), ask("PUT", url + "&tagging"),
                ask("PUT", url, f"x-amz-copy-source: {bucket.name}/secret\r\n"),
                ask("PUT", f"{url}&x-amz-copy-source={bucket.name}/secret"),
                ask("PUT", expired), ask("PUT", url.partition("?")[0])]
    assert set(attempts) == {"AccessDenied", "SignatureDoesNotMatch"}
    assert urllib.request.urlopen(sign("get_object", name)).read() == b"x"


def test_attributes_from_a_mount_cannot_add_headers(bucket):
    bucket.put("f", b"x")
    for name in ("content-type", "set-cookie", "x-amz-meta-a\r\nset-cookie", "parts", "tags"):
        os.setxattr(bucket.path / "f", "user.s3." + name, b"%\r\nset-cookie: a")
    assert "set-cookie" not in bucket.get_object(Key="f", PartNumber=1)["ResponseMetadata"]["HTTPHeaders"]


def test_silent_connections_hold_nobody_up_and_are_closed(site, bucket):
    gateway = Gateway(site, "--max-connections=4", "--domain=s3.test", "--metrics-address=127.0.0.1:9421")
    upload = gateway.begin("PUT", f"/{bucket.name}/f", b"a", {"content-length": 2})
    silent = [connect(gateway.address) for _ in range(6)]
    assert gateway.ask("PUT", "/g", headers={"host": f"{bucket.name}.s3.test:80"}) == 200
    upload.sendall(b"b")
    assert (answer(upload), bucket.keys(), silent[0].recv(1)) == (200, ["f", "g"], b"")
    assert urllib.request.urlopen(gateway.url + "/.health").read() == b"ok\n"
    metrics = urllib.request.urlopen("http://127.0.0.1:9421/metrics").read().decode()
    assert 'cairn_s3_requests_total{operation="PutObject",status="200"}' in metrics


def test_lifecycle_answers_repeat_the_minimum_size_that_terraform_waits_for(site, bucket):
    name, target = "x-amz-transition-default-minimum-object-size", f"/{bucket.name}?lifecycle"
    rules = (b"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>"
             b"<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>")
    for sent in ("all_storage_classes_128K", "varies_by_storage_class", None):
        for request in (("PUT", target, rules, {name: sent}), ("GET", target)):
            with site.gateway.begin(*request) as connection, http.client.HTTPResponse(connection) as got:
                got.begin()
                assert got.headers[name] == (sent or "all_storage_classes_128K")
