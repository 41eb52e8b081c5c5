"""What the Python tests and benchmarks share. The names below need only the standard library."""

from .checks import equal, error_of, require, require_error, require_failure, wait_for, wait_until
from .cluster import Cluster
from .commands import ROOT, as_uid, attempt, fake_clock, find_binaries, new_certificate, run
from .daemons import Daemons, etcd_command, log_tails
from .files import MIB, crc32c, write_at
from .isolation import enter_namespaces, mounted, scratch_directory, skip, tmpfs
from .metrics import cpu_seconds, fetch, memory_bytes, metric_values, metrics_page, mount_statistic
from .steps import main, need_etcd, run_steps
from .volume import VolumeCluster

__all__ = ["MIB", "ROOT", "Cluster", "Daemons", "VolumeCluster", "as_uid", "attempt", "cpu_seconds", "crc32c",
           "enter_namespaces", "equal", "error_of", "etcd_command", "fake_clock", "fetch", "find_binaries",
           "log_tails", "main", "memory_bytes", "metric_values", "metrics_page", "mount_statistic", "mounted",
           "need_etcd", "new_certificate", "require", "require_error", "require_failure", "run", "run_steps",
           "scratch_directory", "skip", "tmpfs", "wait_for", "wait_until", "write_at"]
