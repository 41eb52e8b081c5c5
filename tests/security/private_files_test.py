#!/usr/bin/env python3
"""Other users of a server's machine read neither its files nor its etcd."""

import os

from harness import as_uid, attempt, main, require


def readable_by_others(*paths):
    return attempt(*as_uid(1600), "find", *paths, "-type", "f", "-readable").stdout.split()


def stores_backups_and_keys_are_private(cluster):
    os.umask(0o022)
    cluster.cairn("up", "--chunkservers", "1")
    cluster.cairn("cp", __file__, "cairn:/file")
    cluster.cairn("master", "backup", cluster.scratch / "backup")
    for folder in ("", "data", "run"):  # as the directories of a server that was started by hand
        (cluster.directory / folder).chmod(0o755)
    found = readable_by_others(cluster.directory / "data", cluster.scratch / "backup")
    require(not found, f"readable: {found}")
    require(readable_by_others(cluster.directory / "run/master.address"), "the address file is private")


def a_store_of_an_earlier_release_becomes_private(cluster):
    cluster.cairn("down", "--only", "master")
    store = cluster.directory / "data/master/meta"
    attempt("chmod", "-R", "o+rX", store)
    require(readable_by_others(store), "the store was not opened to others")
    cluster.cairn("up")
    require(not readable_by_others(store), "the store is still readable")


def etcd_requires_a_certificate(cluster):
    cluster.cairn("up", "--masters", "2")
    tls = cluster.directory / "etcd-tls"
    require(not readable_by_others(tls), "etcd's key is readable")
    read = ["etcdctl", "--endpoints", cluster.address("etcd1"), "get", "--keys-only", "/cairn/head",
            "--cacert", tls / "ca.pem"]
    require("head" in attempt(*read, "--cert", tls / "cert.pem", "--key", tls / "key.pem").stdout, "no head")
    require(attempt(*read, "--command-timeout=1s").returncode > 0, "etcd answers without a certificate")


if __name__ == "__main__":
    main(stores_backups_and_keys_are_private, a_store_of_an_earlier_release_becomes_private,
         etcd_requires_a_certificate)
