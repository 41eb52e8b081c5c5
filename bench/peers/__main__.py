"""The inside of bench/compare, which made the namespaces and calls this."""

import argparse
import datetime
import functools
import os
import pathlib
import platform
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
import app_workloads
import link
import link_workloads
import remote_cairn
import remote_masters
import report
import systems
import workloads

NETWORKED = (*report.PEERS, "cairn-open", "cairn", "cairn3")
MOST_REPLICATION_S = 5  # leaving the third copy for later is no speed


def main():
    parser = argparse.ArgumentParser(prog="bench/compare", description="Compares Cairn with other file systems, side by side in one run.")
    parser.add_argument("--systems", help=f"which ones (default: {','.join(systems.ALL)}; with --link {','.join(NETWORKED)})")
    parser.add_argument("--link", type=int, nargs="?", const=500, metavar="MBIT", help="put the client behind a link of so many Mbit/s each way (500; 0: no limit)")
    parser.add_argument("--only", help=f"apps: real programs, by default on local, moosefs and cairn. With --link: which workloads (default: {','.join(link_workloads.GROUPS)})")
    parser.add_argument("--masters", action="store_true", help="only streams, reads and creates, by default of cephfs, cairn and cairn3 (three masters)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds; the systems take turns in each (default: 3)")
    parser.add_argument("--mib", type=int, default=1024, help="MiB of the streams (default: 1024)")
    parser.add_argument("--files", type=int, default=6000, help="files of the tree (default: 6000)")
    parser.add_argument("--one-core", action="store_true", help=systems.ONE_CORE_HELP)
    parser.add_argument("--out", help="where the tables go (default: build/co-located, with --link build/link, with --one-core build/one-core)")
    parser.add_argument("--work", help="where the systems keep their data (default: a new directory in /var/tmp, removed at the end)")
    parser.add_argument("--against", metavar="BIN", help="run Cairn (or --systems) in turns with the programs of another build, and print the ratios")
    parser.add_argument("--bin", metavar="BIN", help="with --link: measure these programs of Cairn, and build nothing")
    parser.add_argument("--cores", type=int, help="with --link: give Cairn the thread counts of a machine with so many cores")
    arguments = parser.parse_args()
    linked = arguments.link is not None
    groups = arguments.only.split(",") if arguments.only else list(link_workloads.GROUPS)
    apps = groups == ["apps"] and not arguments.masters
    if not apps and ((arguments.only and not linked) or not set(groups) <= set(link_workloads.GROUPS)):
        parser.error(f"--only takes apps alone, or with --link {', '.join(link_workloads.GROUPS)}")
    if apps and not arguments.systems and not arguments.against:
        arguments.systems = "moosefs,cairn" if linked else "local,moosefs,cairn"
    if (arguments.bin or arguments.cores is not None) and not linked:
        parser.error("--bin and --cores need --link")
    if arguments.cores is not None:
        if not 1 <= arguments.cores <= 4096:
            parser.error("--cores takes 1 to 4096")
        os.environ["CAIRN_CORES"] = str(arguments.cores)
    for programs in filter(None, (arguments.bin, arguments.against)):
        if not pathlib.Path(programs, "cairn").is_file():
            parser.error(f"{programs} has no program `cairn`; give the bin directory of a build")
    if linked:
        if arguments.link < 0:
            parser.error("--link takes Mbit/s, or 0 for no limit")
        systems.ALL = {name: systems.ALL[name] for name in NETWORKED} | {"cairn": remote_cairn.RemoteCairn, "cairn-open": remote_cairn.OpenRemoteCairn, "cairn3": remote_masters.RemoteThreeMasters, "write_behind": remote_masters.RemoteWriteBehind}
    if arguments.bin:
        for name in ("cairn", "cairn-open", "cairn3", "write_behind"):
            systems.ALL[name] = functools.partial(systems.ALL[name], programs=pathlib.Path(arguments.bin).resolve())
    wanted = arguments.systems.split(",") if arguments.systems else ["cairn"] if arguments.against else list(systems.ALL)
    if arguments.masters and (linked or arguments.against):
        parser.error("--masters goes with neither --link nor --against")
    if arguments.masters and not arguments.systems:
        wanted = ["cephfs", "cairn", "cairn3"]
    mode = "link" if linked else "masters" if arguments.masters else "compare"
    if arguments.against:
        other = pathlib.Path(arguments.against).resolve()
        if not set(wanted) & set(report.OTHER_BUILD):
            parser.error("--against needs cairn or cairn3 among --systems")
        for own, name in report.OTHER_BUILD.items():
            if own in wanted:
                systems.ALL[name] = functools.partial(systems.ALL[own], name=name, programs=other)
                wanted.insert(wanted.index(own), name)
        arguments.out = arguments.out or systems.REPOSITORY / "build" / "paired"
    unknown = [name for name in wanted if name not in systems.ALL]
    if unknown:
        parser.error(f"unknown system {unknown[0]}; there are {', '.join(systems.ALL)}")
    if arguments.rounds < 1 or arguments.mib < 4 or arguments.files < 100:
        parser.error("at least 1 round, 4 MiB and 100 files")
    out = pathlib.Path(arguments.out or systems.REPOSITORY / ("build/apps" if apps else "build/one-core" if arguments.one_core else "build/link" if linked else "build/co-located"))
    if arguments.one_core:
        systems.keep_to_one_core()

    systems.set_up_network()
    if linked:
        wire = link.Link()
        wire.shape(arguments.link)
        systems.System.on_client = wire.enter
    if arguments.work:
        pathlib.Path(arguments.work).mkdir(parents=True, exist_ok=True)
    work = pathlib.Path(tempfile.mkdtemp(prefix="cairn-compare-", dir=arguments.work or "/var/tmp"))
    rows, failed, settings, stolen = [], {}, {}, {}
    try:
        inputs = None if arguments.masters or set(groups) <= set(link_workloads.UNLIMITED) else workloads.Inputs(work, arguments.files)
        for round_number in range(1, arguments.rounds + 1):
            for name in wanted[::-1] if (arguments.against or arguments.masters or "cairn-open" in wanted) and round_number % 2 == 0 else wanted:
                if name in failed:
                    continue
                print(f"round {round_number}: {name}", flush=True)
                place = work / f"round{round_number}"
                system = systems.ALL[name](place)
                before, ticks_before = len(rows), systems.ticks()
                try:
                    system.start()
                    settings[name] = system.settings
                    recorder = workloads.Recorder(system, rows)
                    if apps:
                        app_workloads.AppWorkloads(system, recorder, inputs).measure()
                    elif linked:
                        link_workloads.LinkWorkloads(system, wire, recorder, inputs, arguments.mib, arguments.files).measure(groups)
                    elif arguments.masters:
                        workloads.calls(system, recorder, arguments.mib, arguments.files, place / "rows.json", ("stream",))
                        workloads.creates_and_reads(system, recorder, arguments.files)
                    else:
                        workloads.calls(system, recorder, arguments.mib, arguments.files, place / "rows.json")
                        workloads.programs(system, recorder, inputs)
                    system.unmount()
                    stolen.setdefault(name, []).append(systems.stolen_since(ticks_before))
                except (RuntimeError, OSError, systems.subprocess.SubprocessError) as error:
                    del rows[before:]
                    failed[name] = str(error)
                    print(f"    {name} failed: {error}", file=sys.stderr, flush=True)
                finally:
                    stop(system)
                shutil.rmtree(place, ignore_errors=True)
            # After each round: a run takes an hour, and what is there when it ends early is good for something.
            facts = facts_of(arguments, round_number, settings, failed, stolen)
            report.write(out, rows, wanted, facts, mode)
    finally:
        shutil.rmtree(work, ignore_errors=True)
    print(report.markdown(rows, wanted, facts, mode))
    late = [row for row in rows if row.get("replicated_s", 0) > MOST_REPLICATION_S]
    for row in late:
        print(f"{row['system']}: all copies only {row['replicated_s']:.1f} s after \"{row['workload']}\"; at most {MOST_REPLICATION_S} s count", file=sys.stderr)
    return 1 if failed or late else 0


