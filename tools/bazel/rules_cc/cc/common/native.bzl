"""A file that defines a symbol cannot read the built-in one of that name, so this one does."""

NativeCcInfo = CcInfo
native_cc_common = cc_common
