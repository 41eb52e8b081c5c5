"""Names that nobody changes stay valid beside other clients' work, and daemons start in good order."""

import itertools
import os
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import run

SECONDS = 600 if os.environ.get("CAIRN_LONG_TESTS") else 12
PROGRAMS = {
    "git": "date +%N >file; git status -s; git add file; git -c user.name=a -c user.email=a@b commit -qm x",
    "make": "date +%N >source; make -s; cmp source product",
    "itself": """./shell -c 'sleep 0.1; ls shell; exec "$(readlink /proc/$$/exe)" -c "/bin/pwd -P"'""",
}


def test_programs_run_while_other_mounts_change_other_directories(start):
    cluster = start()
    here, *others = (cluster.mount(name) for name in ("here", "second", "third"))
    for name in (*PROGRAMS, "second", "third"):
        (here / name).mkdir()
    run("git", "init", "-q", here / "git")
    run("git", "-C", here / "git", "config", "gc.autoDetach", "false")
    (here / "make/Makefile").write_text("stamp: source\n\tcp $(CURDIR)/source product\n\ttouch stamp\n")
    shutil.copy("/bin/sh", here / "itself/shell")
    over = threading.Event()

    def change(other):
        for count in itertools.count():
            if over.wait(0.01):
                return count
            folder = f"{other.name}/{count}"
            (other / folder).mkdir()
            assert not (here / folder / "done").exists()
            (other / folder / "part").write_text("result")
            (other / folder / "part").rename(other / folder / "done")
            assert (here / folder / "done").read_text() == "result"
            shutil.rmtree(other / folder)
            assert not (here / folder).exists()

    def work(name):
        for count in itertools.count():
            if over.is_set():
                return count
            result = subprocess.run(["sh", "-ec", PROGRAMS[name]], cwd=here / name, capture_output=True)
            assert (result.returncode, result.stderr) == (0, b""), name

    with ThreadPoolExecutor(5) as pool:
        jobs = [pool.submit(change, other) for other in others] + [pool.submit(work, n) for n in PROGRAMS]
        time.sleep(SECONDS)
        over.set()
    counts = [job.result() for job in jobs]
    print("rounds of both other mounts, and of", *PROGRAMS, counts)
    assert min(counts) > 0


def test_a_running_program_keeps_its_path(start):
    cluster = start()
    here, there = cluster.mount("here", "-o", "names=cached"), cluster.mount("there")
    (here / "elsewhere").mkdir()
    program = Path(shutil.copy("/bin/cat", here))
    with subprocess.Popen([program], stdin=subprocess.PIPE) as running:
        assert not (here / "elsewhere/new").exists()
        (there / "elsewhere/new").touch()
        assert program.exists()
        assert os.readlink(f"/proc/{running.pid}/exe") == str(program)


def test_the_first_open_waits_for_the_whole_start(start, binaries, tmp_path):
    cluster, point = start(), tmp_path / "point"
    point.mkdir()
    # The main thread reaps its probe of the new mount late, so requests are served long before it goes on.
    slowly = ["strace", "-qqo/dev/null", "-ewait4", "-einject=wait4:delay_enter=300000"]
    command = binaries / "cairn-mount", "-f", cluster.address("master"), point
    with subprocess.Popen([*slowly, *command]) as mount:
        try:
            while not point.is_mount():
                assert mount.poll() is None
                time.sleep(0.002)
            (point / "first").touch()
            assert f"@cairn-mount-0:{os.minor(point.stat().st_dev)}" in Path("/proc/net/unix").read_text()
        finally:
            run("umount", "-l", point)


def test_a_mount_with_its_log_below_it_refuses_to_restart(start, binaries, tmp_path):
    cluster, point = start(), tmp_path / "point"
    point.mkdir()
    run(binaries / "cairn-mount", cluster.address("master"), point, "--log-file", point / "mount.log")
    cluster.require_refusal("below the mount point", "mount", "restart", str(point))
    assert os.listdir(point) == []


def test_a_master_in_the_background_keeps_its_relative_paths(namespaces, binaries, tmp_path):
    run("env", "-C", tmp_path, binaries / "cairn-master", "--data=relative-data", "--listen=127.0.0.1:0",
        "--background", "--address-file=address", "--pid-file=pid", "--log-file=log")
    cairn = binaries / "cairn", "--master", (tmp_path / "address").read_text().strip()
    try:
        run(*cairn, "--admin-token-file", tmp_path / "relative-data/admin-token", "master", "backup",
            tmp_path / "backup")
    finally:
        run("kill", (tmp_path / "pid").read_text().strip())
