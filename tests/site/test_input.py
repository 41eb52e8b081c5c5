"""Oversized input is refused at every port and in every file, within a memory cap."""

import contextlib
import gzip
import http.client
import json
import os
import re
import resource
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import MIB, ROOT, Cluster, attempt, memory_bytes, run

PARTS = ("master", "cs1", "mount")


@pytest.fixture(scope="module")
def started(namespaces, binaries, tmp_path_factory):
    made = Cluster(tmp_path_factory.mktemp("input"), binaries)
    made.cairn("up", "--open", "--metrics", "--mount", tmp_path_factory.mktemp("mount"))
    for pid in map(made.pid, PARTS):
        resource.prlimit(pid, resource.RLIMIT_DATA, (memory_bytes(pid, "VmData") + 800 * MIB,) * 2)
    yield made
    made.cairn("down", "--purge", "--yes")


@pytest.fixture
def cluster(started):
    before = {pid: memory_bytes(pid, "VmHWM") for pid in map(started.pid, PARTS)}
    yield started
    assert max(memory_bytes(pid, "VmHWM") - peak for pid, peak in before.items()) < 300 * MIB
    started.wait_healthy()


def web_addresses(cluster):
    targets = json.loads((cluster.directory / "run/metrics-targets.json").read_text())
    console = (cluster.directory / "run/console-url").read_text().split("/")[2]
    return [console] + [each["targets"][0] for each in targets if each["labels"]["part"] in PARTS]


def connect(address):
    return socket.create_connection(address.split(":"), timeout=30)


def test_ranges_are_ignored(cluster):
    for address in web_addresses(cluster):
        client = http.client.HTTPConnection(address)
        client.request("GET", "/metrics", headers={"Range": "bytes=0-" + ",0-" * 2600})
        answer = client.getresponse()
        assert answer.status != 206 and len(answer.read()) < MIB


@pytest.mark.parametrize("head", [b"", b"GET /", b"GET / HTTP/1.1\r\nX: ", b"\x16\x03\x01",
                                  b"POST / HTTP/1.1\r\nContent-Length: 9999999999\r\n\r\n"])
def test_endless_input_ends_the_connection(cluster, head):
    for address in [cluster.address("master"), cluster.address("cs1"), *web_addresses(cluster)]:
        with connect(address) as peer, pytest.raises(ConnectionError):
            peer.sendall(head)
            for _ in range(200):
                peer.sendall(b"\xff" * MIB)


@pytest.mark.parametrize("unit", ["[", '{"a":', "\n", "1"])
def test_the_console_refuses_hostile_json(cluster, unit):
    address = web_addresses(cluster)[0]
    client = http.client.HTTPConnection(address)
    client.request("POST", "/api/login", unit * (65_000 // len(unit)),
                   {"Content-Type": "application/json", "Origin": f"http://{address}"})
    assert client.getresponse().status == 400


def grpc_call(address, pieces, encoding="identity"):
    """Sends the pieces of one request, within HTTP/2's flow control. Returns how many were taken."""
    def frame(kind, flags, stream, body=b""):
        return struct.pack(">I", len(body))[1:] + struct.pack(">BBI", kind, flags, stream) + body

    headers = {":method": "POST", ":scheme": "http", ":path": "/cairn.proto.MasterService/List",
               ":authority": "x", "content-type": "application/grpc", "te": "trailers",
               "grpc-encoding": encoding}
    block = b"".join(b"\0%c%s%c%s" % (len(k), k.encode(), len(v), v.encode()) for k, v in headers.items())
    window, sent = [65535, 65535], 0
    with connect(address) as peer, peer.makefile("rb") as answers:
        with contextlib.suppress(ConnectionError, struct.error):
            peer.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0) + frame(1, 4, 1, block))
            while True:
                while sent < len(pieces) and min(window) >= len(pieces[sent]):
                    peer.sendall(frame(0, int(sent == len(pieces) - 1), 1, pieces[sent]))
                    window, sent = [left - len(pieces[sent]) for left in window], sent + 1
                length, kind, flags, stream = struct.unpack(">IBBI", b"\0" + answers.read(9))
                body = answers.read(length)
                if kind == 0:
                    return sent, body
                if kind in (3, 7) or (kind == 1 and flags & 1):  # a reset, or an end without an answer
                    break
                if kind == 8:
                    window[stream] += int.from_bytes(body, "big")
                if kind in (4, 6) and not flags:
                    peer.sendall(frame(kind, 1, 0, body if kind == 6 else b""))
    return sent, None


def test_huge_grpc_messages_are_cut_off(cluster):
    pieces = [struct.pack(">BI", 0, 1 << 30)] + [bytes(16384)] * 65536
    with ThreadPoolExecutor(4) as pool:
        assert max(pool.map(grpc_call, [cluster.address("master")] * 4, [pieces] * 4))[0] < len(pieces) / 2


