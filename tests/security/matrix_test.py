#!/usr/bin/python3
"""Every message of the master's frame protocols against every kind of identity.

The cases are checked against the protocol definitions: a new request, or a new field that names an inode or a
chunk, fails this test until it has a row."""

import json
import re

import matrix_data
import matrix_feed
import matrix_snapshots
import matrix_transactions
from harness import main, require, run
from harness.wire import FRAMES, WIRE_VERSION, Ended, Link, code, pb
from matrix_world import World

NAMES, READS, CHANGES, OWN = "names", "reads", "changes", "acts only on what the session may use"
NAMING_FIELD = re.compile(r"(new_)?parent|inodes?|directory|chunks?")
world = None


def rows(tree, lease=0):
    """By request: what it needs, and its fields. In this order, all succeed for the right identity."""
    file, home = {"inode": tree.file}, {"inode": tree.home}
    lock = dict(file, type=pb.LOCK_EXCLUSIVE, end=9)

    def entry(name, **more):
        return dict(parent=tree.home, name=name.encode(), **more)

    return {
        "lookup": (NAMES, entry("file", want_layout=True)),
        "get_attr": (NAMES, dict(file, want_layout=True)),
        "read_dir": (NAMES, dict(home, with_attrs=True, want_layout=True, opened=True)),
        "read_link": (NAMES, {"inode": tree.link}),
        "stat_fs": (NAMES, home),
        "access": (NAMES, dict(file, mask=4)),
        "check_within": (NAMES, dict(file, directory=tree.home)),
        "get_policy": (NAMES, home),
        "usage": (NAMES, home),
        "rollbacks": (NAMES, home),
        "snapshot": (NAMES, pb.SnapshotRequest(root=tree.volume, list={}).SerializeToString()),
        "feed": (NAMES, pb.FeedRequest(action="DESCRIBE", path=b"/a").SerializeToString()),
        "transaction": (READS, pb.TransactionRequest(read_version=file).SerializeToString()),
        "get_xattr": (READS, dict(file, name=b"user.tag")),
        "list_xattr": (READS, file),
        "layout": (READS, file),
        "bandwidth": (READS, dict(file, bytes=1)),
        "test_lock": (READS, {"lock": lock}),
        "chunk_trouble": (READS, dict(file, chunk=tree.chunk)),
        "compare": (READS, pb.CompareRequest(**file, chunk=tree.chunk).SerializeToString()),
        "objects": (READS, pb.ObjectRequest(root=tree.volume, stat=file).SerializeToString()),
        "create": (CHANGES, entry("new")),
        "mkdir": (CHANGES, entry("directory")),
        "mknod": (CHANGES, entry("fifo", type=pb.FIFO)),
        "symlink": (CHANGES, entry("symlink", target=b"x")),
        "link": (CHANGES, dict(file, new_parent=tree.home, new_name=b"second")),
        "unlink": (CHANGES, entry("doomed")),
        "rmdir": (CHANGES, entry("empty")),
        "rename": (CHANGES, entry("moved", new_parent=tree.home, new_name=b"arrived")),
        "set_attr": (CHANGES, dict(file, mtime_now=True)),
        "set_xattr": (CHANGES, dict(file, name=b"user.new")),
        "remove_xattr": (CHANGES, dict(file, name=b"user.tag")),
        "set_policy": (CHANGES, dict(home, policy={"trash_seconds": 999})),
        "undelete": (CHANGES, dict(inode=tree.restored, new_parent=tree.home)),
        "trash_purge": (CHANGES, {"inodes": [tree.purged]}),
        "lock": (CHANGES, {"lock": lock}),
        "lease": (CHANGES, dict(file, mode=pb.LEASE_WRITE, open_for_write=True)),
        "credit": (CHANGES, dict(file, lease=lease)),
        "announce": (CHANGES, dict(file, lease=lease, count=1)),
        "write_back": (CHANGES, {"commits": [dict(file, lease=lease, durable=[{"chunk": tree.chunk}],
                                                  timed_chunks=[{"chunk": tree.chunk}],
                                                  seals=[dict(chunk=tree.chunk, never_begun=True)])]}),
        "accessed": (OWN, {"files": [dict(file, atime={"seconds": 2**33})]}),
        "capabilities": (OWN, {"chunks": [tree.chunk]}),
        "release": (OWN, {"items": [dict(file, still_open=True)]}),
        "close_orphans": (OWN, {"inodes": [tree.purged]}),
        "return_locks": (OWN, dict(file, locks=[lock])),
        "cancel_lock": (OWN, {"ticket": 1}),
        "trash_list": (OWN, {}),
        "sync": (OWN, {}),
    }


