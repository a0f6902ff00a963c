"""The soak test finds planted leaks, and accepts bounded buffers and bursts."""

import os
import pathlib
import sys
import tempfile
import unittest

sys.path.append(os.path.dirname(__file__))
import growth  # noqa: E402

FLAT = growth.Usage(memory_kib=8000, descriptors=40, threads=12, files=30, files_kib=200)


def findings(resource, value_at):
    return growth.findings([FLAT._replace(**{resource: value_at(minute)}) for minute in range(60)])


class Growth(unittest.TestCase):
    def test_a_leak_in_each_rotation_is_found(self):
        for resource, leak in growth.Usage(16, 1, 1, 1, 4)._asdict().items():
            finding, = findings(resource, lambda minute: leak * minute)
            self.assertIn(f"{resource} grew from {30 * leak} to {50 * leak}", finding)

    def test_a_buffer_may_fill_in_the_first_half(self):
        self.assertEqual(findings("memory_kib", lambda minute: 500 * min(minute, 30)), [])

    def test_a_burst_is_not_growth(self):
        self.assertEqual(findings("descriptors", lambda minute: 90 if minute > 55 else 40), [])

    def test_a_sample_counts_memory_descriptors_and_files(self):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        before = growth.sample(os.getpid(), directory)
        with open(directory / "file", "wb", buffering=0) as file:
            data = b"x" * (64 << 20)
            file.write(data[:8192])
            after = growth.sample(os.getpid(), directory)
        self.assertGreater(after.memory_kib, before.memory_kib + (32 << 10))
        self.assertEqual((after.descriptors - before.descriptors, after.files, after.files_kib),
                         (1, 1, 8))


if __name__ == "__main__":
    unittest.main()
