#!/usr/bin/env python3
"""Keeps a directory equal to the list of files in the module quorate-files. Run it on every member."""

import argparse
import base64
import os
import re
import stat
from pathlib import Path
from typing import Any

import quorate

FILE = "/quorate-files:files/file"
# The model has the same pattern. No such name leaves the directory, or is one of the next two.
NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]*")
MARK = ".quorate-files"
UNFINISHED = ".unfinished"


class Directory:
    """A directory that belongs to this program. Each change is atomic and durable."""

    def __init__(self, path: Path) -> None:
        path.mkdir(mode=0o755, exist_ok=True)
        # Files that are not configured are deleted, so a wrong path must do no harm.
        if not (path / MARK).exists() and any(path.iterdir()):
            raise OSError(f"{path} contains other files: use an empty directory")
        (path / MARK).touch()
        self.path = path

    def write(self, name: str, content: bytes, mode: int) -> None:
        """Replaces a file, unless it has this content and mode. A link is replaced, not followed."""
        target, unfinished = self._file(name), self.path / UNFINISHED
        if (
            os.path.lexists(target)
            and target.lstat().st_mode == stat.S_IFREG | mode
            and target.read_bytes() == content
        ):
            return
        unfinished.unlink(missing_ok=True)
        with open(os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(content)
            file.flush()
            os.fchmod(file.fileno(), mode)
            os.fsync(file.fileno())
        unfinished.replace(target)
        self._sync()

    def remove(self, name: str) -> None:
        """Deletes a file."""
        self._file(name).unlink(missing_ok=True)
        self._sync()

    def remove_others(self, wanted: set[str]) -> None:
        """Deletes the files that were removed from the configuration while this program did not run."""
        (self.path / UNFINISHED).unlink(missing_ok=True)
        for path in list(self.path.iterdir()):
            if NAME.fullmatch(path.name) and path.name not in wanted:
                self.remove(path.name)

    def _file(self, name: str) -> Path:
        if not NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not the name of a file")
        return self.path / name

    def _sync(self) -> None:
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def main() -> None:
    """Follows the configuration for ever."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "directory", type=Path, help="an empty directory, or one that this program has used before"
    )
    try:
        directory = Directory(parser.parse_args().directory)
    except OSError as error:
        parser.exit(1, f"{parser.prog}: {error}\n")
    app = quorate.Application("files")

    @app.commit(FILE)
    def apply(before: Any, after: Any) -> None:
        if after is None:
            directory.remove(before["name"])
            return
        content, readers = (
            (after["secret"], 0o700) if "secret" in after else (after["content"], 0o755)
        )
        directory.write(
            after["name"],
            base64.b64decode(content),
            readers if after["executable"] else readers & 0o666,
        )

    @app.sweep
    def sweep() -> None:
        files = app.get(f"{FILE}/name", side="after").get("quorate-files:files", {})
        directory.remove_others({file["name"] for file in files.get("file", [])})

    app.run()


if __name__ == "__main__":
    main()
