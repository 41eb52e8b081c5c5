"""Settings change while the cluster runs, and a support bundle has every server's log."""

from harness import MIB, run
from harness.disks import DiskCluster


def in_force(site, name):
    return [(row["value"], row["source"]) for row in site.json("config", "show", name)["settings"]]


def scrub_rates(site):
    return {int(disk["scrub"]["rate_bytes_per_s"]) for server in site.json("status")["servers"]
            for disk in server["disks"]}


def test_settings_act_at_once_and_outlast_failovers_and_restarts(start):
    site = start(3, "--masters=3", "--chunkserver-flag=--scrub-rate=3MiB/s")
    assert in_force(site, "scrub-rate") == [("3MiB/s", "command line")]
    site.cairn("config", "set", "scrub_rate", "5MiB/s")
    site.cairn("config", "set", "lease-budget", "5000")
    site.kill(site.json("master", "list")["leader"])
    site.cairn("up")
    site.expect(lambda: site.json("status").get("read_lease_budget") == "5000")
    site.cairn("config", "unset", "lease-budget")
    assert site.json("status")["read_lease_budget"] == "2000000"
    site.kill("cs1")
    site.cairn("up", "--chunkservers=4")
    site.expect(lambda: scrub_rates(site) == {5 * MIB})
    site.expect(lambda: in_force(site, "scrub-rate") == [("5MiB/s", "cluster")])
    assert site.json("status")["settings"] == ["scrub-rate=5MiB/s"]
    site.cairn("config", "set", "scrub-rate", "0")
    site.expect(lambda: scrub_rates(site) == {0})
    site.cairn("config", "unset", "scrub-rate")
    site.expect(lambda: scrub_rates(site) == {3 * MIB})
    for name, value, reason in (("scrub-rat", "1", "scrub-rate"), ("listen", "x", "restart"),
                                ("max-repairs", "0", "1"), ("repair-bytes-per-second", "50", "at least"),
                                ("sync-rate", "", "sync-rate")):
        site.require_refusal(reason, "config", "set", name, value)
    viewer = site.join("viewer", "admin", "--level=view")
    assert "operate" in site.as_identity(viewer, "config", "set", "sync-rate", "1").stderr

    secrets = [site.token("host", "--name=h", "--volume=v"), site.cairn("console", "login").split()[0],
               "PRIVATE KEY", next(site.directory.rglob("admin-token")).read_text().strip()]
    site.kill("cs4")
    bundle = site.scratch / "bundle"
    run(site.binaries / "cairn", "--master", site.masters(), "support-bundle", bundle)
    assert len(list(bundle.glob("master*.log"))) == 3 and "cs4" in (bundle / "problems.txt").read_text()
    assert (bundle / "cs1.log").read_text().count("serves 1 data directory") == 2
    assert not any(secret in file.read_text() for file in bundle.iterdir() for secret in secrets)


def test_a_limit_on_sessions_is_raised_without_a_restart(start):
    site = start(3, "--master-flag=--max-sessions=2")
    site.cairn("config", "set", "max-sessions", "3")
    mount = site.mount("second")
    assert site.cairn("ls", "/") == "v\n"
    site.cairn("umount", mount)


def test_waiting_repairs_follow_new_settings(start):
    site = start(4, "--master-flag=--repair-grace-ms=1h")
    site.cairn("config", "set", "sync-rate", "64KiB/s")
    site.store("a", size=60 * MIB)
    site.wait_sealed("a")
    site.kill(site.servers_of("a")[0])
    site.expect(lambda: site.json("status")["chunks_below_policy"] == "1")
    site.cairn("config", "set", "repair-grace-ms", "0")
    site.expect(lambda: site.json("status")["repairs_running"] == "1")
    site.cairn("config", "unset", "sync-rate")
    site.expect(lambda: site.json("status")["chunks_below_policy"] == "0")


def test_a_line_of_a_file_is_named_and_a_reload_keeps_the_settings(namespaces, binaries, tmp_path):
    class Configured(DiskCluster):
        def configure(self, server):
            path = super().configure(server)
            path.write_text(path.read_text() + "sync-rate = 9MiB/s\n")
            return path

    with Configured.built(tmp_path, binaries, 1, "replicas=1", hdd1=100) as site:
        assert in_force(site, "sync-rate") == [("9MiB/s", f"{site.scratch}/cs2.toml:3")]
        site.cairn("config", "set", "scrub-rate", "5MiB/s")
        site.plug("cs2-hdd2", 100)
        site.reload("cs2")
        site.expect(lambda: len(site.disks()) == 2 and scrub_rates(site) == {5 * MIB})
        (site.directory / "log/cs2").unlink()  # like a server that logs to the journal
        site.cairn("support-bundle", tmp_path / "bundle")
        assert "registered as cs2" in (tmp_path / "bundle/cs2.log").read_text()
