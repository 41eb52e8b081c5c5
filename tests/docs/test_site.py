"""The rendered manual is complete, and can be read and searched from a disk without a network."""

import re
import subprocess
from pathlib import Path
from urllib.parse import quote, unquote

import pytest

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("manual")
    subprocess.run(["mkdocs", "build", "--strict", "--site-dir", folder], cwd=ROOT, check=True)
    return folder


@pytest.fixture(scope="module")
def pages(site):
    found = {page: page.read_text() for page in site.rglob("*.html")}
    assert len(found) == len(list(ROOT.glob("docs/**/*.md"))) + 1
    return found


def test_every_link_script_and_picture_is_on_the_disk(pages):
    dead = []
    for page, text in pages.items():
        for tag, path, anchor in re.findall(r'<(\w+) [^>]*?(?:href|src|action)="([^"#]*)#?([^"]*)"', text):
            target = (page.parent / path).resolve() if path else page
            found = f'id="{unquote(anchor)}"' in pages.get(target, "") if anchor else target.is_file()
            if not found and not (tag == "a" and path.startswith("https:")):
                dead.append(f"{page.name}: {path}#{anchor}")
    assert dead == []


def test_no_list_table_or_code_block_is_left_as_plain_text(pages):
    """GitHub forgives a missing blank line before them, and MkDocs does not."""
    prose = {page: re.sub(r"<pre>.*?</pre>", "", text, flags=re.S) for page, text in pages.items()}
    assert [f"{page.name}: {line}" for page, text in prose.items()
            for line in re.findall(r"^ *(?:- |\| |1\. ).*|```.*|<code>sh$", text, re.M)] == []


@pytest.mark.parametrize("query, expected", [
    ("replacing disks", "operations/servers.html#replace-a-disk"),
    ("cairn: --new-authority <b>", "operations/security.html#"),
])
def test_the_search_works_offline(namespaces, site, tmp_path, query, expected):
    shown = subprocess.check_output(
        ["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking",
         f"--user-data-dir={tmp_path}", "--dump-dom", f"file://{site}/search.html?q={quote(query)}"],
        text=True, timeout=120)
    assert expected in " ".join(re.findall(r'<h3><a href="([^"]*)"', shown)[:3])
