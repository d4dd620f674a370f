"""Follows README from the binary archive, as an ordinary user of a Debian without compiler or network.

The arguments are the archive and the root of that Debian. Only the Python clients run outside it.
`tools/check release` starts this test in new network, process and mount namespaces.
"""

import re
import subprocess
import sys
import time
from pathlib import Path
from subprocess import PIPE, STDOUT

archive, system = (Path(it).resolve(strict=True) for it in sys.argv[1:])
assert not (system / "usr/bin/cc").exists()
DOWNLOADS = "srv/a directory whose name leaves no room for the path of a socket"
HOME = f"/{DOWNLOADS}/" + archive.name.removesuffix(".tar.gz")
FILES = system / HOME[1:]
NOBODY = "65534:65534"
ENVIRONMENT = ["env", "-i", "-C", HOME, "HOME=/home", "PATH=/usr/local/bin:/usr/sbin:/usr/bin"]
AS_USER = ["chroot", f"--userspec={NOBODY}", system, *ENVIRONMENT]
AS_ROOT = ["chroot", system, *ENVIRONMENT]


def run(*command):
    return subprocess.check_output(command, text=True, timeout=60)


def on_n2(*words):
    command = [*AS_USER, "QUORATE_UNIX=quickstart-data/cluster/n2/netconf.sock", "bin/quorate"]
    ended = subprocess.run([*command, *words], stdout=PIPE, stderr=STDOUT, timeout=60, check=False)
    return ended.stdout.decode()


def await_text(pattern, read):
    deadline = time.monotonic() + 60
    while not re.search(pattern, text := read()):
        assert time.monotonic() < deadline, f"{pattern} is missing in:\n{text}"
        time.sleep(0.2)


def unpack():
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "proc", "proc", system / "proc")
    for directory in ("home", "srv", "usr/local"):
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", system / directory)

    (system / DOWNLOADS).mkdir()
    run("tar", "--extract", "--file", archive, "--directory", system / DOWNLOADS)
    run("chown", "--recursive", NOBODY, system / "home", FILES)


def check_links():
    for page in [FILES / "README.md", *FILES.glob("src/docs/**/*.md")]:
        prose = "".join(page.read_text().split("```")[::2])
        for link in re.findall(r"\]\(([^):#\s]+)[#)]", prose):
            assert (page.parent / link).exists(), f"{page}: {link}"


def start_cluster():
    log = FILES / "log"
    command = [*AS_USER, "tools/quickstart", "--cluster"]
    subprocess.Popen(command, stdout=log.open("w"), stderr=STDOUT)
    await_text("The cluster is ready", log.read_text)
    return re.search(r"Password: (\S+)", log.read_text())[1]


def use_printed_exports():
    exports = re.search(r"commands on n1:\n\n(.*?)\n\n", (FILES / "log").read_text(), re.DOTALL)[1]
    status = run(*AS_USER, "bash", "-ec", f"{exports}\ncd /\nquorate cluster status")
    assert re.search("Leader +n1", status), status


def get_veto():
    variables = {
        "PYTHONPATH": "tools/clients/python",
        "QUORATE_SOCKET": "quickstart-data/cluster/n1/applications.sock",
    }
    subprocess.Popen([sys.executable, "tools/examples/hook.py"], cwd=FILES, env=variables)

    edit = "configure; set interfaces interface eth0 enabled false"
    await_text("guard on n1", lambda: on_n2("cli", f"{edit}; commit check; discard"))
    assert "eth0 must stay enabled" in on_n2("cli", f"{edit}; commit")


def confirm_after_crash(password):
    example = re.search(r"from ncclient.*?(?=```)", (FILES / "README.md").read_text(), re.DOTALL)[0]
    client = subprocess.Popen([sys.executable, "-c", example], stdin=PIPE, stdout=PIPE, bufsize=0)
    assert client.stdout.read(100) == b"Password: "
    client.stdin.write(f"{password}\n".encode())
    assert b"--crash n1" in client.stdout.read(100)

    assert re.search("Leader +n1", on_n2("cluster", "status"))
    run(*AS_USER, "tools/quickstart", "--crash", "n1")
    output, _ = client.communicate(b"\n", timeout=60)
    assert client.returncode == 0 and b"set on n1" in output, output

    run(*AS_USER, "tools/quickstart", "--start", "n1")


def install():
    run(*AS_ROOT, "cp", "-r", "bin", "share", "/usr/local")
    run(*AS_USER, "quorate", "run", "--check", "--data-dir", "data", "--module", "ietf-interfaces")
    share = system / "usr/local/share"
    assert (share / "man/man1/quorate.1").exists()
    assert (share / "bash-completion/completions/quorate").exists()
    assert "libyang" in (share / "doc/quorate/THIRD-PARTY-NOTICES").read_text()

    run(*AS_USER, "quorate-linux", "--version")
    run(*AS_USER, "quorate-pam", "--version")


unpack()
check_links()
password = start_cluster()
use_printed_exports()
get_veto()
confirm_after_crash(password)
install()
print(f"the archive works in {system.name}")
