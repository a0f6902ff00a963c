"""A file that defines CcInfo cannot read the built-in symbol of that name, so this one does."""

NativeCcInfo = CcInfo
