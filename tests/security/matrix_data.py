"""The chunkserver's rows of the request matrix: every wire::MessageType against every kind of identity."""

import select
import socket
import struct

from harness import require, wait_until
from harness.data_wire import HELLO, TYPES, DataLink, capabilities, listed, numbers, read_request, stamped
from harness.wire import Link

CONTENT = b"contents"
ANY, READS, WRITES, CLUSTER = "any valid identity", "reads", "writes", "all volumes"
TOKEN = numbers(7, 7)


class Chunks:
    """A sealed chunk of volume a, and a new one that `session` writes."""

    def __init__(self, world, session, name):
        self.world = world
        self.source = session.resolve("/a/private/home/file").layout[0]
        self.target = session.ok(create=dict(parent=world.a.volume, name=name, mode=0o600,
                                             want_write=True)).entry.layout[0]
        self.write = list(session.last.capabilities.granted)
        self.read = capabilities(session, self.source.chunk)
        self.address = next(s.address for s in session.hello.servers if s.server == self.source.carriers[0])
        self.relay = next(s.address for s in session.hello.servers if s.address != self.address)
        with DataLink(self.address, world.right) as link:
            staged = link.ask("kStage", self.stage(), shown=self.read + self.write)
        require(staged.code == "ok", f"{staged}")
        self.checksums = staged.rest[8:]

    def stage(self, *carriers, source=None):
        return ((source or stamped(self.source)) + struct.pack("<QQQI", 0, self.target.chunk, 0, len(CONTENT))
                + listed(*carriers))

    def mutation(self, seq, epoch=None):
        begin = b"\1" + numbers(0, 0) if seq == 1 else b"\0"
        return (numbers(self.target.chunk, epoch or self.target.epoch, seq) + begin + b"\1"
                + numbers(0, len(CONTENT)) + self.checksums)

    def rows(self):
        """By type: what it needs, meta, data. In this order, all succeed on one connection."""
        source, target = self.source, numbers(self.target.chunk, self.target.epoch)
        return {
            "kHello": (ANY, HELLO, b""),
            "kRead": (READS, read_request(source), b""),
            "kDigests": (READS, stamped(source) + numbers(0, 65536), b""),
            "kExtents": (READS, stamped(source) + b"\1" + numbers(0), b""),
            "kQuery": (READS, listed(numbers(source.chunk)), b""),
            "kFlush": (READS, listed(numbers(source.chunk)), b""),
            "kBegin": (WRITES, listed(target + numbers(0, 0)), b""),
            "kMutate": (WRITES, self.mutation(1), CONTENT),
            "kStage": (WRITES, self.stage(), b""),
            "kMutateStaged": (WRITES, numbers(1) + self.mutation(2), b""),
            "kPush": (ANY, TOKEN + listed(), CONTENT),
            "kExpect": (ANY, TOKEN, b""),
            "kMutateRelayed": (WRITES, TOKEN + self.mutation(3), b""),
            "kSeal": (WRITES, listed(target + numbers(3)), b""),
            "kLocal": (CLUSTER, b"", b""),
        }

    def state(self):
        with DataLink(self.address, self.world.right) as link:
            return link.ask("kQuery", listed(numbers(self.target.chunk)), shown=self.write).items()

    def expect(self, identity, read, write, granted, refusal):
        with DataLink(self.address, identity) as link:
            for kind, (needs, meta, data) in self.rows().items():
                if needs == ANY:
                    link.post(kind, meta, data)
                    require(link.read_frame()[0] == TYPES[kind] | 0x80, f"{identity.name}, {kind}")
                    continue
                shown = read + write if kind == "kStage" and read else write if needs == WRITES else read
                got = link.ask(kind, meta, data, shown)
                what = f"{identity.name}, {kind}: {got}"
                if needs not in granted and kind not in granted:
                    require(got.code == refusal and len(got.message) > 20, what)
                    require(not got.data and not any(got.rest), what)
                    continue
                items = got.items() if kind in ("kQuery", "kFlush", "kBegin", "kSeal") else []
                require(all(each.code == "ok" for each in (got, *items)), what)
                require(kind != "kRead" or got.data == CONTENT, what)


def closed(link):
    try:
        link.read_frame()
    except (EOFError, ConnectionError):
        return True
    return False


def outsiders_are_disconnected(world, chunks):
    for name, identity in world.outsiders.items():
        with DataLink(chunks.address, identity) as link:
            got = link.greeting
            require(got.code == "access_denied" and len(got.message) > 20 and closed(link), f"{name}: {got}")
        for kind, (_, meta, data) in chunks.rows().items():
            with Link(chunks.address, identity) as link:
                link.send_frame(TYPES[kind], meta, data)
                require(kind == "kHello" or closed(link), f"{name}, {kind} without a greeting")


def others_get_what_was_granted(world, chunks):
    for identity in (world.other_tenant, world.user, world.viewer, world.read_only):
        reads = identity == world.read_only
        with world.session(identity) as session:
            read, write = (capabilities(session, each.chunk) for each in (chunks.source, chunks.target))
            own = capabilities(session, world.b.chunk)
            session.expect("invalid_argument", capabilities={"chunks": range(257)})
        require(bool(read) == bool(write) == reads, f"{identity.name} got {read} and {write}")
        chunks.expect(identity, read or own, write or own, [READS] if reads else [], "access_denied")
        chunks.expect(identity, chunks.read, chunks.write, [], "capability_expired")  # copied
        chunks.expect(identity, None, None, [], "capability_expired")
    chunks.expect(world.chunkserver, chunks.read, chunks.write, ["kRead", "kDigests", "kExtents", "kQuery"],
                  "access_denied")


