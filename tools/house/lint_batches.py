"""Groups sources that clang-tidy can read as one file.

Nearly all of its time goes to the headers, which the sources of a module share.
"""

import re
from typing import Callable

SOURCES_MAX = 60
# The headers of these directories declare names that other sources use for something else.
# All other sources are grouped by their top-level directory.
_SEPARATE = ("gossip/agent/", "gossip/server/api/", "gossip/server/config/", "gossip/server/http/",
             "gossip/server/", "gossip/protocol/", "cmd/sotto/", "cmd/sottod/", "cmd/web/",
             "tests/gossip/agent/cluster_contract_test.cc",  # declares sotto::testing
             "tests/gossip/agent/", "tests/gossip/server/api/", "tests/gossip/server/config/",
             "tests/gossip/server/", "tests/cmd/sotto/", "tests/cmd/sottod/",
             "tests/cmd/", "tests/crypto/", "tests/e2e/", "tests/fuzz/", "tests/gossip/protocol/",
             "tests/compatibility/",  # has `using namespace sotto`
             "tests/gossip/", "tests/sim/agent/", "tests/sim/")

# clang-format starts each namespace-level definition in the first column.
_DEFINITION = re.compile(
    r"^(?!namespace|TEST|INSTANTIATE)\w[^(={\[\n]*?[ *&](\w+)(?: final)?(?:[({\[;]| [={:])", re.M)
_UNNAMED_NAMESPACE = re.compile(r"^namespace \{\n(.*?)^\}  // namespace$", re.M | re.S)
_ALIAS = re.compile(r"^using [^;]*;", re.M)


def defined_names(text: str) -> set[str]:
    """Guesses the defined names. Aliases do not count, because C++ allows repeating them."""
    return set(_DEFINITION.findall(_ALIAS.sub("", text)))


def file_local_names(text: str) -> set[str]:
    return defined_names("".join(_UNNAMED_NAMESPACE.findall(text)))


def _identifier(path: str) -> str:
    return re.sub(r"\W+", "_", path).strip("_").lower()


def _isolate(path: str, text: str, wrap: Callable[[str], str]) -> str:
    """Applies `wrap` to each unnamed namespace that holds the tests of a test file.

    A fuzzer's entry point gets a unique name instead.
    """
    if path.endswith("_fuzz.cc"):
        return text.replace("LLVMFuzzerTestOneInput", _identifier(path))
    if not path.endswith("_test.cc"):
        return text
    return _UNNAMED_NAMESPACE.sub(lambda m: wrap(m[1]) if "\nTEST" in m[0] else m[0], text)


def isolated(path: str, text: str) -> str:
    """Gives a test's file-local names their own namespace, as tests/support/test_group.bzl does."""
    name = _identifier(path)
    return _isolate(path, text, lambda body: f"namespace {{ namespace {name} {{\n{body}}} }}")


def _module(path: str) -> str:
    return next(filter(path.startswith, _SEPARATE), path.split("/")[0])


def batches(texts: dict[str, str]) -> list[list[str]]:
    """Groups the paths. Each group is from one module and defines no name twice.

    A missed name costs time, because its batch is then split and read again.
    """
    names = {path: defined_names(_isolate(path, text, lambda _: ""))
             for path, text in texts.items()}

    def fits(path: str, batch: list[str]) -> bool:
        return (len(batch) < SOURCES_MAX and _module(path) == _module(batch[0])
                and all(names[path].isdisjoint(names[other]) for other in batch))

    made: list[list[str]] = []
    for path in texts:
        if batch := next((batch for batch in made if fits(path, batch)), None):
            batch.append(path)
        else:
            made.append([path])
    return made
