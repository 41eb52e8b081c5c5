"""Changes files through one mount, and compares what another mount shows with a local copy."""

import multiprocessing
import os
import random
import time
from collections.abc import Callable
from multiprocessing.pool import ThreadPool
from pathlib import Path

from .checks import require, wait_for, wait_until

FILES = 12
MAX_WRITE_BYTES = 150_000


def change(directory: Path, name: str, seed: float) -> None:
    """One operation on a file. The same seed does the same to equal directories."""
    dice = random.Random(seed)
    path = directory / name
    data = dice.randbytes(dice.randrange(1, MAX_WRITE_BYTES))
    kind = dice.choice(["replace", "overwrite", "append", "cut", "remove"]) if path.exists() else "replace"
    if kind == "replace":
        (directory / "next").write_bytes(data)
        os.rename(directory / "next", path)
    elif kind == "cut":
        os.truncate(path, len(data))
    elif kind == "remove":
        path.unlink()
    else:
        with open(path, "r+b", buffering=0) as file:
            file.seek(path.stat().st_size if kind == "append" else dice.randrange(2 * MAX_WRITE_BYTES))
            file.write(data)
            if dice.random() < 0.5:
                os.fsync(file)


def contents(path: Path) -> bytes | None:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return None


class Load:
    """Runs in a process of its own: one with open files on a mount could not start the stopped master."""

    def __init__(self, name: str, writer: Path, reader: Path, model: Path, pause_s: float = 0.02) -> None:
        self.name, self._pause_s = name, pause_s
        self._writer, self._reader, self._model = writer / name, reader / name, model / name
        self._writer.mkdir()
        self._model.mkdir(parents=True)
        self._stop = multiprocessing.Event()
        self._figures = multiprocessing.Array("q", 2)  # rounds, longest round in ms
        self._process = multiprocessing.Process(target=self._work, name=name, daemon=True)
        self._process.start()

    def _work(self) -> None:
        dice = random.Random(self.name)
        # The journal stays open, under its write lease, through all restarts.
        with open(self._writer / "journal", "wb", 0) as journal, open(self._model / "journal", "wb") as copy:
            while not self._stop.wait(self._pause_s):
                start = time.monotonic()
                name, seed, record = str(dice.randrange(FILES)), dice.random(), dice.randbytes(1000)
                change(self._writer, name, seed)
                change(self._model, name, seed)
                self._compare(self._reader / name)
                journal.write(record)
                copy.write(record)
                os.fsync(journal)
                self._figures[0] += 1
                self._figures[1] = max(self._figures[1], int((time.monotonic() - start) * 1000))

    def _compare(self, path: Path) -> None:
        require(contents(path) == contents(self._model / path.name), f"{path} is not what was written")

    def require_progress(self) -> None:
        goal = self._figures[0] + 15
        advanced = wait_until(lambda: self._figures[0] >= goal or not self._process.is_alive())
        require(self._process.is_alive(), f"the load {self.name} failed; its error is above")
        require(advanced, f"the load {self.name} stands still")

    def finish(self) -> str:
        self._stop.set()
        self._process.join(90)
        require(self._process.exitcode == 0, f"the load {self.name} failed or hangs")
        return f"{self.name}: {self._figures[0]} verified changes, longest {self._figures[1]} ms"

    def verify(self, mount: Path) -> None:
        for name in {*os.listdir(self._model), *os.listdir(mount / self.name)}:
            self._compare(mount / self.name / name)


class ThreadLoad:
    """Rewrites a few files without a pause, with `content` of the turn's number, and reads each back."""

    def __init__(self, name: str, content: Callable[[int], bytes], files: int) -> None:
        self._name, self._content, self._files = name, content, files
        self._turns, self._stop = 0, False

    def start(self, writer: Path, reader: Path) -> None:
        self._result = ThreadPool(1).apply_async(self._work, (writer, reader))

    def _work(self, writer: Path, reader: Path) -> None:
        with open(writer / self._name, "wb", buffering=0) as journal:
            while not self._stop:
                name, content = f"{self._name}.{self._turns % self._files}", self._content(self._turns)
                (writer / name).write_bytes(content)
                require((reader / name).read_bytes() == content, f"turn {self._turns} reads other bytes")
                journal.write(b".")
                os.fsync(journal)
                self._turns += 1
        require((reader / self._name).read_bytes() == b"." * self._turns, "the journal lost a write")

    def require_progress(self) -> None:
        goal = self._turns + 10
        wait_for(f"turn {goal} of the load", lambda: self._result.ready() or self._turns >= goal)
        if self._result.ready():
            self._result.get()

    def finish(self) -> None:
        self._stop = True
        self._result.get()
