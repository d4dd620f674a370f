"""Builds and runs the test programs for tools/test, and prints their progress and one summary.

The tests over the wire share compiled clients and certificates, and the unit tests share compiled
models. So the tests of a program run in one process, and not each in its own as with cargo-nextest.
"""

import argparse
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
SLOWEST = Path("tools/build/slowest-tests")
RESULTS = Path(os.environ.get("CARGO_TARGET_DIR", "target")) / "test-results"
PROCESSORS = len(os.sched_getaffinity(0))
# The tests over the wire wait for much of their time.
WIRE_THREADS = PROCESSORS + 2
# The tests of these crates need no real clock, so they run in the gaps that the others leave.
PURE_PROGRAMS = ("quorate_cluster", "quorate_model", "quorate_protocols", "tidy")
# A test over the wire prints this and the reason if it does not run (`support::needs`).
SKIP_MARK = "skipped: "
# tools/test-attribute ignores the slowest tests with this reason, except in the optimized build.
SLOW_MARK = "slow: `tools/test --all` runs it"
# Only with this does a test program of the stable toolchain report events and times.
UNSTABLE = {"RUSTC_BOOTSTRAP": "1"}
PROGRESS_SECONDS = 15
SHOWN_LINES = 12


@dataclass
class Program:
    """A compiled test program, with the tests that it is to run."""

    name: str
    path: str
    directory: Path
    tests: list[str]
    slow: set[str]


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

    def add(self, event: dict[str, Any]) -> None:
        """Counts the end of a test."""
        name = event["name"]
        output = event.get("stdout", "")
        reasons = [line for line in output.splitlines() if line.startswith(SKIP_MARK)]

        with self.lock:
            self.seconds[name] = event.get("exec_time", 0.0)
            if event["event"] == "failed":
                self.fail(name, output + event.get("message", ""))
            elif reasons:
                self.skipped.setdefault(reasons[0], []).append(name)
            else:
                self.passed += 1
            self.show_progress()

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
        for reason, names in sorted(self.skipped.items()):
            print(f"\n{reason}", *sorted(names), sep="\n  ")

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


def listed(path: str) -> dict[str, str]:
    """Returns the tests of a program, each with the reason why it is ignored, if it is."""
    command = [path, "--list", "-Zunstable-options", "--format=json"]
    output = subprocess.check_output(command, env=os.environ | UNSTABLE, text=True)
    tests = [event for event in map(json.loads, output.splitlines()) if event["type"] == "test"]
    return {it["name"]: it["ignore_message"] or ("ignored" if it["ignore"] else "") for it in tests}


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
            reasons = listed(path)
            slow = {test for test, reason in reasons.items() if reason == SLOW_MARK}
            tests = sorted(test for test, reason in reasons.items() if not reason or test in slow)
            directory = Path(message["manifest_path"]).parent
            programs.append(Program(message["target"]["name"], path, directory, tests, slow))
    return programs


def choose(programs: list[Program], names: list[str]) -> None:
    """Removes the tests that are not to run."""
    lines = [line for line in SLOWEST.read_text().splitlines() if line and line[0] != "#"]
    tests = {test for program in programs for test in program.tests}
    modules = {test[: found.end()] for test in tests for found in re.finditer("::", test)}
    unknown = set(lines) - tests - modules
    if unknown:
        sys.exit(f"test: {SLOWEST} names tests that do not exist: {' '.join(sorted(unknown))}")

    for name in names:
        if not any(name in test for program in programs for test in program.tests):
            sys.exit(f"test: no test has '{name}' in its name, apart from those of --long")

    for program in programs:
        if names:
            program.tests = [test for test in program.tests if any(it in test for it in names)]
        else:
            program.tests = [test for test in program.tests if test not in program.slow]


def run(program: Program, report: Report) -> None:
    """Runs the tests of a program, each once."""
    command = [program.path, "-Zunstable-options", "--format=json", "--report-time"]
    command += ["--show-output", "--include-ignored", "--exact", *program.tests]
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

    waiting = set(program.tests)
    for line in process.stdout or ():
        # Programs that a test starts can write to the same output.
        _, start, rest = line.partition(b'{ "type": "test"')
        event = json.loads(start + rest) if start else {}
        if event.get("event") in ("ok", "failed"):
            waiting.discard(event["name"])
            report.add(event)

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
    choose(programs, options.names)

    print("\n==> tests", flush=True)
    shutil.rmtree(RESULTS, ignore_errors=True)
    RESULTS.mkdir(parents=True)
    report = Report(sum(len(program.tests) for program in programs))
    with ThreadPoolExecutor() as pool:
        pure = pool.submit(run_each, [it for it in programs if it.name in PURE_PROGRAMS], report)
        run_each([it for it in programs if it.name not in PURE_PROGRAMS], report)
        pure.result()

    report.summarize()
    return 1 if report.failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
