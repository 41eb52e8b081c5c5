"""The crash test's databases. Each must recover by itself, with every transaction that it had confirmed."""

import re
import shutil
import subprocess
import time
from pathlib import Path

from crash_load import Syncs, Workload, sync_tree
from crash_rules import Version, on_disk, possible
from harness import as_uid, run

POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin/postgres"), default=None)
ACCOUNTS = 100
PADDING = "x" * 700
SCHEMA = ("create table ledger (n integer primary key, padding text);"
          "create table accounts (id integer primary key, balance integer, padding text);"
          "insert into ledger values (0, '');"
          "insert into accounts values " + ",".join(f"({n}, 0, '{PADDING}')" for n in range(ACCOUNTS)) + ";")
TOTALS = ("select 'totals ' || (select max(n) from ledger) || ' ' || count(padding) || ' ' || "
          "(select sum(balance) from accounts) from ledger;")


class Database(Workload):
    """Transaction n adds row n to a ledger, and n to an account. The program reads SQL line by line."""
    syncs = Syncs.EXPLICIT
    pause_s = 0.02

    def __init__(self, *places):
        super().__init__(*places)
        self.last = 0
        self.create()
        sync_tree(self.top)

    def create(self):
        output = self.session(f"{SCHEMA}\n{TOTALS}")
        assert "totals 0 1 0" in output, output

    def session(self, sql):
        return subprocess.run(self.command(), input=sql + "\n", stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, errors="replace", timeout=180).stdout

    def execute(self, sql):
        self.program.stdin.write(f"{sql}\nselect 'con' || 'firmed';\n".encode())
        output = b""
        while b"confirmed" not in output:
            more = self.program.stdout.read(4096)
            assert more, f"the database in {self.top} ended before the cut: {output}"
            output += more

    def prepare(self, load):
        self.commits = [on_disk(self.last)]
        self.program = load.spawn(*self.command())
        self.execute("")

    def step(self, load):
        n = self.commits[-1].data + 1
        self.commits.append(Version(n, synced=True))
        self.execute(f"begin; insert into ledger values ({n}, '{PADDING}'); update accounts "
                     f"set balance = balance + {n} where id = {self.random.randrange(ACCOUNTS)}; commit;")
        self.commits[-1].closed_at = time.monotonic()
        if self.random.random() < 0.05:
            self.execute(self.checkpoint)

    def check(self, cut, findings):
        numbers = [commit.data for commit in possible(self.commits, cut)]
        allowed = {f"totals {n} {n + 1} {n * (n + 1) // 2}": n for n in numbers}
        output = self.session(f"{self.verify}\n{TOTALS}")
        totals = "".join(re.findall(r"totals \d+ \d+ \d+", output))
        if findings.expect(totals in allowed and "verdict ok" in output, self.top,
                           f"verdict ok, and {' or '.join(allowed)}", output):
            self.last = allowed[totals]


class Sqlite(Database):
    journal = "delete"
    checkpoint = "pragma wal_checkpoint(truncate);"
    verify = "select 'verdict ' || integrity_check from pragma_integrity_check;"

    def command(self):
        # Below `extra`, the removal of the journal is not synced, and a cut may undo the last commit.
        return ("sqlite3", "-cmd", f"pragma journal_mode={self.journal}; pragma synchronous=extra",
                "-cmd", ".bail on", self.top / "db")


class SqliteWal(Sqlite):
    journal = "wal"


class Postgres(Database):
    """Single-user mode has the server's log, checkpoints and recovery, and starts faster."""
    checkpoint = "checkpoint;"
    verify = ("create extension if not exists amcheck; select 'verdict ' || 'ok', "
              "bt_index_check('ledger_pkey', true), bt_index_check('accounts_pkey', true);")
    # Shared memory ends with the namespace, as it would with the power.
    user = ("unshare", "--ipc", *as_uid("postgres"), "env", "-i", "-C", "/")

    def create(self):
        shutil.chown(self.local, "postgres")
        run(*self.user, POSTGRES.with_name("initdb"), "--data-checksums", "--wal-segsize=1", "--no-sync",
            self.local)
        for template in sorted(self.local.glob("base/*"), key=lambda path: int(path.name))[:2]:
            shutil.rmtree(template)  # two thirds of the files
        run("cp", "-aT", self.local, self.top)
        super().create()

    def command(self):
        return (*self.user, POSTGRES, "--single", "-D", self.top, "--exit_on_error=on", "--max_wal_size=4MB",
                "--min_wal_size=2MB", "--shared_buffers=256kB", "--dynamic_shared_memory_type=sysv",
                "--recovery_init_sync_method=syncfs", "postgres")

    def check(self, cut, findings):
        (self.top / "postmaster.pid").unlink(missing_ok=True)  # another process may have its id by now
        super().check(cut, findings)
