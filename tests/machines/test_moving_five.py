"""Five masters get new addresses, and DNS names in place of them. A long test."""

from functools import partial

from fleet import together
from setting_up import INIT, ask, await_settled, invite


def move(server, servers):
    masters = ",".join(each.port.host for each in servers)
    print(server.run(f"cairn machine move --address {server.port.host} --master {masters}"))


def require_moved(servers, path):
    await_settled(*servers)
    servers[0].wait(f"cairn stat {path}")
    listed = ask(servers[0], "machine list")["machines"]
    assert {each["host"] for each in listed} == {each.port.host for each in servers}


def test_five_masters_move_to_names_one_at_a_time(story):
    servers = [story.server(f"m{number}") for number in range(1, 6)]
    servers[0].run(INIT)
    for server in servers[1:]:
        server.run(invite(servers[0], "--role master,chunkserver"))
    await_settled(*servers)
    servers[0].wait("cairn mkdir -p /kept")
    hosts = "".join(f"10.87.0.{number} m{number}.site\\n" for number in range(1, 6))
    # m1 is cut off last, so its etcd member has every change and can be elected.
    for number, server in reversed(list(enumerate(servers, 1))):
        server.port.renumber(f"10.87.0.{number}")
        server.port.host = f"{server.name}.site"
        server.run(f"printf '{hosts}' >> /etc/hosts")
    for server in servers:
        move(server, servers)
    require_moved(servers, "/kept")


def test_two_masters_that_have_missed_changes_move_together(story):
    servers = story.named("m1 m2 m3 m4 m5")
    for number, server in enumerate(servers, 1):
        if number == 3:
            server.wait("cairn mkdir -p /missed")
        server.port.renumber(f"10.88.0.{number}")
    together(*(partial(move, each, servers) for each in servers[:2]))
    for server in servers[2:]:
        move(server, servers)
    require_moved(servers, "/missed")
