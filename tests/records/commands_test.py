#!/usr/bin/env python3
"""`cairn record` on a real cluster. Usage: commands_test.py FOLDER-OF-PROGRAMS"""

import base64
import fcntl
import json
import os
import pty
import random
import re
import signal
import struct
import subprocess
import termios
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness import MIB, ROOT, Cluster, crc32c, main, require, wait_until

SMALL_CHUNK = 1 << 16


class Command:
    """A running `cairn record`."""

    def __init__(self, cluster: Cluster, *arguments: str, **streams: Any) -> None:
        pipes: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        self.process: Any = subprocess.Popen(cluster.command("record", *arguments), **pipes | streams)

    def send(self, line: bytes) -> None:
        self.process.stdin.write(line + b"\n")
        self.process.stdin.flush()

    def row(self) -> Any:
        line = self.process.stdout.readline()
        if not line:
            raise AssertionError(f"{self.process.args} ended: {self.process.stderr.read()}")
        return json.loads(line)

    def finish(self, data: bytes = b"", code: int = 0, reason: str = "") -> bytes:
        output, errors = self.process.communicate(data, timeout=120)
        require(self.process.returncode == code and bool(re.search(reason, errors.decode())),
                f"{self.process.args}: exit code {self.process.returncode}, {errors}")
        return bytes(output or b"")


def rows(cluster: Cluster, *arguments: str, data: bytes = b"") -> list[Any]:
    return [json.loads(row) for row in Command(cluster, *arguments, "--json").finish(data).splitlines()]


def frame(offset: int, producer: int, sequence: int, payload: bytes) -> bytes:
    """Follows docs/reference/formats.md."""
    def checked(position: int, data: bytes) -> bytes:
        return data + struct.pack("<I", crc32c(struct.pack("<Q", position) + data) or 1)

    head = b"\x89CR1" + struct.pack("<IQQ", len(payload), producer, sequence)
    body = payload + bytes(-(28 + len(payload)) % 8)
    return (checked(offset, head) + body
            + checked(offset + 28 + len(body), struct.pack("<I", crc32c(head + body))))


def start(cluster: Cluster) -> None:
    cluster.cairn("up", "--no-mount", "--chunkservers", "3", "--master-flag=--session-lease-ms=3000")
    os.chdir(cluster.mount("mount"))
    os.mkdir("small")
    cluster.cairn("policy", "set", "/small", "--chunk-size", "64K")


def lines_come_back_at_their_offsets(cluster: Cluster) -> None:
    lines = [b"one", b"", b"\xff\0\x1b[2J\r", b"unterminated"]
    offsets = [row["offset"] for row in rows(cluster, "append", "/q", "--sync", data=b"\n".join(lines))]
    require(Command(cluster, "read", os.path.abspath("q")).finish() == b"\n".join(lines) + b"\n", "the text")
    read = rows(cluster, "read", "/q")
    require([row["offset"] for row in read] == offsets, str(read))
    require(base64.b64decode(read[2]["data_base64"]) == lines[2], str(read))
    for index, row in enumerate(read):
        require(rows(cluster, "read", "/q", "--from", str(row["next_offset"])) == read[index + 1:], "--from")
    frames = (frame(offsets[n], int(read[0]["producer"], 16), n, line) for n, line in enumerate(lines))
    require(Path("q").read_bytes() == b"".join(frames), "the file is not in the documented format")
    manual = "".join((ROOT / "docs/reference/formats.md").read_text().split())
    require(frame(0, 7, 0, b"job").hex() in manual, "the manual's example")

    screen, terminal = pty.openpty()
    Command(cluster, "read", "/q", stdout=terminal).finish()
    shown = b""
    while b"unterminated" not in shown:
        shown += os.read(screen, 4096)
    require(rb"\377\000\033[2J\015" in shown, repr(shown))


def any_input_is_split_at_its_delimiter(cluster: Cluster) -> None:
    chance = random.Random(1)
    lines = [chance.randbytes(chance.randrange(1 << chance.randrange(16))).replace(b"\0", b"\n")
             for _ in range(500)] + [b""] * 70_000
    Path("input").write_bytes(data := b"\0".join(lines) + b"\0")
    with open("input") as source:
        Command(cluster, "append", "-z", "/small/any", stdin=source).finish()
    cluster.cairn("cp", "cairn:/small/any", "cairn:/copy")  # to another chunk size
    Command(cluster, "append", "/copy").finish(b"more")
    require(Command(cluster, "read", "-z", "/copy").finish() == data + b"more\0", "the records differ")


