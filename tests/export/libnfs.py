"""An NFS client for loopback. Unlike libnfs's commands, it can keep a file handle across connections."""

import ctypes
import os
from ctypes import byref, c_uint64, c_void_p


class NfsClient:
    def __init__(self, export, version, uid):
        self.write_bytes = 3000 if version == 4 else 1 << 20  # libnfs 4.0 cannot encode a large NFSv4 write
        self.library = ctypes.CDLL("libnfs.so.13")
        self.library.nfs_init_context.restype = c_void_p
        self.library.nfs_get_error.restype = ctypes.c_char_p
        self.context = c_void_p(self.library.nfs_init_context())
        self.library.nfs_set_uid(self.context, uid)
        self.library.nfs_set_gid(self.context, uid)
        self.library.nfs_set_timeout(self.context, 60_000)
        self.library.nfs4_set_client_name(self.context, b"user %d" % uid)
        self.call("set_version", version)
        self.call("mount", "127.0.0.1", export)

    def call(self, function, *arguments):
        encoded = (each.encode() if isinstance(each, str) else each for each in arguments)
        result = getattr(self.library, f"nfs_{function}")(self.context, *encoded)
        if result < 0:
            raise OSError(-result, f"{function}: {self.library.nfs_get_error(self.context)}")
        return result

    def open(self, path, flags=os.O_RDONLY):
        file = c_void_p()
        self.call("open", path, flags, byref(file))
        return file

    def create(self, path, data):
        file = c_void_p()
        self.call("create", path, os.O_WRONLY, 0o644, byref(file))
        self.write(file, data)
        self.call("close", file)

    def write(self, file, data):
        for offset in range(0, len(data), self.write_bytes):
            piece = data[offset:offset + self.write_bytes]
            self.call("pwrite", file, c_uint64(offset), c_uint64(len(piece)), piece)
        self.call("fsync", file)

    def read(self, file):
        buffer = ctypes.create_string_buffer(1 << 20)
        size = self.call("pread", file, c_uint64(0), c_uint64(len(buffer)), buffer)
        return buffer.raw[:size]

    def contents(self, path):
        file = self.open(path)
        data = self.read(file)
        self.call("close", file)
        return data

    def inode_and_size(self, file):
        fields = (c_uint64 * 17)()  # struct nfs_stat_64
        self.call("fstat64", file, fields)
        return fields[1], fields[7]
