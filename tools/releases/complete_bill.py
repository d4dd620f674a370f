"""Adds the C libraries to the CycloneDX bill on standard input. Cargo knows only their crates."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any


def libyang_version() -> str:
    metadata = subprocess.check_output(["cargo", "metadata", "--locked", "--format-version=1"])
    crate = next(it for it in json.loads(metadata)["packages"] if it["name"] == "libyang2-sys")
    build = Path(crate["manifest_path"]).with_name("libyang") / "CMakeLists.txt"
    major, minor, micro = re.findall(r"set\(LIBYANG_M\w+_VERSION (\d+)\)", build.read_text())
    return f"{major}.{minor}.{micro}"


def add_library(bill: dict[str, Any], name: str, version: str, purl: str) -> None:
    """Adds a library that the crate libyang2-sys links."""
    crate = next(it for it in bill["components"] if it["name"] == "libyang2-sys")
    links = next(it for it in bill["dependencies"] if it["ref"] == crate["bom-ref"])
    links.setdefault("dependsOn", []).append(purl)

    bill["components"].append(
        {
            "type": "library",
            "bom-ref": purl,
            "name": name,
            "version": version,
            "purl": purl,
            "licenses": [{"expression": "BSD-3-Clause"}],
        }
    )


def main() -> None:
    # The references to our own crates contain the build directory.
    bill = json.loads(sys.stdin.read().replace(Path.cwd().as_uri(), "file:///quorate"))

    libyang = libyang_version()
    add_library(bill, "libyang", libyang, f"pkg:github/cesnet/libyang@v{libyang}")

    pcre2 = subprocess.check_output(["pkg-config", "--modversion", "libpcre2-8"], text=True).strip()
    add_library(bill, "pcre2", pcre2, f"pkg:github/pcre2project/pcre2@pcre2-{pcre2}")
    json.dump(bill, sys.stdout, indent=2)


if __name__ == "__main__":
    main()
