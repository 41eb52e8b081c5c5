"""The copies of the metadata on the data disks, in real clusters that lose their masters."""

import json
import os
import shutil
import threading
from pathlib import Path

import pytest
from harness import attempt, metric_values, run, wait_until


def copies(cluster):
    status = json.loads(cluster.attempt("status", "--json").stdout or "{}")
    return status.get("metadata", {}).get("copies", {})


def in_state(cluster, state):
    return sorted(f"cs{one['server']}" for one in copies(cluster).get("copies", []) if one["state"] == state)


def files_of(cluster, *servers):
    return sorted(path for name in servers for path in cluster.data(name).glob("metadata-copies/*.pieces"))


def key_of(cluster):
    """`cairn up` makes one even for an open cluster, whose copies it cannot vouch for."""
    return cluster.scratch / "no-key" if getattr(cluster, "open", False) else cluster.data("cluster-key")


def offline(cluster, data, *arguments):
    return attempt(cluster.binaries / "cairn-master", "--data", data, *arguments)


def shown(cluster, *servers):
    flags = [word for server in servers for word in ("--show-copies", cluster.data(server))]
    flags += ["--cluster-key-file", key_of(cluster)]
    return json.loads(run(cluster.binaries / "cairn-master", "--data", cluster.scratch / "none", *flags))


def await_copied(cluster, *servers):
    """Until the copies on these servers have everything that was committed before the call."""
    index = int(cluster.json("status")["log_index"])
    cluster.cairn("touch", "/v")

    def copied(server):
        return any(copy["log_index"] > index for copy in shown(cluster, server)["copies"][:1])

    assert wait_until(lambda: all(map(copied, servers)), 60, 0.3), cluster.cairn("status")


def lose_master(cluster):
    """Leaves its key, as an administrator who saved it would."""
    cluster.kill("master", "mount", *cluster.addresses("cs"))
    attempt("umount", "-l", cluster.top.parent)
    shutil.rmtree(cluster.data("master") / "meta")


def restore(cluster, path):
    result = offline(cluster, cluster.data("master"), "--restore", path)
    assert result.returncode == 0, result.stderr
    cluster.cairn("up")
    return result.stderr


def test_the_key_and_one_data_disk_bring_back_files_snapshots_and_replaced_files(start):
    cluster = start(3)
    cluster.store("old", size=100_000)
    cluster.take("before")
    before = dict(cluster.files)
    cluster.change("old", 10, b"changed")
    cluster.store(*(f"a-telling-name-{number}" for number in range(50)), size=1000)
    stop = threading.Event()

    def replace():
        while not stop.wait(0.02):
            try:
                with open(cluster.top / "next", "wb") as file:
                    file.write(os.urandom(1) * 5000)
                    file.flush()
                    os.fsync(file.fileno())
                os.rename(cluster.top / "next", cluster.top / "replaced")
            except OSError:
                return

    writer = threading.Thread(target=replace)
    writer.start()
    assert wait_until((cluster.top / "replaced").exists)
    await_copied(cluster, "cs2")
    assert "3 of 3 copies on the data disks are current" in cluster.cairn("status")
    assert copies(cluster)["encrypted"]
    stop.set()
    lose_master(cluster)
    writer.join()
    assert not any(b"telling" in path.read_bytes() for path in files_of(cluster, "cs1", "cs2", "cs3"))

    restore(cluster, shown(cluster, "cs2")["copies"][0]["path"])
    cluster.check()
    assert (cluster.top / ".snapshots/before/old").read_bytes() == before["old"]
    replaced = (cluster.top / "replaced").read_bytes()
    assert replaced == replaced[:1] * 5000
    cluster.require_sound()
    everyone = ["cs1", "cs2", "cs3"]
    assert wait_until(lambda: in_state(cluster, "current") == in_state(cluster, "earlier") == everyone)


