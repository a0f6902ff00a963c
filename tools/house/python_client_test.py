"""The single file of the Python client matches its sources."""

import ast
import collections
import os
import sys
import unittest

sys.path.append(os.path.join(os.path.dirname(__file__), ".."))
from house.python_client import MODULES, OUTPUT, ROOT, SOURCE, generate  # noqa: E402


class PythonClient(unittest.TestCase):
    def test_the_file_is_up_to_date(self):
        self.assertTrue((ROOT / OUTPUT).read_text("utf-8") == generate(),
                        "edit cmd/python/source, and run python3 tools/house/python_client.py")

    def test_it_has_every_module(self):
        self.assertCountEqual([path.stem for path in (ROOT / SOURCE).glob("*.py")],
                              ["__init__", *MODULES])

    def test_no_module_replaces_a_name_of_another(self):
        names = collections.Counter()
        for statement in ast.parse(generate()).body:
            if isinstance(statement, (ast.ClassDef, ast.FunctionDef)):
                names[statement.name] += 1
            elif isinstance(statement, ast.Assign):
                names.update(map(ast.unparse, statement.targets))
            elif isinstance(statement, ast.AnnAssign):
                names[ast.unparse(statement.target)] += 1
        self.assertEqual({name: count for name, count in names.items() if count > 1}, {})
        self.assertIn("Client", names)


if __name__ == "__main__":
    unittest.main()
