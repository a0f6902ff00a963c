#!/usr/bin/env python3
"""Turns the C++ of the user manual, today's or a release's, into sources that compile and link.

  tests/support/manual_code.py TREE VERSION

freezes the C++ of the manual in the source tree TREE, in tests/compatibility/released/VERSION.md.
"""

import pathlib
import re
import sys
from typing import NamedTuple

from doc_commands import code_blocks
from source_tree import ROOT

RELEASED = ROOT / "tests/compatibility/released"

# Maps the path of a page to its C++ blocks, and the path of an example file to its one text.
Manual = dict[str, list[str]]

# The reader's own code, which the snippets use without showing it.
CALLER = """\
#include <chrono>
#include <iostream>
#include <optional>

using namespace std::chrono_literals;

std::string load() { return ""; }
void use(const auto&) {}
void apply(const std::string&, const auto&, const auto&) {}
void reconnect(const auto&) {}
void StartWork(sotto::Cluster&) {}
void StopWork() {}
int Fail(const std::string&) { return 1; }
void WriteReport(uint64_t) {}
struct {
  void WriteReport(uint64_t) {}
} database [[maybe_unused]];

int main() {}
"""
# For each library, the header and the variable that its snippets take for granted.
GIVEN = {"sotto": ("agent.h", "sotto::Cluster& cluster"),
         "server": ("server.h", "absl::StatusOr<std::unique_ptr<sotto::Server>>& server")}
INCLUDE = re.compile(r"^#include .*\n", re.M)


class Program(NamedTuple):
    name: str
    files: dict[str, str]  # sources and headers, by relative path

    @property
    def sources(self) -> list[str]:
        return [name for name in self.files if name.endswith(".cc")]

    @property
    def libraries(self) -> list[str]:
        """The parts of sotto to link: "server", "testing" or both, or else "sotto"."""
        return [name for name in ("server", "testing") if self.includes(f"sotto/{name}.h")
                ] or ["sotto"]

    @property
    def is_unit_test(self) -> bool:
        return self.includes("gtest/gtest.h")

    def includes(self, header: str) -> bool:
        return any(f"#include <{header}>" in text for text in self.files.values())

    def below(self, directory: str) -> "Program":
        return Program(self.name,
                       {f"{directory}/{path}": text for path, text in self.files.items()})

    def write(self, folder: pathlib.Path) -> None:
        for path, text in self.files.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text(text, "utf-8")


def read_tree(root: pathlib.Path = ROOT) -> Manual:
    manual = {}
    for path in (root / "README.md", *sorted((root / "docs").rglob("*"))):
        name = str(path.relative_to(root))
        if path.suffix in (".cc", ".h"):
            manual[name] = [path.read_text("utf-8")]
        elif path.suffix == ".md" and not name.startswith("docs/internals/"):
            manual[name] = code_blocks(str(path), "cpp")
    return {name: texts for name, texts in manual.items() if texts}


def read_frozen(path: pathlib.Path) -> Manual:
    manual: Manual = {}
    for name, text in re.findall(r"^## (\S+)\n\n```cpp\n(.*?)^```$", path.read_text("utf-8"),
                                 re.M | re.S):
        manual.setdefault(name, []).append(text)
    return manual


def freeze(manual: Manual, version: str) -> None:
    parts = [f"# The C++ of the manual of {version}\n\n"
             "`tests/support/manual_code.py` wrote this file. Never edit it: users have copied"
             " this code, so it must keep compiling.\n"]
    parts += [f"## {name}\n\n```cpp\n{text}```\n"
              for name, texts in manual.items() for text in texts]
    (RELEASED / f"{version}.md").write_text("\n".join(parts), "utf-8")


def snippets_program(library: str, snippets: list[str]) -> Program:
    """Makes each snippet the body of a function."""
    header, variable = GIVEN[library]
    parts = [f"#include <sotto/{header}>\n", *INCLUDE.findall("".join(snippets)), CALLER]
    for number, snippet in enumerate(snippets):
        # An ellipsis stands for a lambda's body, which would use the parameter.
        body = re.sub(r"(\w+)\) \{ … \}", r"\1) { use(\1); }", INCLUDE.sub("", snippet))
        parts.append(f"int Snippet{number}([[maybe_unused]] {variable}) {{\n"
                     f"{{\n{body}}}\nreturn 0;\n}}\n")
    return Program(f"{library}_snippets", {"main.cc": "".join(parts)})


def page_programs(pages: Manual) -> list[Program]:
    """A block is a whole program, a part of its page's unit test, or a snippet of statements."""
    found = []
    snippets: dict[str, list[str]] = {library: [] for library in GIVEN}
    for page, blocks in pages.items():
        name = re.sub(r"\W", "_", page.removeprefix("docs/").removesuffix(".md").lower())
        unit_test = ""
        for number, block in enumerate(blocks, 1):
            if re.search(r"^int main\(", block, re.M):
                found.append(Program(f"{name}_{number}", {"main.cc": block}))
            elif re.search(r"^(class |TEST\()", block, re.M):
                unit_test += block
            else:
                snippets["server" if "(*server)" in block else "sotto"].append(block)
        if unit_test:
            found.append(Program(name, {"main.cc": unit_test}))
    return found + [snippets_program(library, texts) for library, texts in snippets.items()]


def example_programs(files: dict[str, str]) -> list[Program]:
    """Each source with a `main` or a test, and the files that it needs from its directory."""
    found = []
    for path, text in files.items():
        if not re.search(r"^(int main|TEST\w*)\(", text, re.M):
            continue
        folder, _, name = path.rpartition("/")
        needed = [name]
        for part in needed:  # grows during the loop
            for stem in re.findall(r'^#include "(\w+)\.h"', files[f"{folder}/{part}"], re.M):
                needed += [other for other in (f"{stem}.h", f"{stem}.cc")
                           if f"{folder}/{other}" in files and other not in needed]
        found.append(Program(path.removeprefix("docs/").removesuffix(".cc").replace("/", "_"),
                             {part: files[f"{folder}/{part}"] for part in needed}))
    return found


def programs(manual: Manual) -> list[Program]:
    pages = {path: texts for path, texts in manual.items() if path.endswith(".md")}
    files = {path: texts[0] for path, texts in manual.items() if path not in pages}
    return page_programs(pages) + example_programs(files)


def frozen_programs() -> list[Program]:
    """The programs of all releases. Each name starts with the release, as in `v0_9_0_`.

    A release's VERSION.cc is written by hand, and uses the names that its programs do not.
    """
    found = [(path, program) for path in sorted(RELEASED.glob("*.md"))
             for program in programs(read_frozen(path))]
    found += [(path, Program("names", {"main.cc": path.read_text("utf-8")}))
              for path in sorted(RELEASED.glob("*.cc"))]
    return [Program(f"v{path.stem.replace('.', '_')}_{program.name}", program.files)
            for path, program in found]


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    freeze(read_tree(pathlib.Path(sys.argv[1]).absolute()), sys.argv[2])
