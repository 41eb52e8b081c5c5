"""The programs of test_lost_writes.py, and what each must leave behind if it exits with 0."""

import contextlib
import random
import shutil
import sqlite3
import sys
import tarfile
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from harness import MIB

ROWS = 12
FIO_PATTERN = bytes(range(1, 17))


class Sources:
    """Random files in a local folder, with a copy of `medium` in the cluster."""

    def __init__(self, folder: Path, shared: Path) -> None:
        chance = random.Random(1)
        sizes = {"large": 6 * MIB, "medium": 2 * MIB + 12_345, "small": 200_003, "aligned": MIB // 2}
        sizes |= {f"tree/{number}": chance.randrange(1, 300_000) for number in range(6)}
        self.folder = folder
        self.content = {name: chance.randbytes(size) for name, size in sizes.items()}
        (folder / "tree").mkdir(parents=True)
        for name, content in self.content.items():
            (folder / name).write_bytes(content)
        with tarfile.open(folder / "tree.tar", "w") as archive:
            archive.add(folder / "tree", ".")
        shutil.copyfile(folder / "medium", shared / "medium")


# Takes what a program wrote, as another client sees it. Says what is wrong, or returns "".
Check = Callable[[Sources, Path], str]


def difference(path: Path, wanted: bytes) -> str:
    found = path.read_bytes()
    if found == wanted:
        return ""
    first = next((at for at, (one, other) in enumerate(zip(found, wanted)) if one != other), None)
    return f"{path.name} has {len(found)} of {len(wanted)} bytes, and the first wrong one is at {first}"


def copy_of(name: str) -> Check:
    return lambda sources, path: difference(path, sources.content[name])


def holds(wanted: bytes) -> Check:
    return lambda _, path: difference(path, wanted)


def copy_of_tree(sources: Sources, path: Path) -> str:
    return "".join(difference(path / name.removeprefix("tree/"), content)
                   for name, content in sources.content.items() if name.startswith("tree/"))


def all_rows(sources: Sources, path: Path) -> str:
    """Opens a local copy, with any journal, so that the check itself writes nothing to the cluster."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(path, folder, dirs_exist_ok=True)
        with contextlib.closing(sqlite3.connect(f"{folder}/db")) as database:
            try:
                verdict = database.execute("pragma integrity_check").fetchone()[0]
                rows = database.execute("select * from t").fetchall()
            except sqlite3.Error as error:
                return str(error)
    wanted = [(row, sources.content["small"][row:row + 20_000]) for row in range(ROWS)]
    if rows == wanted and verdict == "ok":
        return ""
    return f"{sum(row in rows for row in wanted)} of {ROWS} rows are right; integrity check: {verdict}"


@dataclass(frozen=True)
class Program:
    """`script` runs in the folder of the sources, and writes "$OUT". "$MOUNT" has the cluster's source."""

    script: str
    check: Check
    checks_its_calls: bool = True


def python_writer(name: str) -> Program:
    script = Path(__file__).with_name("python_writers.py")
    return Program(f'exec "{sys.executable}" -IS "{script}" {name} small "$OUT"', copy_of("small"))


def sqlite(journal: str) -> Program:
    inserts = "".join(f""" "insert into t values({row}, substr(readfile('small'), {row + 1}, 20000))" """
                      "'.system sleep 0.03'" for row in range(ROWS))
    return Program(f'mkdir "$OUT"; exec sqlite3 -bail "$OUT/db" "pragma journal_mode={journal}" '
                   f'"create table t(number, content)" {inserts}', all_rows)


def fio(options: str) -> Program:
    return Program(f'exec fio --name=job --filename="$OUT" --thread --ioengine=libaio --iodepth=8 --rw=write '
                   f"--size=4m --fallocate=none --clocksource=clock_gettime --disk_util=0 "
                   f"--buffer_pattern=0x{FIO_PATTERN.hex()} {options}", holds(FIO_PATTERN * (MIB // 4)))


LINES = 'for n in 1 2 3 4 5 6 7 8 9; do echo $n {}; sleep 0.05 >/dev/null; done'
NINE_LINES = holds(b"1\n2\n3\n4\n5\n6\n7\n8\n9\n")
PROGRAMS = {
    # The kernel splits a large block, and turns the error of a later piece into a short count.
    "dd-large": Program('exec dd if=large of="$OUT" bs=6M', copy_of("large")),
    "dd-large-fsync": Program('exec dd if=large of="$OUT" bs=6M conv=fsync', copy_of("large")),
    "dd-small": Program('exec dd if=small of="$OUT" bs=4k', copy_of("small")),
    "dd-small-fsync": Program('exec dd if=small of="$OUT" bs=4k conv=fsync', copy_of("small")),
    "dd-direct-large": Program('exec dd if=large of="$OUT" bs=6M oflag=direct', copy_of("large")),
    "dd-direct-small": Program('exec dd if=aligned of="$OUT" bs=16k oflag=direct', copy_of("aligned")),
    "cp": Program('exec cp medium "$OUT"', copy_of("medium")),
    "cp-within": Program('exec cp "$MOUNT/medium" "$OUT"', copy_of("medium")),
    "cat": Program('cat medium > "$OUT"', copy_of("medium")),
    "cat-within": Program('cat "$MOUNT/medium" > "$OUT"', copy_of("medium")),
    "cat-appending": Program('head -c 99999 medium > "$OUT"; tail -c +100000 medium | cat >> "$OUT"',
                             copy_of("medium")),
    "shared-output": Program('{ head -c 99999 medium; sleep 0.1; tail -c +100000 medium; } > "$OUT"',
                             copy_of("medium")),
    # The shell closes the file around each sleep and ignores the result, so dd's fsync must tell.
    "echo-fsync": Program(f'{{ {LINES.format("")}; cat >/dev/null; dd conv=fsync; }} > "$OUT"', NINE_LINES),
    # A shell never checks the close of a redirection. Like NFS, Cairn has no other call in which to tell it.
    "echo": Program(LINES.format('>> "$OUT"'), NINE_LINES, checks_its_calls=False),
    "tar": Program('mkdir "$OUT"; exec tar -xf tree.tar -C "$OUT"', copy_of_tree),
    "rsync": Program('exec rsync -a tree/ "$OUT"', copy_of_tree),
    "rsync-inplace": Program('exec rsync --inplace medium "$OUT"', copy_of("medium")),
    "shutil": Program(f'exec "{sys.executable}" -IS -c "import shutil, sys; shutil.copyfile(*sys.argv[1:])" '
                      'large "$OUT"', copy_of("large")),
    **{name: python_writer(name) for name in ("children-close", "children-fsync", "appending", "mapping")},
    "sqlite-journal": sqlite("delete"),
    "sqlite-wal": sqlite("wal"),
    # fio ignores the result of close, so its buffered run ends with fsync.
    "aio-direct": fio("--bs=128k --direct=1"),
    "aio-buffered": fio("--bs=2m --end_fsync=1"),
}
