"""What an unset shell variable does to a command line."""

import os
import re
import shlex
import subprocess
import tempfile

import pytest


@pytest.fixture
def call(namespaces, binaries, tmp_path):
    """Runs a command line whose default cluster, configuration and identity are the test's own."""
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
    environment.update({name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")})

    def run(line, cwd=tmp_path, check=False):
        program, *words = shlex.split(line)
        done = subprocess.run([binaries / program, *words], cwd=cwd, env=environment, input="", text=True,
                              capture_output=True, timeout=120, check=False)
        assert done.returncode == 0 or not check, (line, done.stderr)
        return done

    hidden = [path for path in ("/var/lib", "/etc/cairn") if os.path.isdir(path)]
    for path in hidden:  # in this test's mount namespace
        subprocess.check_call(["mount", "--bind", tempfile.mkdtemp(dir=tmp_path), path])
    yield run
    subprocess.check_call(["umount", "--lazy", *hidden])


def value_flags(call, command):
    page = call(f"{command} --help", check=True).stdout
    for flag in re.findall(r"(?m)^  (?:-\w,)*(--[\w-]+)\S* (?![A-Z][a-z])[A-Z]", page):
        yield command, flag
    listed = page.partition("Subcommands:\n")[2].split("\n\n")[0]
    for word in re.findall(r"(?m)^  (\w[\w-]*)", listed):
        yield from value_flags(call, f"{command} {word}")


@pytest.mark.parametrize("part", ["", "-master", "-chunkserver", "-mount", "-s3", "-csi"])
def test_no_flag_takes_the_word_after_its_empty_value(call, part):
    flags = list(value_flags(call, "cairn" + part))
    assert len(flags) > (5 if part else 150)
    for command, flag in flags:
        # The second unknown flag keeps the command from running if the first is swallowed.
        done = call(f"{command} {flag}= --first-unknown --second-unknown")
        assert done.returncode == 2, (command, flag)
        assert re.search("(no option|unknown flag) '--first-unknown'", done.stderr), (command, flag)


def test_an_empty_value_is_not_zero_or_the_root_directory(call):
    master = [f"cairn-master --check-config {flag}" for flag in ("--mount-wait-s=", "--config=", "--data ''")]
    for line in *master, "cairn lock break /f --session=", "cairn events --newest=":
        assert "needs a value" in call(line).stderr, line


def test_help_groups_every_command_by_task(call):
    other = call("cairn --help").stdout.partition("\nOther:\n")[2]
    assert re.findall(r"(?m)^  (\w+)", other) == ["version", "help"]


SETUP = """
    volume create v; policy set /v trash=1d; mkdir /v/d /v/empty; touch /v/d/f /v/d/g /v/gone; rm /v/gone
    snapshot create /v s; feed enable /v
"""
HARMLESS = """
    rsync --exclude= --dry-run --delete cairn:/v/empty/ cairn:/v/d; find /v -name '' -delete
    find /v -name --name= -delete; --master '' --dir /var/lib/cairn/local trash purge --older-than 1h
"""
REFUSED = """
    rm -r ''; rmdir ''; mv /v/d/f ''; mv '' /v/d/f; mv -t '' /v/d/f /v/d/g; ln -sf x ''; chmod -R 0 ''
    chmod '' /v/d/f; chown -R 7 ''; xattr remove /v/d/f ''; find '' -delete; find /v/d --name '' -delete
    find /v/d --type '' -delete; find /v/d -user '' -delete; find /v/d -group '' -delete
    find /v/d -mtime '' -delete; find /v/d -size '' -delete; find /v/d -perm - -delete
    find /v/d -newer '' -delete; find /v/d --max-depth '' -delete; cp --dry-run -r '' cairn:/v/d
    cp --dry-run cairn:/v/d/f ''; cp --dry-run -t '' cairn:/v/d/f cairn:/v/d/g; cp cairn:/v/d/f cairn:
    rsync -n --delete '' cairn:/v/d; rsync -n --delete cairn:/v/empty/ ''
    rsync --delete cairn:/v/empty/ cairn:; rsync --delete --files-from '' cairn:/v/empty/ cairn:/v/d
    rsync --delete --max-delete '' cairn:/v/empty/ cairn:/v/d
    rsync --delete --exclude-from '' cairn:/v/empty/ cairn:/v/d; clone /v/d ''; clone '' /v/copy
    swap /v/d/f ''; transaction ''; snapshot remove /v ''; snapshot remove '' s; snapshot restore /v '' --yes
    snapshot restore '' s --yes; snapshot schedule /v --every 1h --keep ''; snapshot schedule /v --remove ''
    snapshot send /v s -o ''; mirror run /v --to ''; mirror demote ''; volume remove ''
    volume set v --quota ''; quota remove ''; feed disable ''; feed enable /v --max-age ''
    feed enable /v --max-size ''; policy set '' trash=off; policy set /v --trash=
    record trim /v/d/f --keep ''; record trim /v/d/f --older-than ''; record trim /v/d/f --before ''
    server remove ''; disk forget ''; identity revoke ''; token revoke ''; s3 key revoke ''; session evict ''
    loss accept '' --reason r --yes; loss dismiss ''; umount ''; undelete ''; trash purge ''
    trash purge --older-than ''; trash purge --all --yes --below ''
"""
REFUSED_SELECTORS = """
    trash purge --all --yes --older-than ''; trash purge --all --yes --master ''
    --dir '' trash purge --all --yes; quarantine approve --server ''; loss accept --all --reason r --dir ''
    master restore backup --data ''; master restore backup --dir ''; --master= rm -r /v/d; rm -r /v/d --dir=
    undelete /v/gone --to=; down --only=; down --purge --yes --only ''; down --purge --yes --dir ''
    --dir '' down --purge --yes
"""


def test_empty_values_destroy_nothing(call, tmp_path):
    def lines(text):
        return [f"cairn {line}" for line in re.split(r"[;\n]", text.strip())]

    def state():
        return [call(line, check=True).stdout for line in lines("find /v -ls; trash ls; ls /v/.snapshots")]

    call("cairn up --mount mnt", check=True)
    try:
        for line in lines(SETUP):
            call(line, check=True)
        before = state()
        for line in lines(REFUSED):  # on the mount, where an empty path might pass for the current directory
            assert call(line, cwd=tmp_path / "mnt/v").returncode in (1, 2), line
        assert state() == before
        for line in lines(REFUSED_SELECTORS):
            done = call(line)
            assert done.returncode == 2 and "needs a value" in done.stderr, line
        for line in lines(HARMLESS):
            call(line, check=True)
        assert "--master is empty" in call("cairn --master '' ls /v", check=True).stderr
        assert state() == before
    finally:
        call("cairn down")
