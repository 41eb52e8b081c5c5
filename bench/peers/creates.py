"""Creates small files from several processes, each in directories of its own."""

import concurrent.futures
import os
from pathlib import Path

FILES_PER_DIRECTORY = 1000


def fill_directories(root: Path, files: int, size: int) -> None:
    content = os.urandom(size)
    for first in range(0, files, FILES_PER_DIRECTORY):
        directory = f"{root}/d{first // FILES_PER_DIRECTORY}"
        os.makedirs(directory)
        for number in range(first, min(files, first + FILES_PER_DIRECTORY)):
            descriptor = os.open(f"{directory}/f{number}", os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644)
            if content and os.write(descriptor, content) != size:
                raise OSError(f"short write to {directory}/f{number}")
            os.close(descriptor)


def create_files(root: Path, files: int, size: int, processes: int) -> None:
    """Exactly `files` files of `size` bytes below `root`, which must not exist."""
    root.mkdir()
    with concurrent.futures.ProcessPoolExecutor(processes) as pool:
        jobs = [pool.submit(fill_directories, root / f"p{n}", (files + n) // processes, size)
                for n in range(processes)]
        for job in jobs:
            job.result()
