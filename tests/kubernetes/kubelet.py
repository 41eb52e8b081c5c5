"""A real node with the chart, beside a cluster with three masters."""

import contextlib
import json
import os
import subprocess
from pathlib import Path

from harness import ROOT, attempt, run, wait_until

TOOLS = Path(os.environ.get("CAIRN_KUBERNETES_BIN") or ROOT / "build/kubernetes/bin")
IMAGE = ROOT / "build/release/cairn-image.tar"


class Node:
    def __init__(self, folder):
        """Besides the image itself, it has the tags `newer`, with other libraries, and `pause`."""
        self.folder, layout = folder, folder / "layout"
        layout.mkdir()
        run("tar", "-xf", IMAGE, "-C", layout)
        index = (layout / "index.json").read_text()
        self.image = json.loads(index)["manifests"][0]["annotations"]["org.opencontainers.image.ref.name"]
        (layout / "index.json").write_text(index.replace(self.image, "base"))
        base = f"--image={layout}:base"
        run("umoci", "config", base, "--tag=pause", "--config.entrypoint=sleep", "--config.cmd=infinity")
        run("umoci", "insert", base, "--tag=newer", ROOT / "LICENSE", "/opt/cairn/lib/newer")
        run("tar", "-cf", folder / "variants.tar", "-C", layout, ".")
        (folder / "image.tar").symlink_to(IMAGE)

    @contextlib.contextmanager
    def running(self):
        with subprocess.Popen([Path(__file__).with_name("node"), self.folder, TOOLS]) as process:
            try:
                wait_until(lambda: (self.folder / "up").exists() or process.poll() is not None, 600)
                assert (self.folder / "up").exists(), f"see {self.folder}/log"
                yield self
            finally:
                (self.folder / "stop").touch()

    def tool(self, name, *arguments, how=run):
        return how(TOOLS / name, "--kubeconfig", self.folder / "kubeconfig", *arguments)

    def kubectl(self, line, *arguments):
        return self.tool("kubectl", *line.split(), *arguments)

    def shell(self, pod, script):
        return self.tool("kubectl", "exec", pod, "--", "sh", "-c", script, how=attempt)

    def helm(self, verb, *options):
        # There is no kube-proxy to lead to the API server.
        self.tool("helm", verb, "cairn", ROOT / "csi/chart", "-n", "kube-system", *options, "--set-string",
                  "env.KUBERNETES_SERVICE_HOST=10.77.0.1,env.KUBERNETES_SERVICE_PORT=6443")
        for workload in ("daemonset/cairn-node", "deployment/cairn-controller"):
            self.kubectl("-n kube-system rollout status --timeout=5m", workload)

    def apply(self, kind, name, spec):
        path = self.folder / "applied.json"
        path.write_text(json.dumps(dict(apiVersion="v1", kind=kind, metadata={"name": name}, spec=spec)))
        self.kubectl("apply -f", path)

    def pod(self, name, uid, script="sleep infinity", **claim):
        self.apply("Pod", name, {
            "securityContext": {"runAsUser": uid, "runAsGroup": uid, "fsGroup": 500},
            "terminationGracePeriodSeconds": 1, "restartPolicy": "Never",
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "shared"} | claim}],
            "containers": [{"name": "main", "image": self.image, "command": ["bash", "-ec", script],
                            "workingDir": "/mnt", "volumeMounts": [{"name": "data", "mountPath": "/mnt"}]}]})
        self.kubectl(f"wait --for=condition=Ready --timeout=5m pod/{name}")
