"""An API server of Kubernetes without controllers, in a new network namespace."""

import contextlib
import json
import os
import subprocess
import tempfile
import time
from pathlib import Path

stack = contextlib.ExitStack()


def run(*command, text=None):
    return subprocess.check_output(command, input=text, text=True)


def succeeds(*command):
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def spawn(*command, **options):
    with open("log", "a") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log, **options)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def until(what, condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, f"{what}: {Path('log').read_text()[-3000:]}"
        time.sleep(0.5)


def get(kind, name):
    return json.loads(run("kubectl", "get", kind, name, "--output=json"))


def start_api_server():
    run("openssl", "genrsa", "-out", "accounts.key")
    Path("tokens").write_text("token,admin,1,system:masters\n")
    spawn("etcd", "--unsafe-no-fsync")
    flags = """--etcd-servers=http://127.0.0.1:2379 --cert-dir=. --token-auth-file=tokens
        --advertise-address=192.0.2.254 --service-cluster-ip-range=198.51.100.0/24
        --service-account-issuer=test --service-account-key-file=accounts.key
        --service-account-signing-key-file=accounts.key --disable-admission-plugins=ServiceAccount"""
    spawn("kube-apiserver", *flags.split())

    for words in (
        "set-cluster test --server=https://192.0.2.254:6443 --insecure-skip-tls-verify",
        "set-credentials admin --token=token",
        "set-context test --cluster=test --user=admin",
        "use-context test",
    ):
        run("kubectl", "config", *words.split())
    level = "pod-security.kubernetes.io/enforce=restricted"
    until("API server", lambda: succeeds("kubectl", "label", "namespace", "default", level))


@contextlib.contextmanager
def api_server():
    """Changes to a temporary directory. The pods can attach to the bridge `pods`."""
    assert not run("ip", "link", "show", "up"), "this needs a network namespace of its own"
    bridge = "link set lo up\nlink add pods up type bridge\naddress add 192.0.2.254/24 dev pods\n"
    run("ip", "-batch", "-", text=bridge)

    with stack:
        os.chdir(stack.enter_context(tempfile.TemporaryDirectory()))
        os.environ.update(KUBECONFIG=os.path.abspath("kubeconfig"), HOME=os.getcwd())
        os.environ.update(NO_PROXY="*", no_proxy="*")
        start_api_server()
        yield