@pytest.mark.parametrize("size, answered", [(MIB // 2, True), (4 * MIB, False), (500 * MIB, False)])
def test_compressed_grpc_messages_are_unpacked_up_to_a_limit(cluster, size, answered):
    packed = gzip.compress(b"\x7a\x7e".ljust(128) * (size // 128), 6)  # an unknown field, repeated
    pieces = [struct.pack(">BI", 1, len(packed))]
    pieces += [packed[at:at + 16384] for at in range(0, len(packed), 16384)]
    assert bool(grpc_call(cluster.address("master"), pieces, "gzip")[1]) == answered


# A beginning, what is repeated up to just under 16 MiB, and an end.
SHAPES = {
    "settings": ("", "a=1\n", ""), "empty lines": ("", "\n", "wrong"), "one word": ("", "a", ""),
    "list": ("a = ", "b,", ""), "open quotes": ("a =", " \u201c", ""), "open lists": ("", "]=[\n", ""),
    "nesting": ("", "[", ""), "objects": ("[", "{},", "{}]"), "number": ("", "1", ""),
    "name": ('{"format": 1, "parts": [{"name": "', "a", '"}]}'), "path": ("mkdir ", "/a", ""),
    "version": ("require-version /a ", "1", ""), "PEM": ("-----BEGIN CERTIFICATE-----\n", "AAAA\n", ""),
}
MASTER = "cairn-master --data d --listen 127.0.0.1:0"
# Each reads the wrong file under one of NAMES.
NAMES = ("@", "cairn/cluster.json", "id/identity.json", "id/certificate.pem")
READERS = [
    "cairn-master --config @", "cairn-chunkserver --config @", "cairn-s3 --config @",
    "cairn --check-config @", f"{MASTER} --ca-cert @ --ca-key @", f"{MASTER} --admin-token-file @",
    f"{MASTER} --etcd 127.0.0.1:1 --etcd-cacert @", f"{MASTER} --secure --cluster-key-file @",
    f"{MASTER} --console 127.0.0.1:0 --console-cert @ --console-key @",
    "cairn-s3 --master $CAIRN_MASTER --listen 127.0.0.1:0 --tls-cert @ --tls-key @",
    "cairn-mount $CAIRN_MASTER none -o uidmap=$PWD/@",
    "cairn join - < @", "cairn transaction < @", "cairn record append -z /records < @",
    "cairn snapshot receive / < @", "cairn --admin-token-file @ master backup /none",
    "cairn rebalance apply --plan @", "cairn --dir cairn status", "cairn --identity id ls /",
    "env -u CAIRN_MASTER XDG_DATA_HOME=. unshare --map-user=1000 python3 -c 'import cairn; cairn.connect()'",
]


@pytest.mark.parametrize("shape", [*SHAPES, "64 GiB"])
def test_every_reader_refuses_a_wrong_file(cluster, tmp_path, monkeypatch, shape):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CAIRN_MASTER", cluster.address("master"))
    monkeypatch.setenv("PATH", str(cluster.binaries), prepend=":")
    monkeypatch.setenv("PYTHONPATH", str(ROOT / "python"))
    monkeypatch.setenv("CAIRN_LIBRARY", str(cluster.binaries.parent / "lib/libcairn.so.0"))
    head, unit, end = SHAPES.get(shape, SHAPES["one word"])
    wrong = Path("wrong")
    wrong.touch(0o600)
    wrong.write_bytes((head + unit * (16_000_000 // len(unit.encode())) + end).encode())
    if shape not in SHAPES:
        os.truncate(wrong, 64 << 30)
    for name in map(Path, NAMES):
        name.parent.mkdir(exist_ok=True)
        name.hardlink_to(wrong)
    failures = {}
    for line in READERS:
        result = attempt("prlimit", f"--data={512 * MIB}", "--core=0", "--cpu=10", "timeout", "60",
                         "sh", "-c", line)
        said = result.stderr
        print(f"{line}: {said[-200:]}")
        if not (0 < result.returncode < 10 and 0 < len(said) < 4000) or re.search("alloc|memory", said):
            failures[line] = result.returncode, len(said)
    os.truncate(wrong, 0)
    assert not failures


@pytest.mark.parametrize("name", ["admin-token", "cluster-key"])
def test_a_secret_that_is_given_as_a_configuration_is_not_shown(cluster, binaries, name):
    path = next(cluster.directory.rglob(name))
    for program, flag in (("cairn-master", "--config"), ("cairn", "--check-config")):
        result = attempt(binaries / program, flag, path)
        assert result.returncode != 0 and path.read_text()[:16] not in result.stdout + result.stderr


def test_comments_do_not_count_against_the_limits_of_a_configuration(binaries, tmp_path):
    (tmp_path / "long").write_text("# a comment\n\n" * 200_000 + f"data = {tmp_path}/d\n")
    run(binaries / "cairn-master", "--config", tmp_path / "long", "--check-config")


@pytest.mark.parametrize("bits, digest, code", [(2048, "sha256", 0), (2048, "sha1", 2), (1024, "sha256", 2)])
def test_a_ca_that_tls_rejects_is_refused(binaries, tmp_path, monkeypatch, bits, digest, code):
    monkeypatch.chdir(tmp_path)
    new = "openssl req -x509 -nodes -days 400 -newkey".split()
    run(*new, "rsa:2048", "-subj", "/CN=root", "-keyout", "root.key", "-out", "root.pem")
    run(*new, f"rsa:{bits}", f"-{digest}", "-subj", "/CN=ca", "-CA", "root.pem", "-CAkey", "root.key",
        "-keyout", "ca.key", "-out", "ca.pem")
    result = attempt(binaries / "cairn-master", "--data=d", "--secure", "--ca-cert=ca.pem", "--ca-key=ca.key",
                     "--check-config")
    assert (result.returncode, "TLS would reject" in result.stderr) == (code, code != 0)


def test_a_check_of_the_configuration_reads_the_admin_token(binaries, tmp_path):
    (tmp_path / "admin-token").touch(0o600)
    result = attempt(binaries / "cairn-master", f"--data={tmp_path}", "--check-config")
    assert result.returncode == 2 and "admin-token" in result.stderr
