"""Releases can be told apart: scripts/version, and what the programs make of it."""

import re
import shutil
from pathlib import Path

import pytest

from harness import run

ROOT = Path(__file__).resolve().parents[2]


def commit(tree: Path) -> str:
    run("git", "-C", tree, "add", ".")
    run("git", "-C", tree, "-c", "user.name=test", "-c", "user.email=test@cairn.invalid",
        "commit", "--allow-empty", "--no-gpg-sign", "-m", "A change")
    return run("git", "-C", tree, "rev-parse", "HEAD")[:12]


def describe(tree: Path) -> list[str]:
    """The last number of the version, and the commit."""
    return run(tree / "scripts/version").split(".")[2].split()


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    if "$Format" not in (ROOT / "scripts/version").read_text():
        pytest.skip("git archive has filled in scripts/version")
    (tmp_path / "scripts").mkdir()
    for name in ("scripts/version", ".gitattributes"):
        shutil.copy(ROOT / name, tmp_path / name)
    run("git", "init", tmp_path)
    return tmp_path


def test_every_commit_raises_the_version(tree: Path) -> None:
    for count in "123":
        assert [count, commit(tree)] == describe(tree)


def test_archives_and_shallow_clones_know_their_commit(tree: Path) -> None:
    commit(tree)
    head = commit(tree)
    run("git", "clone", "--depth=1", f"file://{tree}", tree / "shallow")
    run("git", "-C", tree, "archive", "--prefix=archive/", "--output=archive.tar", "HEAD")
    run("tar", "-C", tree, "-xf", tree / "archive.tar")
    assert describe(tree / "shallow") == describe(tree / "archive") == ["0", head]


def test_a_copy_ignores_the_repository_around_it(tree: Path) -> None:
    commit(tree)
    shutil.copytree(tree / "scripts", tree / "copy/scripts")
    assert describe(tree / "copy") == ["0", "unknown"]


@pytest.mark.parametrize("program, prefix", [("cairn", "cairn "), ("cairn-mount", "cairn-mount "),
                                             ("cairn-master", ""), ("cairn-chunkserver", "")])
def test_programs_name_their_commit_and_keep_the_format_of_version(
        binaries: Path, program: str, prefix: str) -> None:
    info = re.fullmatch(rf"{program} (\d+\.\d+\.\d+) \(commit ([0-9a-f]{{12}}|unknown)\)\n",
                        run(binaries / program, "--build-info"))
    assert info and tuple(map(int, info[1].split("."))) > (0, 1, 0)
    assert run(binaries / program, "--version") == f"{prefix}{info[1]}\n"
