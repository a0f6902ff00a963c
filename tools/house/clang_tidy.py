"""Runs clang-tidy in batches, with the flags of compile_flags.txt. It needs no build.

A source that passed is skipped until it, one of its headers or the configuration changes.
The working directory must be the root of the source tree.
"""

import bisect
import concurrent.futures
import itertools
import os
import pathlib
import re
import subprocess
import tempfile

from house import lint_batches, lint_cache

PROGRAM = "clang-tidy-22"
_ERROR = "[clang-diagnostic-error]"  # marks a run that has not checked all of its file
_CONFIGURATION = (".clang-tidy", "compile_flags.txt", "tools/house/clang_tidy.py",
                  "tools/house/lint_batches.py")


def _read(path: str) -> str:
    return pathlib.Path(path).read_text("utf-8")


def _findings(path: str, flags: list[str]) -> str:
    done = subprocess.run([PROGRAM, "--quiet", "--config-file=.clang-tidy", path, "--", *flags],
                          check=False, text=True, stdin=subprocess.DEVNULL, capture_output=True,
                          env={**os.environ, "GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"})  # faster
    if done.returncode == 0:
        return ""
    if done.returncode == 1 and done.stdout:
        return done.stdout
    return f"{done.stdout}{done.stderr}{path}: {PROGRAM} exited with {done.returncode} {_ERROR}\n"


def _in_sources(findings: str, joined: str, texts: dict[str, str]) -> str:
    """Replaces each position in the joined file with the path and line of its source."""
    paths = list(texts)
    starts = [0, *itertools.accumulate(text.count("\n") for text in texts.values())]

    def position(match: re.Match[str]) -> str:
        index = bisect.bisect_left(starts, int(match[1])) - 1
        return f"{paths[index]}:{int(match[1]) - starts[index]}:"

    # The numbers beside the quoted lines are those of the joined file too.
    findings = re.sub(r"(?m)^ *\d+(?= \| )", lambda number: " " * len(number[0]), findings)
    return re.sub(rf"{re.escape(joined)}:(\d+):", position, findings)


def _findings_together(paths: list[str], flags: list[str]) -> str:
    if len(paths) == 1:
        return _findings(paths[0], flags)
    texts = {path: lint_batches.isolated(path, _read(path)) + "\n" for path in paths}
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", suffix=".cc") as joined:
        joined.writelines(texts.values())
        joined.flush()
        # A source may include a header from its own directory.
        beside = sorted({f"-iquote{os.path.dirname(path)}" for path in paths})
        return _in_sources(_findings(joined.name, [*flags, *beside]), joined.name, texts)


def _check_batch(paths: list[str], flags: list[str], cache: dict[str, lint_cache.Entry]) -> str:
    """Checks the sources as one file. If that fails to compile, checks each half again."""
    findings = _findings_together(paths, flags)
    named = [path for path in paths if f"{path}:" in findings]
    is_complete = not findings or (named and _ERROR not in findings)
    if is_complete:
        for path in set(paths).difference(named):
            cache[path].record_pass()
    if is_complete or len(paths) == 1:
        return findings
    print(f"clang-tidy: splitting the batch of {paths[0]} and {len(paths) - 1} more", flush=True)
    half = len(paths) // 2
    return _check_batch(paths[:half], flags, cache) + _check_batch(paths[half:], flags, cache)


def check(sources: list[str]) -> bool:
    """Prints the findings. Returns true if there are none."""
    compilers = subprocess.run(["tools/compiler"], check=False, text=True, stdout=subprocess.PIPE)
    if compilers.returncode != 0:
        return False
    library = f"--config={compilers.stdout.strip()}/clang.cfg"  # selects GCC's C++ library
    inputs = {path: lint_cache.with_includes(path) for path in sources}
    cache = {path: lint_cache.Entry(f"clang-tidy {library} {path}",
                                    {*_CONFIGURATION, *inputs[path]})
             for path in sources}
    changed = {path: _read(path) for path in sources if not cache[path].has_passed()}
    protos = {name for path in changed for name in inputs[path] if name.endswith(".proto")}
    with tempfile.TemporaryDirectory(prefix="sotto-lint-") as generated:
        if any(subprocess.call(["protoc", f"--cpp_out={generated}", proto]) for proto in protos):
            return False
        # These headers come first, because those in bazel-bin can be out of date.
        flags = [library, f"-iquote{generated}", *_read("compile_flags.txt").splitlines()]
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            findings = "".join(pool.map(lambda batch: _check_batch(batch, flags, cache),
                                        lint_batches.batches(changed)))
    print(findings, end="")
    return not findings
