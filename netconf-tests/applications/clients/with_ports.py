"""Runs the example in Python, whose path is the argument, with a driver that prints each change."""
import runpy
import sys


def set_port(before, after):
    print((after or before)["name"], "removed" if not after else "up" if after["enabled"] else "down", flush=True)


runpy.run_path(sys.argv[1], {"set_port": set_port})
