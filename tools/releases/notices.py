"""Prints the notices of all software in the programs. tools/releases/notices gives it the crates, as the JSON of
cargo-about on standard input, and the folder of some unpacked Debian packages as its argument."""

import json
import sys
from pathlib import Path
from typing import Any

# The recipe for Yocto has the checksum of these lines.
HEADING = """\
Third-party notices of Quorate

The programs of Quorate contain the software below. This file has its copyright notices and licences.
"""

SOURCES = """\
The source of all crates, including those under the MPL, is in the source archive of this release.
The programs also contain the standard library of Rust, under the Apache License 2.0.
The crate russh is changed by the file tools/russh.patch of that source. The YANG modules for NETCONF's
notifications and for some RFCs and drafts of the IETF are Quorate's own texts of those data models.
"""


def section(users: str, text: str) -> str:
    return f"\n{'=' * 79}\n{users}\n{'-' * 79}\n{text.strip()}\n"


def crate_sections(report: dict[str, Any]) -> list[str]:
    sections = []
    for licence in report["licenses"]:
        crates = [user["crate"] for user in licence["used_by"]]
        lines = [f"{it['name']} {it['version']}{authors(it)}" for it in crates]
        sections.append(section("\n".join([licence["name"], *lines]), licence["text"]))

        if not licence["source_path"]:
            sections += [text for it in crates for text in unrecognized_files(it)]
    return sections


def unrecognized_files(crate: dict[str, Any]) -> list[str]:
    """Returns the licence files of a crate in which cargo-about has recognized no licence."""
    files = sorted(Path(crate["manifest_path"]).parent.glob("LICEN[CS]E*"))
    name = f"{crate['name']} {crate['version']}"
    return [section(f"{it.name} of {name}", it.read_text()) for it in files]


def authors(crate: dict[str, Any]) -> str:
    """Names the authors of a crate, because many licence files name no holder."""
    return ", by " + ", ".join(crate["authors"]) if crate["authors"] else ""


def other_sections(report: dict[str, Any], packages: Path) -> list[str]:
    """Returns the notices of the C libraries and of the modules, which cargo does not know."""
    crates = [it["package"] for it in report["crates"]]
    folders = {it["name"]: Path(it["manifest_path"]).parent for it in crates}
    debian = packages / "usr/share/doc"

    files = {
        "libyang": folders["libyang2-sys"] / "libyang/LICENSE",
        "A part of libyang": Path("tools/releases/libyang-tree.txt"),
        "mimalloc": folders["libmimalloc-sys"] / "mimalloc/LICENSE",
        "siphasher": folders["siphasher"] / "COPYING",
        "PCRE2, in the static program and the image": debian / "libpcre2-8-0/copyright",
        "musl, in the static program and the image": debian / "musl/copyright",
        "YANG modules in the programs": Path("yang/ietf/LICENSE"),
        "Standard YANG modules": Path("yang/standard/LICENSE"),
    }
    sections = [section(name, file.read_text()) for name, file in files.items()]

    # Each definition begins with its notice.
    for file in sorted(Path("yang/gnmi").rglob("*.proto")):
        sections.append(section(f"{file.name}, for gNMI", file.read_text().split("\nsyntax")[0]))
    return sections


def main() -> None:
    report = json.load(sys.stdin)
    sections = other_sections(report, Path(sys.argv[1])) + crate_sections(report)
    sys.stdout.write(HEADING + SOURCES + "".join(sections))


if __name__ == "__main__":
    main()
