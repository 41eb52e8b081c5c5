"""Five masters get new addresses, and DNS names in place of them. A long test."""

from setting_up import INIT, ask, eventually, invite, require_failover


def test_five_masters_move_to_names_one_at_a_time(fleet):
    servers = [fleet.server(f"m{number}") for number in range(1, 6)]
    servers[0].run(INIT)
    for server in servers[1:]:
        server.run(invite(servers[0], "--role master,chunkserver"))
    eventually(lambda: require_failover(*servers))
    servers[0].wait("cairn mkdir -p /kept")
    hosts = "".join(f"10.87.0.{number} m{number}.site\\n" for number in range(1, 6))
    for number, server in enumerate(servers, 1):
        server.port.renumber(f"10.87.0.{number}")
        server.port.host = f"{server.name}.site"
        server.run(f"printf '{hosts}' >> /etc/hosts")
    masters = ",".join(each.port.host for each in servers)
    for server in servers:
        print(server.run(f"cairn machine move --address {server.port.host} --master {masters} --timeout 100"))
    eventually(lambda: require_failover(*servers))
    servers[-1].wait("cairn stat /kept")
    assert {each["host"] for each in ask(servers[0], "machine list")["machines"]} == set(masters.split(","))
