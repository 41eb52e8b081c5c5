"""The rows of the request matrix for SnapshotRequest, and for the inodes that snapshots show."""

import copy

from harness import require
from harness.wire import code, pb

REFUSALS = ("access_denied", "read_only", "not_permitted")
VOLUME_OWNER = 1700


def requests(tree):
    """By case: its fields, and who may send it besides "root" and "own". None changes the volume."""
    keepers = {"volume's owner", "operate"}
    return {
        "list": ({}, {*keepers, "other uid", "user", "read-only", "view"}),
        "create": ({}, keepers),
        "remove": ({"id": 2**40}, keepers),
        "schedule": ({}, keepers),
        "changes": ({"to": 2**40}, {"read-only"}),
        "clone": (dict(source=tree.file, target=tree.home), {"volume's owner", "other uid"}),
        "hold": ({}, {"operate"}),
        "differences": ({}, {"read-only"}),
        "restore": ({}, set()),
        "receive": ({}, set()),
        "mirror": ({"action": "FORGET"}, set()),
    }


def send(session, uid=0, **request):
    return session.call(snapshot=pb.SnapshotRequest(**request).SerializeToString(),
                        credentials=dict(uid=uid, gid=uid, groups_known=True))


def check_requests(world):
    known = {field.name for field in pb.SnapshotRequest.DESCRIPTOR.oneofs_by_name["op"].fields}
    require(known == requests(world.a).keys(), "a request about snapshots has no row")
    operator = world.cluster.join("operator", "admin", "--level", "operate")
    world.cluster.cairn("volume", "set", "a", "--owner", f"{VOLUME_OWNER}:0")
    callers = {"root": (world.right, 0), "volume's owner": (world.right, VOLUME_OWNER),
               "other uid": (world.right, 1800), "user": (world.user, 0), "read-only": (world.read_only, 0),
               "other tenant": (world.other_tenant, 0), "view": (world.viewer, 0),
               "operate": (operator, 1800), "own": (world.owner, 1800)}
    for name, (identity, uid) in callers.items():
        with world.session(identity, as_administrator=True) as session:
            for op, (fields, allowed) in requests(world.a).items():
                reply = send(session, uid, root=world.a.volume, **{op: fields})
                may = name in {"own", *allowed} or (name == "root" and op != "hold")
                require((code(reply) not in REFUSALS) == may, f"{name}, {op}: {reply}")
    with world.session(world.other_tenant) as session:
        for source, target in ((world.a, world.b), (world.b, world.a)):
            reply = send(session, root=world.b.volume, clone=dict(source=source.file, target=target.file))
            require(code(reply) == "access_denied", f"a clone between tenants: {reply}")
        require(code(send(session, root=world.a.volume, mirror={})) == "access_denied", "it lists mirrors")
        session.expect("malformed", snapshot=b"\xff")
        session.expect("not_supported", snapshot=b"")


def take(world):
    """Returns the numbers of `world.a` as a new snapshot shows them."""
    world.cluster.cairn("snapshot", "create", "/a", "s")
    shown = copy.copy(world.a)
    with world.session(world.owner) as session:
        for name, path in dict(home="", file="/file", link="/link").items():
            setattr(shown, name, session.resolve("/a/.snapshots/s/private/home" + path).attr.inode)
    return shown


def check_user_reads_by_the_old_mode(world):
    cluster, path = world.cluster, "private/home/file"
    cluster.cairn("chmod", "755", "/a/private")
    cluster.cairn("snapshot", "create", "/a", "open")
    refused = cluster.as_identity(world.user, "cat", f"/a/.snapshots/s/{path}")
    cluster.cairn("chmod", "700", "/a/private")
    read = cluster.as_identity(world.user, "cat", f"/a/.snapshots/open/{path}")
    require(refused.returncode == 1 and read.stdout == "contents", f"{refused}, {read}")
    cluster.cairn("snapshot", "remove", "/a", "open")
