"""Trimming, sealing and named consumers, through the package and the command; and what the feed announces."""

import contextlib
import errno
import json
import multiprocessing
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import cairn
import pytest
from harness import wait_until

CHUNK = 1 << 20


@pytest.fixture
def cluster(servers):
    with cairn.connect() as connection:
        yield connection


@pytest.fixture
def volume(servers, request):
    name = request.node.name.removeprefix("test_").replace("_", "-")[:40].strip("-")
    servers.cairn("volume", "create", name)
    servers.cairn("policy", "set", f"/{name}", "chunk_bytes=1MiB")
    return f"/{name}"


@pytest.fixture
def log(volume):
    return f"{volume}/log"


def fill(cluster, log, count=400):
    with cluster.producer(log) as producer:
        return producer.extend([b"%10000d" % number for number in range(count)])


def offsets_of(reader):
    return [record.offset for record in reader]


def command(servers, *arguments, text=""):
    return subprocess.run([servers.binaries / "cairn", *map(str, arguments)], input=text, text=True,
                          capture_output=True)


def test_trimming_frees_chunks_and_keeps_offsets(servers, cluster, log):
    offsets = fill(cluster, log)
    overtaken = cluster.reader(log)
    assert cluster.trim(log, before=offsets[250]) == cluster.trim(log, before=offsets[3]) == offsets[250]
    assert offsets_of(cluster.reader(log)) == offsets[250:]
    assert [chunk.offset for chunk in cluster.locate(log)] == [2 * CHUNK, 3 * CHUNK]
    assert not any(cluster.read(log)[:offsets[250] - 8])
    for late in (overtaken.next, lambda: cluster.reader(log, 0), lambda: cluster.set_consumer(log, "c", 0)):
        with pytest.raises(cairn.Trimmed, match=f"now begin at {offsets[250]}"):
            late()
    for wrong in ({"before": offsets[300] + 8}, {"before": 1 << 40}, {}):
        with pytest.raises(OSError) as refusal:
            cluster.trim(log, **wrong)
        assert refusal.value.errno == errno.EINVAL
    assert cluster.trim(log, keep_bytes=35000) == offsets[-3]
    end = cluster.trim(log, keep_bytes=0)
    assert fill(cluster, log, 1) == [end] == offsets_of(cluster.reader(log))
    servers.require_sound()


def test_an_ordinary_file_is_neither_trimmed_nor_sealed(cluster, log):
    cluster.write(log, b"precious" * 100)
    for change in (lambda: cluster.trim(log, keep_bytes=0), lambda: cluster.seal(log),
                   lambda: cluster.consumer(log, "c")):
        with pytest.raises(OSError, match="not a record file"):
            change()
    assert cluster.read(log) == b"precious" * 100


def test_trimming_by_age_spares_younger_records(cluster, log):
    batches = []
    for days in (9, 5, 0):
        with cairn.connect() as producing:
            batches.append(fill(producing, log, 3))
        cluster.utime(log, ns=(0, time.time_ns() - days * 86400 * 10**9))
    starts = [cluster.trim(log, older_than=days * 86400) for days in (10, 7, 1)]
    assert starts == [batch[0] for batch in batches]


def test_a_consumer_holds_trimming_back_unless_forced(cluster, log):
    offsets = fill(cluster, log, 5)
    assert cluster.trim(log, consumed=True) == 0
    cluster.set_consumer(log, "slow", offsets[1])
    cluster.set_consumer(log, "fast", offsets[4])
    assert cluster.trim(log, keep_bytes=0) == offsets[1]
    assert cluster.trim(log, before=offsets[2], force=True) == offsets[2]
    with pytest.raises(cairn.Trimmed, match="consumer set"):
        cluster.consumer(log, "slow")
    cluster.remove_consumer(log, "slow")
    assert cluster.trim(log, consumed=True) == offsets[4]


def test_a_seal_stops_producers_and_ends_followers(cluster, log):
    producer = cluster.producer(log)
    producer.append(b"old")
    tail = cluster.consumer(log, "tail", first=cairn.END)
    producer.append(b"new")
    assert cluster.seal(log) == cluster.seal(log) == 80
    sealed = cluster.read(log)
    assert [record.data for record in tail.follow()] == [b"new"]
    for refused in (lambda: producer.append(b"x"), lambda: cluster.producer(log), tail.next):
        with pytest.raises(cairn.Sealed):
            refused()
    tail.commit()
    assert cluster.read(log) == sealed
    assert cluster.queue_status(log) == cairn.QueueStatus(0, 80, True, {"tail": cairn.ConsumerStatus(80, 0)})


