"""What daemons that are set up by hand do at their start: founding, wrong owners, and readiness."""

import os
import shutil
import signal
import socket
from pathlib import Path

import pytest
from deployment import Deployment
from harness import as_uid, attempt, run, wait_until

AS_SERVICE = as_uid(1600)
WAITS = "founds no other"


@pytest.fixture
def site(namespaces, binaries):
    """Below /var/lib, which other users can reach, and where the packaged master's directory is."""
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/var/lib")
    site = Deployment(Path("/var/lib/cairn"), Path("/var/lib/bin"), 21000)
    site.directory.chmod(0o755)
    run("install", "-D", "-t", site.binaries,
        *(binaries / name for name in ("cairn", "cairn-master", "cairn-chunkserver")))
    site.configure("m1", "secure = true", replicated=False)
    yield site
    print(site.log_tails())
    site.close()
    run("umount", "--lazy", "/var/lib")


def at(site, name, *words):
    return attempt(site.binaries / "cairn", "--master", site.address[name], *words)


def await_files(site, name="m1", words=("mkdir", "-p")):
    site.wait_for(name, lambda: at(site, name, *words, "/kept").returncode == 0)


def await_waiting(site, name):
    assert wait_until(lambda: WAITS in site.log(name), 20)


def join_second(site):
    token = at(site, "m1", "token", "create", "--role", "master").stdout
    run(site.binaries / "cairn", "join", token, "--identity", site.directory / "m2")


@pytest.mark.parametrize("how", ["joined", "copied", "damaged"])
def test_a_further_master_waits_for_the_first(site, how):
    site.start("m1")
    site.start_etcd()
    await_files(site)
    if how == "copied":
        run("install", "-Dm600", "-t", site.directory / "m2", *site.directory.glob("m1/cluster-key*"))
    else:
        join_second(site)
    if how == "damaged":
        (site.directory / "m2/cluster-key.id").write_bytes(b"\xff")
    for replicated in (False, True, False, True):
        site.stop(*{"m2"} & set(site.processes))
        (site.directory / "m2.log").write_text("")
        site.configure("m2", "secure = true", replicated=replicated)
        site.start("m2")
        await_waiting(site, "m2")
    site.stop("m1")
    site.configure("m1", replicated=True)
    site.start("m1")
    site.wait_for_masters("m1", "m2")
    await_files(site, "m2", ["stat"])


def test_a_stray_cluster_shows_and_stays_out_of_etcd(site):
    site.configure("m2", "secure = true", replicated=False)
    site.start("m1", "m2")
    site.start_etcd()
    for name in ("m1", "m2"):
        await_files(site, name)
    assert f"{site.address['m2']} serves another cluster" in str(site.json("status")["reasons"])
    token = at(site, "m1", "token", "create", "--role", "master").stdout
    run(site.binaries / "cairn", "join", token, "--identity", site.directory)
    site.stop("m2")
    site.configure("m2", replicated=True)
    site.start("m2")
    await_waiting(site, "m2")
    assert not site.etcdctl("get", "--prefix", "--keys-only", "/").strip()


def test_a_first_master_made_by_hand_starts_afresh_in_an_emptied_directory(site):
    data = site.directory / "master"
    for _ in range(2):
        site.spawn("m1", site.binaries / "cairn-master", "--data", data, "--listen", site.address["m1"])
        await_files(site, words=["mkdir"])
        site.stop("m1")
        shutil.rmtree(data)


@pytest.fixture
def on_a_machine(site):
    run("install", "-D", "/dev/null", "/var/lib/etc/cairn/machine.json")
    run("mount", "-t", "overlay", "-o", "lowerdir=/var/lib/etc:/etc", "overlay", "/etc")
    yield
    run("umount", "--lazy", "/etc")


@pytest.mark.parametrize("cure", ["restore", "start over"])
def test_a_machines_master_waits_in_an_emptied_directory(site, on_a_machine, cure):
    data, backup = site.directory / "master", site.directory / "backup"
    master = [site.binaries / "cairn-master", "--data", data, "--listen", site.address["m1"]]
    site.spawn("m1", *master)
    await_files(site)
    assert at(site, "m1", "master", "backup", backup).returncode == 0
    site.stop("m1")
    shutil.rmtree(data)
    site.spawn("m1", *master)
    await_waiting(site, "m1")
    assert attempt(*master, "--background").returncode == 4
    if cure == "restore":
        run(*master, "--restore", backup)
        await_files(site, words=["stat"])
    else:
        os.unlink(site.log("m1").split()[-1])
        await_files(site, words=["mkdir"])


def follow_advice(command):
    result = attempt("timeout", "20", *command)
    assert result.returncode == 2, result.stderr
    for advice in result.stderr.split("as root, run: ")[1:]:
        run("sh", "-c", advice.split(";")[0].splitlines()[0])


