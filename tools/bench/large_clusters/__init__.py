"""The modules of tools/bench/scale, changes and database. They use the fixtures of the tests."""

import os
import sys

sys.path.append(os.path.join(os.path.dirname(__file__), "../../../tests/support"))
