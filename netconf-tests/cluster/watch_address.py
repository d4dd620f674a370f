"""Watches a virtual address from outside. Usage: watch_address.py ADDRESS PORT NAMESPACE...

Asks the kernel of each namespace every 2 ms whether it sends from the address, and connects to the address every 50 ms.
Prints a line with the time whenever one of the two results changes: `holders N...`, `reached` or `unreached`.
"""
import ctypes
import os
import socket
import sys
import threading
import time

CLONE_NEWNET = 0x40000000
address, port, *namespaces = sys.argv[1:]
family = socket.AF_INET6 if ":" in address else socket.AF_INET


def follow(look, pause):
    last = None
    while True:
        began, seen = time.monotonic(), look()
        if seen != last:
            os.write(1, f"{time.time():.3f} {seen}\n".encode())
        last = seen
        time.sleep(max(0, began + pause - time.monotonic()))


def has_address(place):
    assert ctypes.CDLL(None).setns(place, CLONE_NEWNET) == 0
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((address, 0))
            # The gate refuses this for an address that is still set after its permit.
            probe.sendto(b"", probe.getsockname())
            return True
        except OSError:
            return False


def holders():
    # The namespaces are asked one after the other. Only an address that is still there after all were asked counts.
    found = [number for number, place in enumerate(places) if has_address(place)]
    return " ".join(["holders"] + [str(number) for number in found if has_address(places[number])])


def connect():
    try:
        socket.create_connection((address, int(port)), timeout=0.05).close()
        return "reached"
    except OSError:
        return "unreached"


places = [os.open(f"/run/netns/{name}", os.O_RDONLY) for name in namespaces]
threading.Thread(target=follow, args=(connect, 0.05), daemon=True).start()
follow(holders, 0.002)