def test_copies_go_on_after_a_failover_and_restore_as_one_master(start):
    cluster = start(3, "--masters=3", "--open")
    cluster.open = True
    await_copied(cluster, "cs1", "cs2", "cs3")
    files = files_of(cluster, "cs1", "cs2", "cs3")
    cluster.store("before", size=1000)
    first = cluster.leader()
    cluster.kill(first)
    cluster.leader(other_than=first)
    cluster.store("after", size=1000)
    await_copied(cluster, "cs1", "cs2", "cs3")
    assert files_of(cluster, "cs1", "cs2", "cs3") == files

    data = cluster.scratch / "restored"
    assert offline(cluster, data, "--restore", files[0]).returncode == 0
    run(cluster.binaries / "cairn-master", "--data", data, "--listen", "127.0.0.1:0", "--background",
        "--address-file", data.with_suffix(".address"), "--pid-file", data.with_suffix(".pid"))
    try:
        address = data.with_suffix(".address").read_text().strip()
        assert run(cluster.binaries / "cairn", "--master", address, "ls", "/v").split() == ["after", "before"]
    finally:
        os.kill(int(data.with_suffix(".pid").read_text()), 9)


def test_a_damaged_cut_or_foreign_copy_is_not_the_newest_and_a_wrong_key_changes_nothing(start):
    cluster = start(4, "--master-flag=--metadata-copies=4")
    servers = ("cs1", "cs2", "cs3", "cs4")
    await_copied(cluster, *servers)
    sizes = [path.stat().st_size for path in files_of(cluster, *servers)]
    cluster.store("late", size=1000)
    await_copied(cluster, *servers)
    lose_master(cluster)
    rotten, cut, _, intact = files_of(cluster, *servers)
    with open(rotten, "r+b") as file:
        file.seek(sizes[0] + 20)
        file.write(b"rot")
    os.truncate(cut, sizes[1])
    identity = cluster.data("cs3") / "IDENTITY"
    original = identity.read_text()
    identity.write_text(original.replace(shown(cluster, "cs3")["copies"][0]["cluster"], "1" * 32))

    found = shown(cluster, *servers)["copies"]
    assert (Path(found[0]["path"]), found[0]["problem"], found[0]["authenticated"]) == (intact, "", True)
    problems = {Path(copy["path"]): copy["problem"] for copy in found}
    assert "damaged after" in problems[rotten] and "ends after" in problems[cut]
    assert (found[3]["usable"], found[3]["problem"]) == (False, "it is of another cluster than its disk")
    identity.write_text(original)

    wrong = cluster.scratch / "wrong-key"
    wrong.write_text("5" * 64)
    wrong.chmod(0o600)
    present = sorted(cluster.data("master").iterdir())
    refused = offline(cluster, cluster.data("master"), "--cluster-key-file", wrong, "--restore", intact)
    assert refused.returncode != 0 and "another cluster key" in refused.stderr
    assert sorted(cluster.data("master").iterdir()) == present

    assert "its latest changes are lost" in restore(cluster, cut)
    assert wait_until(lambda: "newer than what was restored" in " ".join(cluster.json("status")["warnings"]))
    assert intact.exists()


def test_enabling_security_replaces_the_readable_copies(start):
    cluster = start(3, "--open")
    cluster.open = True
    await_copied(cluster, "cs1", "cs2", "cs3")
    readable = set(files_of(cluster, "cs1", "cs2", "cs3"))
    cluster.cairn("security", "enable")
    cluster.open = False
    assert wait_until(lambda: not any(path.exists() for path in readable), 60), cluster.cairn("status")
    found = shown(cluster, "cs1", "cs2", "cs3")["copies"]
    assert [copy["authenticated"] for copy in found] == [True] * 3


def test_a_drain_ends_only_after_its_copy_has_a_successor(start):
    cluster = start(4, "--metrics")
    assert wait_until(lambda: in_state(cluster, "current") == ["cs1", "cs2", "cs3"]), cluster.cairn("status")
    assert wait_until(lambda: shown(cluster, "cs4")["places"]) and not files_of(cluster, "cs4")
    cluster.cairn("server", "drain", "cs2", "--wait")
    assert shown(cluster, "cs4")["copies"][0]["usable"]
    assert wait_until(lambda: not files_of(cluster, "cs2"))
    metrics = cluster.address("master", "metrics")
    assert wait_until(lambda: metric_values(metrics)['cairn_master_metadata_copies{state="current"}'] == 3)


