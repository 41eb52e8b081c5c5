"""Prints the README's chart as SVG. Usage: chart.py LINK.JSON, the raw data of `bench/compare --link`."""

import json
import statistics
import sys
from collections.abc import Iterator
from pathlib import Path

PANELS = {
    "write 1 stream + fsync": "Write a large file, MB/s",
    "open+read 4 KiB+close, cold, 1 ms": "Read small files, per second",
    "tree: create 4 KiB, 1 ms": "Create small files, per second",
    "tree: rename, 1 ms": "Renames per second",
    "tree: rm -rf, 1 ms": "rm -rf, files per second",
    "tree: git clone, 1 ms": "git clone, seconds (less is better)",
}
SYSTEMS = {
    "cairn": ("Cairn, one master", "#2b6cb0"),
    "cairn3": ("Cairn, three masters", "#2b6cb0"),
    "write_behind": ("the same, write_behind", "#8fb8e3"),
    "moosefs": ("MooseFS", "#9aa5b1"),
    "cephfs": ("CephFS", "#9aa5b1"),
}
WIDTH, HEIGHT, LABEL, LONGEST, LINE = 410, 135, 155, 200, 18  # of one panel, in pixels


def panel(title: str, rounds: dict[str, list[float]]) -> Iterator[str]:
    """A bar is the median, and its line goes from the least to the greatest of the rounds."""
    scale = LONGEST / max(max(values) for values in rounds.values())
    yield f'<text x="10" y="20" font-weight="bold">{title}</text>'
    for number, (system, values) in enumerate(rounds.items()):
        name, colour = SYSTEMS[system]
        top, median = 30 + number * LINE, statistics.median(values)
        least, greatest = LABEL + min(values) * scale, LABEL + max(values) * scale
        yield f'<text x="{LABEL - 6}" y="{top + 11}" text-anchor="end">{name}</text>'
        yield f'<rect x="{LABEL}" y="{top}" width="{median * scale:.1f}" height="14" fill="{colour}"/>'
        yield f'<path d="M{least:.1f} {top + 7}H{greatest:.1f}" stroke="black"/>'
        yield f'<text x="{greatest + 5:.1f}" y="{top + 11}">{median:,.{int(median < 100)}f}</text>'


def main() -> None:
    rows = json.loads(Path(sys.argv[1]).read_text())["rows"]
    print(f'<svg xmlns="http://www.w3.org/2000/svg" width="{2 * WIDTH}" height="{len(PANELS) // 2 * HEIGHT}" '
          'font-family="sans-serif" font-size="12">\n<rect width="100%" height="100%" fill="white"/>')
    for number, (workload, title) in enumerate(PANELS.items()):
        measured = [row for row in rows if row["workload"] == workload]
        rounds = {name: [row["value"] for row in measured if row["system"] == name] for name in SYSTEMS}
        print(f'<g transform="translate({number % 2 * WIDTH} {number // 2 * HEIGHT})">',
              *panel(title, rounds), "</g>", sep="\n")
    print("</svg>")


if __name__ == "__main__":
    main()
