"""Network namespaces for benchmarks, and an observer of a virtual address. They need root."""

import contextlib
import ctypes
import errno
import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from bench_rows import Failed

# The flags of unshare(2). A host name of its own keeps quorate-linux away from that of the machine.
KINDS = {"net": 0x4000_0000, "uts": 0x0400_0000}
LIBC = ctypes.CDLL(None, use_errno=True)
TIMEOUT_S = 60
LOOK_S = 0.002


class Namespace:
    """A network without a name, so that it disappears with the processes that use it."""

    def __init__(self) -> None:
        with returning():
            check_call(LIBC.unshare(sum(KINDS.values())))
            self.files = open_namespaces()
            self.probe = socket.socket(type=socket.SOCK_DGRAM)

        # `ip` takes this after the word `netns`.
        self.path = f"/proc/{os.getpid()}/fd/{self.files[0]}"
        self.ip("link set lo up")

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Moves this thread here. The sockets and processes that it creates stay here."""
        with returning():
            for file in self.files:
                check_call(LIBC.setns(file, 0))
            yield

    def ip(self, *commands: str) -> str:
        with self.entered():
            return subprocess.check_output(
                ["ip", "-batch", "-"], input="\n".join(commands), text=True, timeout=TIMEOUT_S
            )

    def has_address(self, address: str) -> bool:
        # This option takes only local addresses. Unlike `bind`, it needs no new socket each time.
        packed = socket.inet_aton(address)
        try:
            self.probe.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, packed)
        except OSError as error:
            if error.errno != errno.EADDRNOTAVAIL:
                raise
            return False
        return True

    def reaches(self, address: str, port: int) -> bool:
        """Tries one TCP connection, without the second that the kernel waits before a repetition."""
        with self.entered(), socket.socket() as probe:
            probe.settimeout(0.05)
            return probe.connect_ex((address, port)) == 0

    def close(self) -> None:
        self.probe.close()
        while self.files:
            os.close(self.files.pop())


class HolderWatch(threading.Thread):
    """Records each change of the machines that have an address."""

    def __init__(self, names: list[str], holds: Callable[[str], bool]) -> None:
        super().__init__(daemon=True)
        self.names = names
        self.holds = holds
        self.changes: list[tuple[float, list[str]]] = [(time.monotonic(), [])]
        self.ending = threading.Event()
        self.start()

    def run(self) -> None:
        while not self.ending.wait(LOOK_S):
            holders = list(filter(self.holds, self.names))

            # The address may have moved between the looks at two machines.
            if len(holders) > 1:
                holders = list(filter(self.holds, holders))

            if holders != self.holders():
                self.changes.append((time.monotonic(), holders))

    def holders(self) -> list[str]:
        return self.changes[-1][1]

    def check(self) -> None:
        """Fails if there have ever been two holders."""
        if not self.is_alive():
            raise Failed("the observer of the address has ended")
        for _, holders in self.changes:
            if len(holders) > 1:
                raise Failed(f"{' and '.join(holders)} had the address at the same time")

    def close(self) -> None:
        self.ending.set()
        self.join()


@contextlib.contextmanager
def returning() -> Iterator[None]:
    """Brings this thread back to its present namespaces."""
    files = open_namespaces()
    try:
        yield
    finally:
        for file in files:
            check_call(LIBC.setns(file, 0))
            os.close(file)


def open_namespaces() -> list[int]:
    return [os.open(f"/proc/thread-self/ns/{kind}", os.O_RDONLY) for kind in KINDS]


def check_call(result: int) -> None:
    if result != 0:
        raise Failed(f"network namespaces need root: {os.strerror(ctypes.get_errno())}")
