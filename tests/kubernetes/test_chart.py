"""The chart on a real node; `scripts/test long kubernetes` runs this. It stands in for the sidecars."""

import contextlib
import json
import re
import zlib

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from harness import MIB, VolumeCluster, wait_until
from harness.csi import FILES, Plugin
from kubelet import TOOLS, Node
from samples import Page

APPEND = """umask 007; exec 3>> log
for ((n = 0; ; n++)); do [ ! -e stop ] || break; echo "$UID $n" >&3; sleep 0.05; done
sync log; echo $n > done$UID; sleep infinity"""


def declarations(part, place=""):
    for each in getattr(part, "field", []):
        in_oneof = each.HasField("oneof_index")
        yield place, each.name, each.number, each.type, each.type_name, each.label, in_oneof
    for each in getattr(part, "value", []):
        yield place, each.name, each.number
    for each in getattr(part, "method", []):
        yield place, each.name, each.input_type, each.output_type, each.server_streaming
    for kind in ("message_type", "nested_type", "enum_type", "service"):
        for each in getattr(part, kind, []):
            yield from declarations(each, f"{place}.{each.name}")


def test_our_declarations_agree_with_the_kubelets():
    program, theirs = (TOOLS / "kubelet").read_bytes(), set()
    for found in re.finditer(b"\x1f\x8b\x08\0\0\0\0\0", program):
        with contextlib.suppress(zlib.error):
            raw = zlib.decompressobj(31).decompress(program[found.start():found.start() + 65536])
            if b"\x12\x06csi.v1" in raw[:200]:
                theirs = set(declarations(FileDescriptorProto.FromString(raw)))
    assert set(declarations(FILES[-1])) - theirs == set()


@pytest.fixture(scope="module")
def node(namespaces, binaries, tmp_path_factory):
    with Node(tmp_path_factory.mktemp("node")).running() as made, \
            VolumeCluster.started(tmp_path_factory.mktemp("site"), binaries, "--masters=3") as made.site:
        token = made.site.token("host", "--volume=v", "--provisioner")
        made.helm("install", "--set", f"image={made.image},token={token},volume=v",
                  "--set-string", "sidecars.provisioner=,sidecars.resizer=")
        socket = made.folder / "controller"
        socket.symlink_to(*made.folder.glob("lib/kubelet/pods/*/volumes/*empty-dir/socket/socket"))
        common, size = {"accessModes": ["ReadWriteMany"], "storageClassName": "cairn"}, {"storage": "8Mi"}
        volume = {"driver": "cairn", "volumeHandle": Plugin(socket).create("shared")}
        made.apply("PersistentVolume", "shared", common | {"capacity": size, "csi": volume})
        made.apply("PersistentVolumeClaim", "shared", common | {"resources": {"requests": size}})
        yield made


def test_pods_meet_their_quota_and_the_kubelet_knows_their_usage(node):
    def usage():
        pods = json.loads(node.kubectl("get --raw /api/v1/nodes/node1/proxy/stats/summary"))["pods"]
        return [each["usedBytes"] for pod in pods for each in pod.get("volume", []) if "pvcRef" in each]

    node.pod("writer", 1000)
    node.pod("reader", 1000, readOnly=True)
    assert "quota exceeded" in node.shell("writer", "head -c 9M /dev/urandom > f").stderr
    assert wait_until(lambda: usage() == [8 * MIB] * 2)
    assert "Read-only" in node.shell("reader", "rm -f f").stderr
    assert node.shell("writer", "rm f").returncode == 0


def test_the_manual_shows_what_kubectl_prints(node):
    def shell(script):
        return ["env", f"PATH={TOOLS}", f"KUBECONFIG={node.folder}/kubeconfig", "/bin/sh", "-ec", script]

    page = Page("docs/operations/kubernetes.md")
    page.show("kubectl -n kube-system rollout", shell)
    node.pod("web", 1000)
    page.show("kubectl exec", shell)
    assert page.unchecked() == []


def test_two_users_lose_no_append_through_an_upgrade_and_a_failover(node):
    def goes_on():
        size = (top / "log").stat().st_size
        assert wait_until(lambda: (top / "log").stat().st_size > size + 500)

    top, users = node.site.top / "csi/claims/shared/data", (1001, 1002)
    for uid in users:
        node.pod(f"user{uid}", uid, APPEND)
    goes_on()
    node.helm("upgrade", "--reuse-values", "--set", "image=localhost/cairn:newer")
    assert wait_until(lambda: "restarted as" in node.kubectl("-n kube-system logs daemonset/cairn-mount"))
    goes_on()
    node.site.kill(node.site.json("status")["master_group"]["leader"])
    goes_on()
    (top / "stop").touch()
    for uid in users:
        assert wait_until(lambda: (top / f"done{uid}").exists() and (top / f"done{uid}").read_text())
        assert re.findall(rf"(?m)^{uid} (\d+)$", (top / "log").read_text()) == [
            str(n) for n in range(int((top / f"done{uid}").read_text()))]


def test_a_lost_mount_is_reported_and_its_pods_can_go(node):
    node.pod("lost", 1000)
    node.kubectl("-n kube-system exec daemonset/cairn-mount -- sh -c",
                 """pid=$(cairn mount status --json | grep -oPm1 '"pid": \\K\\d+'); kill -9 $pid""")
    assert wait_until(lambda: "MountLost" in node.kubectl("events --for pod/lost"))
    node.pod("fresh", 1000)
    node.helm("upgrade", "--reuse-values", "--set", "node.evictOnLostMount=true")
    assert wait_until(lambda: node.kubectl("get pods -o name") == "pod/fresh\n", 200)
    assert node.shell("fresh", "touch f").returncode == 0
