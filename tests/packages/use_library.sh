#!/usr/bin/env bash
# Uses the installed packages for programs, as their manual says. Needs a cluster at 127.0.0.1:9400, and in the
# current directory a copy of the repository's Python sources in source/.
set -euo pipefail
trap 'echo "line $LINENO failed: $BASH_COMMAND" >&2' ERR

# Prints the first block of the manual in the given language.
example() {
  awk -v start='```'"$1" 'inside && /^```/ { exit } inside; $0 == start { inside = 1 }' /usr/share/doc/cairn/docs/programming/c.md
}

example c > count.c
read -ra flags <<< "$(pkg-config --cflags --libs cairn)"
cc -std=c99 -Wall -Wextra -Wpedantic -Werror count.c "${flags[@]}" -o count
test "$(./count)" = 1
test "cairn $(pkg-config --modversion cairn)" = "$(cairn --version)"
grep -q '^libcairn 0 libcairn0 ' /var/lib/dpkg/info/libcairn0*.shlibs

example cmake > CMakeLists.txt
cmake -G Ninja -B build .
cmake --build build
test "$(build/count)" = 2
test "$(cairn cat /counter)" = 2

# Without `import cairn`: fsspec has to find the package by itself.
/usr/bin/python3 -I - <<'END'
import pandas
table = pandas.DataFrame({"n": range(1000), "text": "größe"})
table.to_csv("cairn://127.0.0.1:9400/table.csv", index=False)
assert pandas.read_csv("cairn://127.0.0.1:9400/table.csv").equals(table)
END
test "$(cairn cat /table.csv | tail -n 1)" = 999,größe
test -f /usr/lib/python3/dist-packages/cairn/py.typed
ls /usr/share/doc/python3-cairn/examples/*.py

git -C source init -q
git -C source add .
git -C source -c user.name=test -c user.email=test@cairn.invalid commit -q -m Sources
/usr/bin/python3 -m venv --without-pip --system-site-packages venv
venv/bin/python -m pip install -q --no-index --no-build-isolation --no-deps --ignore-installed "git+file://$PWD/source"
venv/bin/python -I - <<'END'
import importlib.metadata, pathlib, subprocess, sys
import cairn, fsspec
assert cairn.__file__.startswith(sys.prefix), cairn.__file__
assert pathlib.Path(cairn.__file__).with_name("py.typed").exists()
by_pip, by_apt = ((each.name, [(point.group, point.name, point.value) for point in each.entry_points])
                  for each in importlib.metadata.distributions() if each.name.startswith("cairn"))
assert by_pip == by_apt, (by_pip, by_apt)
versions = [each.version for each in importlib.metadata.distributions(name="cairn")]
assert versions == [subprocess.getoutput("source/scripts/version").split()[0],
                    subprocess.getoutput("cairn --version").split()[1]], versions
with fsspec.open("cairn://127.0.0.1:9400/counter") as file:
    assert file.read() == b"2"
END
