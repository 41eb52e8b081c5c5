"""Searches of a tree in which symbolic links give a directory several paths."""

import fnmatch
import posixpath
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from fsspec.spec import AbstractFileSystem

_MOST_LINKS = 40


class AllPaths:
    """Stands in for a file system in the base class's searches, which then take every path to a directory."""

    find = AbstractFileSystem.find

    def __init__(self, system: Any, needed: Callable[[str], bool] = lambda _: True) -> None:
        self._system, self._needed = system, needed

    def __getattr__(self, name: str) -> Any:
        return getattr(self._system, name)

    def walk(self, path: str, *arguments: Any, **kwargs: Any) -> Any:
        """The base class skips a directory that it cannot list, so a data set could silently lose files."""
        path = self._strip_protocol(path)
        try:
            self.connection.scandir(path)
        except (FileNotFoundError, NotADirectoryError):
            pass
        except PermissionError:
            if self._needed(path):
                raise
            return iter(())
        return AbstractFileSystem.walk(self, path, *arguments, **kwargs)

    def glob(self, path: str, *arguments: Any, **kwargs: Any) -> Any:
        pattern = self._strip_protocol(path)
        search = AllPaths(self._system, lambda directory: _may_hold_matches(directory, pattern))
        return AbstractFileSystem.glob(search, path, *arguments, **kwargs)


def _may_hold_matches(directory: str, pattern: str) -> bool:
    for name, wanted in zip(filter(None, directory.split("/")), filter(None, pattern.split("/"))):
        if "**" in wanted:
            return fnmatch.fnmatchcase(name, wanted.partition("**")[0] + "*")
        if not fnmatch.fnmatchcase(name, wanted):
            return False
    return True


class Aliases:
    """Chooses one of the paths to each directory. It remembers what it has seen, so use one per search."""

    def __init__(self, system: Any) -> None:
        self._system = system
        self._inodes: dict[str, int | str] = {}
        self._ranks = {"/": (0, 0)}

    def distinct(self, paths: Iterable[str]) -> set[str]:
        """One path for each directory entry."""
        return self._best(paths, lambda one: (self._inode(posixpath.dirname(one)), posixpath.basename(one)),
                          posixpath.dirname)

    def walk_once(self, steps: Iterable[Any], top: str, maxdepth: int | None) -> Iterator[Any]:
        """Filters a walk. Only one that passes a link or a hidden name has to look ahead."""
        seen, passed_over = set(), None
        for step in steps:
            if passed_over is None and self._rank(step[0]) > self._rank(top):
                ahead = {each[0] for each in AllPaths(self._system, lambda _: False).walk(top, maxdepth)}
                passed_over = ahead - self._best(ahead, self._inode, str)
            if step[0] not in (passed_over or ()) and self._inode(step[0]) not in seen:
                seen.add(self._inode(step[0]))
                yield step
            elif maxdepth is None:  # with one, this path may reach deeper than the chosen one
                step[1].clear()

    def _best(self, paths: Iterable[str], identity: Callable[[str], Any],
              directory: Callable[[str], str]) -> set[str]:
        best: dict[Any, str] = {}
        for path in sorted(paths, key=lambda each: each.split("/")):
            key = identity(path)
            if key not in best or self._rank(directory(path)) < self._rank(directory(best[key])):
                best[key] = path
        return set(best.values())

    def _inode(self, directory: str) -> int | str:
        if directory not in self._inodes:
            try:
                self._inodes[directory] = self._system.connection.stat(directory).inode
            except (FileNotFoundError, NotADirectoryError):  # removed meanwhile
                self._inodes[directory] = directory
        return self._inodes[directory]

    def _rank(self, path: str) -> tuple[int, int]:
        """The hidden names on the way, whose files readers of data sets would drop, and the links."""
        if path not in self._ranks:
            parent, name = posixpath.split(path)
            hidden, links = self._rank(parent)
            self._ranks[path] = hidden + name.startswith((".", "_")), links + self._links_at(path)
        return self._ranks[path]

    def _links_at(self, path: str) -> int:
        links = 0
        while links < _MOST_LINKS and self._system._is_link(path):
            target = self._system.connection.readlink(path)
            path, links = posixpath.join(posixpath.dirname(path), target.rstrip("/") or "/"), links + 1
        return links
