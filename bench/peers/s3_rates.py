"""Measures the S3 gateway and a mount's restart. Needs root, a build, wrk, curl and 20 GiB in TMPDIR.

`small` also runs MinIO and Garage if they are on PATH; conda-forge has minio-server and garage.
"""

import argparse
import contextlib
import os
import re
import resource
import shutil
import socket
import statistics
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import botocore.config
import botocore.session
from harness import Cluster, bench, find_binaries, memory_bytes, run

CLUSTER = Cluster(Path("cluster"), find_binaries())
KEY, SECRET = "GK" + "1" * 24, "2" * 64
OBJECTS = 4000
WRK_SCRIPT = """
local requests, sent = {}, 0
function init(args)
  local body = args[1] == "PUT" and io.open("/dev/urandom"):read(4096) or nil
  for path in io.lines("paths") do requests[#requests + 1] = wrk.format(args[1], path, {}, body) end
end
function request() sent = sent + 1; return requests[sent % #requests + 1] end
"""


def seconds(*command: str) -> float:
    began = time.monotonic()
    run(*command)
    return time.monotonic() - began


def retry(step: Callable[[], object]) -> None:
    for _ in range(120):
        with contextlib.suppress(OSError, AssertionError):
            step()
            return
        time.sleep(0.5)
    step()


class Store:
    """An endpoint with the bucket `bench`. Requests are presigned, so that clients need little time."""

    def __init__(self, address: str, key: str = KEY, secret: str = SECRET) -> None:
        self.endpoint = "http://" + address
        self.client = botocore.session.get_session().create_client(
            "s3", "us-east-1", endpoint_url=self.endpoint, aws_access_key_id=key,
            aws_secret_access_key=secret, config=botocore.config.Config(signature_version="s3v4"))
        retry(lambda: run("curl", "-sSf", "-XPUT", self.url("create_bucket")))

    def url(self, call: str, **parameters: str) -> str:
        return str(self.client.generate_presigned_url(call, {"Bucket": "bench"} | parameters))

    def fill(self) -> None:
        def put(url: str) -> None:
            urllib.request.urlopen(urllib.request.Request(url, os.urandom(4096), method="PUT")).close()
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(put, [self.url("put_object", Key=f"old/{n}") for n in range(OBJECTS)]))

    def rate(self, method: str, prefix: str, keys: int) -> float:
        urls = [self.url(method.lower() + "_object", Key=f"{prefix}/{n}") for n in range(keys)]
        Path("paths").write_text("\n".join(url.removeprefix(self.endpoint) for url in urls))
        Path("wrk.lua").write_text(WRK_SCRIPT)
        report = run("wrk", "-t1", "-c16", "-d4", "-s", "wrk.lua", self.endpoint, "--", method)
        if "Non-2xx" in report:
            sys.exit(f"{self.endpoint} failed requests:\n{report}")
        return float(re.findall(r"Requests/sec:\s*(\S+)", report)[0])


@contextlib.contextmanager
def daemons(commands: list[list[str]]) -> Iterator[None]:
    started = [subprocess.Popen(each, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT)
               for each in commands]
    yield
    for process in started:
        process.kill()
        process.wait()


@contextlib.contextmanager
def minio() -> Iterator[Store]:
    """Four servers with two parities, which survive two losses as three replicas do."""
    os.environ.update(MINIO_ROOT_USER=KEY, MINIO_ROOT_PASSWORD=SECRET, MINIO_CI_CD="1", MINIO_UPDATE="off",
                      MINIO_BROWSER="off", MINIO_STORAGE_CLASS_STANDARD="EC:2")
    run(*"ip address add 192.0.2.1 dev lo".split())  # in a container, MinIO refuses 127.0.0.1
    drives = [f"http://192.0.2.1:900{n}{Path.cwd()}/minio{n}" for n in range(4)]
    with daemons([["minio", "server", f"--address=192.0.2.1:900{n}", *drives] for n in range(4)]):
        yield Store("192.0.2.1:9000")