def long_lines_are_refused(cluster: Cluster) -> None:
    for path, limit in (("/long", MIB), ("/small/long", SMALL_CHUNK - 36)):
        fitting = b"a\n" + b"x" * limit + b"\n"
        Command(cluster, "append", path).finish(fitting + b"y" * (limit + 1) + b"\nb\n", 1,
                                                f"appending 2 records: line 3 is longer than {limit} ")
        with open("/dev/zero") as endless:
            Command(cluster, "append", path, stdin=endless).finish(code=1, reason="line 1 is longer")
        require(Command(cluster, "read", path).finish() == fitting, "the lines before it")


def bad_operands_are_refused(cluster: Cluster) -> None:
    Path("text").write_text("plain text\n")
    os.symlink("absent", "dangling")
    for action in ("append", "read"):
        for path, code, reason in (("/text", 2, "not a record file"), ("/small", 1, "is a directory"),
                                   ("/absent/", 1, "no such file"), ("/dangling", 1, "no such file")):
            Command(cluster, action, path).finish(b"x\n", code, reason)
    require(Path("text").read_text() == "plain text\n" and not os.path.exists("absent"), "something changed")
    for offset, reason in (("8", "not a record boundary"), ("9999", "beyond the end"), ("-1", "--from"),
                           ("", "--from")):
        Command(cluster, "read", "/q", "--from", offset).finish(code=2, reason=reason)


def damage_is_reported_with_a_way_on(cluster: Cluster) -> None:
    Command(cluster, "append", "/hurt").finish(b"a\nb\nc\n")
    with open("hurt", "r+b") as file:
        os.pwrite(file.fileno(), bytes(40), 40)
        os.pwrite(file.fileno(), b"echoed\n", 120)
    require(Command(cluster, "read", "/hurt").finish(code=1, reason="offset 40.*offset 80") == b"a\n", "a")
    Command(cluster, "read", "/hurt", "--from", "80").finish(code=1, reason="truncate the file to 120 ")
    Command(cluster, "append", "/hurt").finish(b"d\n", 1, "do not end with a whole record")
    os.truncate("hurt", 120)
    Command(cluster, "append", "/hurt").finish(b"d\n")
    require(Command(cluster, "read", "/hurt", "--from", "80").finish() == b"c\nd\n", "after the repair")


def open_pair(cluster: Cluster, path: str) -> tuple[Command, Command]:
    writer = Command(cluster, "append", path, "--json")
    writer.send(b"a")
    writer.row()
    reader = Command(cluster, "read", path, "--follow", "--json")
    require(reader.row()["data"] == "a", "the first record")
    return writer, reader


def followers_end_with_their_file(cluster: Cluster) -> None:
    os.mkdir("kept")
    cluster.cairn("policy", "set", "/kept", "--trash", "1h")
    for name in ("removed", "kept/trashed", "replaced"):
        writer, reader = open_pair(cluster, "/" + name)
        if name == "replaced":
            os.rename("copy", name)
        else:
            os.unlink(name)
        reader.finish(code=1, reason="removed or replaced")
        writer.finish(b"b\n", 1, "appending 1 record:.*removed or replaced")
    writer, reader = open_pair(cluster, "/cut")
    os.truncate("cut", 0)
    reader.finish(code=1, reason="truncated")
    require(json.loads(writer.finish(b"b\n")) == {"offset": 0}, "the writer should start over")
    for command, reason in zip(open_pair(cluster, "/stopped"), ("appending 1 record", "--from 40")):
        command.process.send_signal(signal.SIGINT)
        command.process.wait(120)
        command.finish(code=130, reason=reason)


