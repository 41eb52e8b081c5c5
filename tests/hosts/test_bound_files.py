"""A bind-mounted file outlives its name, as on the local file system."""

import subprocess
import time

import pytest
from harness import attempt, run, wait_until

REMOVALS = ['sed -i s/1/2/ "$0"', 'rm "$0"', 'mv "$0" "$0~"; echo new >"$0"; rm "$0~"']


def bind(file, target):
    file.write_text("port 1\n")
    target.touch()
    run("mount", "--bind", file, target)


def chunks(cluster):
    return int(cluster.json("status")["chunks"])


def test_it_acts_as_on_the_local_file_system_and_goes_with_its_mount(start, tmp_path):
    cluster, bound = start(), tmp_path / "bound"

    def observe(folder, removal):
        bind(folder / "my app.conf", bound)
        run("sh", "-c", removal, folder / "my app.conf")
        seen = attempt("sh", "-c", 'cat "$0"; echo more >>"$0"; cat "$0"; stat -c "%h %s" "$0"', bound)
        run("umount", "-i", bound)
        (folder / "my app.conf").unlink(missing_ok=True)
        return seen.stdout, seen.stderr

    top = cluster.mount("top")
    for removal in REMOVALS:
        assert observe(top, removal) == observe(tmp_path, removal)
    assert wait_until(lambda: chunks(cluster) == 0)


def test_a_container_keeps_it_through_a_remote_edit_and_restarts(start, tmp_path):
    cluster, bound = start(), tmp_path / "bound"
    there = cluster.mount("there")
    (there / "etc/app").mkdir(parents=True)
    (there / "etc/app/conf").write_text("port 1\n")
    here = cluster.mount("here", "-o", "subdir=/etc")
    bound.touch()
    script = 'mount --bind "$0" "$1"; while read _; do dd status=none iflag=direct if="$1" 2>&1; done'
    with subprocess.Popen(["unshare", "-m", "sh", "-c", script, here / "app/conf", bound], bufsize=0,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as container:
        def read():
            container.stdin.write(b"\n")
            return container.stdout.readline()

        assert read() == b"port 1\n"
        time.sleep(5)  # several background scans
        run("sed", "-i", "s/1/2/", there / "etc/app/conf")
        assert read() == b"port 1\n"
        assert (here / "app/conf").read_text() == "port 2\n"
        cluster.take_over(here)
        cluster.kill("master")
        start()
        assert read() == b"port 1\n"
    assert wait_until(lambda: chunks(cluster) == 1)


def test_a_delete_needs_its_quorum_once_the_file_is_unbound(start, tmp_path):
    cluster = start()
    top = cluster.mount("top", "-o", "write_timeout_ms=3000")
    bind(top / "file", tmp_path / "bound")
    run("sync", top / "file")
    (top / "file").rename(top / "renamed")  # the mount has now seen it bound
    run("umount", "-i", tmp_path / "bound")
    cluster.kill("cs1", "cs2")
    with pytest.raises(OSError, match="Input/output"):
        (top / "renamed").unlink()
    assert (top / "renamed").exists()
