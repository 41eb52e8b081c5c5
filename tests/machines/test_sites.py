"""Set-up notices what would fail later."""

import json

from harness import run
from setting_up import INIT, invite, join_lines


def test_no_temporary_address_is_recorded(fleet):
    fleet.ipv6 = True
    m1, m2 = fleet.server("m1", disks=0), fleet.server("m2")
    for each in m1, m2:
        each.run(f"""cd /proc/sys/net/ipv6/conf/eth0; echo 0 > accept_dad; echo 2 > use_tempaddr
            ip address change {each.port.address}/64 dev eth0 mngtmpaddr nodad
            ip -6 route add default via fd86::ff""")
        each.wait("ip -6 address show temporary -tentative | grep inet6")
    m1.run("cairn machine init")
    m2.run(invite(m1))
    for each in m1, m2:
        assert json.loads(each.path("/etc/cairn/machine.json").read_text())["host"] == each.port.address


def complaints(machine, check):
    results = json.loads(machine.attempt("cairn doctor --json").stdout)
    return " ".join(each["text"] for each in results if each["check"] == check and each["state"] != "ok")


def test_doctor_finds_a_port_that_drops_large_packets_and_a_disk_that_fstab_lacks(fleet):
    m1, c1 = fleet.server("m1"), fleet.client("c1")
    c1.run(join_lines(m1.run(INIT))[-1])
    m1.run("rm -f /.dockerenv /run/systemd/container")
    assert "is not in /etc/fstab" in complaints(m1, "disks")
    m1.run("echo '/dev/sdb /srv/cairn/disk1 ext4 nofail 0 0' >> /etc/fstab")
    assert "fstab" not in complaints(m1, "disks") and not complaints(c1, "packets")
    for each, port_mtu in (m1, "9000"), (c1, "1500"):
        each.run("ip link set eth0 mtu 9000 gso_max_segs 1")
        run("ip", "link", "set", each.port.link, "mtu", port_mtu)
    assert "MTU" in complaints(c1, "packets")
