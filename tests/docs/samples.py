"""Runs the manual's `console` blocks, and compares what they show with what the commands print.

A line that starts with "$ " or "# " is a command, and the other lines are output. CAIRN_UPDATE_DOCS=1
rewrites the blocks that differ, instead of failing.
"""

import difflib
import os
import re
import shlex

from harness import ROOT, attempt, wait_until

UPDATE = os.environ.get("CAIRN_UPDATE_DOCS") == "1"
PROMPTS = ("$ ", "# ")
BLOCK = re.compile(r"^```(sh|console)\n(.*?)^```", re.M | re.S)

# These change nothing, so they are repeated until the cluster has reached the state that the manual shows.
QUERY = re.compile(r"cairn (status|doctor|fsck|top|\w+ (list|status|plan|verify))\b")

# By command: output that depends on timing, or is too long to help. The manual shows "..." instead.
OMITTED = {
    "cairn doctor": r"^\w+ +(kernel|versions) .*\n",
    "cairn (disk|server) drain .*--wait": r"(?<=\n)(.*\n)*(?=.*\n\Z)",
    "cairn machine (init|join TOKEN|leave|recover)": r"^[a-z]+ .*\n|^.* is also on record .*\n",
    "cairn machine restart": r"^.*: restarted etcd .*\n",
    "cairn loss list": r"^The master is still looking .*\n",
    "cairn rebalance apply": r"\A(.*\n)*?(?=\d+ moves)|(?<=all the time\n)(.*\n)+",
    "cairn top": r"\A(.*\n)*(?=.* CLIENT\n)|^\n.* SLOWEST DISKS\n(.*\n)*",
    "cairn status$": r"^Events:\n(  .*\n)*",
}

VOLATILE = [
    r"cairn1-[a-z0-9]+|CAIRN[A-Z0-9]{15}|\b[0-9a-f]{12,}\b",  # tokens, keys and ids
    r"mirror-\w{8}-\w+-\w+|^[0-9a-f]{8}(?= +ok)",
    r"(?<=:\d{4}) +(leader|follower)|(?<=:\d{5}) +(leader|follower)",  # the winners of elections
    r"\bmaster\d\b|^m\d(?=: restarted)",
    r"(?<=usable_free=)\d+",
    r"(?<![\w=.])\d+([-:.T]\d+)*Z?( ?([KMGT]iB|B|ms|s)\b)?",  # numbers, but not those in names or settings
]
STEADY = re.compile(r"(\d+ of \d+ (?:up|members|copies)|\d+ (?:problems|damaged))")


def essence(transcript):
    """The lines without what differs from run to run, or from machine to machine."""
    def masked(text):
        for pattern in VOLATILE:
            text = re.sub(pattern, " ? ", text)
        return text

    lines = ("".join(part if index % 2 else masked(part) for index, part in enumerate(STEADY.split(line)))
             for line in transcript.splitlines() if line != "...")
    spaced = [" ".join(line.split()) for line in lines]
    return sorted(spaced) if "cairn master list" in transcript else spaced


def commands_of(block):
    return [line for line in block.splitlines() if line.startswith(PROMPTS)]


def shortened(command, output, omit):
    output = re.sub(r"(?m)^waiting\b.*\n", "", output)
    patterns = [pattern for start, pattern in OMITTED.items() if re.match(start, command)]
    for pattern in filter(None, [*patterns, omit]):
        output = re.sub(pattern, lambda found: "...\n" * bool(found[0]), output, flags=re.M)
    output = re.sub(r"(cairn1-\w{8})\w+", r"\1...", output)
    return re.sub(r"(?m)(^\.\.\.\n)+", "...\n", re.sub(r"(?m) +$", "", output))


class Page:
    def __init__(self, name):
        self.name, self.path, self.checked = name, ROOT / name, set()

    def blocks(self):
        return list(BLOCK.finditer(self.path.read_text()))

    def recipe(self, beginning):
        """The code block, in any language, that starts with this text."""
        blocks = re.findall(r"^```\w*\n(.*?)^```", self.path.read_text(), re.M | re.S)
        [found] = [block for block in blocks if block.startswith(beginning)]
        return found

    def unchecked(self):
        return [f"{self.name}: {commands_of(block[2])[0]}" for index, block in enumerate(self.blocks())
                if block[1] == "console" and index not in self.checked]

    def show(self, beginning, shell, *, omit=None, exit_code=0, token="TOKEN"):
        """Checks the first unchecked block whose first command has this beginning, and returns its output.

        `shell` turns a script into a command line. `omit` is a pattern of further lines to leave out.
        """
        index, block = next((index, block[2]) for index, block in enumerate(self.blocks())
                            if block[1] == "console" and index not in self.checked
                            and block[2][2:].startswith(beginning))
        self.checked.add(index)
        lines = commands_of(block)
        script = "exec 2>&1\n" + "".join(f"printf '\\0'\n{line[2:]}\n" for line in lines)
        result = transcript = None

        def agrees():
            nonlocal result, transcript
            result = attempt(*shell(script.replace("TOKEN", token)))
            transcript = "".join(f"{line}\n{shortened(line[2:], output, omit)}"
                                 for line, output in zip(lines, result.stdout.split("\0")[1:]))
            return result.returncode == exit_code and essence(transcript) == essence(block)

        repeatable = all(QUERY.match(line[2:]) for line in lines)
        if not wait_until(agrees, (5 if UPDATE else 60) * repeatable, pause_s=0.5):
            assert result.returncode == exit_code, f"{self.name}: exit code {result.returncode}\n{transcript}"
            difference = "\n".join(difflib.ndiff(essence(block), essence(transcript)))
            assert UPDATE, f"{self.name} is stale; CAIRN_UPDATE_DOCS=1 rewrites it\n{difference}"
            text, (start, end) = self.path.read_text(), self.blocks()[index].span(2)
            self.path.write_text(text[:start] + transcript + text[end:])
        return result.stdout.replace("\0", "")


def shell_at_home(home, binaries, prelude=""):
    """A user's shell, in whose output the directory `home` appears as /home/you."""
    def shell(script):
        return ["env", f"HOME={home}", f"PATH={binaries}:{os.environ['PATH']}", "bash", "-c",
                f"set -o pipefail; cd; bash -ec {shlex.quote(prelude + script)} | sed 's|{home}|/home/you|g'"]

    return shell
