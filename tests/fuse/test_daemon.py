"""What programs that detach owe to their callers, and the mount to mount(8), umount(8) and automount(8)."""

import os
import select
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import pytest
from harness import ROOT, Cluster, attempt, run, wait_until

SCRIPTS = ROOT / "scripts"


@pytest.fixture(scope="module")
def cluster(namespaces, binaries, tmp_path_factory):
    """On a machine with the helpers installed, and without a system log."""
    folder = tmp_path_factory.mktemp("daemon")
    for name in ("sbin", "dev"):
        (folder / name).mkdir()
    for helper in SCRIPTS.glob("*mount.fuse.cairn"):
        shutil.copy(helper, folder / "sbin")
    run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={folder}/sbin:/sbin", "/sbin")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("mount", "-t", "tmpfs", "tmpfs", folder / "dev")
    devices = [Path("/dev", name) for name in ("null", "urandom", "fuse", "autofs")]
    run("cp", "-a", *filter(Path.exists, devices), folder / "dev")
    run("mount", "--move", folder / "dev", "/dev")
    made = Cluster(folder / "cluster", binaries)
    made.cairn("up", "--open", "--chunkservers", "1", "--chunkserver-flag=--sync-interval-ms=0")
    yield made
    made.cairn("down")
    run("umount", "--lazy", "/dev", "/run", "/sbin")


@pytest.fixture
def place(cluster, tmp_path, monkeypatch):
    """A mount point. The helper logs to `log` beside it, which is in the working directory."""
    monkeypatch.setenv("CAIRN_MOUNT", str(cluster.binaries / "cairn-mount"))
    monkeypatch.setenv("CAIRN_MOUNT_LOG", str(tmp_path / "log"))
    monkeypatch.chdir(tmp_path)
    (path := tmp_path / "mount point").mkdir()
    yield path
    attempt("umount", "-icl", path)


def mount_line(cluster, place):
    return [cluster.binaries / "cairn-mount", cluster.address("master"), place]


def mount(cluster, place, options="defaults"):
    run("mount", "-t", "fuse.cairn", cluster.address("master"), place, "-o", options)
    return cluster.json("mount", "status", place)[0]["pid"]


def is_mounted(place):
    return str(place).replace(" ", r"\040") + " fuse.cairn " in Path("/proc/self/mounts").read_text()


def collect(command, channel=os.pipe):
    """Returns its output, which must have ended with it. It also gets that as a further descriptor."""
    reader, writer = channel()
    subprocess.run(command, stdout=writer, stderr=writer, pass_fds=[writer], check=True)
    os.close(writer)
    ended = select.poll()
    ended.register(reader, select.POLLHUP)
    with open(reader) as output:
        assert ended.poll(0), "the daemon keeps its caller's descriptor"
        return output.read()


@pytest.mark.parametrize("channel", [os.pipe, lambda: [end.detach() for end in socket.socketpair()]],
                         ids=["pipe", "socket"])
@pytest.mark.parametrize("program", ["mount", "auto_unmount", "master", "chunkserver"])
def test_a_daemon_lets_go_of_its_caller(cluster, place, program, channel):
    server = [cluster.binaries / f"cairn-{program}", "--background", "--listen=127.0.0.1:0", "--data", place]
    command = {"mount": mount_line(cluster, place),
               "auto_unmount": [*mount_line(cluster, place), "-o", "auto_unmount"],
               "master": server,
               "chunkserver": [*server, "--master", "127.0.0.1:1"]}[program]
    assert "use --log-file" in collect([*command, "--pid-file", "pid"], channel)
    pid = int(Path("pid").read_text())
    assert os.getsid(pid) == pid
    os.kill(pid, signal.SIGTERM)
    assert wait_until(lambda: not os.path.exists("pid"))


def test_a_local_cluster_lets_go_of_its_caller(cluster, place):
    cairn = [cluster.binaries / "cairn", "--dir", "other"]
    collect([*cairn, "up", "--chunkservers", "1", "--s3", "--mount", place])
    collect([*cairn, "mount", "restart", place])
    run(*cairn, "down")


def test_the_log_continues_in_the_system_log_also_after_a_restart(cluster, place):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as system_log:
        system_log.bind("/dev/log")
        system_log.settimeout(60)
        assert "continues in the system log" in collect(mount_line(cluster, place))
        os.unlink("/dev/log")
        cluster.cairn("mount", "restart", place)
        while b"restarted as" not in system_log.recv(4096):
            pass
        for _ in range(12):  # more lines than its queue holds, and nobody reads them
            cluster.cairn("mount", "restart", place)


