"""The house rules that a compiler does not know. Each check takes a path and its text, and yields
(line, message) pairs; the paths decide which rules apply.
"""

import functools
import os
import re

from house import (core_sources, doc_links, log_reads, message_searches, plain_mutexes,
                   python_client, reading_paths, review_guide)

LINE_COLUMNS_MAX = 100
FUNCTION_LINES_MAX = 70
FILE_LINES_MAX = 900

CODE = (".h", ".cc", ".proto", ".bzl", ".bazel", ".py", ".sh")

# Where real time may be read and where a thread may sleep: the shell, the commands, and what tests
# real daemons. Everything else takes time as a value.
CLOCKS = ("gossip/base/clock.h", "gossip/base/poller.h", "gossip/network/", "gossip/node",
          "gossip/agent/", "gossip/server/", "store/", "cmd/", "crypto/", "tools/", "tests/",
          "docs/examples/forum/main.cc")
CLOCKS_NOT = ("tests/gossip/protocol",)
SLEEPS = ("tools/bench/", "cmd/", "gossip/agent/", "gossip/server/", "store/",
          "tests/gossip/agent/certs/issuer_rounds", "tests/e2e/", "tests/examples/",
          "tests/support/wait.h", "gossip/base/poller.h", "tests/gossip/base/poller_test.cc")
# OpenSSL's headers, beside crypto/*.cc and *_internal.h: what speaks TLS, hashes, or measures.
OPENSSL = ("cmd/openssl_config.cc", "gossip/server/http/web_tls.cc",
           "gossip/network/stream_channel.cc", "gossip/server/services/check_tls.cc",
           "tests/", "tools/bench/allocations.cc", "tools/bench/openssl_gcm.cc",
           "gossip/network/pipelined_channel.cc", "tools/bench/bus_load/sockets.cc",
           "tools/package/portable_runtime.cc")
# Headers that may show Asio, Beast or protobuf: the shell's own, which no public one includes.
HEAVY_HEADERS = ("gossip/server/", "cmd/sottod/", "gossip/network/", "gossip/node/", "tests/",
                 "tools/bench/crowd/")
SQL = ("store/", "tests/", "cmd/sotto/commands/store")

# What needs RTTI, or changes its behaviour without it. An embedder may build with -fno-rtti.
_RTTI_WORDS = re.compile(
    r"\b(dynamic_cast|dynamic_pointer_cast|typeid|type_info|type_index|any_cast|make_any"
    r"|rethrow_if_nested)\b|\b(std|absl|boost)::(any|get_deleter)\b"
    r"|(\.|->)\s*(template\s+)?(target\s*<[^;&|=]*>\s*\(\s*\)|target_type\b)")
_PRODUCT = ("cmd/", "crypto/", "gossip/", "store/")

_CORE_WORDS = re.compile(
    r"\b(float|double)\b"
    r"|\bstd::(chrono|thread|jthread|mutex|shared_mutex|random_device|mt19937|mt19937_64|atomic"
    r"|unordered_\w+|async|future|cout|cerr|clog|time|getenv|rand|condition_variable)\b"
    r"|\babsl::(BitGen|InsecureBitGen|flat_hash_\w+|node_hash_\w+|Mutex|Time|Now|Duration"
    r"|SleepFor)\b"
    r"|\b(clock_gettime|gettimeofday|getenv|srand|printf|puts)\s*\(|\b(boost|google)::")
_CORE_PRINTS = ("gossip/base/check.h",)  # a broken promise says so before it ends the process


def strip_code(text):
    """Comments and literals blanked out; the line structure is kept."""
    def blank(match):
        piece = match.group(0)
        if piece.startswith("/"):
            return re.sub(r"[^\n]", " ", piece)
        return '""' + re.sub(r"[^\n]", "", piece)
    return re.sub(r'R"(\w*)\(.*?\)\1"|//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'
                  r"(?<![0-9A-Fa-f])'(?:\\.|[^'\\\n])+'", blank, text, flags=re.S)


def functions_of(code):
    """(first line, last line) of each function body at namespace or class scope, by its braces.

    An approximation that is right for code formatted by clang-format: `code` comes from strip_code.
    """
    code = re.sub(r"^[ \t]*#(?:[^\n]*\\\n)*[^\n]*",
                  lambda match: re.sub(r"[^\n]", " ", match.group(0)), code, flags=re.M)
    stack, head, head_line, line, parens = [], "", None, 1, 0
    for char in code:
        if char == "{":
            inside = stack[-1][0] if stack else "namespace"
            kind = _scope_kind(head, inside, parens)
            stack.append((kind, head_line or line, head, parens))
            head, head_line, parens = "", None, 0
        elif char == "}":
            if not stack:
                head, head_line = "", None
            else:
                kind, first, old_head, parens = stack.pop()
                if kind == "function":
                    yield first, line
                if kind == "value":
                    head, head_line = old_head + "{}", first
                else:
                    head, head_line = "", None
        elif char == ";" and parens == 0:
            head, head_line = "", None
        else:
            if char in "()":
                parens = max(0, parens + (1 if char == "(" else -1))
            if not char.isspace() and head_line is None:
                head_line = line
            head += char
        if char == "\n":
            line += 1


