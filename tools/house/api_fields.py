"""Reads the response fields of the admin API, and records those of a release.

  python3 tools/house/api_fields.py VERSION    add the new fields to released_api_fields.txt
"""

import argparse
import json
import pathlib
from typing import Any, Iterator

ROOT = pathlib.Path(__file__).absolute().parents[2]
SCHEMA = ROOT / "docs/api.schema.json"
RELEASED = ROOT / "tools/house/released_api_fields.txt"


def fields(definitions: dict[str, Any], node: Any, path: str) -> Iterator[str]:
    if "$ref" in node:
        yield from fields(definitions, definitions[node["$ref"].removeprefix("#/$defs/")], path)
    for name, child in node.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from fields(definitions, child, f"{path}.{name}")
    for child in (node.get("items"), *node.get("anyOf", []), *node.get("oneOf", [])):
        if child:
            yield from fields(definitions, child, path)


def all_fields(schema: str) -> set[str]:
    definitions = json.loads(schema)["$defs"]
    return {field for name, node in definitions.items()
            for field in fields(definitions, node, name)}


def parse_releases(record: str) -> dict[str, set[str]]:
    """Maps each release to the fields that it added."""
    releases: dict[str, set[str]] = {}
    for line in record.splitlines():
        if line.startswith("["):
            added = releases.setdefault(line.strip("[]"), set())
        elif line and not line.startswith("#"):
            parent, names = line.split(": ")
            added.update(f"{parent}.{name}" for name in names.split())
    return releases


def with_release(record: str, release: str, schema: str) -> str:
    """Appends a section with the fields of `schema` that no earlier release has."""
    children: dict[str, list[str]] = {}
    for field in sorted(all_fields(schema).difference(*parse_releases(record).values())):
        parent, _, name = field.rpartition(".")
        children.setdefault(parent, []).append(name)
    lines = (f"{parent}: {' '.join(names)}\n" for parent, names in sorted(children.items()))
    return f"{record}\n[{release}]\n{''.join(lines)}"


def missing_fields(record: str, schema: str) -> set[str]:
    """The released fields that `schema` lacks."""
    released = {field for added in parse_releases(record).values() for field in added}
    return released - all_fields(schema)


def main() -> None:
    parser = argparse.ArgumentParser(description="Records the API fields of a release.")
    parser.add_argument("version")
    version = parser.parse_args().version
    record = with_release(RELEASED.read_text("utf-8"), version, SCHEMA.read_text("utf-8"))
    RELEASED.write_text(record, "utf-8")


if __name__ == "__main__":
    main()
