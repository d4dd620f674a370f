"""Clients for the command line over SSH, and for `quorate import`."""

import contextlib
import json
import re
import socket
import time

import formats
import paramiko
from client import PASSWORD, PATIENCE_S, PAUSE_S, Client, Refused, Unknown
from generator import LEAFS

from model import Edit

# These front ends print messages without their tags.
UNKNOWN = re.compile("it is unknown whether")
REFUSED = re.compile(
    "another commit has changed|running is locked|has lost a lock"
    "|has no contact|did not confirm in time|is not the leader|node is starting"
)


class Shell(Client):
    user = "admin"

    def __init__(self, member):
        plain = socket.create_connection(("127.0.0.1", member.ssh_port), PATIENCE_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        self.connection = paramiko.Transport(plain)
        self.connection.connect(username=self.user, password=PASSWORD)

    def commit(self, commands):
        try:
            status, output = self.run_script(["configure", *commands, "commit"])
        except (paramiko.SSHException, EOFError) as error:
            raise ConnectionError(repr(error)) from error

        check_status(status, output)

    def run_script(self, lines):
        with self.connection.open_session(timeout=PATIENCE_S) as channel:
            channel.settimeout(PATIENCE_S)
            channel.set_combine_stderr(True)
            channel.invoke_shell()

            # The first error closes the channel.
            with contextlib.suppress(OSError):
                for line in lines:
                    channel.sendall(line + "\n")
                    time.sleep(PAUSE_S)
                channel.shutdown_write()

            output = channel.makefile().read().decode()
            return channel.recv_exit_status(), output


class SetCommands(Shell):
    @staticmethod
    def plan(generator):
        return generator.edits(["merge"], LEAFS)

    def send(self, edits):
        self.commit([f"set {' '.join(edit.path)} {edit.value}" for edit in edits])


class LoadOverride(Shell):
    @staticmethod
    def plan(generator):
        return [generator.replace_all()]

    def send(self, edits):
        self.commit([f"load override\n{file_of(edits[0])}\n."])


class RestrictedLoadOverride(LoadOverride):
    user = "restricted"

    @staticmethod
    def plan(generator):
        return [generator.override()]


class Import(Client):
    def __init__(self, member):
        self.member = member

    @staticmethod
    def plan(generator):
        if generator.random.random() < 0.5:
            return [generator.replace_all()]

        return [Edit("merge", (), generator.value(()))]

    def send(self, edits):
        flags = ["--merge"] if edits[0].operation == "merge" else []
        done = self.member.command("import", *flags, "-", text=file_of(edits[0]))
        check_status(done.returncode, done.stderr)

    def close(self):
        """Does nothing, because each import has its own connection."""


def file_of(edit):
    return json.dumps(formats.to_json((), edit.value))


def check_status(status, output):
    if status == 0:
        return

    if UNKNOWN.search(output):
        raise Unknown(output)
    if REFUSED.search(output):
        raise Refused(output)

    # The test accepts this only from a member that it has killed.
    raise OSError(f"exit status {status}: {output}")