@pytest.mark.parametrize("streams", ["2>log", "--log-file log <&- >&- 2>&-",
                                     "--log-file /proc/self/fd/7 7>log"])
def test_a_log_in_a_file_continues(cluster, place, streams):
    run("sh", "-c", f'"$@" {streams}', "sh", *mount_line(cluster, place))
    cluster.cairn("mount", "restart", place)
    cluster.cairn("umount", place)
    assert "unmounted" in Path("log").read_text()


def test_a_containers_log_continues(cluster, place):
    result = attempt("unshare", "--pid", "--fork", "--mount-proc", "sh", "-c", '"$@"; "$0" umount "$3"; :',
                     cluster.binaries / "cairn", *mount_line(cluster, place))
    assert "info: unmounted" in result.stderr


def test_the_helper_mounts_with_a_read_only_log_directory(cluster, place, monkeypatch):
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "ro", "tmpfs", "logs")
    monkeypatch.setenv("CAIRN_MOUNT_LOG", "logs/log")
    assert "cannot write logs/log" in collect(["mount", "-t", "fuse.cairn", cluster.address("master"), place])
    assert is_mounted(place)
    run("umount", "logs")


def test_the_mount_is_made_from_the_callers_process_group(cluster, place):
    """What autofs needs, for kernels without it."""
    run("sh", "-c", 'exec strace -DDD -f -o calls -e trace=setsid,setpgid,mount "$@" >log 2>&1', "sh",
        *mount_line(cluster, place))
    before, mounted, _ = Path("calls").read_text().partition(" mount(")
    assert mounted and " set" not in before


def test_umount_waits_for_the_last_sync(cluster, place):
    mount(cluster, place, "write_timeout_ms=60000")
    (place / "last").write_text("unsynced")
    with cluster.paused("cs1"):
        umount = subprocess.Popen(["umount", place])
        assert wait_until(lambda: not is_mounted(place))
        pytest.raises(subprocess.TimeoutExpired, umount.wait, 0.5)
    assert umount.wait() == 0 and "unmounted" in Path("log").read_text()
    assert str(place.parent) not in Path("/run/mount/utab").read_text()


def test_umount_ends_without_servers(cluster, place):
    mount(cluster, place, "hard,write_timeout_ms=1000")
    (place / "cut off").write_text("unsynced")
    with cluster.paused("cs1"):
        assert collect(["umount", place]) == ""


def test_umount_treats_busy_bound_and_dead_mounts_as_without_a_helper(cluster, place):
    pid = mount(cluster, place)
    busy = subprocess.run(["umount", place], cwd=place, capture_output=True, text=True)
    assert busy.returncode == 32 and busy.stderr.count("\n") == 1
    run("mount", "--mkdir", "--bind", place, "bound")
    assert collect(["umount", "bound"]) == "" and is_mounted(place)
    os.kill(pid, signal.SIGKILL)
    assert collect(["umount", place]) == "" and not is_mounted(place)


@pytest.mark.parametrize("flags", ["-c", "-cl"])
def test_umount_does_not_look_at_a_mount_that_hangs(cluster, place, flags):
    inside = place / "unknown"
    with cluster.paused(mount(cluster, place)):
        run("env", f"PWD={inside}", f"PATH={inside}", shutil.which("umount"), flags, place)
    assert not is_mounted(place)


@pytest.mark.skipif(not os.path.exists("/dev/autofs") or not shutil.which("automount"),
                    reason="this needs autofs; scripts/test-on-kernel has it")
@pytest.mark.parametrize("kind", ["direct", "indirect"])
def test_automount_mounts_and_expires(cluster, place, tmp_path, kind):
    path = tmp_path / "auto" / kind
    top, key = ("/-", path) if kind == "direct" else (path.parent, "*")
    cluster.cairn("mkdir", f"/{kind}")
    directory = kind if kind == "direct" else "&"
    Path("map").write_text(f"{key} -fstype=fuse.cairn,allow_other :{cluster.address('master')}/{directory}\n")
    Path("master").write_text(f"{top} file:{tmp_path}/map --timeout=2\n")
    automount = subprocess.Popen(["automount", "--foreground", "--dont-check-daemon", tmp_path / "master"],
                                 start_new_session=True)
    try:
        assert wait_until(lambda: f"{tmp_path}/map " in Path("/proc/self/mounts").read_text())
        for number in (1, 2):
            run("timeout", "-s", "KILL", "60", "sh", "-c", f"echo x >> {path}/file")
            assert wait_until(lambda: Path("log").read_text().count("info: unmounted") == number)
            assert not is_mounted(path) and cluster.cairn("cat", f"/{kind}/file") == "x\n" * number
    finally:
        automount.terminate()
        automount.wait(60)
