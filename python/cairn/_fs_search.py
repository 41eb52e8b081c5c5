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


def _way_to(path: str) -> Iterator[str]:
    yield path
    while path != (parent := posixpath.dirname(path)):
        yield (path := parent)


def _keep(path: str, folders: list[str] | dict[str, Any], wanted: Callable[[str], bool]) -> None:
    """Prunes a step of the base class's walk."""
    unwanted = {name for name in folders if not wanted(posixpath.join(path, name))}
    if isinstance(folders, list):
        folders[:] = [name for name in folders if name not in unwanted]
    else:
        for name in unwanted:
            del folders[name]


class Aliases:
    """Chooses one of the paths to each directory. It remembers what it has seen, so use one per search."""

    def __init__(self, system: Any) -> None:
        self._system = system
        self._inodes: dict[str, int | str] = {}
        self._ranks = {"/": (0, 0)}
        self._listed: set[int | str] = set()  # the directories whose files a walk has given to its caller
        self._shown: set[str] = set()
        self._pruned: set[str] = set()

    def distinct(self, paths: Iterable[str]) -> set[str]:
        """One path for each directory entry."""
        return self._best(paths, lambda one: (self._inode(posixpath.dirname(one)), posixpath.basename(one)),
                          posixpath.dirname)

    def walk_once(self, steps: Iterable[Any], again: Callable[[], Iterable[Any]], top: str,
                  maxdepth: int | None, topdown: bool) -> Iterator[Any]:
        """Filters a walk. Only one that passes a link or a hidden name has to look ahead.

        If the caller prunes the path that was chosen for a directory, a further pass takes the next best.
        """
        ahead: set[str] | None = None
        chosen: set[str] = set()
        ways: set[str] = set()
        while steps:
            pruned_before = len(self._pruned)
            for path, folders, files in steps:
                if not topdown:  # the caller's edits prune nothing
                    self._pruned.clear()
                if ahead is None and self._rank(path) > self._rank(top):
                    ahead = set(self._look_ahead(top, maxdepth, topdown))
                    chosen, ways = self._choose(ahead)
                if (path in chosen or path not in (ahead or ())) and self._inode(path) not in self._listed:
                    self._listed.add(self._inode(path))
                    yield from self._show(path, folders, files)
                elif topdown and path in ways and path not in self._shown:  # so that the caller can prune it
                    yield from self._show(path, folders, type(files)())
                else:
                    _keep(path, folders, ways.__contains__)
            if not topdown or not ahead or len(self._pruned) == pruned_before:
                return
            chosen, ways = self._choose(ahead)
            steps = again() if chosen else ()

    def _look_ahead(self, top: str, maxdepth: int | None, topdown: bool) -> Iterator[str]:
        for path, folders, _ in AllPaths(self._system, lambda _: False).walk(top, maxdepth, topdown=topdown):
            _keep(path, folders, lambda below: below not in self._pruned)
            yield path

    def _choose(self, paths: set[str]) -> tuple[set[str], set[str]]:
        """The best open path to each directory that is not listed yet, and all directories on those paths."""
        chosen = self._best((path for path in paths if self._inode(path) not in self._listed
                             and self._pruned.isdisjoint(_way_to(path))), self._inode, str)
        return chosen, {step for path in chosen for step in _way_to(path)}

    def _show(self, path: str, folders: Any, files: Any) -> Iterator[Any]:
        _keep(path, folders, lambda below: below not in self._pruned)
        offered = set(folders)
        self._shown.add(path)
        yield path, folders, files
        self._pruned.update(posixpath.join(path, name) for name in offered.difference(folders))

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
