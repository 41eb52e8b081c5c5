"""Set-up notices what would fail later."""

import json

from harness import run
from setting_up import INIT, ask, each_unit, invite, join_lines, require_refusal, require_undone


def test_no_temporary_address_is_recorded(fleet):
    fleet.ipv6 = True
    m1, m2 = fleet.server("m1", disks=0), fleet.server("m2")
    for each in m1, m2:
        # A container's own /proc/sys is read-only.
        run("nsenter", f"--net={each.port.namespace}", "sh", "-ec",
            "cd /proc/sys/net/ipv6/conf/eth0; echo 0 > accept_dad; echo 2 > use_tempaddr")
        each.run(f"""ip address change {each.port.address}/64 dev eth0 mngtmpaddr nodad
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


def test_metrics_and_a_gateway_are_one_flag_each(fleet):
    m1, g1 = fleet.install(fleet.server("m1"), "s3"), fleet.install(fleet.bare("g1"), "s3")
    client_line = join_lines(m1.run(f"{INIT} --metrics --s3"))[-1]
    m1.run("cairn policy set / replicas=1,write_quorum=1; cairn volume create photos")
    require_refusal(g1, f"{client_line} --s3", "role gateway.*--role client,gateway")
    g1.run(invite(m1, "--role gateway --volume photos") + " --metrics")
    key = ask(m1, "s3 key create app --volume photos --uid 0")
    secret = f"{key['access_key_id']}:{key['secret_access_key']}"
    signed = f"curl -fsS --aws-sigv4 aws:amz:x:s3 -u {secret} -H x-amz-content-sha256:UNSIGNED-PAYLOAD"
    m1.wait(f"{signed} -X PUT http://{g1.port.host}:9420/album")
    assert "album" in g1.run(f"{signed} http://{m1.port.host}:9420/")
    for machine, port in (m1, 9401), (m1, 9411), (m1, 9431), (g1, 9431):
        assert "cairn_" in g1.run(f"curl -fsS http://{machine.port.host}:{port}/metrics")
    assert not ask(g1, "machine join")["changed"]
    g1.run("cairn machine leave")
    require_undone(g1)
    assert each_unit(g1, "ActiveState", "cairn-s3") == ["inactive"]
    assert "9420\"" not in g1.run("grep -v '^#' /etc/cairn/s3.conf; true")


def test_root_on_a_master_reaches_volumes_but_no_walk_from_the_top_changes_them(fleet):
    m1, c1 = fleet.server("m1"), fleet.client("c1")
    c1.run(join_lines(m1.run(f"{INIT} --mount /mnt/cairn"))[-1])
    m1.run("""cairn policy set / replicas=1,write_quorum=1; cd /root; echo kept > f; mkdir empty
        cairn cp f cairn:/f""")
    assert "volumes" not in c1.attempt("cairn rsync cairn:/ /root/whole").stderr
    m1.run("""cairn volume create photos; cairn chown 7:7 /photos; cd /root; cairn cp f cairn:/photos/f
        cairn cp f cairn:/g; cairn mv /g /photos/g; cairn mv /photos/g /
        cairn rsync cairn:/g cairn:/photos two""")
    for copy in "rsync cairn:/", "cp -r cairn:/", "cp -r 'cairn:/*'":
        line = f"rm -rf /root/copy; mkdir /root/copy; cairn {copy} /root/copy; cat $(find /root/copy -name f)"
        whole, part = m1.attempt(line), c1.attempt(line)
        assert (whole.returncode, whole.stdout, "volumes" in whole.stderr) == (0, "kept\n" * 2, False), whole
        assert (part.returncode, part.stdout) == (0, "kept\n") and "some volumes" in part.stderr, part
        assert "photos" not in part.stderr
    assert "it is a volume" in m1.attempt("cairn rsync -a /root/copy/ cairn:/").stderr
    before = m1.run("cairn ls -lR /photos")
    m1.run("""cairn chown -R 9 /; cairn chmod -R 777 '/*'; cairn find / -name f -delete
        cairn cp /root/f cairn:/; cairn rsync --remove-source-files cairn:/ /root/moved
        cairn rsync --delete /root/empty/ cairn:/; cairn rm -rf '/*'; cairn rm -rf '/photos/../*'""")
    assert m1.run("cairn ls -lR /photos") == before and m1.run("cairn ls /") == "photos\n"