def cases(message_type, oneof):
    return {field.name: field for field in message_type.DESCRIPTOR.oneofs_by_name[oneof].fields}


def with_one_field_of(descriptor, own, foreign):
    """Yields `own` once for each field that names an inode or a chunk, with that field from `foreign`."""
    for field in descriptor.fields:
        name = field.name
        if field.message_type:
            repeated = isinstance(own.get(name), list)
            inner = (row[name][0] if repeated else row.get(name, {}) for row in (own, foreign))
            for mixed in with_one_field_of(field.message_type, *inner):
                yield {**own, name: [mixed] if repeated else mixed}
        elif NAMING_FIELD.fullmatch(name):
            require(name in own, f"no row sets {field.full_name}")
            yield {**own, name: foreign[name]}


def state():
    """Of volume a. Any change of an inode also changes its generation."""
    with world.session(world.owner) as session:
        listing = session.ok(read_dir=dict(inode=world.a.home, with_attrs=True, want_layout=True)).read_dir
        for entry in listing.entries:
            for chunk in entry.layout:
                chunk.ClearField("carriers")  # they grow by themselves
        return (listing, session.ok(get_attr={"inode": world.a.home}).entry,
                session.ok(trash_list={}).trash_list,
                session.ok(test_lock=rows(world.a)["test_lock"][1]).lock)


def first_answer(identity, message, *frames):
    """What carries the status of the answer to the first message of a stream."""
    with Link(world.master, identity) as link:
        for frame in frames:
            link.send_frame(FRAMES[frame])
        link.send(message)
        try:
            if frames:
                return link.read(pb.MasterToChunkserver).register_reply
            return link.read(pb.MasterMessage).hello_reply
        except Ended as ended:
            return ended


def require_denied(answer, what, *also):
    require(code(answer) in ("access_denied", *also) and len(answer.status.message) > 20, f"{what}: {answer}")


def start(cluster):
    global world
    world = World(cluster)
    missing = cases(pb.Request, "op").keys() ^ rows(world.a).keys()
    require(not missing, f"requests without a row, or rows without a request: {missing}")
    tested = {"kMessage", "kPart", "kEnd", "kChunkserver", "kProbe", "kTail"}  # the last in tests/masters
    require(FRAMES.keys() == tested, "a frame has no test")


def outsiders_get_no_session(_):
    before = state()
    messages = [pb.ClientMessage(**{kind: {}}) for kind in cases(pb.ClientMessage, "kind") if kind != "hello"]
    messages += [pb.ClientMessage(request={op: fields}) for op, (_, fields) in rows(world.a).items()]
    for name, identity in {**world.outsiders, "chunkserver": world.chunkserver}.items():
        hello = dict(wire_version=WIRE_VERSION, as_administrator=True, admin_token=b"guess")
        require_denied(first_answer(identity, pb.ClientMessage(hello=hello)), name, "wrong_cluster")
        for message in messages:
            require_denied(first_answer(identity, message), (name, message), "wrong_cluster",
                           "session_unknown")
    require(state() == before, "an outsider changed something")


def joining_needs_a_token_or_an_identity(_):
    values = dict(secret=b"x" * 32, renew=True, local=pb.ROLE_NONE, sealed_authority=True,
                  machine=pb.MachineRequest(secret=b"x" * 32).SerializeToString())
    for identity in (*world.outsiders.values(), world.right, world.read_only):
        with Link(world.master, identity, "cairn-probe") as link:
            link.send_frame(FRAMES["kProbe"])
            require(link.read(pb.MasterProbe).security == pb.SECURITY_ENFORCED, f"{identity}: no probe")
        if identity == "plaintext":  # only ALPN leads to the join service
            continue
        holder = world.right if identity == "no certificate" else identity
        key = run("openssl", "pkey", "-pubout", "-in", holder / "key.pem")
        for kind in cases(pb.JoinRequest, "kind"):
            with Link(world.master, identity, "cairn-join") as link:
                link.send(pb.JoinRequest(public_key=key, **{kind: values[kind]}))
                reply = link.read(pb.JoinReply)
            allowed = kind == "renew" and identity not in world.outsiders.values()
            require((code(reply) == "ok") == bool(reply.certificate) == allowed and not reply.cluster_key,
                    f"{identity}, {kind}: {reply}")


