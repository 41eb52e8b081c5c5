"""RemoteCairn with three masters and three etcd members, all over TLS."""
# mypy: allow-untyped-calls

import pathlib

from harness import etcd_command, metric_values, new_certificate
from remote_cairn import RemoteCairn
from systems import ADDRESS, REPOSITORY, run, wait_for

MASTERS = ("master", "master2", "master3")
ETCD_PORTS = (2301, 2302, 2303)


class RemoteThreeMasters(RemoteCairn):
    master = ",".join(f"{ADDRESS}:{9400 + number}" for number in range(3))

    def __init__(self, work: pathlib.Path, programs: pathlib.Path = REPOSITORY / "build/release/bin",
                 name: str = "cairn3") -> None:
        super().__init__(work, name, programs)
        self.etcd_ports = list(ETCD_PORTS)  # as the masters dial them
        self.master_flags: list[str] = []

    def start(self) -> None:
        super().start()
        self.settings += "; three masters and three etcd members share the cores and the disk with the rest"

    def drain(self) -> None:
        """With write_behind, waits for the queue."""
        if "write_behind" in self.mount_options:
            run("sync", self.mount_point)

    def start_masters(self) -> None:
        certificate, key = self.work / "etcd.pem", self.work / "etcd.key"
        new_certificate("etcd", "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key)
        self.start_etcd([f"cert-file={certificate}", f"key-file={key}", f"trusted-ca-file={certificate}"])
        for number, name in enumerate(MASTERS):
            self.spawn_part(name, "cairn-master", [
                f"--name={name}", f"--listen={ADDRESS}:{9400 + number}", "--secure",
                f"--metrics-address=127.0.0.1:{9490 + number}",
                f"--cluster-key-file={self.work}/master/cluster-key",
                "--etcd=" + ",".join(f"127.0.0.1:{port}" for port in self.etcd_ports),
                f"--etcd-cacert={certificate}", f"--etcd-cert={certificate}", f"--etcd-key={key}",
                *self.master_flags])
            wait_for(f"{name} listens", (self.work / f"{name}.address").exists)
            wait_for("there is a cluster key", (self.work / "master/cluster-key").exists)
        wait_for("two standbys follow", lambda: self.roles().count("standby") == 2)

    def start_etcd(self, tls: list[str]) -> None:
        peers = {str(port): f"https://127.0.0.1:{port + 10}" for port in ETCD_PORTS}
        for port in peers:
            self.spawn(*etcd_command(port, self.work / f"etcd{port}", f"https://127.0.0.1:{port}", peers),
                       "--heartbeat-interval=50", "--election-timeout=500", "--pre-vote=true",
                       "--snapshot-count=5000", "--backend-batch-interval=1s", "--enable-grpc-gateway=false",
                       *(side + flag for side in ("--", "--peer-") for flag in tls), log=f"etcd{port}.log")

    def roles(self) -> list[str]:
        return [master["role"] for master in self.ask("master", "list")["masters"]]

    def metrics(self, name: str) -> dict[str, float]:
        return metric_values(f"127.0.0.1:{9490 + MASTERS.index(name)}")

    def etcd_requests(self) -> float:
        return sum(self.metrics(name).get("cairn_master_etcd_requests_total", 0) for name in MASTERS)


class RemoteWriteBehind(RemoteThreeMasters):
    def __init__(self, work: pathlib.Path, programs: pathlib.Path = REPOSITORY / "build/release/bin") -> None:
        super().__init__(work, programs, "write_behind")
        self.mount_options = "write_behind"