@contextlib.contextmanager
def garage() -> Iterator[Store]:
    """Three replicas, synced before the answer."""
    nodes = [["garage", "-c", f"garage{n}.toml"] for n in range(3)]
    for n, node in enumerate(nodes):
        Path(node[2]).write_text(f"""
            metadata_dir = "garage{n}/meta"
            data_dir = "garage{n}/data"
            replication_factor = 3
            metadata_fsync = true
            data_fsync = true
            rpc_bind_addr = "127.0.0.1:391{n}"
            rpc_public_addr = "127.0.0.1:391{n}"
            rpc_secret = "{SECRET}"
            s3_api = {{ s3_region = "us-east-1", api_bind_addr = "127.0.0.1:390{n}" }}""")
    os.environ["RUST_LOG"] = "error"
    with daemons([[*node, "server"] for node in nodes]):
        for node in nodes:
            retry(lambda: run(*node, "status"))
            name = run(*node, "node", "id", "-q").strip()
            run(*nodes[0], "node", "connect", name)
            retry(lambda: run(*nodes[0], "layout", "assign", "-z", name[:8], "-c", "10G", name[:16]))
        run(*nodes[0], "layout", "apply", "--version", "1")
        retry(lambda: run(*nodes[0], "key", "import", "--yes", KEY, SECRET))
        run(*nodes[0], "key", "allow", "--create-bucket", KEY)
        yield Store("127.0.0.1:3900")


def small(own: Store) -> None:
    def measure(name: str, store: Store) -> None:
        store.fill()
        get = statistics.median(store.rate("GET", "old", OBJECTS) for _ in range(3))
        put = statistics.median(store.rate("PUT", f"new{turn}", 4 * OBJECTS) for turn in range(3))
        print(f"{name}: 4 KiB from 16 clients: {put:.0f} PUT/s, {get:.0f} GET/s")
    measure("cairn", own)
    for peer in (minio, garage):
        if shutil.which(peer.__name__):
            with peer() as store:
                measure(peer.__name__, store)
        else:
            print(f"{peer.__name__}: not on PATH")


def streams(store: Store) -> None:
    run("dd", "if=/dev/urandom", "of=source", "bs=1M", "count=512")
    commands = {"mount write": ["dd", "if=source", "of=mount/bench/a", "bs=1M", "conv=fsync"],
                "PUT": ["curl", "-sSf", "-T", "source", store.url("put_object", Key="b")],
                "mount read": ["dd", "if=mount/bench/b", "of=/dev/null", "bs=1M"],
                "GET": ["curl", "-sSf", "-o/dev/null", store.url("get_object", Key="a")],
                "MD5 alone": ["openssl", "md5", "source"]}
    rounds = [[seconds(*command) for command in commands.values()] for _ in range(5)]
    for name, times in zip(commands, zip(*rounds)):
        print(f"{name}: {512 / statistics.median(times):.0f} MiB/s")


def listing(store: Store) -> None:
    for count in (10**3, 10**6):
        print(f"creating {count} files", file=sys.stderr)
        os.mkdir(f"mount/bench/{count}")
        for number in range(count):
            os.mknod(f"mount/bench/{count}/{number:07}")
    times: dict[int, list[float]] = {10**3: [], 10**6: []}
    for turn in range(21):
        for count, taken in times.items():
            after = f"{count}/{(count - 1000) * turn // 21:07}"
            url = store.url("list_objects_v2", Prefix=f"{count}/", StartAfter=after)
            began = time.monotonic()
            assert urllib.request.urlopen(url).read().count(b"<Key>") >= 999
            taken.append(time.monotonic() - began)
    for count, taken in times.items():
        print(f"a page among {count} keys: {statistics.median(taken) * 1000:.1f} ms")


def memory(store: Store) -> None:
    run("truncate", "--size=5G", "large")
    run("curl", "-sSf", "-T", "large", store.url("put_object", Key="large"))
    print("the gateway's peak with a PUT of 5 GiB:", peak_mib(), "MiB")


def peak_mib() -> int:
    return memory_bytes(CLUSTER.pid("s3")) >> 20


def multipart(store: Store) -> None:
    def put(number: int) -> dict[str, object]:
        url = store.client.generate_presigned_url("upload_part", upload | {"PartNumber": number})
        with urllib.request.urlopen(urllib.request.Request(url, data, method="PUT")) as answer:
            return {"PartNumber": number, "ETag": answer.headers["ETag"]}

    for count, mib in ((26, 8), (256, 8), (41, 5)):
        data, upload = os.urandom(mib << 20), {"Bucket": "bench", "Key": str(count)}
        upload["UploadId"] = store.client.create_multipart_upload(**upload)["UploadId"]
        began = time.monotonic()
        with ThreadPoolExecutor(10) as pool:
            parts = list(pool.map(put, range(1, count + 1)))
        sent = time.monotonic()
        store.client.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        print(f"{count} parts of {mib} MiB: {sent - began:.1f} s, then {time.monotonic() - sent:.2f} s")


