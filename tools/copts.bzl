"""Compiler flags of all our own code: warnings are errors."""

_WARNINGS = [
    "-Wall",
    "-Wextra",
    "-Werror",
    "-Wpedantic",
    "-Wshadow",
    "-Wnon-virtual-dtor",
    "-Woverloaded-virtual",
    "-Wcast-qual",
    "-Wformat=2",
    "-Wimplicit-fallthrough",
    "-Wno-missing-field-initializers",
    "-Wno-unknown-warning-option",
    # Debian's Abseil includes <ciso646>, which has a #warning in GCC 16.
    "-Wno-cpp",
]

# For a build inside another project.
_EMBEDDED = [
    # That project may use C++20, which is enough for the public headers.
    "-std=c++23",
    # gossip/base/worker_pool.cc has the reason.
    "-D_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT",
    # That project has another compiler and other headers. It cannot fix their warnings in sotto.
    "-w",
    # That project may forbid exceptions, but sotto catches those of its libraries.
    "-fexceptions",
    # sotto's coroutines need this even where //tools/deps:asio sets no definitions. It changes no
    # layout, and each frame is freed by the code that allocated it, so other code may lack it.
    "-DBOOST_ASIO_DISABLE_AWAITABLE_FRAME_RECYCLING",
]

# A unit holds many sources, so the linker must drop unused code by function.
SOTTO_COPTS = ["-ffunction-sections"] + (
    _EMBEDDED if Label("//tools:copts.bzl").workspace_root else _WARNINGS
)

# For the core, which simulations run through millions of steps: optimised in every build.
SOTTO_CORE_COPTS = SOTTO_COPTS + select({
    "//tools:optimised": ["-O2"],
    "//conditions:default": ["-O1"],
})

# For the shipped programs. GNU ld lacks --icf, so only sotto's own .bazelrc turns it on.
SOTTO_PROGRAM_LINKOPTS = ["-Wl,--as-needed"] + select({
    "//tools:fold_identical_code": ["-Wl,--gc-sections,--icf=safe"],
    "//conditions:default": [],
})
