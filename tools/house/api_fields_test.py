"""The admin API still has every response field of each release.

The schema is generated from C++ structs, so renaming a member would change both together.
"""

import json
import os
import subprocess
import unittest
from typing import Any, Iterator

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SCHEMA = "docs/api.schema.json"
RELEASES = ("4a81758", "de741cc", "eec99be")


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


class Releases(unittest.TestCase):
    def test_no_field_is_gone(self) -> None:
        with open(os.path.join(ROOT, SCHEMA), encoding="utf-8") as file:
            today = all_fields(file.read())
        for release in RELEASES:
            done = subprocess.run(["git", "show", f"{release}:{SCHEMA}"], cwd=ROOT, check=False,
                                  capture_output=True, text=True)
            if done.returncode != 0:
                self.skipTest(f"this clone lacks commit {release}")
            released = all_fields(done.stdout)
            self.assertIn("sotto.members/1.data.name", released)
            self.assertEqual(released - today, set(), release)


if __name__ == "__main__":
    unittest.main()
