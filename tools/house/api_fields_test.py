"""The admin API still has every response field of each release.

The schema is generated from C++ structs, so renaming a member would change both together.
"""

import os
import re
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from house import api_fields  # noqa: E402


class Releases(unittest.TestCase):
    def setUp(self) -> None:
        self.record = api_fields.RELEASED.read_text("utf-8")
        self.schema = api_fields.SCHEMA.read_text("utf-8")

    def test_no_field_is_gone(self) -> None:
        changelog = (api_fields.SCHEMA.parents[1] / "CHANGELOG.md").read_text("utf-8")
        dated = re.findall(r"^## ([\d.]+) \(\d{4}-", changelog, re.M)[::-1]
        recorded = list(api_fields.parse_releases(self.record))
        self.assertEqual(recorded, dated[dated.index(recorded[0]):],
                         "each dated release in the changelog needs its fields recorded")
        self.assertEqual(api_fields.missing_fields(self.record, self.schema), set())

    def test_a_renamed_field_is_reported(self) -> None:
        renamed = self.schema.replace('"name"', '"label"')
        self.assertIn("sotto.members/1.data.name", api_fields.missing_fields(self.record, renamed))

    def test_a_release_records_only_its_new_fields(self) -> None:
        schema = '{"$defs": {"a": {"properties": {"b": {}, "c": {"properties": {"d": {}}}}}}}'
        record = api_fields.with_release("[1]\na: b\n", "2", schema)
        self.assertEqual(api_fields.parse_releases(record), {"1": {"a.b"}, "2": {"a.c", "a.c.d"}})


if __name__ == "__main__":
    unittest.main()
