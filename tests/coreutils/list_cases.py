"""Generators for the commands that list, and for patterns. They avoid the sizes of directories and allocated
space, which depend on the file system."""

import random
import re
import time

from cases import Case, Operand, existing, flags, spelled
from trees import Node

FIND_TESTS = {
    "-name": ["a", "*.txt", "[ab]", "?", ".*", "* *", "caf?", "-name"],
    "-iname": ["d.TXT", "[A-C]"],
    "-path": ["*/a/*", "*/b"],
    "-type": ["f", "d", "l", "f,l", "p"],
    "-size": ["0", "1", "+1", "-2", "1k", "-1k", "+1k", "513c", "+512c", "-1M", "1M"],
    "-mtime": ["0", "1", "2", "+0", "+1", "-1", "-2", "-0.5", "+1.5"],
    "-mmin": ["-60", "+60", "+1440"],
    "-perm": ["644", "-644", "/111", "-g+w", "/u+s,g+s", "u=rw"],
    "-user": ["root", "4101"],
    "-group": ["root", "4203"],
    "-uid": ["+0", "4102"],
    "-links": ["1", "+1"],
}


def sorted_records(output: bytes) -> list[bytes]:
    return sorted(re.findall(rb"[^\n\0]*[\n\0]", output))


def starting_point(rng: random.Random, tree: list[Node]) -> Operand:
    return Operand("" if rng.random() < 0.6 else existing(rng, tree, "directory", "symlink"))


def find_test(rng: random.Random, tree: list[Node], depth: int) -> list[str | Operand]:
    roll = rng.random()
    if depth < 2 and roll < 0.35:
        terms = [*find_test(rng, tree, depth + 1), *rng.choice([[], ["-a"], ["-o"], ["-or"]]),
                 *find_test(rng, tree, depth + 1)]
        return ["(", *terms, ")"] if rng.random() < 0.5 else terms
    if depth < 2 and roll < 0.5:
        return [rng.choice(["!", "-not"]), *find_test(rng, tree, depth + 1)]
    if roll > 0.9:
        return rng.choice([["-empty"], ["-newer", Operand(existing(rng, tree))]])
    word = rng.choice(list(FIND_TESTS))
    test = [word, rng.choice(FIND_TESTS[word])]
    return ["(", "-type", "f", *test, ")"] if word in ("-size", "-links") else test


def find(rng: random.Random, tree: list[Node]) -> Case:
    now_s = int(time.time())
    for node in tree:  # half an hour from every limit that is tested
        node.mtime_s = now_s - rng.choice([0, 1, 23, 24, 47, 48, 72]) * 3600 - 1800
    options = " ".join(flags(rng, {f"-maxdepth {rng.randint(0, 2)}": 0.25, "-mindepth 1": 0.2})).split()
    test = find_test(rng, tree, 0)
    actions = [[], [], ["-print"], ["-print0"], ["-prune", "-o", "-print"]]
    if "-links" not in test:  # or the order of deletion would matter
        actions.append(["-delete"])
    return Case(["find", starting_point(rng, tree), *options, *test, *rng.choice(actions)],
                output=sorted_records, needs_root=True)


def ls(rng: random.Random, tree: list[Node]) -> Case:
    letters = flags(rng, {"A": 0.4, "R": 0.3, "d": 0.15, "t": 0.3, "r": 0.3, "F": 0.2, "p": 0.2, "h": 0.2})
    paths = [Operand(spelled(rng, existing(rng, tree))) for _ in range(rng.choice([0, 0, 1, 3]))]
    return Case(["ls", f"-{''.join(letters)}1", starting_point(rng, tree), *paths], output=bytes.splitlines,
                needs_root=True)


def du(rng: random.Random, tree: list[Node]) -> Case:
    options = flags(rng, {"-c": 0.4, "--exclude=b": 0.2, "--exclude=*.txt": 0.2})
    if rng.random() < 0.3 and any(node.kind == "file" for node in tree):
        unit = rng.choice(["-b", "-k", "-m", "-B512", "-BK"])
        files = [Operand(existing(rng, tree, "file", "hardlink")) for _ in range(3)]
        return Case(["du", "-c", "--apparent-size", unit, *options, *files], output=bytes.splitlines)
    # Which name of a hard-linked file counts depends on the order of the entries.
    linked = any(node.kind == "hardlink" for node in tree)
    options += ["-s"] if linked else rng.choice([[], ["-a"], ["-d", "1"], ["-a", "--max-depth=1"]])
    return Case(["du", "--inodes", *options, starting_point(rng, tree)], output=sorted_records)


def glob(rng: random.Random, tree: list[Node]) -> Case:
    parts = rng.choices(["*", "*", "*", "*", "?", "[a-c]*", "[!a]*", "*.txt", ".[a-z]*", "a"],
                        k=rng.choice([1, 1, 2, 2, 3]))
    pattern = Operand("/".join(parts) + rng.choice(["", "", "", "/"]))
    command = rng.choice([["ls", "-d"], ["rm", "-r"], ["rm", "-f"]])
    return Case([*command, pattern], output=bytes.splitlines, shell_expands=True)
