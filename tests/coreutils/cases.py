"""What a generator returns, and helpers for generators. A generator is a function (rng, tree) -> Case."""

import dataclasses
import os
import random
from collections.abc import Callable

from trees import NAMES, Node


@dataclasses.dataclass
class Operand:
    path: str  # relative to the tree's root
    local: bool = False  # in Case.local_tree instead of the cluster


@dataclasses.dataclass
class Case:
    arguments: list[str | Operand]  # the command comes first
    local_tree: list[Node] | None = None  # a second tree, which is local for both programs
    stdin: bytes = b""
    output: Callable[[bytes], list[bytes]] | None = None  # what is compared of standard output
    needs_root: bool = False
    shell_expands: bool = False  # for the GNU program, bash expands the patterns in the arguments
    directory_times: bool = True  # whether they are compared; a temporary file changes them


def flags(rng: random.Random, chances: dict[str, float]) -> list[str]:
    chosen = [flag for flag, chance in chances.items() if rng.random() < chance]
    rng.shuffle(chosen)
    return chosen


def existing(rng: random.Random, tree: list[Node], *kinds: str) -> str:
    """A path below the root, of one of these kinds if there is any."""
    return rng.choice([n for n in tree[1:] if n.kind in kinds] or tree[1:]).path


def child(rng: random.Random, tree: list[Node]) -> str:
    """A name that may or may not exist, usually in a directory."""
    parents = [n for n in tree if n.kind == "directory" or rng.random() < 0.25]
    return os.path.join(rng.choice(parents).path, rng.choice([*NAMES, "new"]))


def spelled(rng: random.Random, path: str) -> str:
    """The path, sometimes with a trailing slash, dots or doubled slashes."""
    if rng.random() < 0.7:
        return path
    return rng.choice([*[f"{path}/"] * 6, f"{path}//", f"{path}/.", f"{path}/./", f"{path}/..", f"./{path}",
                       f"{path}/../{rng.choice(NAMES)}", path.replace("/", "//")])
