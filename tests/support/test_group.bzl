"""Compiles several test files as one program, and gives each file a test target of its own.

Most of a test file's compile time goes to headers and templates that its neighbours use too. A
group of thirteen files compiles four times faster than the files do one by one.
"""

load("//tools:copts.bzl", "SOTTO_COPTS")

# Each file's unnamed namespace gets an inner namespace, so two files can define the same name.
_JOIN = """
for source in $(SRCS); do
  echo "#line 1 \\"$$source\\""
  sed -e "s/^namespace {\\$$/namespace { namespace $$(basename $$source .cc) {/" \\
      -e 's|^}  // namespace$$|} }|' $$source
done >$@
"""

def joined_tests(name, tests):
    """Writes <name>.cc, which holds the sources of these tests."""
    native.genrule(
        name = name + "_source",
        testonly = True,
        srcs = [test + ".cc" for test in tests],
        outs = [name + ".cc"],
        cmd = _JOIN,
    )

def test_group(
        name,
        deps,
        small = [],
        medium = [],
        large = [],
        shards = {},
        copts = SOTTO_COPTS,
        data = [],
        tags = []):
    """Each test runs in its own process. A test that replaces a library function needs a cc_test.

    Args:
      name: the shared program.
      deps: the libraries of all files.
      small: the tests of this size. The source of `x_test` is `x_test.cc`.
      medium: likewise.
      large: likewise.
      shards: the shard count of each test that has one.
      copts: the compiler flags.
      data: the files that the tests read or run.
      tags: the tags of each test.
    """
    joined_tests(name, small + medium + large)
    native.cc_binary(
        name = name,
        testonly = True,
        srcs = [name + ".cc"],
        copts = copts,
        data = data,
        deps = deps + ["//tests/support:group_main"],
    )
    for size, tests in [("small", small), ("medium", medium), ("large", large)]:
        for test in tests:
            native.sh_test(
                name = test,
                size = size,
                srcs = [name],
                args = ["--source=%s/%s.cc" % (native.package_name(), test)],
                data = [name],
                shard_count = shards.get(test),
                tags = tags,
            )
