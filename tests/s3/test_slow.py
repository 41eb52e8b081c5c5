"""Slow clients are served, and hold up nobody."""

import http.client
import socket
import time

from harness import MIB
from harness.s3 import Gateway, answer


def test_more_stalled_transfers_than_turns_hold_up_nobody(site, bucket):
    gateway = Gateway(site, "--max-connections=2", "--idle-timeout-ms=10m")
    bucket.put("large", bytes(12 * MIB))
    uploads = [gateway.begin("PUT", f"/{bucket.name}/{n}", b"a", {"content-length": 2}) for n in range(20)]
    downloads = [gateway.begin("GET", f"/{bucket.name}/large") for _ in range(4)]
    assert (gateway.ask("PUT", f"/{bucket.name}/f"), gateway.unsigned("GET", "/.health")[0]) == (200, 200)
    for upload in uploads:
        upload.sendall(b"b")
    assert {answer(each) for each in uploads + downloads} == {200}


def test_a_steady_reader_is_not_idle(site, bucket):
    gateway = Gateway(site, "--idle-timeout-ms=6s")
    bucket.put("f", bytes(12 * MIB))
    connection = gateway.begin("GET", f"/{bucket.name}/f")
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    response = http.client.HTTPResponse(connection)
    response.begin()
    for _ in range(80):
        response.read(10_000)
        time.sleep(0.1)
    assert len(response.read()) == 12 * MIB - 800_000
