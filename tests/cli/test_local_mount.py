"""The local cluster's mount, beside another cluster and after its chunks have moved."""

import json
import os

from harness import run, wait_until


def test_down_leaves_the_mount_of_another_cluster(namespaces, binaries, tmp_path):
    first, second = ([binaries / "cairn", "--dir", tmp_path / name] for name in "ab")
    mount = tmp_path / "mnt"
    run(*first, "up", "--chunkservers", "1", "--mount", mount)
    run(*first, "down")
    run(*second, "up", "--chunkservers", "1", "--mount", mount)
    run(*first, "down")
    assert mount.is_mount()
    run(*second, "down")
    assert not mount.is_mount()


def test_a_daemon_started_from_inside_the_mount_does_not_keep_it_busy(namespaces, binaries, tmp_path):
    cairn, mount = [binaries / "cairn", "--dir", tmp_path / "cluster"], tmp_path / "mnt"
    run(*cairn, "up", "--chunkservers", "1", "--mount", mount)
    run("env", "--chdir", mount, *cairn, "up", "--chunkservers", "2")
    run(*cairn, "down")
    assert not mount.is_mount()


def test_a_mount_remembers_where_a_chunk_has_moved(namespaces, binaries, tmp_path):
    cairn = [binaries / "cairn", "--dir", tmp_path / "cluster"]
    source, names = tmp_path / "source", [str(number) for number in range(10)]
    source.mkdir()
    for name in names:
        (source / name).write_bytes(name.encode() * 4096)
    run(*cairn, "up", "--mount", tmp_path / "mnt")
    run(*cairn, "cp", "-r", source, "cairn:/d")
    for name in names:
        (tmp_path / "mnt/d" / name).stat()
    run(*cairn, "up", "--chunkservers", "4")
    run(*cairn, "server", "drain", "cs1", "--wait")
    assert wait_until(lambda: not int(json.loads(run(*cairn, "status", "--json"))["servers"][0]["chunks"]))
    for name in 5 * names:
        with open(os.open(tmp_path / "mnt/d" / name, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as direct:
            assert direct.read(4096) == name.encode() * 4096
    run(*cairn, "down")
    assert (tmp_path / "cluster/log/mount.log").read_text().count("has moved") <= len(names)