def test_a_failed_commit_changes_nothing_and_the_consumer_goes_back(cluster, volume, log):
    offsets = fill(cluster, log, 3)
    first, second = cluster.consumer(log, "c"), cluster.consumer(log, "c")
    with pytest.raises(FileNotFoundError), first.transaction() as transaction:
        transaction.put(f"{volume}/missing/output", first.next().data)
    assert first.next().offset == 0
    first.commit()
    with pytest.raises(cairn.Conflict), second.transaction() as transaction:
        transaction.put(f"{volume}/output", b"%d" % len(list(second)))
    assert cluster.listdir(volume) == ["log"]
    assert offsets_of(second) == offsets[1:]


def test_a_file_that_is_written_anew_skips_nothing(cluster, log):
    cluster.set_consumer(log, "c", fill(cluster, log, 3)[2])
    cluster.trim(log, consumed=True)
    cluster.write(log, b"")
    assert fill(cluster, log, 4) == offsets_of(cluster.consumer(log, "c"))


def test_a_copy_over_a_queue_inherits_no_offsets(servers, cluster, volume, log):
    cluster.set_consumer(log, "c", fill(cluster, log, 3)[2])
    offsets = fill(cluster, f"{volume}/new", 4)
    servers.cairn("cp", f"cairn:{volume}/new", f"cairn:{log}")
    assert offsets_of(cluster.consumer(log, "c")) == offsets


def test_a_trim_that_the_attributes_lack_is_named_and_can_be_repeated(cluster, log):
    offsets = fill(cluster, log)
    cluster.trim(log, before=offsets[250])
    cluster.copy(log, f"{log}.copy")
    with pytest.raises(cairn.Trimmed, match=f"--before {offsets[250]}"):
        cluster.reader(f"{log}.copy")
    cluster.trim(f"{log}.copy", before=offsets[250], force=True)
    assert offsets_of(cluster.reader(f"{log}.copy")) == offsets[250:]


def test_a_commit_of_records_that_are_gone_skips_no_others(cluster, log):
    fill(cluster, log, 3)
    consumer = cluster.consumer(log, "c")
    offsets = offsets_of(consumer)
    cluster.write(log, b"")
    fill(cluster, log, 3)
    with pytest.raises(cairn.Conflict):
        consumer.commit()
    assert offsets_of(consumer) == offsets


def test_only_one_thread_reads_a_consumer(cluster, log):
    fill(cluster, log, 2)
    consumer = cluster.consumer(log, "c")
    consumer.next()
    assert isinstance(ThreadPoolExecutor().submit(consumer.next).exception(), RuntimeError)


def test_a_consumer_never_changes_to_another_file(cluster, log):
    fill(cluster, log, 3)
    consumer = cluster.consumer(log, "c")
    cluster.rename(log, f"{log}.old")
    fill(cluster, log, 3)
    with pytest.raises(cairn.Conflict):
        consumer.commit()
    with pytest.raises(FileNotFoundError):
        consumer.next(0)
    cluster.set_consumer(log, "c", 0)
    with pytest.raises(OSError, match="renamed or replaced"):
        consumer.next(0)


def test_snapshots_and_streams_keep_records_and_offsets_together(servers, cluster, volume, log, tmp_path):
    offsets = fill(cluster, log)
    cluster.set_consumer(log, "c", offsets[5])
    servers.cairn("snapshot", "create", volume, "whole")
    cluster.set_consumer(log, "c", offsets[300])
    cluster.trim(log, consumed=True)
    assert offsets_of(cluster.reader(f"{volume}/.snapshots/whole/log")) == offsets
    servers.cairn("snapshot", "create", volume, "trimmed")
    for arguments in ("whole", "trimmed --from whole"):
        program = f"{servers.binaries}/cairn --dir {servers.directory}"
        subprocess.run(f"{program} snapshot send {volume} {arguments} | {program} snapshot receive /copy",
                       shell=True, check=True)
    assert offsets_of(cluster.consumer("/copy/log", "c")) == offsets[300:]
    assert cluster.read("/copy/log") == cluster.read(log)
    servers.cairn("snapshot", "restore", volume, "whole", "--yes")
    assert offsets_of(cluster.consumer(log, "c")) == offsets[5:]
    servers.require_sound()


def test_trimming_makes_room_under_a_full_quota(servers, cluster, volume, log):
    servers.cairn("quota", "set", volume, "--bytes", "3MiB")
    for _ in range(3):
        with pytest.raises(cairn.PartialAppend) as full:
            fill(cluster, log)
        assert full.value.errno == errno.EDQUOT and len(full.value.offsets) > 250
        cluster.set_consumer(log, "c", cairn.END)
        cluster.trim(log, consumed=True)