def _scope_kind(head, inside, parens):
    words = head.strip()
    if inside not in ("namespace", "class"):
        return "value" if parens or re.search(r"[\w>=,(]$", words) else "block"
    if parens:
        return "value"
    if re.search(r"\bnamespace\b", words) or words.startswith("extern"):
        return "namespace"
    if re.search(r"\b(class|struct|union|enum)\b[^()=]*$", words):
        return "class"
    if "(" not in words or re.search(r"=\s*$", words):
        return "value"
    # A member's initializer in braces: `Foo::Foo() : a_`, `… , b_`.
    if re.search(r"\)\s*(noexcept\s*)?:[^:]", words) and re.search(r"[\w>]$", words):
        return "value"
    return "function"


def _code_lines(path, text):
    for number, line in enumerate(text.split("\n"), 1):
        if len(line) > LINE_COLUMNS_MAX and not re.match(r"^\s*(#include|//|#)?\s*\S+$", line):
            yield number, f"{len(line)} columns; at most {LINE_COLUMNS_MAX}"
        if line != line.rstrip():
            yield number, "space at the end of the line"
        is_recipe = path.endswith("debian/rules") and line.startswith("\t")  # a makefile's
        if "\t" in line.removeprefix("\t" if is_recipe else ""):
            yield number, "a tab"
        if re.search(r"(?://|#|/\*).*\b(T" r"ODO|F" r"IXME|X" r"XX|H" r"ACK)\b", line):
            yield number, "work left undone: do it, or open an issue"
    if text and not text.endswith("\n"):
        yield text.count("\n") + 1, "no newline at the end of the file"
    # The sources of the generated Python client are measured instead.
    if text.count("\n") > FILE_LINES_MAX and path != python_client.OUTPUT:
        yield 1, f"{text.count(chr(10))} lines; split it (at most {FILE_LINES_MAX})"


def guard_of(path):
    return "SOTTO_" + re.sub(r"[^A-Za-z0-9]", "_", path).upper() + "_"


def _header(path, text):
    if not re.match(r"//\s*\S", text):
        yield 1, "a header opens with a comment: what it is, and its contract"
    guard = guard_of(path)
    if not re.search(rf"^#ifndef {guard}\n#define {guard}$", text, re.M):
        yield 1, f"no guard {guard}"
    elif not re.search(rf"^#endif\s*//\s*{guard}$", text, re.M):
        yield text.count("\n"), f"the last line is not '#endif  // {guard}'"


def _match_lines(code, pattern, message):
    for number, line in enumerate(code.split("\n"), 1):
        match = re.search(pattern, line)
        if match:
            yield number, message.format(match.group(0).strip())


def _under(path, prefixes):
    return any(path.startswith(prefix) for prefix in prefixes)


# The rooms of the product, from the ground up: each includes its own headers and those below it.
ROOMS = ("gossip/base/", "crypto/", "gossip/protocol/", "gossip/wire/", "gossip/network/",
         "gossip/", "store/", "gossip/agent/", "gossip/server/", "cmd/")
PUBLIC = "gossip/include/"
# The module of each target of //gossip/include.
PUBLIC_MODULES = {"pure": "gossip/base/", "base": "gossip/base/", "crypto": "crypto/",
                  "protocol": "gossip/protocol/", "node": "gossip/", "agent": "gossip/agent/",
                  "server": "gossip/server/", "testing": "gossip/testing/"}


@functools.cache
def _public_headers():
    root = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
    return core_sources.public_headers(root)


def _implemented_in(path):
    """A public header counts as a file of the module that implements it."""
    return PUBLIC_MODULES.get(_public_headers().get(path.removeprefix(PUBLIC)), path)


def _public_header(path, text):
    if path.removeprefix(PUBLIC) not in _public_headers():
        yield 1, f"add this header to a target in {PUBLIC}BUILD.bazel"
    yield from _match_lines(text, r'^\s*#\s*include\s*[<"](cmd|crypto|gossip|store)/\S*',
                            "{}: a public header includes no internal one")


def _room(path):
    """Its place in ROOMS; None outside of them, as for tests and the simulator."""
    path = _implemented_in(path)
    if path.startswith("gossip/testing/"):
        return None
    rooms = [room for room in ROOMS if path.startswith(room)]
    return ROOMS.index(max(rooms, key=len)) if rooms else None


def _upward(path, text):
    here = _room(path)
    if here is None:
        return
    for number, line in enumerate(text.split("\n"), 1):
        match = re.match(r'\s*#\s*include\s*"([^"]+)"', line)
        if not match:
            continue
        name = match.group(1)
        if _implemented_in(name).startswith(("tests/", "tools/", "gossip/testing/")):
            yield number, f"<{name}>: the product includes nothing of tests and tools"
        elif (_room(name) or 0) > here:
            yield number, f"<{name}> is above {ROOMS[here]} (ARCHITECTURE.md, Modules)"


