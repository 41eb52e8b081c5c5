"""How a benchmark begins."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path

from . import commands
from .cluster import Cluster
from .commands import BUILT, ROOT, find_binaries
from .isolation import ISOLATED, enter_namespaces, scratch_directory


def begin(binaries: Path | None = BUILT, *targets: str, isolate: bool = True) -> Path:
    """Returns the directory of the programs. Given None, it first builds them and the further targets."""
    if isolate and os.geteuid() != 0:
        print("this benchmark must run as root, because it makes namespaces", file=sys.stderr)
        sys.exit(2)
    if not binaries and not ISOLATED:
        subprocess.check_call([ROOT / "scripts/install-packages", "test"], stdout=sys.stderr)
        subprocess.check_call([ROOT / "scripts/build", "release", "cairn", "cairn-master",
                               "cairn-chunkserver", "cairn-mount", *targets], stdout=sys.stderr)
    if isolate:
        enter_namespaces()
    commands.time_limit_s = None
    return (binaries or BUILT).resolve()


@contextmanager
def clean_workplace() -> Iterator[Cluster]:
    """Enters a scratch directory, and empties the environment. The cluster in ./cluster is not started."""
    binaries = begin(find_binaries())
    with scratch_directory() as folder, chdir(folder):
        path = f"{binaries}:{os.environ['PATH']}"
        os.environ.clear()
        os.environ.update(PATH=path, HOME=str(folder), AWS_EC2_METADATA_DISABLED="true")
        yield Cluster(folder / "cluster", binaries)
