"""All system disks are lost. New systems get the data disks and the saved cluster key."""

import shutil

from fleet import Fleet, together
from machine import Machine
from recovering import (MASTER_DATA, RECOVER, await_copies, chunkservers, plan_of, rejoin_lines, renamed,
                        save_key)
from setting_up import (DISK, INIT, ask, await_settled, footprint, invite, killed_at_every_step,
                        require_files, require_refusal, set_up_cluster)

ANEW = f"{RECOVER} --cluster-key /root/saved-key --disk {DISK}"


def require_wrong_keys_change_nothing(machine: Machine, options: str) -> None:
    before = footprint(machine)
    require_refusal(machine, f"{RECOVER} --disk {DISK} {options}", "no cluster key")
    for key, reason in (("12" * 32, "check the cluster key"), ("a secret", "64 hexadecimal digits")):
        machine.write("/root/saved-key", key + "\n")
        require_refusal(machine, f"{ANEW} {options}", reason)
    assert footprint(machine) == before


def test_the_copies_on_the_data_disks_bring_it_back_under_the_old_names(fleet: Fleet) -> None:
    *old, c1 = set_up_cluster(fleet)
    key, servers = save_key(old[0]), chunkservers(old[0])
    await_copies(*old)
    m1, m2 = map(fleet.reinstall, old[:2])
    require_wrong_keys_change_nothing(m1, "--yes --stopped m2,m3")

    m1.write("/root/saved-key", key)
    before = footprint(m1)
    require_refusal(m1, f"{ANEW} --yes --stopped m2,m3", "still runs on m3")
    m3 = fleet.reinstall(old[2])
    require_refusal(m1, f"{ANEW} --yes", "add --stopped m2,m3")
    plan = plan_of(m1, f"--cluster-key /root/saved-key --disk {DISK} --stopped m2,m3")
    assert (plan["source"]["kind"], sorted(plan["copy_places"])) == ("copy", ["m2", "m3"])
    assert footprint(m1) == before

    lines = rejoin_lines(killed_at_every_step(m1, f"{ANEW} --yes --stopped m2,m3"))
    m2.run(lines["m2"])
    m3.run(lines["m3"])
    await_settled(m1, m2, m3)
    assert chunkservers(m1) == servers
    require_files(c1)
    m1.run("cairn fsck")


def test_a_backup_brings_it_back_under_new_names_and_addresses(fleet: Fleet) -> None:
    m1, m2, m3, c1 = set_up_cluster(fleet)
    key, servers = save_key(m1), chunkservers(m1)
    leader, = fleet.named(ask(m1, "master list")["leader"])
    leader.run("""cairn master backup /var/backups/cairn/good; cairn mkdir /late
        cairn master backup /var/backups/cairn/damaged""")
    shutil.copytree(leader.path("/var/backups/cairn"), fleet.folder / "saved")
    together(m1.cut_power, m2.cut_power, m3.cut_power)
    n1, n2, n3 = (renamed(fleet, old, old.name.replace("m", "n")) for old in (m1, m2, m3))
    shutil.copytree(fleet.folder / "saved", n1.path("/root/saved"))
    n1.run(f"""rm -rf {DISK}/metadata-copies; mkdir /srv/cairn/blank; chmod 700 /root
        for table in /root/saved/damaged/*.sst; do printf rot | dd of=$table conv=notrunc; done""")
    options = "--from /root/saved --yes --stopped m1,m2,m3"
    require_wrong_keys_change_nothing(n1, options)

    n1.write("/root/saved-key", key)
    require_refusal(n1, f"{ANEW} --yes", "no metadata here")
    require_refusal(n1, f"{ANEW} /srv/cairn/blank {options}", "holds nothing of a cluster")
    require_refusal(n1, f"{ANEW} --from /root/saved --yes --stopped m2,m3", "no master answers on m1")
    output = killed_at_every_step(n1, f"{ANEW} {options}")
    assert "goes on from the backup /root/saved/good" in output
    lines = rejoin_lines(output)
    assert sorted(lines) == ["m2", "m3"]
    together(lambda: n2.run(lines["m2"]), lambda: n3.run(lines["m3"]))
    c1.run(output.partition("kept their system:\n  sudo ")[2].splitlines()[0])
    await_settled(n1, n2, n3)
    assert chunkservers(n1) == servers
    require_files(c1)
    c1.run("diff -r /root/files /mnt/cairn/files")


def test_a_master_restored_by_hand_is_adopted_under_a_new_name_with_its_disks(fleet: Fleet) -> None:
    m1, m2, m3, c1 = set_up_cluster(fleet)
    key = save_key(m1)
    m1.run("cairn master backup /var/backups/cairn/last --from m1")
    shutil.copytree(m1.path("/var/backups/cairn/last"), fleet.folder / "last")
    m2, m3, n1 = fleet.reinstall(m2), fleet.reinstall(m3), renamed(fleet, m1, "n1")
    shutil.copytree(fleet.folder / "last", n1.path("/var/backups/cairn/last"))
    n1.write(f"{MASTER_DATA}/cluster-key", key)
    lines = rejoin_lines(n1.run(f"""chmod 600 {MASTER_DATA}/cluster-key
        chown -R cairn: /var/backups/cairn /var/lib/cairn
        runuser -u cairn -- cairn-master --data {MASTER_DATA} --restore /var/backups/cairn/last
        {INIT} --adopt --timeout 60s"""))
    together(lambda: m2.run(lines["m2"]), lambda: m3.run(lines["m3"]))
    await_settled(n1, m2, m3)


def test_backups_do_not_belong_in_the_clusters_own_mount(fleet: Fleet) -> None:
    m1, m2 = fleet.server("m1"), fleet.server("m2")
    before = footprint(m1)
    require_refusal(m1, f"{INIT} --mount /mnt/cairn --backup-dir /mnt/cairn/backups", "own mount")
    assert footprint(m1) == before
    m1.run(f"{INIT} --mount /mnt/cairn; ln -s /mnt/cairn /srv/link")
    require_refusal(m1, f"{INIT} --backup-dir /srv/link/backups", "own mount")
    require_refusal(m2, invite(m1, "--role master,client") + " --backup-dir /mnt/cairn/b", "own mount")
    assert "own mount" not in m1.attempt("cairn status").stdout

    m1.run("""sed -i '/^backup-dir/s|=.*|= "/srv/link/backups"|' /etc/cairn/master.conf
        systemctl restart cairn-master""")
    m1.wait("cairn status | grep 'backups in /srv/link/backups are on this cluster.s own mount'")
    assert "own mount" in m1.run(f"{INIT} 2>&1")
    m1.run("systemctl stop cairn-master")
    assert "own mount" in m1.run(f"timeout 100 {RECOVER} --yes")
