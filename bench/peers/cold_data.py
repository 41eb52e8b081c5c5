"""Measures cold data at 4+2 on eight servers. Needs root, a build and 15 GiB in TMPDIR."""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from harness import bench, memory_bytes

POLICY = "cairn policy set /cold cold_after=1s,cold_code=4+2,cold_compress=zstd"
STREAM_MIB = 256


def shell(command: str) -> str:
    script = 'cairn() { command cairn --dir cluster "$@"; }\n' + command
    return subprocess.run(["bash", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def noise(path: str, mib: int) -> None:
    shell(f"openssl rand {mib << 20} | dd of={path} bs=1M iflag=fullblock conv=fsync status=none")


def rate(command: str, amount: float) -> float:
    began = time.monotonic()
    shell(command)
    return amount / (time.monotonic() - began)


def steady_rate(command: str) -> float:
    """Runs per second, over a time that covers conversions and the rests between them."""
    began, runs = time.monotonic(), 0
    while time.monotonic() < began + 10:
        shell(command)
        runs += 1
    return runs / (time.monotonic() - began)


def stored() -> int:
    servers = json.loads(shell("cairn status --json"))["servers"]
    return sum(int(disk["used_bytes"]) for server in servers for disk in server["disks"])


def cool() -> None:
    shell(f"sleep 3; {POLICY} --wait 2>&1; sleep 5")


def space() -> None:
    noise("random", STREAM_MIB)
    shell("tar -cf source.tar -C /usr include")
    for name in ("random", "source.tar"):
        before, size = stored(), os.path.getsize(name)
        shell(f"cp {name} mount/cold")
        cool()
        print(f"{name} of {size >> 20} MiB takes {(stored() - before) / size:.3f} times its size")


def streams() -> None:
    """The reader has an address of its own, and only what goes there is slowed."""
    def speed(name: str) -> float:
        read = f"dd if=far/{name} iflag=nocache count=0 status=none; cat far/{name} > /dev/null"
        return statistics.median(rate(read, STREAM_MIB) for _ in range(3))

    noise("mount/warm", STREAM_MIB)
    noise("mount/cold/file", STREAM_MIB)
    cool()
    # The servers listen on loopback, so the reader's namespace routes that to its link.
    shell("""mkdir far; touch netns; unshare --net=netns true
        cairn join $(cairn token create --role host --all-volumes 2> /dev/null) --identity id
        ip link add near type veth peer name far netns ./netns
        ip address add 192.0.2.1/24 dev near; ip link set near up
        echo 1 > /proc/sys/net/ipv4/conf/near/route_localnet
        tc qdisc add dev near root tbf rate 500mbit burst 256k latency 50ms
        nsenter --net=netns sh -ec 'ip address add 192.0.2.2/24 dev far; ip link set far up
            echo 1 > /proc/sys/net/ipv4/conf/far/route_localnet; ip route add 127.0.0.1 via 192.0.2.1
            cairn-mount $(cat cluster/run/master.address) far --identity $PWD/id --log-file $PWD/far.log'""")
    warm, cold = speed("warm"), speed("cold/file")
    shell("for cs in cs1 cs2; do cairn server maintenance $cs --for 1h --force --reason 'no repair'\n"
          "kill -9 $(head -1 cluster/run/$cs.pid | cut -d' ' -f1); done")
    degraded = speed("cold/file")
    shell("umount far")
    print(f"over 500 Mbit/s: replicas {warm:.1f} MiB/s, cold {cold / warm:.2f} of that, "
          f"and {degraded / warm:.2f} with two servers dead")


def clients() -> None:
    def speeds() -> list[float]:
        jobs = ("dd if=source of=mount/busy bs=1M conv=fsync status=none",
                "for _ in {1..8}; do dd if=mount/busy of=/dev/null bs=1M iflag=direct status=none; done",
                "cp -r /usr/include/linux mount; rm -r mount/linux")
        return [steady_rate(job) for job in jobs]

    noise("source", STREAM_MIB)
    for number in range(8):
        noise(f"mount/cold/{number}", STREAM_MIB)
    ratios = []
    for _ in range(3):
        alone = speeds()
        shell(POLICY + "; sleep 1")
        ratios.append([during / before for during, before in zip(speeds(), alone)])
        cold = json.loads(shell("cairn status --json"))["cold"]
        shell("cairn policy set /cold cold_after=1d; sleep 5")
    for name, each in zip(("writing", "reading", "small files"), zip(*ratios)):
        print(f"{name} during conversion: {statistics.median(each):.2f} of the speed")
    print(f"{cold['coded_chunks']} chunks were coded meanwhile, and {cold['cooling_chunks']} were left")


def memory() -> None:
    def peak(pattern: str) -> int:
        return max(memory_bytes(int(file.read_text()))
                   for file in Path("cluster/run").glob(pattern + ".pid")) >> 20

    for gib in range(1, 4):
        noise(f"mount/{gib}", 1024)
        speed = rate(f"mv mount/{gib} mount/cold; sleep 2; {POLICY} --wait 2>&1", 1024)
        print(f"after {gib} GiB, converted at {speed:.0f} MiB/s: peak of a chunkserver {peak('cs*')} MiB, "
              f"of the master {peak('master')} MiB")


def main() -> None:
    parts: dict[str, Callable[[], None]] = {part.__name__: part for part in (space, streams, clients, memory)}
    parser = argparse.ArgumentParser(prog="bench/cold", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    chosen = parser.parse_args().only
    with bench.clean_workplace() as cluster:
        for name in chosen:
            with cluster.running("--chunkservers=8", "--mount=mount"):
                os.mkdir("mount/cold")
                parts[name]()
            shutil.rmtree(cluster.directory)


if __name__ == "__main__":
    main()
