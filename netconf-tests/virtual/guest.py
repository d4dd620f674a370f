"""A virtual machine with the Debian of tools/build/guest. Its network reaches nothing outside."""

import base64
import contextlib
import pathlib
import re
import shutil
import socket
import subprocess
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
ADDRESS = "10.0.2.15"


class Guest:
    def __init__(self, system, place):
        self.system, self.place, self.process, self.shell = system, place, None, None
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]

    def boot(self):
        """Switches the power on, and waits for the shell. `port` leads to port 830 of ADDRESS."""
        network = f"user,id=n,restrict=on,hostfwd=tcp:127.0.0.1:{self.port}-{ADDRESS}:830"
        # Inside another virtual machine, KVM can open and then fail.
        # With two processors, the emulator can crash a kernel that patches its own code.
        # QEMU 7.2 emulates VAES wrongly, which corrupts long packets of SSH.
        machine = "-accel tcg -cpu max,vaes=off -smp 1 -m 2048 -nodefaults -display none"
        devices = "-device virtio-rng-pci -device virtio-net-pci,netdev=n,romfile="
        serial = "-serial file:console.log -serial unix:shell,server=on,wait=off"
        self.process = subprocess.Popen(
            ["qemu-system-x86_64", *f"{machine} {devices} {serial}".split(), "-netdev", network]
            + ["-kernel", self.system / "vmlinuz", "-initrd", self.system / "initrd.img"]
            + ["-append", "console=ttyS0 root=/dev/vda rw net.ifnames=0 quiet"]
            + ["-drive", "file=disk.img,format=raw,if=virtio"],
            cwd=self.place,
            stderr=(self.place / "qemu.log").open("w"),
        )
        self.shell = socket.socket(socket.AF_UNIX)
        eventually("qemu runs", lambda: self.shell.connect_ex(str(self.place / "shell")) == 0)
        self.await_shell()

    def await_reboot(self, boot_id):
        """Waits until the machine has another id than this one, in /proc."""
        console = self.place / "console.log"
        eventually("a reboot", lambda: b"reboot: Restarting system" in console.read_bytes())
        self.await_shell()
        assert self.run("cat /proc/sys/kernel/random/boot_id") != boot_id

    def await_shell(self):
        eventually("the shell answers", self.answers)

        # Earlier questions may still get their answers.
        self.send("echo synchronized")
        while "synchronized" not in self.receive(60)[1]:
            pass

    def answers(self):
        # Nothing reads the socket until the shell runs, so a slow boot fills it.
        with contextlib.suppress(TimeoutError):
            self.send("true")
            return self.receive(2)[0] == 0

    def cut_power(self):
        """The cache of the guest is lost."""
        if self.process:
            self.process.kill()
            self.process.wait()
            self.shell.close()
        self.process = None

    def run(self, command, timeout_s=600):
        """Runs a script of bash as root, and returns its output."""
        self.send(command)
        status, output = self.receive(timeout_s)
        assert status == 0, f"{command}\n{output}"
        return output

    def succeeds(self, command):
        self.send(command)
        return self.receive(600)[0] == 0

    def send(self, command):
        self.shell.sendall(base64.b64encode(command.encode()) + b"\n")

    def receive(self, timeout_s):
        self.shell.settimeout(timeout_s)
        deadline = time.monotonic() + timeout_s
        output = bytearray()
        while not (end := re.search(rb"==status (\d+)==\r?\n$", output[-40:])):
            if time.monotonic() > deadline:
                raise TimeoutError(output[-2000:].decode(errors="replace"))
            output += self.shell.recv(1)
        return int(end[1]), output[: -len(end[0])].decode(errors="replace")


@contextlib.contextmanager
def guest(files):
    """Boots a new machine that has these files in /input."""
    made = subprocess.check_output([ROOT / "tools/build/guest"], text=True)
    system = pathlib.Path(made.strip())
    shutil.rmtree(system / "input", ignore_errors=True)
    (system / "input").mkdir()
    for file in files:
        shutil.copy(file, system / "input")

    with tempfile.TemporaryDirectory() as directory:
        machine = Guest(system, pathlib.Path(directory))
        disk = machine.place / "disk.img"
        subprocess.run(["mkfs.ext4", "-q", "-d", system, disk, "3G"], check=True)
        try:
            machine.boot()
            yield machine
        except BaseException:
            print((machine.place / "console.log").read_text(errors="replace")[-3000:])
            with contextlib.suppress(OSError, AssertionError):
                print(machine.run("journalctl --no-pager --lines 60 --unit 'quorate*'", 60))
            raise
        finally:
            machine.cut_power()


def eventually(what, ask, timeout_s=600):
    deadline = time.monotonic() + timeout_s
    while not (answer := ask()):
        assert time.monotonic() < deadline, f"never: {what}"
        time.sleep(0.5)
    return answer
