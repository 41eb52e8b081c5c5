"""Small programs for test_lost_writes.py, which check every call as Python does.

    python_writers.py NAME SOURCE TARGET

Each takes about half a second, and then waits for the end of its input before it finishes the file.
"""

import mmap
import os
import sys
import time
from collections.abc import Iterator

PIECES = 16


def paced(content: bytes) -> Iterator[tuple[int, bytes]]:
    size = -(-len(content) // PIECES)
    for offset in range(0, len(content), size):
        yield offset, content[offset:offset + size]
        time.sleep(0.03)


def with_children(content: bytes, target: str, sync: bool) -> None:
    """Each child closes the descriptor that it has inherited."""
    import subprocess  # slow, and the others do without
    with open(target, "wb", buffering=0) as file:
        for _, piece in paced(content):
            subprocess.run(["true"], check=True)
            while piece:
                piece = piece[file.write(piece):]
        sys.stdin.read()
        subprocess.run(["true"], check=True)
        if sync:
            os.fsync(file)
            os._exit(0)  # so that fsync alone must tell


def appending(content: bytes, target: str) -> None:
    with open(target, "ab") as file:
        for _, piece in paced(content):
            file.write(piece)
            file.flush()
        sys.stdin.read()


def mapping(content: bytes, target: str) -> None:
    """The descriptor stays open, so msync alone must tell."""
    descriptor = os.open(target, os.O_RDWR | os.O_CREAT)
    os.ftruncate(descriptor, len(content))
    mapped = mmap.mmap(descriptor, len(content))
    for number, (offset, piece) in enumerate(paced(content)):
        mapped[offset:offset + len(piece)] = piece
        if number % 3 == 0:
            mapped.flush()
    sys.stdin.read()
    mapped.flush()
    os._exit(0)


def main(name: str, source: str, target: str) -> None:
    with open(source, "rb") as file:
        content = file.read()
    if name.startswith("children"):
        with_children(content, target, sync=name == "children-fsync")
    else:
        {"appending": appending, "mapping": mapping}[name](content, target)


if __name__ == "__main__":
    main(*sys.argv[1:])
