"""Generators for cp: into, out of and within the cluster.

Sources and destinations lie in separate subtrees. Where they overlap, and where two copies reach one file,
GNU's own result depends on the order of inode numbers.
"""

import copy
import dataclasses
import os
import random

from cases import Case, Operand, child, existing, flags
from trees import Node, random_node, random_tree


def variant(rng: random.Random, tree: list[Node]) -> list[Node]:
    """A tree with most of the same names, but other owners, modes, times and sometimes kinds."""
    result = [random_node(rng, "", "directory")]
    for node in tree[1:]:
        if not any(n.path == os.path.dirname(node.path) and n.kind == "directory" for n in result):
            continue
        kind = node.kind if node.kind == "directory" else "file"
        kind = rng.choice([kind] * 6 + ["file", "directory", "symlink", "hardlink", "absent", "absent"])
        if kind == "absent":
            continue
        other = f"other{len(result)}"
        if kind == "hardlink" or (kind == "symlink" and rng.random() < 0.8):
            result.append(random_node(rng, other, "file"))
        result.append(random_node(rng, node.path, kind))
        result[-1].target = "../" * node.path.count("/") + other if kind == "symlink" else other
    return [*result, random_node(rng, "other", "file")]


def below(top: str, tree: list[Node]) -> list[Node]:
    moved = copy.deepcopy(tree)
    for node in moved:
        node.path = f"{top}/{node.path}".rstrip("/")
        if node.kind == "hardlink":
            node.target = f"{top}/{node.target}"
        elif node.target.startswith("/"):
            node.target = f"/{top}{node.target}"
    return moved


def without(tree: list[Node], kind: str) -> list[Node]:
    return [dataclasses.replace(n, kind="file") if n.kind == kind else n for n in tree]


def avoid_known_differences(options: list[str], as_root: bool, source: list[Node],
                            destination: list[Node]) -> None:
    """Where GNU cp loses something that cairn keeps, or depends on which hard link it finds first."""
    if "-n" in options and "-f" in options:
        options.remove("-f")  # it replaces a loop of symbolic links despite -n
    if "-p" in options or "-a" in options:
        for node in destination + [n for n in source if n.kind == "fifo"]:
            if node.kind != "directory":
                node.mode &= 0o777  # it leaves set-id bits that the source does not justify
    if "-a" not in options:
        return
    if as_root:
        linked = {path for n in source if n.kind == "hardlink" for path in (n.path, n.target)}
        for node in destination:
            if node.path in linked and node.kind != "directory":
                node.kind, node.xattrs = "file", {}
        return
    source[:] = without(source, "hardlink")
    for node in source:
        node.xattrs.pop("user.note", None)  # it drops them if the copy is not writable
        if node.kind == "file":  # it removes a destination with hard links before it opens the source
            node.mode |= 0o444
            if "system.posix_acl_access" in node.xattrs and any(n.kind == "hardlink" for n in destination):
                del node.xattrs["system.posix_acl_access"]


def cp(rng: random.Random, tree: list[Node], local_source: bool, local_destination: bool) -> Case:
    options = flags(rng, {"-r": 0.3, "-a": 0.3, "-p": 0.25, "-f": 0.3, "-n": 0.1, "-u": 0.15, "-v": 0.1})
    recursive = "-r" in options or "-a" in options
    source = list(tree) if recursive else without(tree, "fifo")  # reading one would block
    if "-u" in options:
        source = without(source, "hardlink")  # the first name found decides for all
    if recursive and rng.random() < 0.6:
        destination = variant(rng, source)
        names, target = [rng.choice([".", ".", ".", ""])], rng.choice(["", "", "", "new", "new/"])
    else:
        destination = without(random_tree(rng), "fifo")
        kinds = rng.choice([["file", "hardlink"]] * 3 + [["symlink"], []])
        names = [existing(rng, source, *kinds) for _ in range(rng.choice([1, 1, 1, 1, 2, 3]))]
        targets = [existing(rng, destination, "file", "hardlink")] * 3 + [child(rng, destination)]
        targets += [existing(rng, destination, "symlink")]
        targets += [existing(rng, destination, "directory")] * (1 if len(names) == 1 else 30)
        target = rng.choice(targets) + rng.choice([""] * 19 + ["/"])
    for node in source + destination:
        if node.kind == "directory" and rng.random() < 0.7:  # or few cases would reach a file
            node.mode |= 0o777
            node.xattrs.pop("system.posix_acl_access", None)
    for node in source:
        node.mode |= rng.choice([0o444] * 5 + [0])
    as_root = "-a" in options and rng.random() < 0.3
    avoid_known_differences(options, as_root, source, destination)
    if "-p" in options and rng.random() < 0.5:
        kept = rng.sample(["mode", "ownership", "timestamps"], rng.randint(1, 2))
        options[options.index("-p")] = "--preserve=" + ",".join(kept)
    tree[:] = [Node("", "directory", 0, 0, 0o755, 0)]
    local_tree = list(tree)
    (local_tree if local_source else tree).extend(below("from", source))
    (local_tree if local_destination else tree).extend(below("to", destination))
    sources = [Operand(f"from/{name}", local_source) for name in names]
    last = Operand(f"to/{target}", local_destination)
    operands = rng.choice([[*sources, last]] * 10 + [["-t", last, *sources], ["-T", *sources, last]])
    return Case(["cp", *options, *operands], local_tree,
                needs_root=as_root, directory_times="-a" in options and target.startswith("new"))


def upload(rng: random.Random, tree: list[Node]) -> Case:
    return cp(rng, tree, local_source=True, local_destination=False)


def download(rng: random.Random, tree: list[Node]) -> Case:
    return cp(rng, tree, local_source=False, local_destination=True)


def within(rng: random.Random, tree: list[Node]) -> Case:
    return cp(rng, tree, local_source=False, local_destination=False)
