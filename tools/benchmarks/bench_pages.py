"""tools/bench --pages: a million routes of an ordered provider, through RESTCONF and the command line."""

import http.client
import json
import os
import pathlib
import pwd
import re
import secrets
import signal
import socket
import ssl
import statistics
import subprocess
import threading
import time
from base64 import b64encode

from bench_members import ROOT, Agent
from bench_restconf import output
from bench_rows import TASK_TIMEOUT_S, Failed, Rows, free_port

PAGES_ENTRIES = [1_000_000]
PROVIDER = "/rib:ribs/rib[name='main']/route"
LIST = "/restconf/data/rib:ribs/rib=main/route"
KEYLESS_PROVIDER = "/rib:ribs/rib[name='main']/path"
KEYLESS_LIST = "/restconf/data/rib:ribs/rib=main/path"
FIRST_ADDRESS = 10 << 24
FIRST_PAGE_MS, GROWTH_MIB = 50, 16


def route(number: int) -> dict[str, str | int]:
    address = socket.inet_ntoa((FIRST_ADDRESS + number).to_bytes(4))
    return {"prefix": f"{address}/32", "distance": 20, "next-hop": "192.0.2.1", "metric": number}


def keyless_route(number: int) -> dict[str, str | int]:
    return {"@cursor": number, "number": number, "note": route(number)["prefix"]}


def provide(connection: socket.socket, entries: int) -> None:
    """Answers reads until the agent ends."""
    for line in connection.makefile():
        message = json.loads(line)
        if message.get("method") != "read":
            continue

        read, start = message["params"], 0
        if "@cursor" in read.get("after", {}):
            start = read["after"]["@cursor"] + 1
        elif "after" in read:
            address = socket.inet_aton(read["after"]["prefix"].partition("/")[0])
            start = int.from_bytes(address) - FIRST_ADDRESS + 1

        entry = route if read["path"].endswith("route") else keyless_route
        data = [entry(number) for number in range(start, min(start + read["limit"], entries))]
        send(connection, {"id": message["id"], "result": {"data": data}})


def send(connection: socket.socket, message: dict[str, object]) -> None:
    connection.sendall(json.dumps({"jsonrpc": "2.0", **message}).encode() + b"\n")


class RoutingAgent(Agent):
    """An agent with the module `rib`, and one connection of RESTCONF to it."""

    def start(self) -> None:
        user, password, port = pwd.getpwuid(os.getuid()).pw_name, secrets.token_hex(), free_port()
        hashed = output(str(self.program), "hash-password", given=password + "\n")
        settings = self.directory / "quorate.toml"
        settings.write_text(
            f'[[users]]\nname = "{user}"\nadmin = true\npassword-hash = "{hashed}"\n'
            f'[http]\nlisten = "127.0.0.1:{port}"\n'
        )

        command = [self.program, "run", "--config", settings, "--data-dir", self.directory / "data"]
        command += ["--yang-dir", ROOT / "netconf-tests/applications/yang", "--module", "rib"]
        command += ["--yang-dir", ROOT / "yang/standard", "--ssh", "off", "--unix", self.socket]
        self.spawn(command)
        lines = ("NETCONF is open", "listening for HTTPS")
        self.wait_until("open", lambda: all(line in self.log.read_text() for line in lines))

        context = ssl.create_default_context(cafile=self.directory / "data/https.crt")
        self.client = http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=60)
        self.login = "Basic " + b64encode(f"{user}:{password}".encode()).decode()

    def get(self, url: str) -> tuple[bytes, str | None]:
        """Returns the body, and the URL of the next page."""
        self.client.request("GET", url, headers={"Authorization": self.login})
        response = self.client.getresponse()
        body = response.read()
        if response.status != 200:
            raise Failed(f"{url}: {body[:500]!r}")
        link = re.match("<(.*)>", response.getheader("Link", ""))
        return body, link[1] if link else None


class PagesBench(Rows):
    """The rows of --pages."""

    def floor(self) -> None:
        """Does nothing: no read waits for the disk."""

    def run(self) -> None:
        for entries in self.options.entries:
            self.attempt(entries, "pages", lambda entries=entries: self.measure(entries))

    def measure(self, entries: int) -> None:
        agent = RoutingAgent(self.options.agent, self.options.work / f"pages-{entries}")
        with socket.socket(socket.AF_UNIX) as connection:
            try:
                agent.start()
                connection.connect(str(agent.applications))
                lists = [{"path": path, "ordered": True} for path in (PROVIDER, KEYLESS_PROVIDER)]
                offers = {"protocol": 3, "application": "routes", "providers": lists}
                send(connection, {"id": 1, "method": "attach", "params": offers})
                if b'"result"' not in (answer := connection.recv(1 << 16)):
                    raise Failed(f"attach: {answer!r}")
                threading.Thread(target=provide, args=(connection, entries), daemon=True).start()

                # The first request checks the password, which is slow on purpose.
                agent.get("/restconf")
                # This resets the peak to the present size.
                pathlib.Path(f"/proc/{agent.process.pid}/clear_refs").write_text("5")
                before = agent.memory("VmHWM")

                self.first_page(agent, entries, f"{LIST}?limit=100", "100 routes")
                self.first_page(agent, entries, f"{LIST}?limit=10", "10 routes")
                self.first_page(agent, entries, f"{KEYLESS_LIST}?limit=10", "10 without keys")
                for name, count_all in (("RESTCONF", count_pages), ("a table", count_rows)):
                    began = time.monotonic()
                    if (count := count_all(agent)) != entries:
                        raise Failed(f"{name} has {count} routes")
                    note = f"in {time.monotonic() - began:.1f} s"
                    grown = (agent.memory("VmHWM") - before) / 2**20
                    what = f"growth of the peak, after all pages of {name}"
                    self.row(entries, what, grown, "MiB", GROWTH_MIB, note=note)
            finally:
                agent.stop(signal.SIGKILL)

    def first_page(self, agent: RoutingAgent, entries: int, url: str, size: str) -> None:
        times_ms = []
        for _ in range(self.options.reps):
            began = time.perf_counter()
            agent.get(url)
            times_ms.append(1e3 * (time.perf_counter() - began))

        what, note = f"the first page of {size}, p50", f"the very first: {times_ms[0]:.1f} ms"
        self.row(entries, what, statistics.median(times_ms), "ms", FIRST_PAGE_MS, note=note)


def count_pages(agent: RoutingAgent) -> int:
    count = 0
    url: str | None = f"{LIST}?limit=1000"
    while url:
        body, url = agent.get(url)
        count += len(json.loads(body)["rib:route"])
    return count


def count_rows(agent: RoutingAgent) -> int:
    table = subprocess.run(
        [agent.program, "cli", "--socket", agent.socket],
        input=b"show operational ribs rib main route",
        capture_output=True,
        check=True,
        timeout=TASK_TIMEOUT_S,
    )
    return table.stdout.count(b"/32")
