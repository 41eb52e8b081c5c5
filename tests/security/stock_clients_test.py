#!/usr/bin/env python3
"""An ordinary TLS client, with strict verification, against every port of a secure cluster."""

import socket
import ssl

from harness import main, require


def connect(cluster, address, name, alpn, newest=ssl.TLSVersion.TLSv1_3):
    context = ssl.create_default_context(cafile=cluster.scratch / "identity-scraper/ca.pem")
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.maximum_version = newest
    context.set_alpn_protocols([alpn])
    return context.wrap_socket(plain(address), server_hostname=name)


def plain(address):
    return socket.create_connection(address.rsplit(":", 1), timeout=60)


def refused(reason, *arguments):
    try:
        connect(*arguments).close()
    except ssl.SSLError as error:
        require(reason in str(error), f"{arguments[1:]}: {error}")
    else:
        raise AssertionError(f"{arguments[1:]} was accepted")


def start(cluster):
    cluster.cairn("up", "--metrics", "--mount", cluster.scratch / "mnt")
    cluster.join("scraper", "admin", "--level", "view")


def servers_speak_only_tls_13_and_prove_their_role(cluster):
    for part, name, alpn in (("master", "master.cairn", "h2"), ("cs1", "chunkserver.cairn", "cairn")):
        address = cluster.address(part)
        refused("protocol version", cluster, address, name, alpn, ssl.TLSVersion.TLSv1_2)
        refused("no application protocol", cluster, address, name, "imap")
        with plain(address) as stalled:
            stalled.sendall(b"\x16\x03")
            with connect(cluster, address, name, alpn) as link:
                agreed = link.selected_alpn_protocol(), link.cipher()[0]
                require(agreed == (alpn, "TLS_AES_128_GCM_SHA256"), f"{part}: {agreed}")
    refused("Hostname mismatch", cluster, cluster.address("cs1"), "master.cairn", "cairn")


def metrics_come_over_https_and_http(cluster):
    for part, name in (("master", "localhost"), ("cs1", "chunkserver.cairn"), ("mount", "admin.cairn")):
        address = cluster.address(part, "metrics")
        refused("protocol version", cluster, address, name, "http/1.1", ssl.TLSVersion.TLSv1_2)
        for secure in (True, False):
            with connect(cluster, address, name, "http/1.1") if secure else plain(address) as link:
                link.sendall(b"GET /health HTTP/1.1\r\n\r\n"
                             b"GET /metrics HTTP/1.1\r\nConnection: close\r\n\r\n")
                answers = link.makefile("rb").read()
            require(answers.count(b"200 OK") == 2 and b"# TYPE cairn_" in answers, f"{part}: {answers[:300]}")


if __name__ == "__main__":
    main(start, servers_speak_only_tls_13_and_prove_their_role, metrics_come_over_https_and_http)