@pytest.mark.parametrize("part", ["m1", "m1/meta/CURRENT", "m1/cluster-key", "."])
def test_metadata_of_another_uid_names_its_cure(site, part):
    site.start("m1")
    await_files(site)
    site.stop("m1")
    run("chown", "-R", "1600:1600", site.directory)
    run("chown", "-R", "1601:1601", site.directory / part)
    site.directory.chmod(0o750)
    command = [*AS_SERVICE, site.binaries / "cairn-master", "--data", site.directory / "m1",
               "--listen", site.address["m1"]]
    follow_advice(command)
    site.spawn("m1", *command)
    await_files(site, words=["stat"])


def test_disks_of_another_uid_name_their_cure_and_fail_alone(site):
    site.configure("m1", replicated=False)
    site.start("m1")
    disks = [site.directory / name for name in ("Bob's disk", "second", "new")]
    command = [*AS_SERVICE, site.binaries / "cairn-chunkserver", "--master", site.address["m1"],
               "--host-name", "chosen", "--data", *disks[:2]]

    def serve():
        site.spawn("cs", *command)
        site.wait_for("cs1", lambda: [s["state"] for s in site.json("status").get("servers", [])] == ["up"])
        status = str(site.json("status"))
        site.stop("cs", number=signal.SIGKILL)
        site.wait_for("its end", lambda: site.json("status")["servers"][0]["state"] != "up")
        return status

    follow_advice(command)
    assert "chosen" in serve()
    run("chown", "-R", "1601:1601", *disks[:2])
    run("install", "-d", "-o", "1600", disks[2])
    follow_advice([*command, disks[2]])  # with the new disk alone, it would become another server
    run("chown", "-R", "1601:1601", disks[1] / "index")
    assert "chown -R" in serve()


def test_a_closed_disk_is_not_taken_for_an_unmounted_one(site):
    disk = site.directory / "disk"
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "mode=750,uid=1600", "tmpfs", disk)
    os.chown(site.directory, 1600, 1600)
    command = [*AS_SERVICE, site.binaries / "cairn-chunkserver", "--master", site.masters, "--data", disk,
               "--mount-records", site.directory / "records", "--mount-wait-s=0"]
    site.spawn("cs", *command)
    site.wait_for("its start", lambda: "serves" in site.log("cs"))
    site.stop("cs")
    run("chown", "-R", "1601:1601", disk)
    follow_advice(command)


def start_as_unit(site, name, monkeypatch):
    """Returns the unit's status at the moment of its readiness."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0notify-{name}")
        manager.settimeout(30)
        monkeypatch.setenv("NOTIFY_SOCKET", f"@notify-{name}")
        site.start(name)
        monkeypatch.delenv("NOTIFY_SOCKET")
        while "READY=1" not in (lines := manager.recv(4096).decode().splitlines()):
            pass
    return lines[0].removeprefix("STATUS=")


@pytest.mark.parametrize("replicated", [False, True])
def test_ready_daemons_serve(site, monkeypatch, replicated):
    site.start_etcd()
    site.configure("m1", "secure = true", replicated=replicated)
    assert start_as_unit(site, "m1", monkeypatch) == ""
    assert at(site, "m1", "token", "create", "--role", "host").returncode == 0
    assert start_as_unit(site, "cs1", monkeypatch) == ""
    assert len(site.json("status")["servers"]) == 1
    site.stop("cs1", "m1")


def test_a_start_ends_without_master_or_quorum(site, monkeypatch):
    assert "not registered" in start_as_unit(site, "cs1", monkeypatch)
    site.configure("m1", "secure = true", replicated=True)
    assert "etcd" in start_as_unit(site, "m1", monkeypatch)


def test_commands_wait_for_a_master_that_has_no_metadata_yet(site):
    site.configure("m1", "secure = true", replicated=True)
    site.start("m1")
    site.wait_for("its port", lambda: "listening" in site.log("m1"))
    told = str(at(site, "m1", "status"))
    assert "metadata yet" in told and "start it" not in told
    site.spawn("token", site.binaries / "cairn", "--master", site.masters, "token", "create", "--role=host")
    site.start_etcd()
    assert site.processes["token"].wait(60) == 0, site.log("token")


def test_a_cluster_founded_with_a_copied_key_gives_way(site):
    site.start("m1")
    site.start_etcd()
    await_files(site)
    run("install", "-Dm600", "-t", site.directory / "m2", site.directory / "m1/cluster-key")
    site.configure("m2", "secure = true", replicated=True)
    site.start("m2")
    site.wait_for("m2", lambda: at(site, "m2", "stat", "/").returncode == 0)
    site.stop("m1")
    site.configure("m1", replicated=True)
    site.start("m1")
    assert site.processes.pop("m2").wait(60) != 0 and "has given way" in site.log("m2")
    site.start("m2")
    site.wait_for_masters("m1", "m2")
    await_files(site, "m2", ["stat"])
