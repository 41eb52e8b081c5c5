"""Trees that change at random, and all that a copy must keep of them."""

import os
import stat

from harness import run

NAMES = ["a", "b", "c.o", "d e", "[f]", "é", "\udcff\n"]
PATTERNS = ["a", "/a", "b/", "*.o", "a/b", "**/a", "/b/**", "a/***", "a**o", "?", "*/", "[ab]/*", r"\[f]",
            "[![:alpha:]]*", "/*/b", "b/**/a", "+ b", "!"]


def below(top):
    return sorted(top / parent / name for parent, folders, files in os.walk(top) for name in folders + files)


def described(top):
    entries, first_names = {}, {}
    for path in below(top):
        name, info = str(path.relative_to(top)), path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else None
        xattrs = {key: os.getxattr(path, key) for key in os.listxattr(path, follow_symlinks=False)}
        entries[name] = (oct(info.st_mode), info.st_uid, info.st_gid, info.st_rdev, info.st_mtime_ns, content,
                         xattrs, first_names.setdefault(info.st_ino, name))
    return entries


def remake(path, files, dice):
    if os.path.lexists(path):
        run("rm", "-r", path)
    files = [each for each in files if os.path.lexists(each)]
    dice.choice([path.mkdir, path.mkdir, lambda: None, lambda: path.symlink_to(dice.choice(NAMES)),
                 lambda: path.write_bytes(dice.randbytes(dice.choice([0, 9, 300_000]))), path.touch,
                 lambda: os.mknod(path, dice.choice([stat.S_IFIFO, stat.S_IFSOCK]) | 0o640),
                 lambda: files and os.link(dice.choice(files), path, follow_symlinks=False)])()


def alter(path, dice):
    if path.is_symlink() or not (path.is_file() or path.is_dir()):
        return os.lchown(path, dice.randrange(3), dice.randrange(3))
    return dice.choice([
        lambda: path.chmod(dice.randrange(0o10000)), lambda: os.chown(path, dice.randrange(3), 7),
        lambda: os.setxattr(path, "user." + dice.choice("xy"), dice.randbytes(3)),
        lambda: [os.removexattr(path, key) for key in os.listxattr(path)],
        lambda: run("setfacl", "-m", "u:5:rw" + (",d:g:6:r" if path.is_dir() else ""), path),
        lambda: path.is_file() and path.write_bytes(dice.randbytes(path.stat().st_size))])()


def change_tree(top, dice):
    for _ in range(40):
        paths = [top, *below(top)]
        folders = [path for path in paths if stat.S_ISDIR(path.lstat().st_mode)]
        remake(dice.choice(folders) / dice.choice(NAMES), sorted(set(paths) - set(folders)), dice)
        alter(dice.choice([top, *below(top)]), dice)
    for path in [top, *below(top)]:  # rsync compares whole seconds
        if path.lstat().st_mtime > 10**9:
            os.utime(path, ns=(0, dice.randrange(10**18)), follow_symlinks=False)


SEEDS = range(int(os.environ.get("CAIRN_RSYNC_SEEDS", "30")))
