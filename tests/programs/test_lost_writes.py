"""Real programs write to a mount while it loses its leases or restarts, and while servers fail.

Exit code 0 means the right bytes, as another mount reads them; with write_behind, `cairn sync` must succeed
too. No program may fail unless its mount was silent.

In three rounds of four, the mount is paused or cut off until another has taken its leases. In any round it
may be restarted, and one server may be killed, frozen or cut off. A shell's `echo >> FILE` never checks its
close, so it is judged only in rounds without silence. If too few programs were judged, crossed a silence or
met a loss, the test plays up to four times the rounds, and then fails.

CAIRN_ROUNDS sets the number of rounds, and CAIRN_SEED the seed of the first. A seed repeats a round's
programs, faults and delays, but not their exact timing. CAIRN_PROGRAM fills the rounds with one program.
"""

import collections
import contextlib
import os
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest
from harness import VolumeCluster, run
from writing_programs import PROGRAMS, Sources

ROUNDS = int(os.environ.get("CAIRN_ROUNDS", 300 if os.environ.get("CAIRN_LONG_TESTS") else 8))
FIRST_SEED = int(os.environ.get("CAIRN_SEED", 1))
ONLY_PROGRAM = os.environ.get("CAIRN_PROGRAM")
ROUNDS_PER_CLUSTER = 60
CHUNKSERVERS = ("cs1", "cs2", "cs3")
WRITER_GROUP = 4242  # of the mount's process, by which the firewall knows its packets
# Taken in turn. In a stall the mount reaches no chunkserver, so calls are under way and much is buffered.
MOUNT_FAULTS = ("pause", "stall and cut", "stall and pause", "none",
                "cut", "stall and pause", "stall and pause", "none")
# Per eight rounds; about half of what an idle machine reaches. The first three count runs of programs.
FLOORS = {"across a silence": 20, "met a loss": 10, "undisturbed": 12,
          "revoked leases": 10, "restarts": 1, "server faults": 2}
Counts = collections.Counter[str]


class Site(VolumeCluster):
    """Programs write through `writer`. The mount `top` is the other client."""

    def mount_writer(self, queues: bool) -> None:
        self.queues = queues
        self.writer = self.directory / "writer/v"
        self.writer.parent.mkdir()
        run("setpriv", f"--regid={WRITER_GROUP}", "--keep-groups", self.binaries / "cairn-mount",
            self.masters(), self.writer.parent, "--log-file", self.directory / "log/writer.log",
            "--pid-file", self.directory / "run/writer.pid",
            "-o", "allow_other,dirty_limit=16M" + ",write_behind" * queues)

    @contextlib.contextmanager
    def dropping(self, table: str, *matches: str) -> Iterator[None]:
        """The firewall is that of the test's own network namespace."""
        rules = "".join(f"{match} drop; " for match in matches)
        run("nft", f"table inet {table} {{ chain out {{ type filter hook output priority 0; {rules}}}; }}")
        try:
            yield
        finally:
            run("nft", f"delete table inet {table}")

    def port(self, part: str) -> str:
        return self.address(part).rpartition(":")[2]

    def writer_cut_off(self, table: str, *servers: str) -> contextlib.AbstractContextManager[None]:
        return self.dropping(table, *(f"meta skgid {WRITER_GROUP} tcp dport {self.port(server)}"
                                      for server in servers))

    @contextlib.contextmanager
    def failed(self, server: str, how: str) -> Iterator[None]:
        if how == "kill":
            self.kill(server)
            yield
            self.cairn("up", "--only", server)
        else:
            ends = (f"tcp {end} {self.port(server)}" for end in ("sport", "dport"))
            with self.paused(server) if how == "freeze" else self.dropping("server", *ends):
                yield

    def revocations(self, folder: str) -> int:
        """At least so many: the master logs only the first few of each silence."""
        return self.log("master").count(f"loses its write lease on /v/{folder}/")


@dataclass
class Run:
    name: str
    file: str
    delay_s: float
    began: float = 0
    ended: float = 0
    code: int = 0
    output: str = ""


