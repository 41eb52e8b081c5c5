"""The container image under runc; `scripts/test long image` builds it and runs this."""

import itertools
import json
import os
import subprocess

import boto3
import pytest
from harness import MIB, attempt, run, wait_until

MASTER = "127.0.0.1:9400"
NUMBERS = itertools.count()


def bind(source, target, *options):
    return {"type": "bind", "source": str(source), "destination": target, "options": ["rbind", *options]}


class Host:
    """Containers have the test's network, a read-only root and no capabilities."""

    def __init__(self, image, folder):
        self.image, self.folder, self.running = image, folder, {}
        self.runc = ["runc", "--root", folder / "runc"]
        (folder / "machine-id").write_text("1" * 32)

    def command(self, name, *arguments, without=None, edit=lambda spec: None):
        volume = self.folder / name
        run("install", "-d", "-o9400", "-g9400", volume)
        spec = json.loads((self.image / "config.json").read_text())
        spec["root"] = {"path": str(self.image / "rootfs"), "readonly": True}
        spec["linux"]["namespaces"] = [{"type": kind} for kind in ("pid", "ipc", "uts", "mount")]
        spec["process"] |= {"terminal": False, "capabilities": {}, "rlimits": []}
        spec["process"]["args"] += arguments
        if (volume / "token").exists():
            spec["process"]["env"].append("CAIRN_TOKEN_FILE=/data/token")
        binds = [bind(volume, "/data"), bind(self.folder / "machine-id", "/etc/machine-id", "ro")]
        spec["mounts"] += [each for each in binds if each["destination"] != without]
        edit(spec)
        bundle = self.folder / f"cairn-test-{next(NUMBERS)}-{os.urandom(4).hex()}"
        bundle.mkdir()
        (bundle / "config.json").write_text(json.dumps(spec))
        return [*self.runc, "run", "--bundle", bundle, bundle.name]

    def start(self, name, *arguments, **options):
        self.running[name] = subprocess.Popen(self.command(name, *arguments, **options))

    def stop(self):
        codes = set()
        while self.running:
            _, process = self.running.popitem()
            attempt(*self.runc, "kill", process.args[-1], "TERM")
            codes.add(process.wait(60))
        return codes

    def cairn(self, *arguments, how=run):
        return how(*self.command("admin", "--master", MASTER, *arguments))

    def start_master(self, name="master"):
        self.start(name, "master")
        assert wait_until(lambda: self.cairn("status", how=attempt).returncode == 0)

    def invite(self, name, role):
        (self.folder / name).mkdir()
        (self.folder / name / "token").write_text(self.cairn("token", "create", "--role", role))

    def start_chunkservers(self):
        for number in range(3):
            self.start(f"cs{number}", "chunkserver", f"--listen=127.0.0.1:941{number}")

        def states():
            return [each["state"] for each in json.loads(self.cairn("status", "--json"))["servers"]]
        assert wait_until(lambda: states() == ["up"] * 3)

    def start_gateway(self):
        self.start("s3", "s3")
        assert wait_until(lambda: ":9420 " in run("ss", "-ltn"))


@pytest.fixture(scope="module")
def image(namespaces, tmp_path_factory):
    if "CAIRN_IMAGE" not in os.environ:
        pytest.skip("`scripts/test long image` builds the image and runs this")
    folder = tmp_path_factory.mktemp("image")
    run("tar", "-xf", os.environ["CAIRN_IMAGE"], "-C", folder)
    tag = run("umoci", "list", "--layout", folder).strip()
    run("umoci", "unpack", "--image", f"{folder}:{tag}", folder / "bundle")
    return folder / "bundle"


@pytest.fixture
def host(image, tmp_path):
    made = Host(image, tmp_path)
    yield made
    made.stop()


@pytest.fixture
def cluster(host):
    host.start_master()
    for number in range(3):
        host.invite(f"cs{number}", "chunkserver")
    host.start_chunkservers()
    return host


