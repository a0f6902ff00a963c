"""The rule for sotto's own libraries: one library per module, compiled as a unity build.

Most of a source's compile time goes to headers and templates that its neighbours use too. The
sources of a directory therefore compile together, and their file-local names must differ.
`--define=sotto_unity=0` compiles each source alone, which finds missing includes.
"""

load("@rules_cc//cc:defs.bzl", "cc_library")
load(":copts.bzl", "SOTTO_COPTS")

# Larger units build faster from nothing, and slower after a change.
_UNIT_SOURCES_MAX = 20

_CONCATENATE = """
for source in $(SRCS); do
  echo "#line 1 \\"$$source\\""
  cat $$source
done >$@
"""

def _units(sources):
    """Splits the sources of each directory into units of about equal length."""
    directories = {}
    for source in sources:
        directories.setdefault(source.rpartition("/")[0], []).append(source)
    units = []
    for files in directories.values():
        count = (len(files) + _UNIT_SOURCES_MAX - 1) // _UNIT_SOURCES_MAX
        for i in range(count):
            units.append(files[i * len(files) // count:(i + 1) * len(files) // count])
    return units

def sotto_library(name, files = None, exclude = [], copts = SOTTO_COPTS, **kwargs):
    """A cc_library of the package's sources and headers, subdirectories included.

    Args:
      name: the library.
      files: glob patterns, for a library that takes only a part of the package.
      exclude: glob patterns of files to leave out, such as a program's main.cc.
      copts: the compiler flags.
      **kwargs: passed to cc_library.
    """
    found = native.glob(files or ["**/*.cc", "**/*.h"], exclude = exclude)
    sources = [file for file in found if file.endswith(".cc")]
    joined = []
    for i, unit in enumerate(_units(sources)):
        joined.append("%s_unit%d.cc" % (name, i))
        native.genrule(
            name = "%s_unit%d" % (name, i),
            srcs = unit,
            outs = [joined[-1]],
            cmd = _CONCATENATE,
            visibility = ["//visibility:private"],
        )

    # The compiler of a project that depends on sotto may have warnings that ours lack.
    if Label("//tools:library.bzl").workspace_root:
        copts = copts + ["-Wno-error"]
    cc_library(
        name = name,
        srcs = select({"//tools:no_unity": sources, "//conditions:default": joined}),
        hdrs = [file for file in found if file.endswith(".h")],
        # After a #line directive, GCC takes a source for a header.
        copts = copts + ["-Wno-subobject-linkage"],
        **kwargs
    )
