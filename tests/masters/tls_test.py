#!/usr/bin/env python3
"""etcd with TLS, set up from the manual's commands and the packaged configuration files."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from harness import ROOT, Cluster, attempt, main, require, run, wait_until

CA = ["--etcd-cacert", "etcd-ca.pem"]
IDENTITY = ["--etcd-cert", "m1.pem", "--etcd-key", "m1.key"]


def packaged(name: str, machine: int) -> str:
    """A configuration file for machine N, whose ports get the prefix N because all machines are this one."""
    text = (ROOT / "scripts/systemd" / name).read_text()
    text = re.sub(r"((?:NAME=|URLS=https://)m)1", rf"\g<1>{machine}", text)
    text = re.sub(r"m(\d)\.example:", r"\g<0>\1", text).replace("0.0.0.0:", f"0.0.0.0:{machine}")
    return text.replace("/etc/cairn/etcd.", f"m{machine}.").replace("/etc/cairn/", "")


def spawn(name: str, *command: str | Path, **environment: str) -> None:
    with open(f"log/{name}", "w") as log:
        subprocess.Popen(command, env={**os.environ, **environment}, stdout=log, stderr=log)


def start_master(group: Cluster, port: int, *flags: str) -> None:
    unused = "http://127.0.0.1:1"
    spawn(str(port), group.binaries / "cairn-master", "--data", str(port), "--listen", f"127.0.0.1:{port}",
          "--etcd-prefix", f"/{port}", *flags, grpc_proxy=unused, https_proxy=unused, no_proxy="")


def expect(group: Cluster, port: int, words: str) -> None:
    def listing() -> str:
        result = attempt(group.binaries / "cairn", "--master", f"127.0.0.1:{port}", "master", "list",
                         "--json")
        return result.stdout + result.stderr

    if not wait_until(lambda: words in listing(), 30):
        raise AssertionError(f"expected '{words}': {listing()}")


def the_documented_setup_works(group: Cluster) -> None:
    for folder in "log", "other":
        (group.directory / folder).mkdir(parents=True)
    os.chdir(group.directory)
    Path("hosts").write_text("127.0.0.1 localhost m1.example m2.example m3.example\n")
    run("mount", "--bind", "hosts", "/etc/hosts")
    blocks = (ROOT / "docs/operations/install-by-hand.md").read_text().split("```")
    commands = next(block for block in blocks if "openssl req" in block).removeprefix("sh")
    run("sh", "-ec", f"{commands}\ncd other\n{commands}")
    for n in 1, 2, 3:
        variables = dict(re.findall(r"^(\w+)=(.*)", packaged("etcd.conf", n), re.MULTILINE))
        spawn(f"etcd{n}", "etcd", "--data-dir", f"etcd{n}", **variables)
    settings = re.findall(r"^#((?:name|etcd).*\n)", packaged("master.conf", 1), re.MULTILINE)
    Path("master.conf").write_text("".join(settings))
    start_master(group, 9400, "--config", "master.conf")
    expect(group, 9400, '"leader": "m1"')


def each_mistake_is_named(group: Cluster) -> None:
    member = "m1.example:12379"
    stranger = ["--etcd-cert", "other/m1.pem", "--etcd-key", "other/m1.key"]
    mistakes = list(enumerate([
        ("not signed by --etcd-cacert", [member, "--etcd-cacert", "other/etcd-ca.pem", *IDENTITY]),
        ("for another name", ["127.0.0.1:12379", *CA, *IDENTITY]),
        ("check --etcd-cert", [member, *CA]),
        ("check --etcd-cert", [member, *CA, *stranger]),
        ("give --etcd-cacert", [member]),
    ], 9401))
    for port, (_, flags) in mistakes:
        start_master(group, port, "--name", "m1", "--etcd", *flags)
    for port, (words, _) in mistakes:
        require(wait_until(lambda: words in Path(f"log/{port}").read_text(), 30), f"{port}: no '{words}'")


def a_replaced_certificate_needs_no_restart(group: Cluster) -> None:
    shutil.copy("etcd-ca.pem", "other")
    expect(group, 9401, '"leader": "m1"')


def bad_files_fail_the_configuration_check(group: Cluster) -> None:
    for words, flags in [
        ("absent", ["--etcd-cacert", "absent"]),
        ("holds no certificate", ["--etcd-cacert", "m1.key"]),
        ("--etcd-key", ["--etcd-cert", "m1.pem"]),
        ("no unencrypted private key", ["--etcd-cert", "m1.pem", "--etcd-key", "m1.pem"]),
        ("is not the key of", ["--etcd-cert", "m1.pem", "--etcd-key", "m2.key"]),
    ]:
        result = attempt(group.binaries / "cairn-master", "--check-config", "--etcd", "m1.example", *flags)
        require(result.returncode == 2 and words in result.stderr, f"expected '{words}': {result}")


if __name__ == "__main__":
    main(the_documented_setup_works, each_mistake_is_named, a_replaced_certificate_needs_no_restart,
         bad_files_fail_the_configuration_check, etcd=True)
