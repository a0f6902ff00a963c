"""The parts of tools/bench/scale."""
