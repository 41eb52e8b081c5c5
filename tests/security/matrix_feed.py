"""The rows of the request matrix for FeedRequest."""

from typing import Any

from harness import require
from harness.wire import code, pb


def check(world: Any) -> None:
    readers = {"right", "read_only", "user"}
    allowed = {"LIST": {*readers, "viewer", "other_tenant"}, "DESCRIBE": {*readers, "viewer"},
               "READ": readers, "FLUSH": readers, "ENABLE": {"right"}, "DISABLE": {"right"},
               "ACTION_UNSPECIFIED": set()}
    require(allowed.keys() == set(pb.FeedRequest.Action.keys()), "a request about feeds has no row")
    world.cluster.cairn("feed", "enable", "/a")
    world.cluster.cairn("touch", "/a/private/home")
    for name in ("other_tenant", "viewer", "user", "read_only", "right"):
        with world.session(getattr(world, name), as_administrator=True) as session:
            for action, names in allowed.items():
                request = pb.FeedRequest(action=action, path=b"/a", since=b"oldest")
                reply = session.call(feed=request.SerializeToString(), credentials={"groups_known": True})
                about = f"{name}, {action}: {reply}"
                require((code(reply) == "ok") == (name in names), about)
                require(name != "other_tenant" or not reply.feed, about)
                require((b"/home" in reply.feed) == (action == "READ" and name in readers - {"user"}), about)
