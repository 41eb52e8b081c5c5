"""fs.transaction: the files written in it appear together or not at all."""

import contextlib
from typing import Any

from ._fs_files import CairnFile


class FileTransaction:
    """Has the interface of fsspec's Transaction, which commits its files one by one."""

    def __init__(self, fs: Any) -> None:
        self.fs = fs
        self.files: list[CairnFile] = []

    def start(self) -> None:
        if self.fs._intrans:
            raise ValueError("this file system is in a transaction already; they cannot be nested")
        self.files, self.fs._intrans = [], True

    def complete(self, commit: bool = True) -> None:
        files, self.files, self.fs._intrans = self.files, [], False
        try:
            if commit:
                with self.fs.connection.transaction() as transaction:
                    for file in files:
                        file.publish_in(transaction)
                files = []
        finally:
            for file in files:
                with contextlib.suppress(OSError):  # it would hide why the transaction failed
                    file.discard()

    def __enter__(self) -> "FileTransaction":
        self.start()
        return self

    def __exit__(self, error_type: object, *details: object) -> None:
        self.complete(commit=error_type is None)