def tenants_get_what_was_granted(_):
    before = state()
    # Without a lease or a right in the trash, these are refused before the path matters.
    for_user = dict(write_back="lease_lost", undelete="not_found", trash_purge="not_permitted",
                    bandwidth="ok", snapshot="ok", feed="ok")
    for identity, granted, refusal, special in (
            (world.other_tenant, (), "access_denied", {}),
            (world.user, (), "access_denied", for_user),
            (world.viewer, (NAMES,), "access_denied", {}),
            (world.read_only, (NAMES, READS), "read_only", {})):
        with world.session(identity, as_administrator=True, admin_token=b"guess") as session:
            for op, (needs, fields) in rows(world.a).items():
                wanted = "ok" if needs in (*granted, OWN) else refusal
                wanted = {"cancel_lock": "not_found", **special}.get(op, wanted)
                reply = session.expect(wanted, **{op: fields})
                require(code(reply) == "ok" or len(reply.status.message) > 20, f"{op}: no reason")
                shown = str(session.last)
                require(READS in granted or "chunk: " not in shown, f"{identity.name}, {op}: {shown}")
                require(NAMES in granted or "/a/" not in shown, f"{identity.name}, {op}: {shown}")
            require(state() == before, f"{identity.name} changed something")


def each_field_is_checked(_):
    before = state()
    with world.session(world.other_tenant) as session:
        lease = session.ok(lease=rows(world.b)["lease"][1]).leases[0].number
        own, foreign = rows(world.b, lease), rows(world.a, lease)
        for op, field in cases(pb.Request, "op").items():
            if field.message_type is None:  # an envelope, with rows of its own
                continue
            for mixed in with_one_field_of(field.message_type, own[op][1], foreign[op][1]):
                if op == "write_back" and mixed["commits"][0]["durable"] == [{"chunk": world.a.chunk}]:
                    # Ignored, like a chunk that was forked since. If it counted, this stamp would be refused.
                    stamp = dict(chunk=world.a.chunk, stamp={"epoch": 2**60})
                    kept = dict(mixed["commits"][0], durable=[stamp], keep=pb.LEASE_WRITE)
                    session.ok(write_back={"commits": [kept]})
                    continue
                if op == "write_back" and mixed["commits"][0]["timed_chunks"] == [{"chunk": world.a.chunk}]:
                    session.ok(write_back=mixed)  # a chunk's recovery reads only the lease of its own file
                    continue
                reply = session.call(**{op: mixed})
                if own[op][0] != OWN and b"not a chunk of inode" not in reply.status.message:
                    require_denied(reply, (op, mixed))
        commit = dict(inode=world.a.file, lease=lease, size=99, add_mode=0o111)
        session.send(pb.ClientMessage(recall_reply=dict(inode=world.b.file, number=lease, done=True,
                                                        commit=commit)))
        session.ok(sync={})
        require(state() == before, "a request with one foreign field changed something")


def other_volumes_are_invisible(_):
    with world.session(world.other_tenant) as session:
        reply = session.ok(read_dir=dict(inode=1, with_attrs=True, want_lease=True, max_entries=1))
        require([entry.name for entry in reply.read_dir.entries] == [b"b"], f"{reply}")
        require({lease.inode for lease in reply.leases} == {1, world.b.volume}, f"{reply}")
        session.expect("not_found", lookup=dict(parent=1, name=b"a"))
        require(session.resolve("/b/..").attr.size == 1, "the root tells how many volumes there are")
        require(session.ok(stat_fs={}).stat_fs.trash_bytes == 0, "statfs counts other tenants' trash")
        session.expect("access_denied", mkdir=dict(parent=1, name=b"a"))
        session.expect("stale_handle", get_attr={"inode": 2**50})
        session.expect("not_supported")


def tenants_stay_within_their_volumes_policy(_):
    with world.session(world.right) as session:
        session.expect("access_denied", set_policy=dict(inode=1, policy={"replicas": 1}))
        session.expect("not_permitted", set_policy=dict(inode=world.a.volume, policy={"replicas": 1}))
        for policy in ({"replicas": 4}, {"storage_class": "ssd"}):
            session.expect("not_permitted", set_policy=dict(inode=world.a.home, policy=policy))


def only_its_identity_resumes_a_session(_):
    with world.session(world.right) as session:
        resume = pb.ClientMessage(hello=dict(wire_version=WIRE_VERSION, session=session.hello.session))
        for identity in (*world.outsiders.values(), world.other_tenant, world.read_only, world.owner):
            require_denied(first_answer(identity, resume), identity, "session_unknown", "wrong_cluster")
        session.ok(sync={})


def a_server_belongs_to_its_identity(cluster):
    def register(identity):
        message = pb.ChunkserverMessage(register=dict(wire_version=WIRE_VERSION, server_uuid="cd" * 16,
                                                      data_address="127.0.0.1:10", max_feature_level=99))
        return first_answer(identity, message, "kChunkserver")

    first, second = (cluster.join(name, "chunkserver") for name in ("first", "second"))
    server = register(first).server
    refusal = register(second)
    require(b"identity revoke first" in refusal.status.message, f"it took another's server: {refusal}")
    require(register(first).server == server != 0, "the owner is refused")
    cluster.cairn("identity", "revoke", "first")
    require(register(second).server == server, "the disks cannot move")


