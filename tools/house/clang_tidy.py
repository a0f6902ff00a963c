"""Runs clang-tidy in batches, with the flags of compile_flags.txt. It needs no build.

A source that passed is skipped until it, one of its headers or the configuration changes.
The working directory must be the root of the source tree.
"""

import concurrent.futures
import os
import pathlib
import subprocess
import tempfile

from house import lint_batches, lint_cache

PROGRAM = "clang-tidy-22"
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
    return done.stdout or done.stderr or f"{path}: {PROGRAM} exited with {done.returncode}\n"


def _check_batch(paths: list[str], flags: list[str], cache: dict[str, lint_cache.Entry]) -> str:
    """Checks the sources as one file. On a finding or a name clash, checks each half again."""
    if len(paths) == 1:
        findings = _findings(paths[0], flags)
    else:
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", suffix=".cc") as joined:
            joined.writelines(lint_batches.isolated(path, _read(path)) for path in paths)
            joined.flush()
            # A source may include a header from its own directory.
            beside = sorted({f"-iquote{os.path.dirname(path)}" for path in paths})
            findings = _findings(joined.name, [*flags, *beside])
    if not findings:
        for path in paths:
            cache[path].record_pass()
    if not findings or len(paths) == 1:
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
