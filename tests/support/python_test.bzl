"""Runs a file of Python unittest cases, and reports each case to Bazel."""

load("@sotto_system//:found.bzl", "COMPILERS", "PYTHON")
load(":command_test.bzl", "command_test", "suite_tags")

PROGRAMS = ["//cmd/sotto", "//cmd/sottod"]

_RUN = """\
export SOTTO_BIN="$PWD/cmd" PYTHONDONTWRITEBYTECODE=1
export PATH="{compilers}$PATH"
{enter}
exec {python} tests/support/run_unittest.py {source}"""

def python_test(
        name,
        src = None,
        data = [],
        tags = [],
        size = "medium",
        reads_whole_tree = False,
        **kwargs):
    """A test of the cases in <name>.py. It can import its package's modules and tests/support.

    Args:
      name: the test.
      src: the absolute label of the file, if it is in another package.
      data: the other files that it imports, reads or runs, such as PROGRAMS.
      tags: `extended`, or what it needs (command_test.bzl).
      size: decides the timeout.
      reads_whole_tree: the test runs in the source tree, and its result is never cached.
      **kwargs: passed to the test rule.
    """
    src = src or "//%s:%s.py" % (native.package_name(), name)
    command_test(
        name = name,
        size = size,
        command = _RUN.format(
            compilers = COMPILERS + ":" if COMPILERS else "",
            enter = 'cd "$(dirname "$(realpath WORKSPACE)")"' if reads_whole_tree else "",
            python = PYTHON,
            source = src.lstrip("/").replace(":", "/"),
        ),
        data = [src, "//:WORKSPACE", "//tests/support:python"] + data +
               native.glob(["*.py"], exclude = ["*_test.py"], allow_empty = True),
        tags = suite_tags(tags) + ["python"] + (["external"] if reads_whole_tree else []),
        **kwargs
    )
