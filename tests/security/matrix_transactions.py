"""The rows of the request matrix for CommitTransaction."""

from typing import Any

from harness import require
from harness.wire import code, pb


def send(session: Any, root: int, kind: str, path: str) -> Any:
    request = pb.TransactionRequest(commit=dict(root=root, steps=[dict(kind=kind, path=path.encode())]))
    return session.call(transaction=request.SerializeToString(), credentials={"groups_known": True})


def check(world: Any) -> None:
    path, denied = "/a/private/home/by-transaction", ["access_denied"] * 2
    for name, wanted in dict(other_tenant=denied, viewer=denied, user=denied, read_only=["ok", "read_only"],
                             right=["ok", "ok"]).items():
        with world.session(getattr(world, name), as_administrator=True) as session:
            found = [code(send(session, world.a.volume, kind, path)) for kind in ("REQUIRE_ABSENT", "MKDIR")]
            require(found == wanted, f"{name}: {found}")
    with world.session(world.other_tenant) as session:
        for outside in (path, f"/b/..{path}", "/no-such-volume", "/"):
            reply = send(session, world.b.volume, "REQUIRE_ABSENT", outside)
            require(code(reply) == "cross_device", f"{outside}: {reply}")
    swapped = world.cluster.as_identity(world.right, "swap", f"{path}/f", "absent", __file__)
    require(swapped.returncode == 0, str(swapped))
