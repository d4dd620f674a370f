"""Adds the C libraries to the CycloneDX bill on standard input. Cargo knows only their crates.

The argument is the folder with the compiler of tools/image, which brings musl.
"""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

# The vulnerabilities of our libyang, each with its place. All are in its parsers of data.
LIBYANG_VULNERABILITIES = {
    "CVE-2026-41401": "the parser of XML data, when it removes metadata",
    "CVE-2026-44673": "the parser of data in the binary format LYB",
}


class Library(NamedTuple):
    name: str
    version: str
    purl: str
    licence: str
    # The crate that links it.
    user: str


def crate_folder(name: str) -> Path:
    metadata = subprocess.check_output(["cargo", "metadata", "--locked", "--format-version=1"])
    crate = next(it for it in json.loads(metadata)["packages"] if it["name"] == name)
    return Path(crate["manifest_path"]).parent


def libyang() -> Library:
    build = (crate_folder("libyang2-sys") / "libyang/CMakeLists.txt").read_text()
    version = ".".join(re.findall(r"set\(LIBYANG_M\w+_VERSION (\d+)\)", build))
    purl = f"pkg:github/cesnet/libyang@v{version}"
    return Library("libyang", version, purl, "BSD-3-Clause", "libyang2-sys")


def pcre2() -> Library:
    version = subprocess.check_output(["pkg-config", "--modversion", "libpcre2-8"], text=True)
    purl = f"pkg:github/pcre2project/pcre2@pcre2-{version.strip()}"
    return Library("pcre2", version.strip(), purl, "BSD-3-Clause", "libyang2-sys")


def mimalloc() -> Library:
    header = crate_folder("libmimalloc-sys") / "mimalloc/include/mimalloc.h"
    (parts,) = re.findall(r"#define MI_MALLOC_VERSION (\d+)(\d\d)(\d\d)\b", header.read_text())
    version = ".".join(str(int(part)) for part in parts)
    purl = f"pkg:github/microsoft/mimalloc@v{version}"
    return Library("mimalloc", version, purl, "MIT", "libmimalloc-sys")


def musl(compiler: Path) -> Library:
    """Only the static program and the image have it."""
    header = next(compiler.glob("lib/*/site-packages/ziglang/lib/libc/musl/src/internal/version.h"))
    version = header.read_text().split('"')[1]
    return Library("musl", version, f"pkg:generic/musl@{version}", "MIT", "libc")


def add_library(bill: dict[str, Any], library: Library) -> None:
    name, version, purl, licence, user = library
    crate = next(it for it in bill["components"] if it["name"] == user)
    links = next(it for it in bill["dependencies"] if it["ref"] == crate["bom-ref"])
    links.setdefault("dependsOn", []).append(purl)

    bill["components"].append(
        {
            "type": "library",
            "bom-ref": purl,
            "name": name,
            "version": version,
            "purl": purl,
            "licenses": [{"expression": licence}],
        }
    )


def vulnerabilities(library: Library) -> list[dict[str, Any]]:
    """Says why those of libyang do not affect us. tools/dev/lints/tidy.rs checks the reason."""
    reason = "Quorate reads data with its own parsers. Only its tests call those of libyang."
    return [
        {
            "id": name,
            "source": {"name": "NVD", "url": f"https://nvd.nist.gov/vuln/detail/{name}"},
            "affects": [{"ref": library.purl}],
            "analysis": {
                "state": "not_affected",
                "justification": "code_not_reachable",
                "detail": f"The fault is in {place}. {reason}",
            },
        }
        for name, place in LIBYANG_VULNERABILITIES.items()
    ]


def main() -> None:
    # The references to our own crates contain the build directory.
    bill = json.loads(sys.stdin.read().replace(Path.cwd().as_uri(), "file:///quorate"))

    for library in (libyang(), pcre2(), mimalloc(), musl(Path(sys.argv[1]))):
        add_library(bill, library)
    bill["vulnerabilities"] = vulnerabilities(libyang())
    json.dump(bill, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
