"""The parts of tools/bench/locks."""