def facts_of(arguments, rounds, settings, failed, stolen):
    facts = [f"{datetime.date.today()}, {'one of ' * arguments.one_core}{os.cpu_count()} cores, Linux {platform.release()}, everything on one machine; {rounds} round{'s' * (rounds > 1)}, streams of {arguments.mib} MiB, {arguments.files} files"]
    if arguments.link is not None:
        rate = f"{arguments.link} Mbit/s ({arguments.link / 8:g} MB/s) each way" if arguments.link else "unlimited rate"
        facts.append(f"the client is in its own network namespace, behind a link of {rate}; traffic among the servers is not limited. "
                     "Rows marked 1 ms have that round trip, and those marked unlimited have no limit. Traffic counts both directions and all headers")
    if arguments.cores:
        facts.append(f"Cairn has the thread counts of {arguments.cores} cores")
    facts += [f"{name}: {text}" for name, text in settings.items() if name not in failed]
    facts += [f"{name}: not measured, it failed: {why.splitlines()[0]}" for name, why in failed.items()]
    if any(share >= 0.005 for shares in stolen.values() for share in shares):
        each = (name + " " + ", ".join(f"{share:.0%}" for share in shares) for name, shares in stolen.items())
        facts.append("CPU time that the host kept from this virtual machine (steal), round by round: " + "; ".join(each))
    return facts


def stop(system):
    try:
        system.stop()
    except (RuntimeError, OSError) as error:
        print(f"    {system.name} did not stop by itself: {error}", file=sys.stderr, flush=True)
    for pid, _, _ in systems.processes():  # all that is left in this process namespace is the system's
        try:
            os.kill(pid, 9)
        except ProcessLookupError:
            pass
    if os.path.ismount(system.mount_point):
        systems.run("umount", "-l", system.mount_point)


if __name__ == "__main__":
    sys.exit(main())
