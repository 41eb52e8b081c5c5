"""Machines on a bridge of their own, which reaches nothing else."""

import itertools
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from harness import run
from machine import GUEST, Container, Namespaces

SERIALS = itertools.count()


def together(*calls):
    with ThreadPoolExecutor(len(calls)) as pool:
        return list(pool.map(lambda call: call(), calls))


class Port:
    """Each boot gets a new network namespace, so no connection outlives a power cut."""

    def __init__(self, fleet, number):
        self.fleet, self.number = fleet, number
        self.address = f"fd86::{number}" if fleet.ipv6 else f"10.86.0.{number}"
        self.host = f"[{self.address}]" if fleet.ipv6 else self.address  # as it appears before a port number

    def plug(self):
        self.link = f"port{next(SERIALS)}"
        self.namespace = self.fleet.folder / self.link
        self.namespace.touch()
        address = f"{self.address}/64 nodad" if self.fleet.ipv6 else f"{self.address}/24"
        run("unshare", f"--net={self.namespace}", "sh", "-ec", f"""
            ip link add eth0 type veth peer {self.link} netns {os.getpid()}
            ip link set eth0 address 02:00:00:00:00:{self.number:02x} up
            ip address add {address} dev eth0; ip link set lo up""")
        run("ip", "link", "set", self.link, "master", self.fleet.bridge, "up")
        return self.namespace

    def renumber(self, address):
        """To another IPv4 address, at once if the machine runs."""
        self.address = self.host = address
        if self.link:
            run("nsenter", f"--net={self.namespace}", "sh", "-ec",
                f"ip -4 address flush dev eth0; ip address add {address}/24 dev eth0")

    def unplug(self):
        run("ip", "link", "delete", self.link)
        self.link = None
        run("umount", "--lazy", self.namespace)


class Fleet:
    def __init__(self, folder, software, image=None, etcd=None):
        """With an `image`, the machines are containers and `software` holds packages; otherwise programs."""
        if not shutil.which("etcd") or not os.access("/dev/loop-control", os.W_OK):
            pytest.skip("this needs etcd and loop devices")
        self.folder, self.software, self.machines, self.ipv6 = folder, software, [], False
        self.kind = partial(Container, image=image) if image else partial(Namespaces, etcd=etcd)
        self.bridge = f"bridge{next(SERIALS)}"
        run("mount", "-t", "tmpfs", "tmpfs", folder)
        run("ip", "link", "add", self.bridge, "up", "type", "bridge", "mcast_snooping", "0")

    def new_disk(self):
        disk = self.folder / f"disk{next(SERIALS)}"
        run("mkfs.ext4", "-q", "-E", "lazy_journal_init", f"{disk}.img", "20G")
        run("mount", "--mkdir", "-o", "loop,noinit_itable", f"{disk}.img", disk)
        return disk

    def bare(self, name, disks=(), port=None):
        """A running machine without Cairn."""
        port = port or Port(self, len(self.machines) + 1)
        machine = self.kind(self.folder / f"{name}.{next(SERIALS)}", name, port, disks)
        self.machines.append(machine)
        machine.boot()
        return machine

    def install(self, machine, *parts):
        machine.install(self.software, ("common", "client", *parts))
        shutil.copy(GUEST / "kill-at-every-step", machine.root / "usr/bin")
        return machine

    def server(self, name, disks=1):
        return self.install(self.bare(name, [self.new_disk() for _ in range(disks)]), "server")

    def client(self, name):
        return self.install(self.bare(name))

    def reinstall(self, old):
        """A new system with the name, address and disks of `old`, on which the user cairn has another uid."""
        uid = old.run("id -u cairn").strip()
        old.cut_power()
        new = self.bare(old.name, old.disks.values(), old.port)
        new.run(f"useradd --system --uid {uid} earlier")
        return self.install(new, "server")

    def named(self, names):
        latest = {machine.name: machine for machine in self.machines}
        return [latest[name] for name in names.split()]

    def running(self):
        return [machine for machine in self.machines if machine.process]

    def close(self):
        for machine in self.machines:
            machine.cut_power()
        run("ip", "link", "delete", self.bridge)
        run("umount", "--lazy", self.folder)