def only_chunkservers_register(cluster):
    status = cluster.json("status")
    register = dict(wire_version=WIRE_VERSION, server_uuid="ab" * 16, data_address="127.0.0.1:9",
                    max_feature_level=99, features=1 << 16)
    # A master that believed this mark would take its metadata for out of date, and stop serving.
    forged = dict(register, cluster_id=status["cluster_id"], history=dict(run=1, log_index=2**40))
    revoked = cluster.join("retired", "chunkserver")
    cluster.cairn("identity", "revoke", "retired")
    clients = (world.right, world.read_only, world.user, world.owner)
    for identity in (*world.outsiders.values(), revoked, *clients):
        for kind in cases(pb.ChunkserverMessage, "kind"):
            message = pb.ChunkserverMessage(**{kind: {"register": forged, "locate_stripe": 1}.get(kind, {})})
            require_denied(first_answer(identity, message, "kChunkserver"), (identity, kind), "wrong_cluster")
    require(len(cluster.json("status")["servers"]) == len(status["servers"]), "a refused server is listed")
    with Link(world.master, world.chunkserver) as link:
        link.send_frame(FRAMES["kChunkserver"])
        link.send(pb.ChunkserverMessage(register=register))
        reply = link.read(pb.MasterToChunkserver).register_reply
        require(code(reply) == "ok" and reply.server != 0, f"{reply}")
        link.send(pb.ChunkserverMessage(heartbeat={}))
        cluster.cairn("identity", "revoke", "server")
        try:
            while True:
                keys = link.read(pb.MasterToChunkserver).security.capability_keys
                require(set(keys) <= set(reply.security.capability_keys), "a revoked server got a new key")
        except Ended as ended:
            require(b"revoked" in ended.status.message, str(ended))


def chunkservers_ask_for_capabilities(_):
    matrix_data.check(world)


def snapshots_follow_their_volume(cluster):
    matrix_snapshots.check_requests(world)
    before = state()
    shown = rows(matrix_snapshots.take(world))
    # These show and change no file.
    for op in ("snapshot", "feed", "bandwidth", "credit", "trash_purge", "lock"):
        del shown[op]
    for identity in (world.owner, world.read_only, world.other_tenant, world.user):
        with world.session(identity) as session:
            for op, (needs, fields) in shown.items():
                reply = session.call(**{op: fields})
                reads = identity in (world.owner, world.read_only)
                require(needs == OWN or (code(reply) == "ok") == (reads and needs != CHANGES),
                        f"{identity.name}, {op}: {reply}")
                require(reads or not session.last.capabilities.granted, f"{identity.name}, {op}: granted")
    require(state() == before, "a request about a snapshot's inode changed the live one")
    read = cluster.as_identity(world.read_only, "cat", "/a/.snapshots/s/private/home/file")
    require(read.stdout == "contents", f"{read}")
    matrix_snapshots.check_user_reads_by_the_old_mode(world)
    cluster.cairn("snapshot", "remove", "/a", "s")


def the_right_identity_may_do_everything(cluster):
    before = state()
    with world.session(world.right) as session:
        lease = 0
        for op in rows(world.a):
            reply = session.expect("not_found" if op == "cancel_lock" else "ok",
                                   **{op: rows(world.a, lease)[op][1]})
            if op == "lease":
                lease = reply.leases[0].number
    require(state() != before, "the comparison of states sees no changes")
    by_tenant = {event["kind"] for event in map(json.loads, cluster.cairn("events", "--json").splitlines())
                 if event["operator"] == "right (uid 0)"}
    require(by_tenant == {"policy.changed", "trash.restored", "trash.emptied"}, f"events: {by_tenant}")


def feeds_follow_their_volume(_):
    matrix_feed.check(world)


def transactions_stay_in_their_volume(_):
    matrix_transactions.check(world)


if __name__ == "__main__":
    main(start, outsiders_get_no_session, joining_needs_a_token_or_an_identity,
         tenants_get_what_was_granted, each_field_is_checked,
         other_volumes_are_invisible, tenants_stay_within_their_volumes_policy,
         only_its_identity_resumes_a_session, chunkservers_ask_for_capabilities,
         snapshots_follow_their_volume, the_right_identity_may_do_everything, feeds_follow_their_volume,
         transactions_stay_in_their_volume, a_server_belongs_to_its_identity, only_chunkservers_register)
