"""MkDocs hooks (mkdocs.yml): the menu, GitHub's anchors, and a search index that loads from a disk."""

import re
import shutil
from pathlib import Path
from typing import Any


def github_anchor(heading: str, separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", separator)


def on_config(config: Any) -> None:
    config["mdx_configs"]["toc"] = {"slugify": github_anchor}
    contents = Path(config["docs_dir"], "README.md").read_text(encoding="utf-8")
    config["nav"] = ["README.md"]
    for section in contents.split("\n## ")[1:]:
        if pages := re.findall(r"\[([^]]+)\]\(([^)#]+)\)", section):
            config["nav"].append({section.splitlines()[0]: [{title: path} for title, path in pages]})


def on_post_build(config: Any) -> None:
    """Browsers let a local page load scripts, but not fetch JSON or start a worker."""
    search = Path(config["site_dir"], "search")
    (search / "index.js").write_bytes(b"const manual = " + (search / "search_index.json").read_bytes())
    for unused in ("search_index.json", "main.js", "worker.js"):
        (search / unused).unlink()
    licence = Path("/usr/share/doc/libjs-lunr/copyright")
    if licence.exists():
        shutil.copy(licence, search / "lunr.copyright")
