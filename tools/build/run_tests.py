"""Builds and runs the test programs for tools/test, and prints their progress and one summary.

The tests over the wire share compiled clients and certificates, and the unit tests share compiled
models. So the tests of a program run in one process, and not each in its own as with cargo-nextest.
"""

import argparse
import functools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
RESULTS = Path(os.environ.get("CARGO_TARGET_DIR", "target")) / "test-results"
PROCESSORS = len(os.sched_getaffinity(0))
# The tests over the wire wait for much of their time.
WIRE_THREADS = PROCESSORS + 2
# The tests of these crates need no real clock, so they run in the gaps that the others leave.
PURE_PROGRAMS = ("quorate_cluster", "quorate_model", "quorate_protocols", "tidy")
# The reasons in `#[ignore]` of the tests that this script can run: "slow", "needs mounts", or
# "slow, needs accounts and mounts". Tests with other reasons belong to steps of tools/check.
PRIVILEGE = "accounts|mounts|namespaces|ptrace"
OUR_REASONS = re.compile(rf"slow|(slow, )?needs ({PRIVILEGE})( and ({PRIVILEGE}))*")
# netconf-tests/support/needs.rs prints these.
USED_PRIVILEGE = re.compile(r"^uses the privilege: (\w+)$", re.MULTILINE)
MISSING_SOFTWARE = re.compile(r"^this test needs (.*)\. Run `tools/test --all`,", re.MULTILINE)
# Only with this does a test program of the stable toolchain report events and times.
UNSTABLE = {"RUSTC_BOOTSTRAP": "1"}
PROGRESS_SECONDS = 15
SHOWN_LINES = 12


@dataclass
class Test:
    """A test, with what its `#[ignore]` says."""

    name: str
    is_slow: bool
    privileges: set[str]


@dataclass
class Program:
    """A compiled test program, with the tests that it is to run."""

    name: str
    path: str
    directory: Path
    tests: list[Test]


class Report:
    """Collects the results of all programs."""

    def __init__(self, total: int) -> None:
        self.total = total
        self.seconds: dict[str, float] = {}
        self.passed = 0
        self.failed: dict[str, str] = {}
        self.skipped: dict[str, list[str]] = {}
        self.began = time.monotonic()
        self.shown = self.began
        self.lock = threading.Lock()

    def add(self, test: Test, event: dict[str, Any]) -> None:
        """Counts the end of a test."""
        output = event.get("stdout", "")
        has_failed = event["event"] == "failed"
        missing = MISSING_SOFTWARE.search(output)
        used = set(USED_PRIVILEGE.findall(output))

        with self.lock:
            self.seconds[test.name] = event.get("exec_time", 0.0)
            if has_failed and missing:
                self.skip(test.name, missing[1])
            elif has_failed:
                self.fail(test.name, output + event.get("message", ""))
            elif used != test.privileges:
                privileges = " and ".join(sorted(used)) or "no privilege"
                self.fail(test.name, f"it needs {privileges}: correct the reason in its #[ignore]")
            else:
                self.passed += 1
            self.show_progress()

    def skip(self, name: str, need: str) -> None:
        if os.environ.get("QUORATE_SKIPS") == "fail":
            self.fail(name, f"this test needs {need}, and QUORATE_SKIPS=fail is set")
        else:
            self.skipped.setdefault(need, []).append(name)

    def fail(self, name: str, output: str) -> None:
        self.failed[name] = output
        (RESULTS / f"{name}.log").write_text(output)
        print(f"test {name} ... FAILED", flush=True)

    def show_progress(self) -> None:
        now = time.monotonic()
        if now - self.shown >= PROGRESS_SECONDS:
            self.shown = now
            progress = f"{len(self.seconds)} of {self.total} tests, {len(self.failed)} failed"
            print(f"{now - self.began:6.0f} s: {progress}", flush=True)

    def summarize(self) -> None:
        for need, names in sorted(self.skipped.items()):
            print(f"\nskipped: tests that need {need}", *sorted(names), sep="\n  ")

        for name, output in sorted(self.failed.items()):
            print(f"\nfailed: {name}", *first_panic(output), sep="\n  ")
            print(f"  The whole output is in {RESULTS / name}.log")

        by_time = sorted(self.seconds.items(), key=lambda item: -item[1])
        times = RESULTS / "times"
        times.write_text("".join(f"{seconds:7.2f} {name}\n" for name, seconds in by_time))
        print(f"\nThe time of each test is in {times}")

        skipped = sum(len(names) for names in self.skipped.values())
        counts = f"{self.passed} passed, {len(self.failed)} failed, {skipped} skipped"
        print(f"{counts} ({time.monotonic() - self.began:.0f} s)")


def first_panic(output: str) -> list[str]:
    """Returns the lines that say why a test has failed. The logs of its agents can be long."""
    lines = output.splitlines()
    start = next((at for at, line in enumerate(lines) if " panicked at " in line), 0)
    return [line[:400] for line in lines[start : start + SHOWN_LINES]]


