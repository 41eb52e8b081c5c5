"""Shared by the tests in this folder: this checkout's package, over the library of the build under test."""

import os
import sys
import unittest

from harness import find_binaries, skip

check = unittest.TestCase()

if os.environ.get("CAIRN_SANITIZE"):
    skip("Python cannot load a library that is built with a sanitizer")


def use(group):
    """Makes it the default cluster of this process and its children."""
    library = find_binaries(*sys.argv[1:2]).parent / "lib/libcairn.so.0"
    os.environ.update(CAIRN_MASTER=group.masters(), CAIRN_LIBRARY=str(library))
