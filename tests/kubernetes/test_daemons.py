"""What daemons need in containers: tokens, readiness, a memory limit, and a volume with fsGroup."""

import http.client
import json
import os
import re
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import VolumeCluster, run, wait_until


@pytest.fixture(scope="module")
def site(namespaces, binaries, tmp_path_factory):
    with VolumeCluster.started(tmp_path_factory.mktemp("daemons"), binaries, "--metrics", "--s3") as made:
        yield made


def test_only_a_lasting_token_for_many_machines_is_reported_as_it_runs_out(site):
    def notes():
        return "".join(re.findall(r"join token \w+ (.*?):", site.cairn("status")))

    def gauge():
        return re.findall(rb"(?m)^cairn_master_tokens_running_out (\d+)", site.metrics().encode())

    for options, joins, shown in (("", 1, ""), ("--expires=7d", 1, ""), ("--uses=2", 2, ""),
                                  ("--provisioner", 1, ""), ("--uses=3 --expires=365d", 1, ""),
                                  ("--uses=3 --expires=365d", 2, "has 1 of 3 uses left"),
                                  ("--uses=2 --expires=365d", 2, "is used up"),
                                  ("--uses=9 --expires=7d", 0, "expires within 7 days"),
                                  ("--uses=9 --expires=1s --provisioner", 0, "has expired")):
        token = site.token("host", *options.split())
        for _ in range(joins):
            site.cairn("join", token, "--identity", site.scratch / os.urandom(4).hex())
        assert wait_until(lambda: notes() == shown, 20), options
        if shown:
            assert wait_until(lambda: gauge() == [b"1"])
            status = site.json("status")
            assert "token" not in str(status["warnings"] + status["reasons"]), "that changes exit codes"
            site.cairn(*re.search("`cairn (token revoke .*?)`", str(status["notes"]))[1].split())
    assert wait_until(lambda: gauge() == [b"0"])


def test_readiness_follows_the_master_which_starts_again_after_fsgroup(site):
    def statuses(path):
        seen = []
        for group in json.loads((site.directory / "run/metrics-targets.json").read_text()):
            for address in group["targets"]:
                try:
                    connection = http.client.HTTPConnection(address)
                    connection.request("GET", path)
                    seen.append(connection.getresponse().status)
                except OSError:
                    pass
        return seen

    assert wait_until(lambda: statuses("/ready") == [200] * 6)
    site.cairn("down", "--only", "master")
    assert wait_until(lambda: statuses("/ready") == [503] * 5) and statuses("/health") == [200] * 5
    secrets = [path for name in ("admin-token", "cluster-key") for path in site.directory.rglob(name)]
    for path in secrets:
        run("chmod", "g+rw", path)
        run("chmod", "g+rwxs", path.parent)
    site.cairn("up")
    assert wait_until(lambda: statuses("/ready") == [200] * 6)
    assert [path.stat().st_mode & 0o777 for path in secrets] == [0o600] * 2


@pytest.mark.parametrize(("frozen", "count", "mib"), [((1, 2, 3), 200, 1), ((3,), 8, 60)])
def test_stalled_servers_leave_a_mount_within_its_limit(site, binaries, memory_group, frozen, count, mib):
    (memory_group / "memory.limit_in_bytes").write_text("192M")
    point, data = site.scratch / f"limited{count}", os.urandom(mib << 20)
    point.mkdir()
    with subprocess.Popen(["sh", "-c", f'echo $$ > {memory_group}/cgroup.procs; exec "$0" "$@"',
                           binaries / "cairn-mount", site.masters(), point, "-f", "-ohard"],
                          env=os.environ | {"CAIRN_CORES": "32"}) as mount:
        try:
            assert wait_until((point / "v").exists)
            files = [os.open(point / f"v/{number}", os.O_WRONLY | os.O_CREAT) for number in range(count)]
            servers = [site.pid(f"cs{number}") for number in frozen]
            (point / "v/connects").write_bytes(data)
            with ThreadPoolExecutor(len(files)) as pool:
                for pid in servers:
                    os.kill(pid, signal.SIGSTOP)
                written = pool.map(lambda fd: (os.write(fd, data), os.close(fd))[0], files)
                if len(frozen) == 1:
                    written = list(written)
                    assert int((memory_group / "memory.max_usage_in_bytes").read_text()) < 128 << 20
                time.sleep(3)
                for pid in servers:
                    os.kill(pid, signal.SIGCONT)
                assert set(written) == {len(data)}
        finally:
            mount.terminate()
    assert mount.returncode == 0


def test_a_gateway_that_waits_for_its_master_can_be_stopped(namespaces, binaries):
    gateway = subprocess.Popen([binaries / "cairn-s3", "--master=127.0.0.1:1", "--listen=127.0.0.1:9429"])
    assert wait_until(lambda: ":9429" in run("ss", "-ltn"))
    gateway.terminate()
    assert gateway.wait(60) == 0