def capabilities_are_exact(world, chunks):
    with world.session(world.right) as second:
        not_the_writer = capabilities(second, chunks.target.chunk)
    chunks.expect(world.right, chunks.read, not_the_writer, [READS], "access_denied")
    widened = [chunks.read[0][:8] + b"\4" + chunks.read[0][9:]]
    chunks.expect(world.right, widened, widened, [], "capability_expired")
    with DataLink(chunks.address, world.right) as link:
        for epoch in (chunks.target.epoch - 1, chunks.target.epoch + 1):
            got = link.ask("kMutate", chunks.mutation(1, epoch), CONTENT, chunks.write)
            require(got.code == "access_denied", f"epoch {epoch}: {got}")
        got = link.ask("kStage", chunks.stage(), shown=chunks.write)
        require(got.code == "access_denied", f"a copy without a right to its source: {got}")
        got = link.ask("kFlush", listed(numbers(world.b.chunk), numbers(chunks.source.chunk)),
                       shown=chunks.read)
        require([item.code for item in got.items()] == ["access_denied", "ok"], f"{got.items()}")


def copies_dial_only_registered_servers(world, chunks):
    with socket.create_server(("127.0.0.1", 0)) as bait, DataLink(chunks.address, world.right) as link:
        address = b"127.0.0.1:%d" % bait.getsockname()[1]
        carriers = [struct.pack("<IH", server, len(address)) + address for server in (1, 2, 3, 99)]
        absent = numbers(chunks.source.chunk, chunks.source.sealed.epoch, 999)
        got = link.ask("kStage", chunks.stage(*carriers, source=absent), shown=chunks.read + chunks.write)
        require(got.code == "unavailable" and not select.select([bait], [], [], 0)[0], f"{got}")


def a_relay_keeps_the_owner(world, chunks):
    token = numbers(8, 8)
    with DataLink(chunks.relay, world.right) as relay, DataLink(chunks.address, world.right) as member:
        relay.ask("kPush", token + listed(struct.pack("<I", chunks.source.carriers[0])), CONTENT)
        member.post("kExpect", token)
        member.read_frame()
        got = member.ask("kMutateRelayed", token + chunks.mutation(1), shown=chunks.write)
        require(got.code == "ok", f"{got}")


def a_user_cannot_read_a_write_only_file(world, owner):
    mount = world.cluster.mount("dropping")
    (mount / "a/drop").write_bytes(CONTENT)
    world.cluster.cairn("umount", mount)
    for mode, wanted in ((0o644, "ok"), (0o622, "access_denied")):
        owner.ok(set_attr=dict(inode=owner.resolve("/a/drop").attr.inode, mode=mode))
        with world.session(world.user) as user:
            layout = user.resolve("/a/drop").layout[0]
            address = next(s.address for s in user.hello.servers if s.server == layout.carriers[0])
            with DataLink(address, world.user) as link:
                for shown in (list(user.last.capabilities.granted), capabilities(user, layout.chunk)):
                    require(link.ask("kRead", read_request(layout), shown=shown).code == wanted, f"{mode:o}")
                    require(link.ask("kFlush", listed(numbers(layout.chunk)), shown=shown).code == "ok",
                            f"{mode:o}: a sync is refused")


def revocation_ends_a_connection(world, chunks):
    with DataLink(chunks.address, world.cluster.join("leaving", "host", "--volume", "a")) as link:
        def ended():
            link.post("kQuery", listed())
            return closed(link)

        require(not ended(), "a valid identity was disconnected")
        world.cluster.cairn("identity", "revoke", "leaving")
        require(wait_until(ended, 30), "a revoked identity is still served")


def check(world):
    with world.session(world.right) as session, world.session(world.owner) as owner:
        chunks = Chunks(world, session, b"written")
        missing = TYPES.keys() ^ chunks.rows().keys()
        require(not missing, f"messages without a row, or rows without a message: {missing}")
        before = chunks.state()
        for step in (outsiders_are_disconnected, others_get_what_was_granted, capabilities_are_exact,
                     copies_dial_only_registered_servers):
            step(world, chunks)
            require(chunks.state() == before, f"{step.__name__} changed the chunk")
        # Others use the same relay token, first for a payload and then for a claim.
        with DataLink(chunks.address, world.other_tenant) as rival:
            rival.ask("kPush", TOKEN + listed(), b"replaced")
            chunks.expect(world.right, chunks.read, chunks.write, [READS, WRITES], "access_denied")
            require(chunks.state() != before, "the comparison of states sees no changes")
        with DataLink(chunks.address, world.read_only) as rival:
            rival.post("kExpect", TOKEN)
            rival.ask("kQuery", listed())
            everything = capabilities(owner)
            Chunks(world, session, b"second").expect(world.owner, everything, everything,
                                                     [READS, WRITES, CLUSTER], None)
        a_relay_keeps_the_owner(world, Chunks(world, session, b"relayed"))
        a_user_cannot_read_a_write_only_file(world, owner)
        revocation_ends_a_connection(world, chunks)
