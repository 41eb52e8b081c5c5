"""What Cairn is to reach, at 1 GiB and 6,000 files.

The targets were set on a machine where ext4 wrote 1,296 MB/s. What the best peer did there stands beside each, because only the ratio of
the two carries over to other machines.
"""

MIB, FILES = 1024, 6000

# workload: (target, the best peer; None: the target is no ratio)
RESULTS = {
    "write stream + fsync": (600, 288),
    "4 writers, a quarter each + fsync": (650, 324),
    "read stream, cold": (1400, 720),
    "read stream, warm": (11549, 5938),
    "random read 4 KiB direct, 1 jobs": (10000, 5178),
    "random read 4 KiB direct, 4 jobs": (25000, 10761),
    "random write 4 KiB direct, 1 jobs": (8000, 7615),
    "random write 4 KiB direct, 4 jobs": (20000, 6673),
    "append 4 KiB + fsync": (2000, 994),
    "create+write 4 KiB+close, 1 job": (2500, 594),
    "create+write 4 KiB+close, 4 jobs": (5000, 905),
    "stat, cold": (25000, 6891),
    "stat, warm": (350000, 7142),
    "open+read 4 KiB+close, cold": (5000, 1756),
    "rename": (4000, 2564),
    "unlink": (5500, 5276),
    "rm -rf": (FILES / 5500, FILES / 5276),
    "untar": (4, 15.6),
    "cp -r": (3, 18.8),
    "grep -r, cold": (1.5, 4.0),
    "git clone": (5, 14.8),
    "git status": (0.3, 0.77),
    "sqlite, one insert a transaction": (400, 132),
    "resident after the tree, client": (80, None),
    "resident after the tree, servers": (400, None),
}
CPU_SECONDS = {
    "write stream + fsync": (2.5, 5.6),
    "read stream, cold": (0.9, 1.6),
    "create+write 4 KiB+close, 1 job": (3 * FILES / 5000, 9.8 * FILES / 5000),
}
