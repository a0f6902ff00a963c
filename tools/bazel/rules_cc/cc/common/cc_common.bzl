"""cc_common, at the path that it has in the real rules_cc."""

load(":native.bzl", "native_cc_common")

cc_common = native_cc_common
