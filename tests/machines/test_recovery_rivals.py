"""Masters that were named as stopped run all the same, during a recovery or after it."""

from fleet import Fleet, together
from recovering import MASTER_DATA, RECOVER, STOP_MASTER, rejoin_lines
from setting_up import ask, await_settled, require_files, set_up_cluster


def test_former_masters_that_boot_do_not_take_the_recovered_one_back(fleet: Fleet) -> None:
    m1, m2, m3, c1 = set_up_cluster(fleet)
    m1.run("cairn master backup /var/backups/cairn/early --from m1")
    m1.run("systemctl stop cairn-master")
    together(m2.cut_power, m3.cut_power)
    lines = rejoin_lines(m1.run(f"{RECOVER} --from /var/backups/cairn/early --stopped m2,m3 --yes"))
    m1.run("cairn mkdir /recovered")

    m1.run("systemctl stop cairn-master cairn-chunkserver")  # so that only the former masters answer
    together(m2.boot, m3.boot)
    m2.wait(f"cairn master list --json --master {m2.port.host}:9400 | grep '\"role\": \"leader\"'")
    m1.attempt("timeout 20 cairn machine sync")
    m1.run("! grep ^etcd /etc/cairn/master.conf && ! systemctl is-enabled cairn-etcd")
    m1.run("systemctl start cairn-master cairn-chunkserver")

    m2.run(lines["m2"])
    m3.run(lines["m3"])
    m1.run("cairn master changes --dismiss; cairn stat /recovered")
    await_settled(m1, m2, m3)
    require_files(c1)


def test_two_recoveries_at_once_leave_one_leader_at_most(fleet: Fleet) -> None:
    m1, m2, m3, c1 = set_up_cluster(fleet)
    together(*(lambda each=each: each.run(f"{STOP_MASTER} cairn-etcd") for each in (m1, m2, m3)))
    recover = f"{RECOVER} --stopped m1,m2,m3 --yes --from {MASTER_DATA}/meta"
    results = together(lambda: m1.attempt(recover), lambda: m2.attempt(recover))
    print(results)
    assert any("serves" in each.stderr and each.returncode != 0 for each in results)

    first, second = (m1, m2) if "serves" in results[1].stderr else (m2, m1)
    assert second.attempt("systemctl is-active cairn-master").returncode != 0
    output = next((each.stdout for each in results if each.returncode == 0), "")
    if output:  # a chunkserver may have met the other master
        first.wait("cairn status | grep -E '3 of 3 up|out of date'")
    if not output or "out of date" in first.attempt("cairn status").stdout:
        output = first.run(recover)
    lines = rejoin_lines(output)
    second.run(lines[second.name])
    m3.run(lines["m3"])
    first.run("cairn master changes --dismiss")
    await_settled(m1, m2, m3)
    require_files(c1)
    assert ask(first, "master verify")
    second.run("test ! -e /etc/cairn/recovery.json")


def test_an_interrupted_recovery_starts_anew_after_another_has_served(fleet: Fleet) -> None:
    m1, m2, m3, c1 = set_up_cluster(fleet)
    together(*(lambda each=each: each.run(f"{STOP_MASTER} cairn-etcd") for each in (m1, m2, m3)))
    recover = f"{RECOVER} --stopped m1,m2,m3 --yes --from {MASTER_DATA}/meta"
    m1.attempt(f"{recover} --json > /dev/full")
    m1.run(f"test -e /etc/cairn/recovery.json; {STOP_MASTER}")
    m2.run(recover)
    m2.wait("cairn status | grep '3 of 3 up'")
    m2.run(STOP_MASTER)
    m1.run("systemctl enable --now cairn-master")
    m1.wait("cairn status | grep 'out of date'")
    assert "A chunkserver has seen changes" in m1.run(recover)
    m1.wait("cairn status | grep '3 of 3 up'")
    require_files(c1)
