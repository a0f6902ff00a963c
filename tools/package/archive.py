"""Writes tar archives whose bytes depend only on their entries."""

import io
import os
import tarfile
from typing import Iterable, Mapping

from package.prefix import Entry


def tar(entries: Iterable[Entry], mtime: int,
        private_directories: Mapping[str, int] | None = None) -> bytes:
    """Root owns the files and their parent directories.

    private_directories: maps the path of an additional empty directory to its owner's id.
    """
    files = {entry.path: entry for entry in entries}
    owners = private_directories or {}
    paths = set()
    for path in (*files, *owners):
        while path:
            paths.add(path)
            path = os.path.dirname(path)
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for path in sorted(paths):
            info = tarfile.TarInfo(path)
            info.mtime = mtime
            if path in files:
                info.mode, info.size = files[path].mode, len(files[path].data)
                archive.addfile(info, io.BytesIO(files[path].data))
            else:
                info.type, info.mode = tarfile.DIRTYPE, 0o700 if path in owners else 0o755
                info.uid = info.gid = owners.get(path, 0)
                archive.addfile(info)
    return data.getvalue()
