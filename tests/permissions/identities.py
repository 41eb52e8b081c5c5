"""Runs a function in a child process with given ids, capabilities and user namespace."""

import os
import pickle
import signal
import struct
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.libc import LIBC, checked

CAPABILITIES = {"chown": 0, "dac_override": 1, "dac_read_search": 2, "fowner": 3, "fsetid": 4,
                "sys_admin": 21, "mknod": 27, "setfcap": 31}
ALL = tuple(CAPABILITIES)
# A container maps ALICE to its root and BOB to himself, as users and as groups.
ALICE, BOB, CAROL = 4000, 4001, 4002
CONTAINER_MAP = f"0 {ALICE} 1\n{BOB} {BOB} 1\n"

CLONE_NEWNS, CLONE_NEWUSER = 0x20000, 0x10000000
PR_SET_KEEPCAPS = 8
CAPABILITY_VERSION = 0x20080522


@dataclass(frozen=True)
class Identity:
    uid: int  # also the group
    capabilities: tuple[str, ...] = ()
    groups: tuple[int, ...] = ()
    container: bool = False
    fsuid_only: bool = False  # as file servers do; the real user, which access(2) checks, stays root

    def run(self, body: Callable[[], Any], prepare: Callable[[], None] = lambda: None) -> Any:
        """Returns the result of `body`. `prepare` runs first, as root of a new mount namespace."""
        reader, writer = os.pipe()
        child = os.fork()
        if child == 0:
            try:
                self._enter_namespaces()
                prepare()
                self._drop_privileges()
                with open(writer, "wb") as pipe:
                    pickle.dump(body(), pipe)
            except BaseException:
                traceback.print_exc()
            os._exit(0)
        os.close(writer)
        if self.container:
            os.waitpid(child, os.WUNTRACED)
            for name in ("uid_map", "gid_map"):
                Path(f"/proc/{child}/{name}").write_text(CONTAINER_MAP)
            os.kill(child, signal.SIGCONT)
        with open(reader, "rb") as pipe:
            result = pipe.read()
        os.waitpid(child, 0)
        return pickle.loads(result)

    def _enter_namespaces(self) -> None:
        os.setgroups([])
        checked(LIBC.unshare(CLONE_NEWNS | (CLONE_NEWUSER if self.container else 0)))
        if self.container:
            os.kill(os.getpid(), signal.SIGSTOP)  # until the parent has written the maps
            os.setgid(0)
            os.setuid(0)

    def _drop_privileges(self) -> None:
        os.setgroups(self.groups)
        checked(LIBC.prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0))
        if self.fsuid_only:
            LIBC.setfsgid(self.uid)
            LIBC.setfsuid(self.uid)
            return
        os.setgid(self.uid)
        os.setuid(self.uid)
        mask = sum(1 << CAPABILITIES[name] for name in self.capabilities)
        header = struct.pack("Ii", CAPABILITY_VERSION, 0)
        checked(LIBC.capset(header, struct.pack("6I", mask, mask, 0, 0, 0, 0)))
