#!/usr/bin/env python3
"""Checks that references within, from and to the manual resolve, in the repository and in the packages,
and that remarks on old releases stand only on the upgrade page and the development pages."""

import os
import pathlib
import re
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve()
SOURCES = "bench chunkserver cli client cmake common csi fuse library master proto s3 scripts tests".split()
PACKAGING = "cmake/CairnPackages.cmake"
UPGRADES = "docs/operations/upgrades.md"
OLD_RELEASE = re.compile(r"""\b(?:
    (?:first|second|previous|last|earlier|old|older)\s+releases?
  | (?:older|earlier)\s+(?:mount|master|chunkserver|client|gateway|program|peer)s?
  | releases?\s+\d+\.\d+ | predates?
  | eadb0ee\w* | 0356644\w* | 8859c7a\w* | 7a85b66\w* | 82ca8c5\w*
)\b""", re.I | re.X)


def files(root, *names):
    """The named files and those below the named folders, relative to root."""
    for name in names:
        for path in [root / name, *sorted((root / name).rglob("*"))]:
            if path.is_file() and "__pycache__" not in path.parts:
                yield str(path.relative_to(root))


def without_code_blocks(text):
    return re.sub(r"^ *```.*?^ *```", "", text, flags=re.M | re.S)


def anchors(text):
    headings = re.findall(r"^#+ (.*)", without_code_blocks(text), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(text):
    """(path, anchor) of each relative link and image."""
    prose = re.sub(r"`[^`\n]*`", "", without_code_blocks(text))
    return re.findall(r"\]\((?!\w+:)([^)#]*)#?([^)]*)\)", prose)


def follow(page, path):
    return os.path.normpath(os.path.join(os.path.dirname(page), path)) if path else page


def paths_in(text, prefix):
    """The paths that start with the pattern `prefix`; not the tails of longer paths or URLs."""
    return [path.rstrip("./") for path in re.findall(rf"(?<![\w/.-]){prefix}/[\w/.-]*", text)]


def installed(root):
    """{source: installed path} for /usr/share/doc/cairn. Rules with further options are not counted."""
    rule = (r"^install\((?:FILES|DIRECTORY)\s([^()]*?)\sDESTINATION\s+"
            r"\$\{CMAKE_INSTALL_DATADIR\}(/doc/cairn(?:/\S+)?)\s+COMPONENT common\)")
    places = {"mkdocs.yml": "/usr/share/doc/cairn/html/index.html"}
    for names, destination in re.findall(rule, (root / PACKAGING).read_text(), re.M):
        for name in names.split():
            base = os.path.dirname(name) or "."  # as in CMake, "docs/" installs the folder's contents
            for file in files(root, name):
                places[file] = f"/usr/share{destination}/{os.path.relpath(file, base)}"
    return places


def link_problems(root, pages, places):
    for page, text in pages.items():
        for path, anchor in links(text):
            target = follow(page, path)
            if not (root / target).is_file():
                yield f"{page}: dead link {path}"
            elif anchor and anchor not in anchors(pages.get(target, "")):
                yield f"{page}: no heading for {path}#{anchor}"
            elif page in places and places.get(target) != follow(places[page], path):
                yield f"{page}: link {path} is dead in the packages"


def page_problems(root, pages, places):
    reached = ["README.md"]
    for page in reached:
        reached.extend({follow(page, path) for path, _ in links(pages.get(page, ""))} - set(reached))
    for page, text in pages.items():
        if page not in reached:
            yield f"{page}: not reachable from README.md"
        if page not in places:
            yield f"{page}: not installed by {PACKAGING}"
        for path in paths_in(text, f"(?:docs|{'|'.join(SOURCES)})"):
            if not (root / path).exists():
                yield f"{page}: names missing {path}"


def release_problems(pages):
    for page, text in pages.items():
        if page != UPGRADES and not page.startswith("docs/development/"):
            for remark in OLD_RELEASE.findall(re.sub(r"\]\([^)]*\)", "", text)):  # anchors may name releases
                yield f"{page}: '{' '.join(remark.split())}' belongs in {UPGRADES}"


def source_problems(root, places):
    for source in files(root, "CMakeLists.txt", *SOURCES):
        text = (root / source).read_text(errors="replace")
        if root / source == HERE or "doc" not in text:
            continue
        for path in paths_in(text.replace('"/docs/', '"docs/'), "docs"):  # tests append to the source root
            if not (root / path).exists():
                yield f"{source}: names missing {path}"
        for path in paths_in(text, "/usr/share/doc/cairn"):
            if not any(f"{place}/".startswith(f"{path}/") for place in places.values()):
                yield f"{source}: names {path}, which is not installed"


def problems(root):
    names = [name for name in files(root, "README.md", "docs") if name.endswith(".md")]
    pages = {name: (root / name).read_text(encoding="utf-8") for name in names}
    places = installed(root)
    return [*link_problems(root, pages, places), *page_problems(root, pages, places),
            *release_problems(pages), *source_problems(root, places)]


def words(text):
    """Without sample output: of a `console` block, only the commands count."""
    def commands(block):
        return "\n".join(re.findall(r"^[$#] (.*)", block[0], re.M))

    return len(re.sub(r"^```console\n.*?^```", commands, text, flags=re.M | re.S).split())


def install_rules(*rules):
    return "".join(f"install({rule} DESTINATION ${{CMAKE_INSTALL_DATADIR}}/doc/cairn COMPONENT common)\n"
                   for rule in rules)


class DocsTest(unittest.TestCase):
    SAMPLE = {
        "README.md": "[a](docs/a.md#the-cp-command) [web](https://example.org/docs/x) `cli/a.cc`\n",
        "docs/a.md": "# The `cp` command\n```\n# comment [x](y)\n```\n",
        "cli/a.cc": "// See docs/a.md. Installed as /usr/share/doc/cairn/docs/a.md.\n",
        PACKAGING: install_rules("FILES README.md", "DIRECTORY docs"),
    }

    def problems_of_sample(self, changes):
        with tempfile.TemporaryDirectory() as directory:
            root = pathlib.Path(directory)
            for name, text in (self.SAMPLE | changes).items():
                (root / name).parent.mkdir(exist_ok=True)
                (root / name).write_text(text)
            return "\n".join(problems(root))

    def test_every_reference_resolves(self):
        found = problems(HERE.parents[2])
        self.assertEqual(len(found), 0, "\n" + "\n".join(found))

    def test_the_words_are_counted(self):
        self.assertEqual(words("Run it:\n```console\n$ cairn fsck\n0 problems\n```\nDone.\n"), 5)
        root = HERE.parents[2]
        pages = [root / name for name in files(root, "README.md", "docs") if name.endswith(".md")]
        total = sum(words(page.read_text(encoding="utf-8")) for page in pages)
        print(f"The manual has {total:,} words, sample output aside.")

    def test_each_kind_of_mistake_is_found(self):
        self.assertEqual(self.problems_of_sample({}), "")
        for name, text, expected in [
            ("README.md", "![b](b.png)", "dead link b.png"),
            ("README.md", "[a](docs/a.md#comment-xy)", "no heading"),
            ("README.md", "[a](cli/a.cc)", "dead in the packages"),
            ("README.md", "`cli/b.cc`", "names missing cli/b.cc"),
            ("docs/a.md", "Mounts of the first\nrelease wait.", "'first release' belongs in"),
            ("docs/a.md", "Older masters wait.", "'Older masters' belongs in"),
            ("README.md", "Since 0356644.", "'0356644' belongs in"),
            ("docs/b.md", "[self](b.md)", "not reachable"),
            (PACKAGING, install_rules("FILES README.md", "DIRECTORY docs/"), "dead in the packages"),
            (PACKAGING, install_rules("FILES README.md"), "docs/a.md: not installed"),
            ("cli/a.cc", "// (docs/b.md)", "names missing docs/b.md"),
            ("cli/a.cc", 'Read(ROOT "/docs/b.md")', "names missing docs/b.md"),
            ("cli/a.cc", "file:/usr/share/doc/cairn/a.md", "which is not installed"),
        ]:
            with self.subTest(text):
                self.assertIn(expected, self.problems_of_sample({name: text}))


if __name__ == "__main__":
    unittest.main()
