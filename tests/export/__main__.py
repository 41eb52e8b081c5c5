#!/usr/bin/env python3
"""Usage: tests/with-harness python3 tests/export BIN_DIR [-k PATTERN]. Runs in namespaces of its own."""

import os
import sys
import unittest

from harness import enter_namespaces, find_binaries
from machine import private_machine

HERE = os.path.dirname(os.path.abspath(__file__))

if len(sys.argv) < 2:
    sys.exit(__doc__)
enter_namespaces()
with private_machine(find_binaries(sys.argv[1])):
    unittest.main(None, argv=["export", "discover", HERE, "*_test.py", "-v", *sys.argv[2:]])
