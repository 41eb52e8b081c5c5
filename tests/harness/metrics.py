"""Reads the counters of daemons, mounts and processes."""

import contextlib
import http.client
import json
import os
import urllib.parse
from pathlib import Path

from .checks import require


def fetch(url: str, body: object = None, token: str | None = None) -> tuple[int, str]:
    """Returns the HTTP status and the text. A body is posted as JSON. No proxy is used."""
    address = urllib.parse.urlsplit(url).netloc
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
    with contextlib.closing(http.client.HTTPConnection(address, timeout=60)) as link:
        link.request("POST" if body else "GET", url.partition(address)[2], json.dumps(body) if body else None,
                     headers)
        answer = link.getresponse()
        return answer.status, answer.read().decode()


def metrics_page(address: str) -> str:
    status, text = fetch(f"http://{address}/metrics")
    require(status == 200, f"{address} answers {status}: {text}")
    return text


def metric_values(address: str) -> dict[str, float]:
    """By the series' name with its labels."""
    lines = (line.rsplit(" ", 1) for line in metrics_page(address).splitlines() if line[:1].isalpha())
    return {series: float(value) for series, value in lines}


def mount_statistic(mount: Path, name: str) -> int:
    return int(json.loads(os.getxattr(mount, "user.cairn.stats"))[name])


def memory_bytes(pid: int, kind: str = "VmHWM") -> int:
    """By default, the peak of the resident memory."""
    return int(Path(f"/proc/{pid}/status").read_text().split(f"{kind}:")[1].split()[0]) << 10


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
