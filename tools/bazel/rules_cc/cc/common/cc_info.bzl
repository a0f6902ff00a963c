"""CcInfo, at the path that it has in the real rules_cc."""

load(":native.bzl", "NativeCcInfo")

CcInfo = NativeCcInfo