def test_an_object_outlives_all_containers(cluster):
    cluster.invite("s3", "gateway")
    cluster.start_gateway()
    key = json.loads(cluster.cairn("s3", "key", "create", "app", "--uid=0", "--json"))
    s3 = boto3.client("s3", endpoint_url="http://127.0.0.1:9420", aws_access_key_id=key["access_key_id"],
                      aws_secret_access_key=key["secret_access_key"])
    content = os.urandom(5 * MIB)
    s3.create_bucket(Bucket="kept")
    s3.put_object(Bucket="kept", Key="object", Body=content)
    assert cluster.stop() == {0}
    for token in cluster.folder.glob("*/token"):
        token.write_text("used up")
    cluster.start_master()
    cluster.start_chunkservers()
    cluster.start_gateway()
    assert s3.get_object(Bucket="kept", Key="object")["Body"].read() == content


def test_a_mount_in_a_container_serves_its_host(cluster):
    shared = cluster.folder / "shared"
    (shared / "cairn").mkdir(parents=True)
    run("mount", "--bind", "--make-shared", shared, shared)

    def privileged(spec):
        needed = ["CAP_SYS_ADMIN", "CAP_SYS_PTRACE", "CAP_DAC_OVERRIDE"]
        spec["process"]["user"] = {"uid": 0, "gid": 0}
        spec["process"]["capabilities"] = dict.fromkeys(("bounding", "effective", "permitted"), needed)
        spec["mounts"].append(bind(shared, "/mnt", "rshared"))
        fuse = {"type": "c", "major": 10, "minor": 229}
        spec["linux"] |= {"rootfsPropagation": "shared", "devices": [fuse | {"path": "/dev/fuse"}]}
        spec["linux"]["resources"]["devices"].append(fuse | {"allow": True, "access": "rw"})
        spec["linux"]["namespaces"].remove({"type": "pid"})

    cluster.invite("mount", "host")
    cluster.start("mount", "mount", MASTER, "/mnt/cairn", "-o", "allow_other,hard", edit=privileged)
    assert wait_until((shared / "cairn").is_mount)
    (shared / "cairn/file").write_text("from the host")
    assert cluster.cairn("cat", "/file") == "from the host"
    assert cluster.stop() == {0}
    assert os.listdir(shared / "cairn") == []
    run("umount", shared)


def test_a_further_master_gets_the_cluster_key(host):
    host.start_master()
    host.invite("second", "master")
    run(*host.command("second", "master", "--check-config"))
    first = (host.folder / "master/master/cluster-key").read_bytes()
    assert (host.folder / "second/cluster-key").read_bytes() == first


def test_two_clusters_share_no_secret(host):
    secrets = set()
    for name in ("first", "second"):
        host.start_master(name)
        secrets.add(host.cairn("security", "status", "--certificate"))
        for file in ("cluster-key", "admin-token"):
            secrets.add((host.folder / name / "master" / file).read_bytes())
        host.stop()
    assert len(secrets) == 6
    root = host.image / "rootfs"
    assert (root / "etc/machine-id").read_text() == ""
    assert attempt("grep", "-rl", "PRIVATE KEY", root / "etc", root / "var", root / "data").stdout == ""


@pytest.mark.parametrize("arguments, without, complaint", [
    ("master", "/data", "would be lost"),
    ("master --data=/data/../srv", None, "would be lost"),
    ("chunkserver --data /data/a /dev/shm/b", None, "would be lost"),
    ("chunkserver --config /etc/cairn/chunkserver.conf", None, "give --data"),
    ("chunkserver", "/etc/machine-id", "machine-id"),
    (f"mount {MASTER} /mnt", None, "/dev/fuse")])
def test_an_unsafe_start_is_refused(host, arguments, without, complaint):
    result = attempt(*host.command("refused", *arguments.split(), without=without))
    assert (result.returncode, complaint in result.stderr) == (2, True), result.stderr