def _includes(path, text):
    internal = path.endswith("_internal.h")
    for number, line in enumerate(text.split("\n"), 1):
        match = re.match(r'\s*#\s*include\s*[<"]([^>"]+)[>"]', line)
        if not match:
            continue
        name = match.group(1)
        if name.startswith("openssl/"):
            crypto = path.startswith("crypto/") and path.endswith(".cc")
            if not (internal or crypto or _under(path, OPENSSL)):
                yield number, f"<{name}>: OpenSSL only in crypto/*.cc, *_internal.h and the shell"
        if re.match(r"(boost/(asio|beast)|google/protobuf)[/.]|.*\.pb\.h$", name):
            if path.endswith(".h") and not internal and not _under(path, HEAVY_HEADERS):
                yield number, f"<{name}> in a header that many include: *.cc or *_internal.h"
        if re.match(r"(sqlite3|postgresql|libpq-fe|mysql|mariadb)\b", name) \
                and not _under(path, SQL):
            yield number, f"<{name}>: SQL only in store/"
        if name.startswith("absl/synchronization"):
            yield number, "absl::Mutex gives false reports under TSan here: std::mutex"


def _sources(path, text):
    code = strip_code(text)
    yield from _includes(path, text)
    yield from _upward(path, text)
    yield from log_reads.check(path, code)
    yield from plain_mutexes.check(path, code)
    if path.startswith(PUBLIC):
        yield from _public_header(path, text)
    for first, last in functions_of(code):
        if last - first + 1 > FUNCTION_LINES_MAX:
            yield first, f"a function of {last - first + 1} lines; at most {FUNCTION_LINES_MAX}"
    if not _under(path, CLOCKS) or _under(path, CLOCKS_NOT):
        yield from _match_lines(
            code, r"\b(system|steady|high_resolution)_clock::now|\bclock_gettime\s*\("
            r"|\bgettimeofday\s*\(|(?<![\w.>:])time\s*\((nullptr|NULL|0)?\)",
            "{} outside the allowlist of real time")
    if not _under(path, SLEEPS):
        yield from _match_lines(
            code, r"\bsleep_(for|until)\s*\(|\bu?sleep\s*\(|\bnanosleep\s*\(|\bPoller\b",
            "{}: wait for a condition with a deadline")
    if _under(path, _PRODUCT):
        yield from _match_lines(code, _RTTI_WORDS, "{} needs RTTI; sotto must build without it")
    if path.endswith(".h"):
        yield from _match_lines(code, r"^\s*using namespace\b", "{} in a header")
    yield from _match_lines(code, r"\bstd::(v?format(_to(_n)?)?|print(ln)?)\b",
                            "{} prints Debian's absl::string_view as a list; use absl::StrFormat")
    yield from _match_lines(code, r"\babsl::Mutex\b", "{}: use Mutex from gossip/base/mutex.h")
    yield from _match_lines(code, r"\bfor \([^;)]*[^:]:[^:](?:[^;)]|\(\*\w+\))*\bView\(\)->",
                            "{}: hold the view; a range's temporaries end before its loop")
    yield from _match_lines(code, r"\bDISABLED_\w+", "{}: a test runs or does not exist")


def check_core(path, text):
    """What no file of the pure core may say, beyond what it may include."""
    if path in _CORE_PRINTS:
        return
    yield from _match_lines(strip_code(text), _CORE_WORDS, "{} in the core")


_MAP_ROW = re.compile(r"^\|[^|]*\|((?: *`[\w./]+`,?)+) *\|([^|]*)\| *$")


def _read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def _map(text, read):
    """Rows of the map of the code, | what | files | names |: each name stands in one of the files.
    """
    for number, line in enumerate(text.split("\n"), 1):
        row = _MAP_ROW.match(line)
        if not row:
            continue
        try:
            code = "\n".join(read(path) for path in re.findall(r"`([^`]+)`", row[1]))
        except OSError as error:
            yield number, f"{error.filename} is not there"
            continue
        for name in re.findall(r"`([\w:]+)`", row[2]):
            if not re.search(rf"\b{name}\b", code):
                yield number, f"{name} is not in {row[1].strip()}"


def check(path, text, core=frozenset(), exists=os.path.exists, read=_read):
    """All findings about one file of the tree, as (line, message) in the order of lines."""
    findings = []
    if path.endswith(CODE) or (path.startswith("tools/") and text.startswith("#!")):
        findings += _code_lines(path, text)
    if path.endswith(".h"):
        findings += _header(path, text)
    if path.endswith((".h", ".cc")):
        findings += _sources(path, text)
    findings += message_searches.check(path, text)
    if path in core:
        findings += check_core(path, text)
    if not path.endswith("_test.py"):  # these name made-up pages
        findings += doc_links.check(path, text, exists, read)
    if path == "ARCHITECTURE.md":
        findings += _map(text, read)
    if path == reading_paths.PATH:
        findings += reading_paths.check(text, exists, read)
    if path == review_guide.PATH:
        findings += review_guide.check(text, read)
    for number, line in enumerate(text.split("\n"), 1):
        if re.search(r"(?<![\w.])/(root|work|home/(?!you/)\w+)/\w", line):
            findings.append((number, "a path of one machine"))
    return sorted(findings)