class Round:
    def __init__(self, site: Site, sources: Sources, seed: int) -> None:
        self.site, self.sources, self.seed = site, sources, seed
        chance = random.Random(seed)
        # Two rounds in a row share one order, so that they run every program.
        names = random.Random(seed // 2).sample(sorted(PROGRAMS), len(PROGRAMS))
        self.runs = [Run(ONLY_PROGRAM or name, name, chance.uniform(0, 0.5)) for name in names[seed % 2::2]]
        self.mount_fault = MOUNT_FAULTS[seed % len(MOUNT_FAULTS)]
        self.mount_delay_s, self.stall_s = chance.uniform(0, 0.4), chance.uniform(0.2, 0.5)
        self.restart = chance.choice(["before", "after", ""])
        self.server = chance.choice([*CHUNKSERVERS, "master"])
        self.server_fault = chance.choice(["kill", "freeze", "cut"] + [""] * 3 * (self.mount_fault != "none"))
        self.server_delay_s, self.server_away_s = chance.uniform(0, 0.5), chance.uniform(0.1, 1)
        self.silent_at: float | None = None  # when the other client began to take the leases
        self.counts = Counts()

    def __str__(self) -> str:
        return (f"seed {self.seed} (mount: {self.mount_fault}; restart: {self.restart or 'none'}; "
                f"{self.server}: {self.server_fault or 'none'})")

    def execute(self, program: Run, gate: int) -> None:
        time.sleep(program.delay_s)
        places = {"OUT": f"{self.site.writer}/{self.seed}/{program.file}", "MOUNT": str(self.site.writer)}
        program.began = time.monotonic()
        result = subprocess.run(["sh", "-ec", PROGRAMS[program.name].script], cwd=self.sources.folder,
                                env=os.environ | places, stdin=gate, stdout=subprocess.DEVNULL,
                                stderr=subprocess.PIPE, errors="replace", timeout=180)
        program.ended, program.code, program.output = time.monotonic(), result.returncode, result.stderr

    def sync(self) -> None:
        """With write_behind, a program's success counts only if this succeeds too."""
        result = self.site.attempt("sync", f"cairn:/v/{self.seed}")
        for program in self.runs if result.returncode else ():
            program.code, program.output = program.code or result.returncode, program.output + result.stderr

    def fail_server(self) -> None:
        if self.server_fault:
            time.sleep(self.server_delay_s)
            with self.site.failed(self.server, self.server_fault):
                time.sleep(self.server_away_s)
            self.counts["server faults"] += 1

    def take_leases(self) -> None:
        """stat needs the lease of a file's writer, and returns when the master has revoked it."""
        self.silent_at = time.monotonic()
        folder = self.site.top / str(self.seed)
        for parent, _, names in os.walk(folder):
            for name in names:
                with contextlib.suppress(FileNotFoundError):  # it was renamed or removed at the last moment
                    os.stat(f"{parent}/{name}")

    def restart_mount(self) -> None:
        """A mount refuses while the master is away."""
        if self.site.attempt("mount", "restart", self.site.writer.parent).returncode == 0:
            self.counts["restarts"] += 1

    def disturb_mount(self) -> None:
        time.sleep(self.mount_delay_s)
        if self.restart == "before":
            self.restart_mount()
        with contextlib.ExitStack() as faults:
            if "stall" in self.mount_fault:
                faults.enter_context(self.site.writer_cut_off("stall", *CHUNKSERVERS))
                time.sleep(self.stall_s)
            if "cut" in self.mount_fault:
                faults.enter_context(self.site.writer_cut_off("cut", "master", *CHUNKSERVERS))
            if "pause" in self.mount_fault:
                faults.enter_context(self.site.paused("writer"))
            if self.mount_fault != "none":
                self.take_leases()
        if self.restart == "after":
            self.restart_mount()

    def play(self) -> None:
        ((self.site.top if self.site.queues else self.site.writer) / str(self.seed)).mkdir()
        gate, opener = os.pipe()  # some programs keep their file open until the faults are over
        with ThreadPoolExecutor(len(self.runs) + 1) as pool:
            work = [pool.submit(self.execute, program, gate) for program in self.runs]
            work.append(pool.submit(self.fail_server))
            try:
                self.disturb_mount()
            finally:
                os.close(opener)
        os.close(gate)
        for each in work:
            each.result()
        if self.site.queues:
            self.sync()
        self.counts["revoked leases"] = self.site.revocations(str(self.seed))

    def wrong_bytes(self, program: Run) -> str:
        try:
            return PROGRAMS[program.name].check(self.sources, self.site.top / str(self.seed) / program.file)
        except OSError as error:
            return str(error)

    def violation(self, program: Run) -> str:
        # An overloaded machine can silence the mount too, and a repair then takes its leases.
        disturbed = self.silent_at is not None or self.counts["revoked leases"] > 0
        if disturbed and not PROGRAMS[program.name].checks_its_calls:
            self.counts["not judged"] += 1
            return ""
        self.counts["judged"] += 1
        self.counts["undisturbed"] += not disturbed
        if program.began < (self.silent_at or 0) < program.ended:
            self.counts.update(["across a silence", f"across {program.name}"])
        wrong = "" if program.code else self.wrong_bytes(program)
        if disturbed and (program.code or wrong):
            self.counts.update(["met a loss", f"loss {program.name}"])
        if program.code and not disturbed:
            return f"exited with {program.code} despite a quorum: {program.output}"
        return wrong and f"exited with 0, but {wrong}"

    def judge(self) -> list[str]:
        violations = [f"{self}: {each.name} {text}" for each in self.runs if (text := self.violation(each))]
        shutil.rmtree(self.site.top / str(self.seed))
        return violations


def shortfalls(counts: Counts, rounds: int) -> Counts:
    """What is missing for so many rounds to show something. Fewer than eight only replay seeds."""
    wanted = Counts({name: floor * (rounds // 8) for name, floor in FLOORS.items()})
    if rounds == ROUNDS_PER_CLUSTER and not ONLY_PROGRAM:
        wanted.update(f"across {name}" for name, program in PROGRAMS.items() if program.checks_its_calls)
    return wanted - counts


@pytest.fixture
def site(start: Callable[..., Site], request: pytest.FixtureRequest) -> Site:
    made = start(len(CHUNKSERVERS), "--open", "--master-flag=--session-lease-ms=1000", kind=Site)
    made.policy("trash=0")
    made.mount_writer(queues=getattr(request, "param", "") == "write_behind")
    return made


@pytest.mark.parametrize("site", ["default", "write_behind"], indirect=True)
@pytest.mark.parametrize("first", range(FIRST_SEED, FIRST_SEED + ROUNDS, ROUNDS_PER_CLUSTER))
def test_exit_code_0_means_the_right_bytes(site: Site, tmp_path: Path, first: int) -> None:
    sources = Sources(tmp_path / "sources", site.top)
    rounds = min(ROUNDS_PER_CLUSTER, FIRST_SEED + ROUNDS - first)
    counts = Counts()
    violations: list[str] = []
    for seed in range(first, first + 4 * rounds):  # on a busy machine, more faults miss the programs
        if seed >= first + rounds and (violations or not shortfalls(counts, rounds)):
            break
        current = Round(site, sources, seed)
        print(current, flush=True)
        current.play()
        violations += current.judge()
        counts += current.counts + Counts(rounds=1)
    print(", ".join(f"{name}: {counts[name]}" for name in ["rounds", "judged", "not judged", *FLOORS]))
    print("across a silence/met a loss:",
          *(f"{name} {counts['across ' + name]}/{counts['loss ' + name]}" for name in PROGRAMS))
    assert not violations, "repeat one with CAIRN_ROUNDS=1 CAIRN_SEED=N\n" + "\n".join(violations)
    assert not shortfalls(counts, rounds), "too little was judged"


def test_a_locked_mapping_does_not_silently_return_to_older_bytes(site: Site) -> None:
    """SQLite keeps its WAL index so, without msync. With an older index, it overwrites a commit."""
    program = """if True:
        import fcntl, mmap, os, sys
        file = os.open(sys.argv[1], os.O_RDWR)
        fcntl.lockf(file, fcntl.LOCK_SH, 1, 1)
        os.write(file, b"old".ljust(4096))
        os.fsync(file)
        mapped = mmap.mmap(file, 0)
        input(mapped[:3].decode() + "\\n")
        mapped[:3] = b"new"
        fcntl.lockf(file, fcntl.LOCK_EX, 1)  # the page goes to the mount's buffer
        input("written\\n")
        fcntl.lockf(file, fcntl.LOCK_EX, 1)
        print(mapped[:3].decode())"""
    (site.writer / "index").touch()
    with subprocess.Popen([sys.executable, "-c", program, site.writer / "index"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdin and child.stdout and child.stdout.readline() == "old\n"
        with site.writer_cut_off("stall", *CHUNKSERVERS):
            print(file=child.stdin, flush=True)
            assert child.stdout.readline() == "written\n"
            with site.paused("writer"):
                assert (site.top / "index").read_bytes()[:3] == b"old"
        seen = child.communicate("\n")[0]
    assert child.returncode != 0 or seen == "new\n"
