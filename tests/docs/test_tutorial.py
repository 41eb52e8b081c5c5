"""The commands of the README and the tutorial work, and print what those pages show."""

import pytest
from harness import run, tmpfs
from samples import Page, shell_at_home

AFTER_HEALTH = r"^Cluster:(.*\n)*"


@pytest.fixture
def home(namespaces, tmp_path):
    """In memory, so that a full or busy disk adds no warning."""
    with tmpfs(tmp_path):
        yield tmp_path


def test_the_tutorial(binaries, home):
    page = Page("docs/tutorial.md")
    prelude, *blocks = page.blocks()
    shell = shell_at_home(home, binaries, prelude[2])
    for block in blocks:
        if block[1] == "sh":
            run(*shell(block[2]))
        else:
            page.show("", shell, omit=AFTER_HEALTH)
    assert (home / "data").exists() and not (home / "cluster").exists()


def test_the_readme(binaries, home):
    page = Page("README.md")
    shell = shell_at_home(home, binaries, 'cairn() { command cairn --dir ~/.local/share/cairn "$@"; }\n')
    run(*shell("cairn up --mount ~/cairn; echo earlier > ~/cairn/file"))
    try:
        page.show("cairn down", shell)
        page.show("cairn status", shell, omit=r"\A(.*\n)*?(?=Health:)|" + AFTER_HEALTH)
    finally:
        run(*shell("cairn down"))
    assert page.unchecked() == []
