#!/usr/bin/python3
"""The Python package and its fsspec file system. Usage: package_test.py FOLDER-OF-PROGRAMS"""

import ctypes
import multiprocessing
import os
import pickle
import random
import shutil
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import cairn
import fsspec
from cairn import _native
from cairn.fs import CairnFileSystem
from harness import ROOT, main, require_error, run, wait_until
from programs import check, use


def start(group):
    group.cairn("up", "--master-flag=--session-lease-ms=60000")  # a session that is left behind shows
    use(group)


def the_bindings_match_the_header(group):
    claims = []
    for name, value in vars(_native).items():
        if isinstance(value, int) and not name.startswith("_"):
            claims.append(f"CAIRN_{name} == {value}u")
        elif isinstance(value, type(ctypes.Structure)):
            struct = f"cairn_{name.lower()}"
            claims.append(f"sizeof({struct}) == {ctypes.sizeof(value)}")
            claims += [f"offsetof({struct}, {f}) == {getattr(value, f).offset}" for f, _ in value._fields_]
    check.assertGreater(len(claims), 80)
    source = group.directory / "layout.c"
    source.write_text("#include <cairn/cairn.h>\n" + "".join(f'_Static_assert({c}, "");\n' for c in claims))
    run("cc", "-fsyntax-only", "-I", ROOT / "library/include", source)


def files_behave_as_local_ones(group):
    chance = random.Random(1)
    with cairn.connect() as cluster:
        for mode in ("x+b", "r+b", "a+b", "w+b"):
            with cluster.open("/model", mode) as real, open(group.directory / "model", mode) as model:
                for _ in range(150):
                    size = chance.randrange(chance.choice((10, 300_000)))
                    name, *arguments = chance.choice((("write", chance.randbytes(size)), ("read", size),
                                                      ("seek", size), ("seek", 0, 2), ("truncate", size)))
                    results = [(getattr(file, name)(*arguments), file.flush()) for file in (real, model)]
                    check.assertTrue(results[0] == results[1], f"{mode} {name} {size}")
            for quorum in (False, True, "all"):
                content = cluster.read("/model", quorum=quorum)
                check.assertTrue(content == (group.directory / "model").read_bytes())
        check.assertEqual({each.address for each in cluster.locate("/model")[0].replicas},
                          set(group.addresses("cs").values()))
        cluster.write(b"/caf\xe9\n", b"a\0b")
        check.assertEqual(cluster.read("/" + cluster.listdir("/")[0]), b"a\0b")


def mistakes_change_nothing(group):
    with cairn.connect() as cluster:
        version = cluster.swap("/kept", cairn.ABSENT, b"kept")
        check.assertRaises(ValueError, cluster.unlink, "/kept\0other")
        check.assertRaises(ValueError, cluster.open, "/kept", "rw")
        check.assertRaises(ValueError, cluster.chmod, "/kept", 1 << 32)
        check.assertRaises(LookupError, cluster.open, "/kept", "w", encoding="none")
        check.assertRaises(TypeError, cluster.write, "/kept", 5)
        check.assertRaises(cairn.Conflict, cluster.swap, "/kept", cairn.ABSENT, b"")
        require_error("EINVAL", cluster.producer, "/kept")
        with check.assertRaises(KeyError), cluster.transaction() as transaction:
            transaction.unlink("/kept")
            raise KeyError
        with check.assertRaises(cairn.Conflict), cluster.transaction() as transaction:
            transaction.unlink("/kept")
            transaction.require_absent("/model")
        check.assertEqual(transaction.failed_step, 1)
        check.assertEqual(cluster.get("/kept"), (b"kept", version))

        producer = cluster.producer("/records")
        require_error("E2BIG", producer.extend, [b"small", bytes((1 << 20) + 1)])
        check.assertEqual(list(cluster.reader("/records")), [])

        group.cairn("feed", "enable", "/")
        cursor = cluster.watch("/").cursor
        group.cairn("feed", "disable", "/")
        group.cairn("feed", "enable", "/")
        check.assertRaises(cairn.CursorExpired, cluster.watch, "/", cursor)
    require_error("EBADF", producer.append, b"late")
    require_error("EBADF", cluster.stat, "/")


def ctrl_c_ends_a_wait(group):
    previous = signal.signal(signal.SIGALRM, signal.default_int_handler)
    with cairn.connect() as cluster, cluster.reader("/records") as reader:
        signal.alarm(1)
        check.assertRaises(KeyboardInterrupt, reader.next)
    signal.signal(signal.SIGALRM, previous)


def children_get_sessions_of_their_own(group):
    def child(number):
        require_error("EBADF", inherited.flush)
        cluster.producer("/forked").append(b"%d" % number)

    def keep_busy():
        while not done.is_set():
            cluster.write("/busy", b"x")

    done = threading.Event()
    with cairn.connect(name="forking") as cluster, cluster.open("/once", "a") as inherited:
        inherited.write("buffered")
        (busy := threading.Thread(target=keep_busy, daemon=True)).start()
        children = [multiprocessing.get_context("fork").Process(target=child, args=[n]) for n in range(12)]
        children.append(multiprocessing.get_context("spawn").Process(target=cluster.mkdir, args=["/spawned"]))
        for process in children:
            process.start()
        for process in children:
            process.join(60)
            check.assertEqual(process.exitcode, 0)
        check.assertTrue(busy.is_alive())
        done.set()
        busy.join()
        check.assertTrue(cluster.exists("/spawned"))
        check.assertCountEqual([int(each.data) for each in cluster.reader("/forked")], range(12))
    check.assertEqual(group.cairn("cat", "/once"), "buffered")
    check.assertTrue(wait_until(lambda: "forking" not in group.cairn("session", "list"), 20))


