"""Sends the inputs of `tools/bench --inputs` to the agent in the argument. It must answer each, and live."""

import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tools/benchmarks"))

from bench_inputs import SHORT_READ, inputs, small_agent
from bench_netconf import Session
from bench_rows import Failed


def main() -> None:
    failures: list[str] = []
    program = Path(sys.argv[1]).resolve()

    with tempfile.TemporaryDirectory() as folder, small_agent(program, Path(folder)) as agent:
        other = Session.local(agent)
        for sent in inputs(agent):
            try:
                sent.check()
            except (Failed, OSError) as error:
                failures.append(f"{sent.name}: {error}")

            try:
                other.request(SHORT_READ, "<data")
            except (Failed, OSError):
                failures.append(f"{sent.name} ended the agent: {agent.log.read_text()[-1000:]}")
                break

    if failures:
        sys.exit("\n".join(failures))


main()
