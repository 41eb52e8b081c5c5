"""Usage: python3 tests/export BIN_DIR [-k PATTERN]. Runs in network, mount and PID namespaces of its own."""

import os
import sys
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    sys.dont_write_bytecode = True
    sys.path.append(str(HERE.parent / "compat"))
    from cluster import enter_namespaces
    from machine import private_machine

    enter_namespaces()
    with private_machine(Path(os.environ.get("CAIRN_BIN_DIR", sys.argv[1])).resolve()):
        unittest.main(None, argv=["export", "discover", str(HERE), "*_test.py", "-v", *sys.argv[2:]])


main()
