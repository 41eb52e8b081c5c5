"""Shared by the tests in this folder: this checkout's package, over the library of the build under test."""

import os
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "python"), str(ROOT / "tests/masters")]
import cairn  # noqa: E402
from group import main, run, wait_until  # noqa: E402

__all__ = ["ROOT", "cairn", "check", "main", "run", "use", "wait_until"]
check = unittest.TestCase()

if os.environ.get("CAIRN_SANITIZE"):
    print("skipped: Python cannot load a library that is built with a sanitizer")
    sys.exit(77)


def use(group):
    """Makes it the default cluster of this process and its children."""
    os.environ.update(CAIRN_MASTER=",".join(group.addresses("master").values()),
                      CAIRN_LIBRARY=str(group.binaries.parent / "lib/libcairn.so.0"),
                      PYTHONPATH=str(ROOT / "python"))
