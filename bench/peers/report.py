"""Medians and spread of all rounds as Markdown and JSON."""

import json
import statistics

LESS_IS_BETTER = ("s", "ms", "µs", "MiB", "bytes/byte", "requests")
PEERS = ("moosefs", "glusterfs", "cephfs")
OTHER_BUILD = {"cairn": "other", "cairn3": "other3"}


def collect(rows):
    """{workload: (unit, {system: [values]})} in the order of the first appearance."""
    table = {}
    for row in rows:
        unit, systems = table.setdefault(row["workload"], (row["unit"], {}))
        systems.setdefault(row["system"], []).append(row)
    return table


def cell(entries):
    values = [entry["value"] for entry in entries]
    middle = statistics.median(values)
    digits = 0 if middle >= 100 else 1 if middle >= 10 else 2
    text = f"{middle:,.{digits}f}"
    if len(values) > 1:
        text += f" ({min(values):,.{digits}f}–{max(values):,.{digits}f})"
    tails = [entry["p99_ms"] for entry in entries if "p99_ms" in entry]
    if tails:
        text += f", p99 {statistics.median(tails):.2f} ms"
    return text


def cpu_cell(entries):
    values = [entry["cpu_s"] for entry in entries if "cpu_s" in entry]
    return f"{statistics.median(values):.2f}" if values else "–"


def medians_of(by_system, field="value"):
    values = {name: [entry[field] for entry in entries if field in entry] for name, entries in by_system.items()}
    return {name: statistics.median(each) for name, each in values.items() if each}


def times_better(unit, one, other):
    return other / max(one, 1e-9) if unit in LESS_IS_BETTER else one / other


def lead(unit, medians):
    """How many times better than the best peer Cairn is; None without both."""
    return min((times_better(unit, medians["cairn"], medians[name]) for name in (("other",) if "other" in medians else PEERS) if name in medians and "cairn" in medians), default=None)


def advantage(unit, by_system):
    times = lead(unit, medians_of(by_system))
    return "–" if times is None or unit == "ms" else f"{times:.{2 if 'other' in by_system else 1}f}×"


def ratio(one, other, unit, by_system):
    medians = medians_of(by_system)
    return f"{times_better(unit, medians[one], medians[other]):.2f}×" if {one, other} <= set(medians) and unit != "ms" else "–"


def replicated(by_system):
    times = [entry["replicated_s"] for entry in by_system.get("cairn", []) if "replicated_s" in entry]
    return f"{max(times):.1f}" if times else "–"


def thread_costs(workload, by_system):
    """A line for each role and system."""
    costs = {name: [entry["costs"] for entry in entries if "costs" in entry] for name, entries in by_system.items()}
    for role in dict.fromkeys(role for rounds in costs.values() for cost in rounds for role in cost["roles"]):
        uses = {name: [cost | cost["roles"][role] for cost in rounds if role in cost["roles"]] for name, rounds in costs.items()}
        columns = [medians_of(uses, field) for field in ("busiest", "total", "elapsed")]
        for name in columns[0]:
            other = OTHER_BUILD.get(name)
            figures = [cell([{"value": column[name]}]) + (f" ({column[name] / column[other]:.2f}×)" if column.get(other) else "") for column in columns]
            yield [workload, role, name, uses[name][0]["unit"], statistics.mode(use["thread"] for use in uses[name]), *figures]


def markdown(rows, systems, facts, mode):
    names = [system for system in systems if any(row["system"] == system for row in rows)]
    table = collect(rows)
    lines = [f"# Cairn beside other file systems, {'over a link' if mode == 'link' else 'co-located'}", "", f"Made by `bench/compare{'' if mode == 'compare' else ' --' + mode}`; medians, in brackets the least and the greatest of the rounds. "
             "MB = 10⁶ bytes. Cold: a new client mount, the servers' caches warm.", ""]
    lines += [f"- {fact}" for fact in facts] + [""]

    def block(title, text, head, body):
        lines.extend([f"## {title}", "", text, ""] + ["| " + " | ".join(cells) + " |" for cells in [head, ["---"] * len(head), *body]] + [""])

    def cells(by_system, make):
        return [make(by_system[name]) if name in by_system else "–" for name in names]
    block("Results", "All copies: seconds from the end of the work until every replica of Cairn had confirmed its seal, the longest of the rounds. "
          "A mount waits for one idle second before it seals.", ["workload", "unit", *names, "against the other build" if "other" in names else "against the best peer", "all copies"],
          [[workload, unit, *cells(by_system, cell), advantage(unit, by_system), replicated(by_system)] for workload, (unit, by_system) in table.items()])
    if {"cairn", "cairn-open"} <= set(names):
        block("Security", "The medians of cairn, with TLS, against plaintext; more than 1 is better.", ["workload", "against cairn-open", "against MooseFS"],
              [[workload, *(ratio("cairn", other, *row) for other in ("cairn-open", "moosefs"))] for workload, row in table.items()])
    if "cairn3" in names:
        block("Three masters", "The medians of cairn3 against the others; more than 1 is better.", ["workload", "against one master", "against CephFS", "against MooseFS"],
              [[workload, *(ratio("cairn3", other, *row) for other in ("cairn", "cephfs", "moosefs"))] for workload, row in table.items()])
    if "write_behind" in names:
        block("Write-behind", "The medians of three masters with -o write_behind; more than 1 is better.", ["workload", "against the default", "against CephFS", "against MooseFS"],
              [[workload, *(ratio("write_behind", other, *row) for other in ("cairn3", "cephfs", "moosefs"))] for workload, row in table.items()])
    if "other3" in names:
        block("Three masters, paired", "More than 1 is better.", ["workload", "against the other build"],
              [[workload, ratio("cairn3", "other3", *row)] for workload, row in table.items()])
    block("Busiest threads", "CPU time per unit of work, of the busiest thread and of all processes of a role. In brackets: against the other build; less is better.",
          ["workload", "role", "system", "unit", "thread", "busiest", "total", "elapsed"],
          [line for workload, (_, by_system) in table.items() for line in thread_costs(workload, by_system)])
    cpu = [[workload, *cells(by_system, cpu_cell)] for workload, (_, by_system) in table.items()]
    block("CPU seconds", "Of program, client and servers together, while the workload ran at the sizes above.", ["workload", *names],
          [row for row in cpu if set(row[1:]) != {"–"}])
    return "\n".join(lines)


def write(directory, rows, systems, facts, mode):
    directory.mkdir(parents=True, exist_ok=True)
    (directory / f"{mode}.json").write_text(json.dumps({"facts": facts, "rows": rows}, indent=1) + "\n")
    (directory / f"{mode}.md").write_text(markdown(rows, systems, facts, mode))
