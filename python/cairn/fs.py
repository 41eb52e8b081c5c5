"""The fsspec file system for cairn://HOST:PORT/PATH, and for cairn:///PATH in the default cluster."""

import contextlib
import copy
import errno
import functools
import glob
import itertools
import os
import posixpath
import shutil
import stat
from datetime import datetime, timezone
from typing import Any

from fsspec import register_implementation
from fsspec.callbacks import Callback
from fsspec.core import get_compression
from fsspec.spec import AbstractFileSystem
from fsspec.utils import stringify_path

from . import _native, _process
from ._fs_bulk import Plan, overlap
from ._fs_connections import shared_connection
from ._fs_files import CairnFile as CairnFile, compressing
from ._fs_search import Aliases, AllPaths
from ._fs_transaction import FileTransaction
from .connection import Connection, connect
from .files import Attributes, Chunk, Quorum

_TYPES = {stat.S_IFDIR: "directory", stat.S_IFREG: "file", stat.S_IFLNK: "link"}
_FSSPEC_OPTIONS = ("use_listings_cache", "listings_expiry_time", "max_paths", "asynchronous", "loop")


def _split(url: Any) -> tuple[str, str]:
    """The masters and the path. Unlike in a web address, ?, # and % are part of the name."""
    masters, path = "", stringify_path(url)
    if path.startswith("cairn://"):
        masters, _, path = path.removeprefix("cairn://").partition("/")
    return masters, "/" + path.strip("/")


def _ancestors(path: str) -> list[str]:
    return [path[:at] or "/" for at, character in enumerate(path) if character == "/"]


def _writing(mode: str) -> str:
    return "xb" if mode == "create" else "wb"


def _details(path: str, found: Attributes) -> dict[str, Any]:
    kind = _TYPES.get(stat.S_IFMT(found.mode), "other")
    return {"name": path, "type": kind, "size": found.size, "islink": found.is_symlink, "ino": found.inode,
            "mode": found.mode, "uid": found.uid, "gid": found.gid, "nlink": found.nlink,
            "mtime": found.mtime_ns / 1e9, "created": found.btime_ns / 1e9}


class CairnFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """Takes the options of cairn.connect. It caches no listings: the library's leases do that coherently."""

    protocol = "cairn"
    root_marker = "/"

    def __init__(self, masters: str | None = None, *, quorum: Quorum = False, auto_mkdir: bool = False,
                 **options: Any) -> None:
        super().__init__(**{name: options.pop(name) for name in _FSSPEC_OPTIONS if name in options})
        self.masters, self.quorum, self.auto_mkdir = masters, quorum, auto_mkdir
        self._connection = shared_connection(masters, options)
        self._transaction: FileTransaction | None = None
        self._options, self._addresses = options, {"", masters}
        setattr(self, "_strip_protocol", self._own_path)  # the class method cannot check the cluster

    def _own_path(self, url: Any) -> Any:
        if isinstance(url, list):
            return [self._own_path(each) for each in url]
        masters, path = _split(url)
        if masters not in self._addresses:
            with connect(masters, **self._options) as other:
                if other.cluster_id != self._connection.cluster_id:
                    raise OSError(errno.EXDEV, "in another cluster, which needs its own file system", url)
            self._addresses.add(masters)
        return path

    @property
    def connection(self) -> Connection:
        if self._connection._closed:  # fsspec caches this instance for other users
            self._connection = copy.copy(self._connection)
        return self._connection

    @property
    def transaction(self) -> FileTransaction:
        if self._transaction is None:
            self._transaction = FileTransaction(self)
        return self._transaction

    def start_transaction(self) -> FileTransaction:
        self.transaction.start()
        return self.transaction

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        return [_split(each)[1] for each in path] if isinstance(path, list) else _split(path)[1]

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, str]:
        masters = _split(path)[0]
        return {"masters": masters} if masters else {}

    def unstrip_protocol(self, name: str) -> str:
        return f"cairn://{self.masters or ''}{self._strip_protocol(name)}"

    def info(self, path: str, **kwargs: Any) -> dict[str, Any]:
        path = self._strip_protocol(path)
        try:
            return _details(path, self.connection.stat(path))
        except FileNotFoundError:
            return _details(path, self.connection.stat(path, follow_symlinks=False))

    # The base class answers False after any error, so an outage would look like a missing file.
    def exists(self, path: str, **kwargs: Any) -> bool:
        return self.connection.exists(self._strip_protocol(path))

    def isdir(self, path: str) -> bool:
        return self._type(path) == "directory"

    def isfile(self, path: str) -> bool:
        return self._type(path) == "file"

    def _type(self, path: str) -> str | None:
        try:
            return str(self.info(path)["type"])
        except (FileNotFoundError, NotADirectoryError):
            return None

    def ls(self, path: str, detail: bool = False, **kwargs: Any) -> list[Any]:
        path = self._strip_protocol(path)
        try:
            entries = [self._entry(posixpath.join(path, name), found)
                       for name, found in self.connection.scandir(path).items()]
        except NotADirectoryError:
            entries = [self.info(path)]
        return entries if detail else [entry["name"] for entry in entries]

    def _entry(self, path: str, found: Attributes) -> dict[str, Any]:
        """A link counts as what it leads to. One that leads back stays a link, so that walks end."""
        if found.is_symlink:
            try:
                if self.isfile(path) or self.isdir(path) and not self._leads_back(path):
                    return self.info(path) | {"islink": True}
            except OSError as error:
                if error.errno not in (errno.ELOOP, errno.EACCES):
                    raise
        return _details(path, found)

    def _leads_back(self, path: str) -> bool:
        return self.connection.stat(path).inode in {self.connection.stat(up).inode for up in _ancestors(path)}

    def _is_link(self, path: str) -> bool:
        try:
            return self.connection.stat(path, follow_symlinks=False).is_symlink
        except (FileNotFoundError, NotADirectoryError):
            return False

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, *arguments: Any,
             **kwargs: Any) -> Any:
        """Lists a directory's files once, however many links lead to it."""
        walk = functools.partial(AllPaths(self).walk, path, maxdepth, topdown, *arguments, **kwargs)
        return Aliases(self).walk_once(walk(), walk, self._strip_protocol(path), maxdepth, topdown)

    def glob(self, path: str, *arguments: Any, **kwargs: Any) -> Any:
        """Chooses among the matches, because a pattern may match a link but not what it leads to."""
        found = AllPaths(self).glob(path, *arguments, **kwargs)
        names = sorted(Aliases(self).distinct(found))
        return {name: found[name] for name in names} if isinstance(found, dict) else names

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None,
                    **kwargs: Any) -> Any:
        """A name that exists is no pattern. The copy of a tree needs every path in it."""
        names = self._strip_protocol([path] if isinstance(path, (str, os.PathLike)) else list(path))
        literal = set(filter(self._looks_like_a_pattern, names))
        tree = AllPaths(self)
        found = literal.union(*(tree.find(name, maxdepth, withdirs=True) for name in literal if recursive))
        with contextlib.suppress(FileNotFoundError):
            found.update(AbstractFileSystem.expand_path(tree if recursive else self,
                                                        sorted(set(names) - literal), recursive, maxdepth,
                                                        **kwargs))
        if not found:
            raise FileNotFoundError(errno.ENOENT, "nothing matches", path)
        for name in found - set(map(self._parent, found)) if recursive else ():
            if self._is_link(name) and self.isdir(name) and self._leads_back(name):
                raise OSError(errno.ELOOP, "cannot copy a link to a directory above; use `cairn cp -a`", name)
        return sorted(found)

    def _looks_like_a_pattern(self, path: str) -> bool:
        return glob.has_magic(path) and not self._is_pattern(path)

    def _matches(self, paths: Any) -> list[str]:
        """What to remove or move. No wildcard leads through a link."""
        found = set()
        for name in self._strip_protocol(paths if isinstance(paths, list) else [paths]):
            if not self._is_pattern(name):
                found.add(name)
                continue
            if not (matches := AllPaths(self).glob(name)):
                raise FileNotFoundError(errno.ENOENT, "nothing matches", name)
            for match in matches:
                if not any(map(self._is_link, set(_ancestors(match)) - set(_ancestors(name)))):
                    found.add(match)
        return sorted(found)

    def created(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path)["created"], timezone.utc)

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self.info(path)["mtime"], timezone.utc)

    def locate(self, path: str) -> list[Chunk]:
        return self.connection.locate(self._strip_protocol(path))

    def mkdir(self, path: str, create_parents: bool = True, **kwargs: Any) -> None:
        if create_parents:
            self.makedirs(path)
        else:
            self.connection.mkdir(self._strip_protocol(path))

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        if not (exist_ok and self.isdir(path)):
            self.connection.makedirs(self._strip_protocol(path), exist_ok=exist_ok)

    def rmdir(self, path: str) -> None:
        self.connection.rmdir(self._strip_protocol(path))

    def rm_file(self, path: str) -> None:
        self.connection.unlink(self._strip_protocol(path))

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        """Never follows a symbolic link."""
        names = self._strip_protocol(path if isinstance(path, list) else [path])
        if "/" in names:
            raise OSError(errno.EBUSY, "the root directory cannot be removed; name its entries")
        matches = self._matches(names)[::-1]
        if recursive:
            for match in matches:
                self._remove_tree(match, maxdepth)
        else:
            for _, siblings in itertools.groupby(matches, lambda match: match.count("/")):
                overlap(self.rm_file, [(match,) for match in siblings])

    def _is_pattern(self, path: str) -> bool:
        path = self._strip_protocol(path)
        return glob.has_magic(path) and not self._is_link(path) and not self.exists(path)

    def _remove_tree(self, path: str, depth: int | None) -> None:
        if not self.connection.stat(path, follow_symlinks=False).is_dir:
            return self.rm_file(path)
        files = []
        for name, found in self.connection.scandir(path).items() if depth != 0 else ():
            if found.is_dir:
                self._remove_tree(posixpath.join(path, name), depth and depth - 1)
            else:
                files.append((posixpath.join(path, name),))
        overlap(self.rm_file, files)
        self.rmdir(path)

    def copy(self, path1: Any, path2: Any, *arguments: Any, **kwargs: Any) -> None:
        def copy_one(source: str, target: str) -> None:
            with contextlib.suppress(*[FileNotFoundError] * bool(kwargs.get("recursive"))):  # as fsspec does
                self.cp_file(source, target)

        self._transfer("copy", copy_one, *self._as_pair(path1, path2, self.isdir), *arguments, **kwargs)

    def get(self, rpath: Any, lpath: Any, *arguments: Any, **kwargs: Any) -> None:
        pair = self._as_pair(rpath, lpath, os.path.isdir)
        self._transfer("get", self.get_file, *pair, *arguments, **kwargs)

    def put(self, lpath: Any, rpath: Any, *arguments: Any, **kwargs: Any) -> None:
        self._transfer("put", self.put_file, lpath, rpath, *arguments, **kwargs)

    def _transfer(self, method: str, transfer_one: Any, *arguments: Any, **kwargs: Any) -> None:
        """Transactions and progress callbacks belong to one thread."""
        if self._intrans or len(arguments) > 2 or set(kwargs) - {"recursive", "maxdepth"}:
            getattr(super(), method)(*arguments, **kwargs)
            return
        plan = Plan(self)
        getattr(AbstractFileSystem, method)(plan, *arguments, **kwargs)
        plan.run(transfer_one, lambda name: posixpath.normpath(_split(str(name))[1]))

    def pipe(self, path: Any, value: Any = None, **kwargs: Any) -> None:
        several = isinstance(path, dict) and len(set(map(self._strip_protocol, path))) == len(path)
        if several and not self._intrans:
            overlap(functools.partial(self.pipe_file, **kwargs), list(path.items()))
        else:
            super().pipe(path, value, **kwargs)

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **kwargs: Any) -> Any:
        names = self.expand_path(path, recursive, kwargs.pop("maxdepth", None))
        if len(names) == 1 and not isinstance(path, list) and names[0] == self._strip_protocol(path):
            return self.cat_file(names[0], **kwargs)

        def read(name: str) -> bytes | Exception:
            try:
                return self.cat_file(name, **kwargs)
            except Exception as error:
                if on_error == "raise":
                    raise
                return error

        found = zip(names, overlap(read, [(name,) for name in names]))
        return {name: each for name, each in found if on_error == "return" or not isinstance(each, Exception)}

    def cat_ranges(self, paths: Any, starts: Any, ends: Any, *arguments: Any, **kwargs: Any) -> Any:
        read = super().cat_ranges
        if not isinstance(paths, list):
            return read(paths, starts, ends, *arguments, **kwargs)
        bounds = (each if isinstance(each, list) else [each] * len(paths) for each in (starts, ends))
        return overlap(lambda path, start, end: read([path], [start], [end], *arguments, **kwargs)[0],
                       list(zip(paths, *bounds, strict=True)))

    def _as_pair(self, source: Any, target: Any, isdir: Any) -> tuple[Any, Any]:
        """The base class copies whatever looks like a pattern into a directory."""
        if (isinstance(source, str) and not isinstance(target, list) and glob.has_magic(source)
                and self.isfile(source) and not str(target).endswith("/") and not isdir(target)):
            return [source], [os.fspath(target)]
        return source, target

    def cp_file(self, path1: str, path2: str, **kwargs: Any) -> None:
        if self.info(path1)["type"] == "directory":
            return self.makedirs(path2, exist_ok=True)
        self.makedirs(self._parent(self._strip_protocol(path2)), exist_ok=True)
        self.connection.copy(self._strip_protocol(path1), self._strip_protocol(path2))

    def mv(self, path1: Any, path2: Any, recursive: bool = False, **kwargs: Any) -> None:
        """Renames, into `path2` if that is a directory. Between volumes it fails with EXDEV."""
        if isinstance(path2, list):
            pairs = list(zip(path1, path2, strict=True))
        else:
            several = isinstance(path1, list) or self._is_pattern(path1)
            sources = self._matches(path1)
            inside = several or str(path2).endswith("/") or self.isdir(path2)
            pairs = [(source, posixpath.join(path2, posixpath.basename(source)) if inside else path2)
                     for source in sources]
        if len({target for _, target in pairs}) < len(pairs):
            raise OSError(errno.EEXIST, "several sources would get the same name; move them separately")
        for source, target in pairs:
            if self.exists(source):
                self.makedirs(self._parent(self._strip_protocol(target)), exist_ok=True)
            self.connection.rename(self._strip_protocol(source), self._strip_protocol(target))

    def touch(self, path: str, truncate: bool = True, **kwargs: Any) -> None:
        self.open(path, "wb" if truncate else "ab").close()
        if not truncate:
            self.connection.utime(self._strip_protocol(path))

    def chmod(self, path: str, mode: int) -> None:
        self.connection.chmod(self._strip_protocol(path), mode)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        with self.open(path, **kwargs) as file:
            return bytes(file._fetch_range(*slice(start, end).indices(file.size)[:2]))

    def pipe_file(self, path: str, value: _native.Data, mode: str = "overwrite", **kwargs: Any) -> None:
        content = _native.data(value)  # checked before it truncates
        with self._open_with_parents(path, _writing(mode), **kwargs) as file:
            file.write(content)

    def _open_with_parents(self, path: str, mode: str, **kwargs: Any) -> Any:
        with contextlib.suppress(FileNotFoundError):
            return self.open(path, mode, **kwargs)
        self.makedirs(self._parent(self._strip_protocol(path)), exist_ok=True)
        return self.open(path, mode, **kwargs)

    def get_file(self, rpath: str, lpath: Any = None, *arguments: Any, **kwargs: Any) -> None:
        self._refuse_same_file(lpath, rpath)
        if not self.isdir(rpath):
            self.open(rpath).close()  # fsspec 2022 truncates the local file before it opens this one
        super().get_file(rpath, lpath, *arguments, **kwargs)

    def put_file(self, lpath: Any, rpath: str, callback: Any = None, mode: str = "overwrite",
                 **kwargs: Any) -> None:
        self._refuse_same_file(lpath, rpath)
        if os.path.isdir(lpath):
            return self.makedirs(rpath, exist_ok=mode != "create")
        progress = Callback.as_callback(callback)
        with open(lpath, "rb") as source, self._open_with_parents(rpath, _writing(mode), **kwargs) as target:
            progress.set_size(os.fstat(source.fileno()).st_size)
            while block := source.read(self.blocksize):
                target.write(block)
                progress.relative_update(len(block))

    def _refuse_same_file(self, lpath: Any, rpath: str) -> None:
        """The local path may be on a mount of the cluster."""
        if self.isfile(rpath) and isinstance(lpath, (str, os.PathLike)) and os.path.exists(lpath):
            remote, local = self.connection.stat(self._strip_protocol(rpath)), os.stat(lpath)
            if (remote.inode, remote.mtime_ns) == (local.st_ino, local.st_mtime_ns):
                raise shutil.SameFileError(f"{lpath!r} and {rpath!r} are the same file")

    def open(self, path: str, mode: str = "rb", block_size: Any = None, cache_options: Any = None,
             compression: str | None = None, **kwargs: Any) -> Any:
        if compression and "b" in mode and "r" not in mode:
            compression = get_compression(self._strip_protocol(path), compression)  # before it truncates
            file = super().open(path, mode, block_size, cache_options, **kwargs)
            return compressing(file, compression, mode[0])
        stream = super().open(path, mode, block_size, cache_options, compression, **kwargs)
        if "b" not in mode and stream.writable():
            _process.streams.add(stream)
        return stream

    def _open(self, path: str, mode: str = "rb", **options: Any) -> Any:
        if self.auto_mkdir and "r" not in mode:
            self.makedirs(self._parent(path), exist_ok=True)
        if "+" in mode and options.get("autocommit", True):
            return self.connection.open(self._strip_protocol(path), mode)
        return CairnFile(self, self._strip_protocol(path), mode, **options)


# An installed package is found through its entry point. This serves one that is only on PYTHONPATH.
register_implementation("cairn", CairnFileSystem, clobber=True)