def crowd(store: Store) -> None:
    """Another volume has slow transfers at 2 KiB/s, half of them uploads."""
    def begin(method: str, key: str) -> socket.socket:
        connection = socket.create_connection((host, int(port)))
        target = slow.url(method.lower() + "_object", Key=key).removeprefix(slow.endpoint)
        connection.sendall(f"{method} {target} HTTP/1.1\r\nHost: {host}:{port}\r\n"
                           f"Content-Length: {(method == 'PUT') << 30}\r\n\r\n".encode())
        return connection

    def rates(pause_s: float) -> list[float]:
        time.sleep(pause_s)
        return [statistics.median(store.rate(method, "old", OBJECTS) for _ in range(3))
                for method in ("GET", "PUT")]

    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    CLUSTER.cairn("volume", "create", "slow")
    key = CLUSTER.json("s3", "key", "create", "slow", "--volume=slow", "--uid=0")
    host, port = store.endpoint.removeprefix("http://").split(":")
    slow = Store(f"{host}:{port}", key["access_key_id"], key["secret_access_key"])
    Path("mount/slow/bench/film").write_bytes(os.urandom(64 << 20))
    store.fill()
    for count in (200, 2000):
        before = rates(5)
        pairs = [(begin("PUT", str(number)), begin("GET", "film")) for number in range(count // 2)]
        beside = ThreadPoolExecutor().submit(rates, 5)
        while not beside.done():
            for upload, download in pairs:
                upload.sendall(bytes(2048))
                assert download.recv(2048), "a download was cut"
            time.sleep(1)
        pairs.clear()
        get, put = (2 * now / (one + other) for now, one, other in zip(beside.result(), before, rates(10)))
        print(f"beside {count} slow transfers: GET {get:.2f}x, PUT {put:.2f}x; peak {peak_mib()} MiB")


def expiry(store: Store) -> None:
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Date": "2020-01-01"}}
    CLUSTER.cairn("down", "--only", "s3")
    for count in (2000, 20_000):
        for number in range(count):
            Path(f"mount/bench/{number}").write_text("x")
        CLUSTER.cairn("du", "/bench")  # ends the write leases
        with daemons([["cairn-s3", "--master", CLUSTER.masters(), "--lifecycle-day-seconds=1", "--listen",
                       store.endpoint.removeprefix("http://")]]):
            retry(lambda: run("curl", "-sSf", store.endpoint + "/.health"))
            store.client.put_bucket_lifecycle_configuration(
                Bucket="bench", LifecycleConfiguration={"Rules": [rule]})
            began = time.monotonic()
            while store.client.list_objects_v2(Bucket="bench", MaxKeys=1)["KeyCount"]:
                time.sleep(0.1)
            print(f"{count} objects expired in {time.monotonic() - began:.1f} s")


def restart(_: Store) -> None:
    restarts = ThreadPoolExecutor().submit(lambda: [CLUSTER.cairn("mount", "restart", "mount")
                                                    for _ in range(20)])
    longest = 0.0
    with open("mount/log", "wb", buffering=0) as log:
        while not restarts.done():
            began = time.monotonic()
            log.write(bytes(65536))
            longest = max(longest, time.monotonic() - began)
    print(f"a stream's longest write during {len(restarts.result())} restarts: {longest * 1000:.0f} ms")


def main() -> None:
    parts = {p.__name__: p for p in (streams, small, multipart, crowd, expiry, memory, restart, listing)}
    parser = argparse.ArgumentParser(prog="bench/s3", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    chosen = parser.parse_args().only
    with bench.clean_workplace():
        for name in chosen:
            with CLUSTER.running("--s3", "--mount", "mount"):
                key = CLUSTER.json("s3", "key", "create", "bench", "--uid=0")
                address = Path("cluster/run/s3.address").read_text().strip()
                parts[name](Store(address, key["access_key_id"], key["secret_access_key"]))
            shutil.rmtree("cluster")


if __name__ == "__main__":
    main()
