"""The library reports a lost write once. Neither a signal handler nor a finalizer may take that report."""

import os
import subprocess
import sys
import textwrap
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from harness import ROOT, Cluster, wait_for

# Between stall() and lose(), no write is confirmed. In lose(), the test takes the program's leases.
PRELUDE = """
import os, signal, sys, threading, time
import cairn, cairn.fs, pytest

def stall():
    print(flush=True)
    input()

def lose():
    os.kill(os.getpid(), signal.SIGSTOP)
"""


@pytest.fixture(scope="module")
def cluster(binaries: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    made = Cluster(tmp_path_factory.mktemp("losses") / "cluster", binaries)
    with made.running("--no-mount", "--open", "--master-flag=--session-lease-ms=1000",
                      "--master-flag=--write-timeout-ms=120000", "--master-flag=--server-silence-ms=120000"):
        yield made


@pytest.fixture
def run_with_loss(cluster: Cluster, tmp_path: Path) -> Callable[[str], str]:
    """Runs a program, whose `path` is in a new directory. Returns that directory."""
    def run(program: str) -> str:
        folder = f"/{tmp_path.name}"
        cluster.cairn("mkdir", folder)
        environment = os.environ | {"CAIRN_MASTER": cluster.masters(), "PYTHONPATH": str(ROOT / "python"),
                                    "CAIRN_LIBRARY": str(cluster.binaries.parent / "lib/libcairn.so.0")}
        text = f"{PRELUDE}\npath = '{folder}/file'\n{textwrap.dedent(program)}"
        with subprocess.Popen([sys.executable, "-c", text], env=environment, text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
            assert child.stdin and child.stdout and child.stdout.readline()
            with cluster.paused("cs1", "cs2", "cs3"):
                print(file=child.stdin, flush=True)
                wait_for("lose()", lambda: "State:\tT" in Path(f"/proc/{child.pid}/status").read_text())
            try:
                cluster.cairn("ls", "-la", folder)
            finally:
                cluster.thaw(child.pid)
        assert child.returncode == 0
        return folder

    return run


@pytest.mark.parametrize("interrupted, then", [("flush()", "flush"), ("fsync()", "close"),
                                               ("write(bytes(1000))", "fsync")])
def test_the_error_of_an_interrupted_call_is_raised_by_the_next(
        run_with_loss: Callable[[str], str], interrupted: str, then: str) -> None:
    run_with_loss(f"""
        cairn._interrupts._GRACE_S, cairn._native._FIRST_TRY_MS = 120, 120_000  # the call meets the loss
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        file = cairn.connect().open_raw(path, "wb", sync={interrupted.startswith("write")})
        stall()
        if {not interrupted.startswith("write")}:
            file.write(b"lost")
        with pytest.raises(KeyboardInterrupt):
            signal.alarm(1)
            threading.Timer(1.3, lose).start()
            file.{interrupted}
        with pytest.raises(OSError, match="lease was lost"):
            file.{then}()
        file.close()  # it is not told again
    """)


@pytest.mark.parametrize("options", ["'w'", "'wb', compression='gzip'"], ids=["text", "gzip"])
def test_a_transaction_fails_if_a_finalizer_met_the_loss(
        cluster: Cluster, run_with_loss: Callable[[str], str], options: str) -> None:
    folder = run_with_loss(f"""
        fs = cairn.fs.CairnFileSystem()
        with pytest.raises(OSError, match="nothing is committed"), fs.transaction:
            stream = fs.open(path, {options})
            stall()
            content = os.urandom(100_000).hex()  # more than the wrapper holds back
            stream.write(content if hasattr(stream, "encoding") else content.encode())
            lose()
            time.sleep(1)
            del stream
    """)
    assert cluster.cairn("ls", "-A", folder) == ""


def test_a_program_that_saw_the_loss_can_start_over_in_its_transaction(
        cluster: Cluster, run_with_loss: Callable[[str], str]) -> None:
    folder = run_with_loss("""
        fs = cairn.fs.CairnFileSystem()
        with fs.transaction, fs.open(path, "wb") as file:
            stall()
            file.write(b"first")
            lose()
            pytest.raises(OSError, file.flush)
            file.seek(0)
            file.write(b"second")
    """)
    assert cluster.cairn("cat", f"{folder}/file") == "second"
