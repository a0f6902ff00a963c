#!/usr/bin/env python3
"""Converts the web UI's files to C++ source that implements page_files.h.

  embed_page.py FILE...        writes to standard output; a file's name is its URL path
"""

import os
import sys

TYPES = {".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8",
         ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}
MESSAGE = "<!-- MESSAGE -->"
WRONG = '<p class="wrong" role="alert">Incorrect user name or password.</p>'
PIECE = 2000


def literal(text: str) -> str:
    """Returns `text` as adjacent ASCII string literals."""
    data = text.encode()
    pieces = []
    for begin in range(0, len(data), PIECE):
        letters = (chr(byte) if 32 <= byte < 127 and chr(byte) not in '"\\?' else f"\\{byte:03o}"
                   for byte in data[begin:begin + PIECE])
        pieces.append('"' + "".join(letters) + '"')
    return "\n".join(pieces) or '""'


def main() -> int:
    files = {}
    for path in sys.argv[1:]:
        with open(path, encoding="utf-8") as file:
            files["/" + os.path.basename(path)] = file.read()
    login = files.pop("/login.html")
    files["/login"] = login.replace(MESSAGE, "")
    files["/wrong.html"] = login.replace(MESSAGE, WRONG)
    print('#include "cmd/web/page_files.h"\n\nnamespace sotto {\nnamespace {\n')
    print("constexpr PageFile kFiles[] = {")
    for name, text in sorted(files.items()):
        kind = TYPES[os.path.splitext(name)[1] or ".html"]
        print(f'{{"{name}", "{kind}", {{{literal(text)}, {len(text.encode())}}}}},')
    print("};\n\n}  // namespace\n\nconst PageFile* FindPageFile(std::string_view path) {")
    print("  for (const PageFile& file : kFiles) {\n    if (file.path == path) return &file;\n  }")
    print("  return nullptr;\n}\n\n}  // namespace sotto")
    return 0


if __name__ == "__main__":
    sys.exit(main())
