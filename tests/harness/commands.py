"""Finds and runs programs."""

import os
import subprocess
from pathlib import Path

from .checks import require

ROOT = Path(__file__).resolve().parents[2]
BUILT = ROOT / "build/release/bin"
Word = str | Path
Result = subprocess.CompletedProcess[str]
time_limit_s: float | None = 180  # of each command; benchmarks lift it


def find_binaries(given: Word = BUILT) -> Path:
    """Takes the directory of Cairn's programs, or one of them. CAIRN_BIN_DIR overrides it."""
    path = Path(os.environ.get("CAIRN_BIN_DIR") or given)
    return (path.parent if path.is_file() else path).resolve()


def attempt(*command: Word, patience: int = 1) -> Result:
    """`patience` multiplies the time limit, for a command that runs many others."""
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, errors="replace",
                          timeout=time_limit_s and patience * time_limit_s)


def run(*command: Word) -> str:
    result = attempt(*command)
    require(result.returncode == 0,
            f"{' '.join(map(str, command))}: exit code {result.returncode}\n{result.stdout}{result.stderr}")
    return result.stdout


def as_uid(user: int | str) -> list[str]:
    """The prefix of a command that runs as this user and group."""
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]


def fake_clock() -> list[str]:
    """The prefix of a command whose wall clock a further word sets, such as FAKETIME=+1d."""
    return ["env", f"LD_PRELOAD={next(Path('/usr/lib').glob('*/faketime/libfaketimeMT.so.1'))}",
            "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0", "NO_FAKE_STAT=1"]


def new_certificate(name: str, *options: Word) -> str:
    return run(*"openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256".split(),
               "-subj", f"/CN={name}", *options)