def listed(path: str) -> list[Test]:
    """Returns the tests of a program, except those that belong to steps of tools/check."""
    command = [path, "--list", "-Zunstable-options", "--format=json"]
    output = subprocess.check_output(command, env=os.environ | UNSTABLE, text=True)

    tests = []
    for event in map(json.loads, output.splitlines()):
        reason = event.get("ignore_message", "")
        if event["type"] == "test" and (not event["ignore"] or OUR_REASONS.fullmatch(reason)):
            privileges = set(re.findall(PRIVILEGE, reason))
            tests.append(Test(event["name"], reason.startswith("slow"), privileges))
    return tests


def build(is_optimized: bool) -> list[Program]:
    """Builds the test programs. Each gets all its tests, except those of `tools/check --long`."""
    command = ["cargo", "test-optimized" if is_optimized else "test", "--locked", "--no-run"]
    command.append("--message-format=json-render-diagnostics")
    cargo = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if cargo.returncode != 0:
        sys.exit("test: the build failed")

    programs = []
    for line in cargo.stdout.splitlines():
        message = json.loads(line)
        path = message.get("executable")
        if path and message["profile"]["test"]:
            directory = Path(message["manifest_path"]).parent
            programs.append(Program(message["target"]["name"], path, directory, listed(path)))
    return programs


def choose(programs: list[Program], names: list[str], includes_slow: bool) -> None:
    """Removes the tests that were not asked for."""
    for name in names:
        if not any(name in test.name for program in programs for test in program.tests):
            sys.exit(f"test: no test has '{name}' in its name, apart from those of --long")

    for program in programs:
        if names:
            program.tests = [test for test in program.tests if any(it in test.name for it in names)]
        elif not includes_slow:
            program.tests = [test for test in program.tests if not test.is_slow]


@functools.cache
def has_privilege(name: str) -> bool:
    probe = subprocess.run(["tools/build/has-privilege", name], capture_output=True, check=False)
    return probe.returncode == 0


def skip_unprivileged(program: Program, report: Report) -> None:
    """Removes the tests that need a privilege that this user lacks."""
    for test in list(program.tests):
        missing = sorted(name for name in test.privileges if not has_privilege(name))
        if missing:
            program.tests.remove(test)
            report.total -= 1
            report.skip(test.name, " and ".join(missing))


def run(program: Program, report: Report) -> None:
    """Runs the tests of a program, each once."""
    waiting = {test.name: test for test in program.tests}
    command = [program.path, "-Zunstable-options", "--format=json", "--report-time"]
    command += ["--show-output", "--include-ignored", "--exact", *waiting]
    if program.name in PURE_PROGRAMS:
        command = ["nice", "-n", "19", *command]

    threads = WIRE_THREADS if program.name == "netconf" else PROCESSORS
    variables = {"RUST_TEST_THREADS": str(threads), **os.environ, **UNSTABLE}
    errors = RESULTS / f"{program.name}.stderr"
    with errors.open("w") as stderr:
        process = subprocess.Popen(
            command,
            cwd=program.directory,
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
        )

    for line in process.stdout or ():
        # Programs that a test starts can write to the same output.
        _, start, rest = line.partition(b'{ "type": "test"')
        event = json.loads(start + rest) if start else {}
        if event.get("event") in ("ok", "failed"):
            report.add(waiting.pop(event["name"]), event)

    status = process.wait()
    if status == -signal.SIGINT:
        raise KeyboardInterrupt
    if waiting or (status != 0 and not report.failed):
        ending = f"it ended with {status}, and {len(waiting)} tests have no result; see {errors}"
        report.fail(program.name, ending)


def run_each(programs: list[Program], report: Report) -> None:
    for program in sorted(programs, key=lambda program: program.name):
        if program.tests:
            run(program, report)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--all", action="store_true")
    parser.add_argument("names", nargs="*")
    options = parser.parse_args()
    os.chdir(ROOT)

    print("\n==> build", flush=True)
    began = time.monotonic()
    programs = build(options.all)
    print(f"    build: {time.monotonic() - began:.0f} s", flush=True)
    choose(programs, options.names, options.all)

    print("\n==> tests", flush=True)
    shutil.rmtree(RESULTS, ignore_errors=True)
    RESULTS.mkdir(parents=True)
    report = Report(sum(len(program.tests) for program in programs))
    for program in programs:
        skip_unprivileged(program, report)

    with ThreadPoolExecutor() as pool:
        pure = pool.submit(run_each, [it for it in programs if it.name in PURE_PROGRAMS], report)
        run_each([it for it in programs if it.name not in PURE_PROGRAMS], report)
        pure.result()

    report.summarize()
    return 0 if report.passed and not report.failed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