def test_the_commands_consume_and_show_the_lag(servers, cluster, volume, log):
    def listed():
        return [one for one in servers.json("status")["consumers"] if one["path"] == log]

    command(servers, "record", "append", log, text="a\nb\nc\n")
    read = ("record", "read", log, "--consumer", "sh")
    assert command(servers, *read, "--limit", 1).stdout == "a\n"
    assert command(servers, *read, "--no-commit").stdout == "b\nc\n"
    scripts = [f"advance {log} sh 40 {to}\nput {volume}/output b\n" for to in (72, 80, 80)]
    assert [command(servers, "transaction", text=script).returncode for script in scripts] == [2, 0, 7]
    assert [int(one["lag_bytes"]) for one in listed()] == [40]
    assert f'cairn_master_consumer_lag_bytes{{consumer="sh",path="{log}"}} 40' in servers.metrics()
    trimmed = json.loads(command(servers, "record", "trim", log, "--keep", 0, "--json").stdout)
    assert trimmed == {"start": 80, "trimmed_bytes": 80, "held_by": "sh"}
    assert command(servers, "record", "read", log, "--from", 40).returncode == 9
    servers.cairn("record", "seal", log)
    assert command(servers, "record", "append", log, text="d\n").returncode == 10
    assert command(servers, *read, "--follow").stdout == "c\n"
    assert servers.json("record", "status", log)["consumers"][0]["lag_bytes"] == 0
    cluster.unlink(log)
    assert not listed()


def produce(cluster, volume):
    with cluster.producer(f"{volume}/log") as producer:
        while True:
            status = cluster.queue_status(f"{volume}/log")
            if status.end - status.start < 2 * CHUNK:
                producer.extend([b"x" * 16348] * 16)  # frames of 16 KiB
            time.sleep(0.02)


def trim(cluster, volume):
    while True:
        cluster.trim(f"{volume}/log", keep_bytes=0)
        time.sleep(0.1)


def consume(cluster, volume):
    """Fails with FileExistsError if an output is made twice."""
    consumer = cluster.consumer(f"{volume}/log", "workers")
    while True:
        with contextlib.suppress(cairn.Conflict, cairn.UnknownOutcome), consumer.transaction() as transaction:
            for _ in range(16):
                transaction.mkdir(f"{volume}/out/{consumer.next().offset}")


def test_each_output_is_made_once_in_bounded_space_under_kills(servers, cluster, volume, log):
    def start(role):
        process = multiprocessing.get_context("fork").Process(target=role, args=(cluster, volume))
        process.start()
        return process

    cluster.mkdir(f"{volume}/out")
    fill(cluster, log, 0)
    cluster.set_consumer(log, "workers", 0)
    roles, chance, kills = [produce, trim, consume, consume], random.Random(5), 0
    processes = list(map(start, roles))
    try:
        while kills < 25 or cluster.queue_status(log).start < 10 * CHUNK:
            time.sleep(chance.uniform(0, 1))
            assert all(process.is_alive() for process in processes)
            victim = chance.randrange(len(roles))
            processes[victim].kill()
            processes[victim], kills = start(roles[victim]), kills + 1
            assert len(cluster.locate(log)) <= 5
    finally:
        for process in processes:
            process.kill()
            process.join()

    def outputs_match_the_offset():  # a killed consumer's commit may still be on its way
        committed = cluster.queue_status(log).consumers["workers"].offset
        return sorted(map(int, cluster.listdir(f"{volume}/out"))) == list(range(0, committed, 16384))

    assert wait_until(outputs_match_the_offset, 10)
    servers.require_sound()


def test_the_feed_announces_the_size_of_a_closed_file(servers, cluster, volume):
    servers.cairn("feed", "enable", volume)
    watch = cluster.watch(volume)
    cluster.write(f"{volume}/a", b"x" * 5000)
    cluster.rename(f"{volume}/a", f"{volume}/b")
    cluster.write(f"{volume}/c", b"x" * 6000)
    cluster.chmod(f"{volume}/c", 0o400)
    assert [change.size for change in watch if change.kind in ("renamed", "attributes")] == [5000, 6000]


def test_feed_requests_count_against_the_rate_limit(servers, cluster, volume):
    def requests():
        return next(int(one["requests"]) for one in servers.json("volume", "list")["volumes"]
                    if one["name"] == volume[1:])

    servers.cairn("feed", "enable", volume)
    watch, before = cluster.watch(volume), requests()
    assert not any(watch.next(0) for _ in range(30))
    assert requests() >= before + 30
