"""Cold data while servers fail, fill up, leave and compute wrongly."""

import errno
import os
import time

import pytest
from harness import MIB, run

TREE = "/usr/lib/gcc" if os.environ.get("CAIRN_UNSAMPLED") else os.path.dirname(__file__)


def test_a_tree_survives_two_destroyed_servers_twice_and_names_what_three_take(start):
    site = start(8)
    run("cp", "-a", TREE, site.top / "tree")
    site.store("large", size=40 * MIB)
    site.cool("4+2,cold_compress=zstd")
    site.expect(lambda: site.stored() < 1.55 * int(run("du", "-sb", site.top).split()[0]))
    for repaired in (True, False):
        gone = site.servers_of("large")[:2]
        site.wipe(*gone)
        site.check()
        run("diff", "-r", "--no-dereference", TREE, site.mount(gone[0]) / "v/tree")
        run("umount", site.directory / gone[0])
        if repaired:
            site.expect(lambda: not site.holders("/v/large") & set(gone)
                        and int(site.json("status")["chunks_below_policy"]) == 0)
    site.wipe(site.servers_of("large")[2])
    site.expect(lambda: "/v/large" in site.attempt("loss", "list").stdout)
    with pytest.raises(OSError) as error:
        site.check()
    assert error.value.errno == errno.EIO


def test_a_delete_needs_most_fragments_and_an_accepted_loss_keeps_the_rest(start):
    site = start(6, "--master-flag=--write-timeout-ms=3s")
    site.store("f", size=4 * MIB)
    site.cool()
    site.takes_at_most(1.55)
    gone = site.servers_of("f")[3:]
    assert " 0 could not be read" in site.cairn("whatif", "--lose", ",".join(gone[1:]))
    assert " 1 could not be read" in site.cairn("whatif", "--lose", ",".join(gone))
    site.kill(*gone)
    assert site.attempt("rm", "/v/f").returncode != 0
    site.cairn("up")
    site.wait_healthy()
    site.check()
    site.wipe(*gone)
    site.expect(lambda: "/v/f" in site.attempt("loss", "list").stdout)
    assert "reads as zeros" in site.cairn("loss", "accept", "/v/f", "--reason=burnt", "--yes")
    cell = 64 << 10
    rows = (site.files["f"][at:at + 3 * cell] + bytes(cell) for at in range(0, 4 * MIB, 4 * cell))
    site.files["f"] = b"".join(rows)
    site.check()


def test_a_wrong_encoder_or_rebuilder_erases_nothing(start, binaries):
    def restart(library):
        site.cairn("down")
        run("env", f"LD_PRELOAD={library}", "ASAN_OPTIONS=verify_asan_link_order=0", binaries / "cairn",
            "--dir", site.directory, "up")

    assert (binaries / "libwrong_encoder.so").exists(), "build the target wrong_encoder"
    site = start(5)
    site.store("f", size=4 * MIB)
    restart(binaries / "libwrong_encoder.so")
    site.policy("cold_after=1s,cold_code=2+2")
    site.expect(lambda: "fragments are wrong" in site.cairn("status"))
    assert site.coded("f") == [False] and site.read("f", "--quorum=all") == site.files["f"]
    restart("")
    site.cool("2+2")
    site.takes_at_most(2.05)
    restart(binaries / "libwrong_encoder.so")
    holders = site.servers_of("f")
    site.kill(holders[3])
    site.expect(lambda: "recorded hash" in site.cairn("chunk", "explain", "/v/f"))
    assert site.servers_of("f") == holders
    site.check()


def test_a_rotten_fragment_is_read_around_and_rebuilt(start):
    def segments():
        return [each for each in site.data(holder).rglob("*") if each.is_file() and mark in each.read_bytes()]

    site = start(3)
    site.store("f", size=4 * MIB)
    site.cool("2+1")
    site.takes_at_most(1.55)
    holder, other, _ = site.servers_of("f")
    mark = site.files["f"][:32]
    site.cairn("down", "--only", holder)
    for segment in segments():
        segment.write_bytes(segment.read_bytes().replace(mark, bytes(32)))
    site.cairn("up")
    site.check()
    site.expect(lambda: int(site.json("status")["repaired_chunks"]) > 0)
    site.wipe(other)
    site.check()


def test_drains_rebalancing_and_maintenance_count_fragments(start):
    site = start(4, "--masters=3", small_disks=6)
    site.store(*"abcd")
    site.policy("cold_after=1s,cold_code=3+1")
    site.expect(lambda: any(site.coded("a")))
    site.kill(site.json("status")["master_group"]["leader"])
    site.cool("3+1")
    site.cairn("server", "maintenance", "cs1", "--for=1h")
    assert site.attempt("server", "maintenance", "cs2", "--for=1h").returncode != 0
    site.cairn("server", "undrain", "cs1")
    site.require_refusal("smaller cold_code", "server", "drain", "cs1")
    site.cairn("up", "--chunkservers=6")
    site.takes_at_most(1.4)
    site.cairn("rebalance", "apply", "--threshold=0")
    site.expect(lambda: min(site.used().values()) > 2 * MIB)
    site.cairn("server", "drain", "cs1", "--wait")
    site.cairn("server", "remove", "cs1")
    site.require_sound()
    assert all(site.coded(*"abcd"))
    site.kill("cs2")
    site.check()


def test_a_full_cluster_refuses_to_warm_and_still_deletes(start):
    site = start(3, small_disks=3)
    site.store("kept", "deleted")
    site.cool("2+1")
    site.takes_at_most(1.55)
    site.fill("cs1", "cs2", "cs3")
    site.expect(lambda: int(site.json("status")["usable_free_bytes"]) == 0)
    with pytest.raises(OSError) as error:
        site.write("kept", 0, b"new")
    assert error.value.errno == errno.ENOSPC
    os.unlink(site.top / "deleted")
    del site.files["deleted"]
    site.takes_at_most(1.55)
    site.check()


def test_chunks_become_replicas_when_too_few_servers_are_left_for_their_code(start):
    site = start(4)
    site.store("f")
    site.cool("3+1")
    site.takes_at_most(1.4)
    site.lose("cs1")
    site.expect(lambda: not any(site.coded("f")))
    site.kill("cs2", "cs3")
    site.check()


def test_a_policy_whose_replicas_do_not_fit_can_be_taken_back(start):
    site = start(3, small_disks=3)
    site.store("f", size=128 * MIB)
    site.cool("2+1")
    site.takes_at_most(1.55)
    site.expect(lambda: int(site.json("status")["usable_free_bytes"]) > 150 * MIB)
    room = int(site.json("status")["usable_free_bytes"]) - 48 * MIB
    for server in site.used():
        run("fallocate", f"--length={room}", site.data(server) / "filler")
    site.expect(lambda: int(site.json("status")["usable_free_bytes"]) < 90 * MIB)
    site.policy("cold_after=off")
    site.expect(lambda: "room for a replica" in site.cairn("status") or not any(site.coded("f")))
    before = None
    while before != (before := site.coded("f")):  # erased fragments make room for more
        time.sleep(5)
    site.expect(lambda: int(site.json("status")["usable_free_bytes"]) > 16 * MIB)
    site.cool("2+1")
    site.check()
