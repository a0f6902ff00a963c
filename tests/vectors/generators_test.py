"""Each file of vectors is the output of its generator, so nobody can edit one to fit the code."""

import pathlib
import subprocess
import sys
import unittest

HERE = pathlib.Path(__file__).absolute().parent
GENERATORS = {"envelope.txt": "make_envelope_vectors.py", "frames.txt": "make_frame_vectors.py",
              "protocol.txt": "make_protocol_vectors.py"}


class GeneratorsTest(unittest.TestCase):
    def test_each_file_is_the_output_of_its_generator(self):
        for path in HERE.glob("*.txt"):
            with self.subTest(path.name):
                made = subprocess.check_output([sys.executable, "-B", HERE / GENERATORS[path.name]])
                self.assertEqual(made, path.read_bytes())


if __name__ == "__main__":
    unittest.main()
