"""scripts/release-tests puts this around the statements that differences.toml lists."""

import contextlib
import os
from collections.abc import Iterator


@contextlib.contextmanager
def at(place: str) -> Iterator[None]:
    """Logs a failure as GoogleTest does, and lets the test go on. The script judges it afterwards."""
    try:
        yield
    except BaseException as error:  # pytest's failures are no Exceptions
        with open(os.environ["CAIRN_TEST_LOG"], "a", errors="replace") as log:
            print(f"\n{place}: Failure\n{type(error).__name__}: {error}\n[ GOING ON ]", file=log)