def permissions_quotas_and_snapshots_hold(cluster: Cluster) -> None:
    user = cluster.join("user", "user", "--uid", "1000", "--gid", "1000")
    for mode, action in ((0o644, "append"), (0o600, "read")):
        os.chmod("q", mode)
        Command(cluster, action, "/q", "--identity", str(user)).finish(b"x\n", 1, "permission denied")
    cluster.cairn("volume", "create", "v")
    cluster.cairn("quota", "set", "/v", "--bytes", "1M")
    writer, reader = open_pair(cluster, "/v/q")
    cluster.cairn("snapshot", "create", "/v", "s")
    reader.process.terminate()
    stored = writer.finish((b"x" * 999 + b"\n") * 2000, 1, "quota").count(b"\n")
    require(500 < stored < 1024 and len(rows(cluster, "read", "/v/q")) == stored + 1, f"{stored} stored")
    require(Command(cluster, "read", "/v/.snapshots/s/q").finish() == b"a\n", "the snapshot changed")
    Command(cluster, "append", "/v/.snapshots/s/q").finish(b"x\n", 1, "read-only")


def producers_ride_out_faults(cluster: Cluster) -> None:
    Path("small/busy").touch()
    with open(cluster.scratch / "followed", "w") as sink:
        follower = Command(cluster, "read", "/small/busy", "--follow", "--json", stdout=sink)
    writers = [Command(cluster, "append", "/small/busy", *flags)
               for flags in (["--json"], ["--json", "--compress"], ["--json", "--sync"])]
    sent: list[list[tuple[int, str]]] = [[] for _ in writers]
    done = threading.Event()

    def produce(number: int) -> None:
        while not done.is_set():
            text = f"{number} {len(sent[number])} " + "x" * (len(sent[number]) * 557 % 13_500)
            writers[number].send(text.encode())
            sent[number].append((writers[number].row()["offset"], text))
        writers[number].finish()

    def await_progress(*numbers: int) -> None:
        before = [len(records) for records in sent]
        require(wait_until(lambda: all(len(sent[n]) > before[n] + 20 or threads[n].done() for n in numbers)),
                f"a producer is stuck: from {before} to {[len(records) for records in sent]}")

    with ThreadPoolExecutor() as pool:
        threads = [pool.submit(produce, number) for number in range(len(writers))]
        try:
            for parts in (["cs1", "cs2"], ["master"]):
                await_progress(0, 1, 2)
                cluster.kill(*parts)
                for part in parts:
                    cluster.cairn("up", "--only", part)
            await_progress(0, 1, 2)
            writers[0].process.send_signal(signal.SIGSTOP)
            await_progress(1, 2)
            await_progress(1, 2)  # if it held or awaited the lease, that is revoked by now
            writers[0].process.send_signal(signal.SIGCONT)
            await_progress(0, 1, 2)
        finally:
            writers[0].process.send_signal(signal.SIGCONT)
            done.set()
    for thread in threads:
        thread.result()
    require(all(records == sorted(records) for records in sent), "a producer's order")
    text = Command(cluster, "read", "/small/busy", "--json").finish()
    read = [(row["offset"], row["data"]) for row in map(json.loads, text.splitlines())]
    require(read == sorted(record for records in sent for record in records), "lost or repeated records")
    require(wait_until(lambda: (cluster.scratch / "followed").read_bytes() == text), "the follower differs")
    follower.process.terminate()


def an_unconfirmed_record_has_an_unknown_outcome(cluster: Cluster) -> None:
    writer = Command(cluster, "append", "/doubt", "--json")
    writer.send(b"a")
    writer.row()
    cluster.freeze("cs1", "cs2")
    writer.send(b"b")
    require(wait_until(lambda: fcntl.ioctl(writer.process.stdin, termios.FIONREAD, bytes(4)) == bytes(4)),
            "the line was not read")
    writer.process.send_signal(signal.SIGINT)
    message = next(line for line in writer.process.stderr if line.startswith(b"cairn:"))
    require(b"may be stored: read from offset 40" in message, repr(message))
    cluster.thaw("cs1", "cs2")
    writer.finish(code=8)


if __name__ == "__main__":
    main(start, lines_come_back_at_their_offsets, any_input_is_split_at_its_delimiter, long_lines_are_refused,
         bad_operands_are_refused, damage_is_reported_with_a_way_on, followers_end_with_their_file,
         permissions_quotas_and_snapshots_hold, producers_ride_out_faults,
         an_unconfirmed_record_has_an_unknown_outcome)
