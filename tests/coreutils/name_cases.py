"""Generators for the commands that create, move and remove names."""

import random

from cases import Case, Operand, child, existing, flags, spelled
from trees import NAMES, Node

MODES = ["700", "755", "777", "0", "500", "1777", "2770", "4755", "00755", "u=rwx,go=", "g+s", "g-s", "o-rwx",
         "a=rx", "+t", "=rwx", "go-w,+t", "u=rwx,g=u,o=X", "8", "u+q", "u+r,"]


def count(rng: random.Random) -> range:
    return range(rng.choice([1, 1, 1, 2, 3]))


def usually_existing(rng: random.Random, tree: list[Node], *kinds: str) -> Operand:
    return Operand(spelled(rng, existing(rng, tree, *kinds) if rng.random() < 0.9 else child(rng, tree)))


def mkdir(rng: random.Random, tree: list[Node]) -> Case:
    options = flags(rng, {"-p": 0.5, "-v": 0.1})
    if rng.random() < 0.5:
        options += ["-m", rng.choice(MODES)]
    depths = [0, 1, 2] if "-p" in options else [0] * 9 + [1]
    paths = ["/".join([child(rng, tree), *rng.choices(NAMES, k=rng.choice(depths))]) for _ in count(rng)]
    return Case(["mkdir", *options, *(Operand(spelled(rng, path)) for path in paths)])


def rmdir(rng: random.Random, tree: list[Node]) -> Case:
    return Case(["rmdir", *(usually_existing(rng, tree, "directory", "symlink") for _ in count(rng))])


def touch(rng: random.Random, tree: list[Node]) -> Case:
    return Case(["touch", *flags(rng, {"-c": 0.2}), Operand(spelled(rng, child(rng, tree)))])


def rm(rng: random.Random, tree: list[Node]) -> Case:
    options = flags(rng, {"-r": 0.6, "-f": 0.4, "-d": 0.15, "-v": 0.1, "-i": 0.1})
    operands = [usually_existing(rng, tree) for _ in count(rng)]
    links = {node.path for node in tree if node.kind == "symlink"}
    for operand in operands:  # `rm -r link/` differs on purpose
        if "-r" in options and operand.path.rstrip("/") in links:
            operand.path = operand.path.rstrip("/")
    return Case(["rm", *options, *operands], stdin=rng.choice([b"y\n", b"n\n"]) * 99)


def mv(rng: random.Random, tree: list[Node]) -> Case:
    options = flags(rng, {"-f": 0.15, "-n": 0.15, "-u": 0.15, "-T": 0.15, "-v": 0.1, "-i": 0.1, "-b": 0.1})
    sources = [usually_existing(rng, tree) for _ in count(rng)]
    choices = [existing(rng, tree), existing(rng, tree), child(rng, tree)]
    choices += [existing(rng, tree, "directory")] * (1 if len(sources) == 1 else 9)
    destination = Operand(spelled(rng, rng.choice(choices)))
    leaves = [node.path for node in tree if node.kind != "directory"]
    if len(leaves) > 1 and rng.random() < 0.35:  # replacements are too rare otherwise
        *sources, destination = map(Operand, rng.sample(leaves, 2))
    operands = ["-t", destination, *sources] if rng.random() < 0.1 else [*sources, destination]
    # GNU's -b fails where it cannot list the directory in search of numbered backups. Its --backup=simple is
    # no reference either: 9.1 moves the backup into the working directory.
    return Case(["mv", *options, *operands], stdin=rng.choice([b"y\n", b"n\n"]) * 9,
                needs_root="-b" in options)
