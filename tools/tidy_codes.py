#!/usr/bin/env python3
"""Checks that each code has one constant and one page in gossip/server/codes/codes_*.cc.

  tools/tidy_codes.py        exit 1 if there are findings

The constants are in gossip/include/sotto/error_codes.h, and other sources must not spell out a
code. Drop reasons and event kinds come from their ToString functions.
"""

import glob
import os
import re
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
CONSTANTS = "gossip/include/sotto/error_codes.h"
FOLDERS = ("gossip", "crypto", "store", "cmd")

# Texts of that shape that are no codes: kinds of status, environment variables, what systemd and
# OpenSSL call theirs, and a macro of toml++.
NOT_CODES = re.compile(
    r"(SOTTO|XDG|SSL|OPENSSL|LISTEN|NOTIFY|SD|LC|EVP|OSSL|MYSQL|MARIADB|LIBMYSQL)_.*|.*_SOTTO_.*"
    r"|NO_COLOR|WAYLAND_DISPLAY|JOURNAL_STREAM|WATCHDOG_USEC|WATCHDOG_PID|INVOCATION_ID|SYSTEMD_.*|COMP_.*"
    r"|SOTTOD_SOCKET_LINK|SUDO_UID|KUBERNETES_SERVICE_HOST|MALLOC_ARENA_MAX|TOML_UNREACHABLE"
    r"|INVALID_ARGUMENT|NOT_FOUND|ALREADY_EXISTS|PERMISSION_DENIED|FAILED_PRECONDITION"
    r"|OUT_OF_RANGE|RESOURCE_EXHAUSTED|DATA_LOSS|DEADLINE_EXCEEDED|UNAUTHENTICATED"
    r"|CLUSTER_(NAME|NET)|NODE_NAME|(CREDENTIALS|RUNTIME|STATE)_DIRECTORY|VERIFY_IDENTITY")
COMMENT = re.compile(r"//[^\n]*")
CAPITALS = re.compile(r'"([A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+)"')
# CodedError(kind, "CODE", …) and Complaint{exit, "CODE", …}: there a word without an underscore
# counts too.
GIVEN = re.compile(r'(?:CodedError|Complaint)\s*[({][^"{}();]*"([A-Z][A-Z0-9_]*)"')
WORD_SWITCHES = (("crypto/frame/drop_reason.cc", "DropReason"),
                 ("gossip/protocol/event.cc", "EventKind"))
WORD = re.compile(r'"([a-z][a-z_]*)"')
PAGE = re.compile(r'^\s*\{\s*"([A-Za-z0-9_]+)",', re.M)


def pages(root=ROOT):
    """The codes that have a page, each as often as it has one."""
    codes = []
    for path in sorted(glob.glob(os.path.join(root, "gossip/server/codes/codes_*.cc"))):
        with open(path, encoding="utf-8") as file:
            codes += PAGE.findall(file.read())
    return codes


def used(root=ROOT):
    """code -> the first place that gives it."""
    places = {}
    for folder in FOLDERS:
        for path in sorted(glob.glob(os.path.join(root, folder, "**", "*.cc"), recursive=True)
                           + glob.glob(os.path.join(root, folder, "**", "*.h"), recursive=True)):
            name = os.path.relpath(path, root)
            if name.startswith("gossip/server/codes/") or name == CONSTANTS:
                continue
            with open(path, encoding="utf-8") as file:
                text = COMMENT.sub("", file.read())
            for pattern in (CAPITALS, GIVEN):
                for match in pattern.finditer(text):
                    if not NOT_CODES.fullmatch(match.group(1)):
                        line = text.count("\n", 0, match.start(1)) + 1
                        places.setdefault(match.group(1), f"{name}:{line}")
    for name, enum in WORD_SWITCHES:
        path = os.path.join(root, name)
        with open(path, encoding="utf-8") as file:
            text = file.read()
        start = text.find(f"ToString({enum} ")
        if start < 0:
            sys.exit(f"{name} has no ToString({enum}); update WORD_SWITCHES in tidy_codes.py")
        body = text[start:text.find("\n}\n", start)]
        for word in WORD.findall(body):
            if word not in ("none", "unknown"):
                places.setdefault(word, f"{name} (ToString of {enum})")
    return places


def check(root=ROOT):
    """(place, message) of everything that is wrong."""
    have = pages(root)
    for code in sorted(set(have)):
        if have.count(code) > 1:
            yield "gossip/server/codes/codes_*.cc", f"{code} has {have.count(code)} pages"
    with open(os.path.join(root, CONSTANTS), encoding="utf-8") as file:
        declared = set(re.findall(r'"(\w+)";', file.read()))
    for code in sorted(declared ^ {code for code in have if code.isupper()}):
        yield CONSTANTS, f"{code} needs both a constant and a page"
    for code, place in sorted(used(root).items()):
        if code.isupper():
            yield place, f"use a constant of {CONSTANTS} for {code}"
        elif code not in have:
            yield place, f"{code} has no page in gossip/server/codes/codes_*.cc"


def main():
    findings = list(check())
    for place, message in findings:
        print(f"{place}: {message}")
    if not findings:
        print(f"codes: {len(pages())} pages, none is missing")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
