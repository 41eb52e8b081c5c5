"""Crowds of requests within the limits, at a gateway with 256 MiB."""

import base64
import collections
import contextlib
import hmac
import os
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.s3 import Gateway, Signed, answer


@pytest.fixture
def gateway(site, memory_group):
    (memory_group / "memory.limit_in_bytes").write_text("256M")
    # On a busy machine the last of a crowd waits for longer than the default allows.
    made = Gateway(site, "--idle-timeout-ms=600000",
                   prefix=["sh", "-c", f'echo $$ > {memory_group}/cgroup.procs; exec "$0" "$@"'])
    yield made
    print("peak MiB:", int((memory_group / "memory.max_usage_in_bytes").read_text()) >> 20)
    made.process.kill()
    made.process.wait()


def answers_to_crowd(gateway, request, count):
    """All are under way before the first is complete."""
    def finish(connection):
        with contextlib.suppress(OSError):
            connection.sendall(request[-1:])
            return answer(connection)
        return "cut"

    crowd = [gateway.send(b"") for _ in range(count)]
    for connection in crowd:
        with contextlib.suppress(OSError):
            connection.sendall(request[:-1])
    with ThreadPoolExecutor(count) as pool:
        answers = collections.Counter(pool.map(finish, crowd))
    print(answers)
    assert gateway.unsigned("GET", "/.health")[0] == 200
    return answers


@pytest.mark.parametrize("count, keys, key_bytes, elements", [
    (22, 1000, 1, 140_000), (250, 100, 1, 2500), (4, 1000, 3900, 0)])
def test_batch_deletes_wait_for_memory(site, bucket, gateway, count, keys, key_bytes, elements):
    objects = b"<Object><Key>%b</Key></Object>" % (b">" * key_bytes) * keys
    body = b"<Delete>%b%b</Delete>" % (objects, b"<a/> " * elements)
    head = Signed(gateway.address, site.key, "POST", f"/{bucket.name}?delete", {"content-length": len(body)})
    assert set(answers_to_crowd(gateway, head.head + body, count)) - {"SlowDown"} == {200}
    assert answer(gateway.send(head.head + body)) == 200


@pytest.mark.parametrize("count, fields, depth", [(900, 1300, 1), (200, 0, 23_000)])
def test_forms_are_served_or_refused(site, bucket, gateway, count, fields, depth):
    policy = base64.b64encode(
        b'{"expiration": "2100-01-01T00:00:00Z", "conditions": [{"key": "f"}, {"bucket": "%b"}], "a": %b}'
        % (bucket.name.encode(), b"[" * depth + b"]" * depth))
    signature = base64.b64encode(hmac.digest(site.key["secret_access_key"].encode(), policy, "sha1"))
    form = {"key": "f", "awsaccesskeyid": site.key["access_key_id"], "policy": policy.decode(),
            "signature": signature.decode(), **{f"x-ignore-{n:x}": "" for n in range(fields)}, "file": ""}
    body = "".join(f"--b\r\ncontent-disposition:;name={name}\r\n\r\n{form[name]}\r\n" for name in form)
    request = (f"POST /{bucket.name} HTTP/1.1\r\nContent-Type: multipart/form-data; boundary=b\r\n"
               f"Content-Length: {len(body) + 5}\r\n\r\n{body}--b--").encode()
    assert set(answers_to_crowd(gateway, request, count)) <= {204, "SlowDown", "cut"}
    assert answer(gateway.send(request)) == 204


def test_stalled_uploads_keep_no_parsed_policies(site, gateway):
    statement = '{"Effect":"Deny","Principal":"7","Action":"*","Resource":"arn:aws:s3:::*"}'
    policy = '{"Statement":[' + ",".join([statement] * 270) + "]}"
    buckets = [site.bucket() for _ in range(600)]
    for bucket in buckets:
        os.setxattr(bucket.path, "user.s3.policy", f"{bucket.name}/{policy}".encode())
    uploads = [gateway.begin("PUT", f"/{bucket.name}/f", b"", {"content-length": 1}) for bucket in buckets]
    for upload in uploads:
        upload.sendall(b"a")
        assert answer(upload) in (200, "SlowDown")
