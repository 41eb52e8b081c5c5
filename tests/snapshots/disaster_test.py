#!/usr/bin/env python3
"""Runs the commands of docs/operations/snapshots.md on two sites. Usage: disaster_test.py BIN_DIR"""

import os
import re
import shlex
import shutil

from harness import ROOT, Cluster, attempt, main, require, run
from model_test import require_equal

BLOCK = re.compile(r"(?:```sh\n# At site (.)\n|[Aa]t site (.)[^\n]*:\n\n```console\n)(.*?)```", re.DOTALL)


class Sites:
    def __init__(self, first):
        self.scratch, self.binaries = first.scratch, first.binaries
        self.clusters, self.tops, self.token = {}, {}, None
        self.tree = self.scratch / "tree"

    def build(self, site, name):
        cluster = self.clusters[site] = Cluster(self.scratch / name, self.binaries)
        cluster.cairn("up", "--no-mount")
        self.tops[site] = cluster.mount("mnt") / "projects"

    def follow(self, heading):
        section = (ROOT / "docs/operations/snapshots.md").read_text().split(f"## {heading}\n")[1]
        blocks = BLOCK.findall(section.split("\n## ")[0])
        require(blocks, f"'{heading}' has no commands")
        for in_block, in_text, lines in blocks:
            for command in re.findall(r"(?m)^(?:# )?(cairn .*)", lines):
                self.execute(in_block or in_text, command)

    def execute(self, site, command):
        command = re.sub(r"--to (\S+)", lambda to: "--to " + self.address(to[1]), command)
        program, *words = shlex.split(command.replace("/etc/cairn", str(self.scratch)))
        require(program == "cairn", f"cannot run {command}")
        if words[0] == "join":
            run(self.binaries / "cairn", *(self.token if word == "TOKEN" else word for word in words))
            return
        output = self.clusters[site].cairn(*words)
        if words[0] == "token":
            self.token = output.strip()

    def address(self, name):
        return self.clusters[{"site-a:9400": "A", "site-b:9400": "B"}[name]].masters()

    def require_primary(self, site):
        for top in self.tops.values():
            require_equal(self.tree, top)
        for other, top in self.tops.items():
            result = attempt("touch", top / "linked")
            require(result.returncode == 0 if other == site else "Read-only" in result.stderr, f"{result}")


def the_mirror_is_set_up(cluster):
    sites = cluster.sites = Sites(cluster)
    shutil.copytree(ROOT / "docs", sites.tree)
    os.link(sites.tree / "operations/snapshots.md", sites.tree / "linked")
    os.symlink("operations", sites.tree / "symlink")
    sites.build("A", "first")
    sites.build("B", "cluster")
    sites.clusters["A"].cairn("volume", "create", "projects")
    run("cp", "-aT", sites.tree, sites.tops["A"])
    sites.follow("Mirror a volume")
    sites.require_primary("A")


def the_tree_survives_the_loss_of_the_source(cluster):
    sites = cluster.sites
    lost = sites.clusters.pop("A")
    run("umount", sites.tops.pop("A").parent)
    lost.kill("master", *lost.addresses("cs"))
    shutil.rmtree(lost.directory / "data")
    sites.follow("When the source is lost")
    sites.require_primary("B")
    for top in (sites.tree, sites.tops["B"]):
        (top / "design").rename(top / "renamed at B")
        (top / "linked").write_text("written at B")


def a_new_cluster_takes_over_again(cluster):
    sites = cluster.sites
    sites.build("A", "rebuilt")
    sites.follow("Fail back")
    sites.require_primary("A")
    for top in (sites.tree, sites.tops["A"]):
        (top / "back").write_text("written at A")
    sent = sites.clusters["A"].json("mirror", "run", "/projects", "--to", cluster.masters(), "--once",
                                    "--to-identity", sites.scratch / "site-b")
    require(sent["data_bytes"] == len("written at A"), f"more than the change was sent: {sent}")
    sites.require_primary("A")
    for each in sites.clusters.values():
        require([one["state"] for one in each.json("mirror", "status")["mirrors"]] == ["ok"],
                each.cairn("mirror", "status"))
        each.require_sound()


if __name__ == "__main__":
    main(the_mirror_is_set_up, the_tree_survives_the_loss_of_the_source, a_new_cluster_takes_over_again)
