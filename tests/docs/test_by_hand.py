"""Follows docs/operations/install-by-hand.md, with its own settings and commands."""

import re

import pytest
from fleet import Fleet, together
from samples import Page
from setting_up import lead

PAGE = Page("docs/operations/install-by-hand.md")


@pytest.fixture
def fleet(namespaces, binaries, tmp_path):
    opened = Fleet(tmp_path, binaries)
    machines = [opened.server(name, disks=2) for name in ("m1", "m2", "m3")]
    hosts = "".join(f"{each.port.address} {each.name}.example\n" for each in machines)
    for machine in machines:
        edit(machine, "/etc/hosts", lambda text: text + hosts)
    yield opened
    opened.close()


def edit(machine, path, change):
    machine.run(f"cat > {path} <<'END'\n{change(machine.run(f'cat {path}'))}END")


def install_master(m1):
    edit(m1, "/etc/cairn/master.conf", lambda text: text + PAGE.recipe("listen"))
    m1.run("echo 'master = m1.example:9400' >> /etc/cairn/cairn.conf; systemctl enable --now cairn-master")
    m1.wait("cairn token list")


def join(m1, machine, *roles):
    for role in roles:
        machine.run("cairn join " + m1.run(f"cairn token create --role {role}"))


def install_chunkservers(m1, *others):
    token = re.search(r"cairn1-\w+", PAGE.show("cairn token create", m1.command))[0]
    PAGE.show("cairn join", others[0].command, token=token)
    for number, machine in enumerate((m1, *others), 1):
        if machine is not others[0]:
            machine.run(f"cairn join {token}; chown cairn: /srv/cairn/*")
        settings = PAGE.recipe("master =").replace("s1.", f"{machine.name}.")
        edit(machine, "/etc/cairn/chunkserver.conf",
             lambda text: re.sub(r"(?m)^(master|data) =.*\n", "", text) + settings)
        machine.run("systemctl enable --now cairn-chunkserver")
        m1.wait(f"cairn status | grep 'Servers: *{number} of {number} up'")
    PAGE.show("cairn server list", m1.command)


def set_up_etcd(m1, *others):
    m1.run("cd /root\n" + PAGE.recipe("new="))
    for machine in (m1, *others):
        name = machine.name
        for source, target in ("etcd-ca.pem",) * 2, (f"{name}.pem", "etcd.pem"), (f"{name}.key", "etcd.key"):
            machine.write(f"/etc/cairn/{target}", m1.run(f"cat /root/{source}"))
            machine.run(f"chown cairn: /etc/cairn/{target}; chmod 600 /etc/cairn/{target}")
        edit(machine, "/etc/cairn/etcd.conf",
             lambda text: re.sub(r"(?m)^(ETCD_NAME=|\w+ADVERTISE\w+=https://)m1", rf"\g<1>{name}", text))
    together(*(lambda each=each: each.run("systemctl enable --now cairn-etcd") for each in (m1, *others)))


def add_masters(m1, *others):
    edit(m1, "/etc/cairn/master.conf", lambda text: re.sub(r"(?m)^#(name|etcd)", r"\1", text))
    m1.run("systemctl restart cairn-master")
    m1.wait("cairn master list | grep '^m1 *leader'")
    join(m1, m1, "admin")
    settings = m1.run("cat /etc/cairn/master.conf")
    for machine in others:
        own = re.sub(r'(?m)^(name|advertise) = "m1', rf'\1 = "{machine.name}', settings)
        edit(machine, "/etc/cairn/master.conf", lambda _: own)
        join(m1, machine, "master", "admin")
        machine.run("systemctl enable --now cairn-master")
        m1.wait(f"cairn master list | grep '^{machine.name} *standby'")
    m1.wait("cairn master verify")
    lead(m1)
    PAGE.show("cairn master list", m1.command)


def replace_etcd_member(m1, m3):
    export, _, commands = PAGE.recipe("export ETCDCTL").partition("etcdctl member list\n")
    member = "$(etcdctl member list | grep m3.example | cut -d, -f1)"
    m3.run("systemctl stop cairn-etcd; rm -r /var/lib/cairn-etcd/*")
    for command in commands.replace(" ID", f" {member}").splitlines():
        m1.wait(export + command)  # etcd refuses changes until its members have been connected for 5 s
    edit(m3, "/etc/cairn/etcd.conf", lambda text: text.replace("STATE=new", "STATE=existing"))
    m3.run("systemctl start cairn-etcd")
    m1.wait(f"{export}etcdctl member promote {member}")


def test_a_cluster_grows_to_three_masters_and_loses_one(fleet):
    m1, m2, m3 = fleet.named("m1 m2 m3")
    install_master(m1)
    install_chunkservers(m1, m2, m3)
    m1.run("echo kept | cairn cp - cairn:/note")
    set_up_etcd(m1, m2, m3)
    add_masters(m1, m2, m3)
    replace_etcd_member(m1, m3)
    m3.run("systemctl disable --now cairn-master")
    m1.wait("cairn master list | grep '^m3 *down'")
    PAGE.show("cairn master remove", m1.command)
    m1.wait("cairn status | grep '^Health: *healthy'")
    assert m1.run("cairn cat /note") == "kept\n"
    assert PAGE.unchecked() == []