def test_a_copy_that_rots_is_replaced(start):
    cluster = start(3)
    await_copied(cluster, "cs1")
    cluster.kill("cs1")
    [rotten] = files_of(cluster, "cs1")
    with open(rotten, "r+b") as file:
        file.seek(100)
        file.write(b"rot")
    cluster.cairn("up", "--only", "cs1")
    assert wait_until(lambda: not rotten.exists(), 60), cluster.cairn("status")
    assert [(copy["usable"], copy["problem"]) for copy in shown(cluster, "cs1")["copies"]] == [(True, "")]


def test_a_disk_that_refuses_its_copy_is_named_and_stops_nothing(start):
    cluster = start(3)
    await_copied(cluster, "cs1", "cs2", "cs3")
    folder = cluster.data("cs3") / "metadata-copies"
    run("mount", "--bind", "-o", "ro", folder, folder)
    try:
        cluster.store("a", size=1000)
        assert wait_until(lambda: "cs3: " in " ".join(cluster.json("status")["warnings"]))
        await_copied(cluster, "cs1", "cs2")
    finally:
        run("umount", folder)
    await_copied(cluster, "cs3")
    assert wait_until(lambda: not cluster.json("status")["warnings"])


@pytest.mark.parametrize("name", ["backup", "0000000000000001.pieces"])
def test_a_restore_names_the_permission_that_it_lacks(binaries, tmp_path, name):
    if os.geteuid() != 0:
        pytest.skip("this needs root, to act as another user")
    (tmp_path / "home" / name).mkdir(parents=True)
    (tmp_path / "home").chmod(0o700)
    (tmp_path / "data").mkdir()
    os.chown(tmp_path / "data", 65534, 65534)
    tmp_path.chmod(0o755)
    shutil.copy(binaries / "cairn-master", tmp_path)
    refused = attempt("env", "-C", tmp_path, "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                      "./cairn-master", "--data", "data", "--restore", f"home/{name}")
    assert "no permission to read the backup" in refused.stderr


def test_a_disk_is_drained_only_when_its_copy_is_on_another(build):
    site = build(1, "replicas=1", hdd1=200, hdd2=200)
    disks = site.servers["cs2"]
    assert wait_until(lambda: in_state(site, "current") == ["cs2"]), site.cairn("status")
    [drained] = (disk for disk in disks if files_of(site, disk))
    [other] = set(disks) - {drained}
    site.cairn("disk", "drain", f"cs2:{site.data(drained)}", "--wait")
    assert [copy["usable"] for copy in shown(site, other)["copies"]] == [True]


def test_a_copy_is_surveyed_without_being_unpacked(start):
    cluster = start(3)
    await_copied(cluster, "cs1")
    cluster.kill("cs1")
    [copy] = shown(cluster, "cs1")["copies"]
    key = cluster.scratch / "other-key"
    key.write_text("5" * 64)
    key.chmod(0o600)

    def surveyed(key_file):
        flags = "--cluster-key-file", key_file, "--show-store", copy["path"]
        return json.loads(offline(cluster, "/nonexistent", *flags).stdout)["stores"][0]

    survey = surveyed(key_of(cluster))
    assert (survey["condition"], int(survey["log_index"])) == ("INTACT", copy["log_index"])
    assert surveyed(key)["condition"] == "UNREADABLE"


def test_many_restores_keep_the_original_and_what_the_last_one_replaced(start):
    cluster = start(3)
    replaced = []
    for _ in range(5):
        await_copied(cluster, "cs1")
        lose_master(cluster)
        replaced.append(Path(shown(cluster, "cs1")["copies"][0]["path"]))
        restore(cluster, replaced[-1])
    assert wait_until(lambda: in_state(cluster, "current") == ["cs1", "cs2", "cs3"])
    assert wait_until(lambda: not all(path.exists() for path in replaced))
    assert [path.exists() for path in replaced] == [True, True, False, True, True]