def files_left_open_are_flushed(group):
    for ending in ("cycle = [f]; cycle.append(cycle)", "c.close()", "del c, f", "f.detach().close()"):
        run(sys.executable, "-c",
            f"import cairn; c = cairn.connect(); f = c.open('/left', 'w'); f.write({ending!r}); {ending}")
        check.assertEqual(group.cairn("cat", "/left"), ending)
    for opening in ("fsspec.filesystem('cairn').open('/left', 'w')",
                    "fsspec.open('cairn:///left', 'w').open()",
                    "io.TextIOWrapper(cairn.connect().open('/left', 'wb'))"):
        run(sys.executable, "-c", f"import cairn.fs, fsspec, io; f = {opening}; f.write({opening!r})")
        check.assertEqual(group.cairn("cat", "/left"), opening)


def fsspec_reads_writes_and_moves(group):
    url = f"cairn://{os.environ['CAIRN_MASTER']}/fs/a/50% #1.gz"
    with fsspec.open(url, "wt", compression="infer") as file:
        file.write("größer\n")
    with fsspec.open(url, "rt", compression="infer") as file:
        check.assertEqual(list(file), ["größer\n"])
    fs = CairnFileSystem()
    fs.pipe("/fs/a/b", b"0123")
    with fs.open("/fs/a/b", "ab") as file:
        file.write(b"45")
    fs.copy("/fs/a/b", "/fs/c")
    fs.mv("/fs/c", "/fs/a")
    fs.mv("/fs/a/c", "/fs/a/c")
    check.assertEqual(fs.cat_file("/fs/a/c", 2, -1), b"234")
    fs.connection.symlink("a", "/fs/link")
    fs.rm("/fs/link", recursive=True)
    check.assertRaises(TypeError, fs.pipe, "/fs/a/b", "text")
    fs.connection.close()
    fs.get("/fs/a/b", str(local := group.directory / "local"))
    check.assertRaises(FileNotFoundError, fs.get_file, "/fs/missing", str(local))
    check.assertEqual(local.read_bytes(), b"012345")
    check.assertEqual(fs.cat_file("/fs/a/b", 5, 2), b"")
    check.assertEqual(fs.find("/fs"), ["/fs/a/50% #1.gz", "/fs/a/b", "/fs/a/c"])
    fs.rm("/fs", recursive=True)
    check.assertFalse(fs.exists("/fs"))


def fsspec_refuses_what_would_lose_data(group):
    fs, mount = CairnFileSystem(), group.mount("mounted")
    fs.makedirs("/set/private")
    fs.pipe("/set/a", b"a")
    check.assertRaises(shutil.SameFileError, fs.get, "/set/a", str(mount / "set/a"))
    check.assertRaises(shutil.SameFileError, fs.put, str(mount / "set/a"), "/set/a")
    run("umount", mount)
    fs.connection.symlink(".", "/set/link")
    require_error("ELOOP", fs.copy, "/set", "/copy", True)

    fs.chmod("/set/private", 0o700)
    os.seteuid(1600)
    user = CairnFileSystem(name="user")
    os.seteuid(0)
    check.assertEqual(user.cat("/set/a"), b"a")
    require_error("EACCES", user.find, "/set")
    user.connection.close()

    other = type(group)(group.scratch / "other", group.binaries)
    other.cairn("up")
    require_error("EXDEV", fs.rm, f"cairn://{other.address('master')}/set/a")
    check.assertEqual(fs.cat(f"cairn://{group.address('master')}/set/a"), b"a")
    with mock.patch.dict(os.environ, CAIRN_MASTER=other.address("master")):
        check.assertEqual(pickle.loads(pickle.dumps(fs.connection)).read("/set/a"), b"a")


def an_outage_is_no_missing_file(group):
    fs = CairnFileSystem(request_timeout=1)
    waiting = ThreadPoolExecutor().submit(fs.connection.watch("/spawned").next, 90)
    group.kill("master")
    check.assertRaises(OSError, fs.exists, "/kept")
    check.assertRaises(OSError, fs.find, "/spawned")
    group.cairn("up")
    group.cairn("mkdir", "/spawned/later")
    check.assertEqual(waiting.result().path, "/spawned/later")


if __name__ == "__main__":
    main(start, the_bindings_match_the_header, files_behave_as_local_ones, mistakes_change_nothing,
         ctrl_c_ends_a_wait, children_get_sessions_of_their_own, files_left_open_are_flushed,
         fsspec_reads_writes_and_moves, fsspec_refuses_what_would_lose_data, an_outage_is_no_missing_file,
         etcd=True)
