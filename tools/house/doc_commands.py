"""Finds `sotto` and `sottod` commands and options that the programs do not accept, in Markdown,
in the string literals of the source and in the web UI.

The commands are read from docs/reference/cli.md, which `tools/reference --check` keeps current.
A message can also use "sotto" as the subject of a sentence, so outside code markup an unknown
word is reported only if it does not read as English.
"""

import dataclasses
import html
import re
from collections.abc import Iterator

REFERENCE = "docs/reference/cli.md"

_PROGRAM = re.compile(r"(?<![\w./:=@-])(?:/usr(?:/local)?/bin/)?(sottod?) (?=[a-z-])")
# What precedes "sotto" where it is run, as opposed to named as a user, a package or the product.
_RUN_BEFORE = re.compile(r"(?:^|[$#|;&(`>:]|\b(?:[Rr]un|[Tt]ry|sudo|do|then)|\bssh \S+"
                         r"|\bsudo -u \S+|\b[A-Z_]+=\S*) *$")
_TOKEN = re.compile(r"""'[^']*'|"[^"]*"|\$\([^)]*\)|\S+""")
_ENGLISH = frozenset("""a after again also and are as at be because before but by can cannot command
could did do first for from here if in instead into itself may must never no not now of on once only
or should so that the then there through to until when where which while will with without
would""".split())
_NOT_MESSAGES = ("sotto key self-test",)  # input to cryptography
_SHELLS = ("", "sh", "bash", "shell", "console", "text", "ini")
_LITERAL = re.compile(r'''R"(\w*)\((.*?)\)\1"|"((?:\\.|[^"\\\n])*)"|//[^\n]*|/\*.*?\*/'''
                      r"""|(?<![0-9A-Fa-f])'(?:\\.|[^'\\\n])+'""", re.S)


@dataclasses.dataclass
class Command:
    name: str
    options: dict[str, str] = dataclasses.field(default_factory=dict)  # name -> its value, or ""
    commands: dict[str, "Command"] = dataclasses.field(default_factory=dict)
    takes_arguments: bool = False


def parse_reference(text: str) -> Command:
    """A root whose commands are the programs."""
    root = Command("")
    for path, body in re.findall(r"^###? (sottod?\b[^\n]*)\n(.*?)(?=^##|\Z)", text, re.M | re.S):
        *parents, name = path.split()
        parent = root
        for word in parents:
            parent = parent.commands[word]
        command = Command(path, {"-h": "", "--help": ""})
        if not parents:
            command.options["--version"] = ""
        aliases = re.findall(r"`([^`]+)`", "".join(re.findall(r"^Aliases: .*", body, re.M)))
        parent.commands.update(dict.fromkeys([name, *aliases], command))
        for cell in re.findall(r"^\| `([^`]+)` \|", body, re.M):
            option = re.fullmatch(r"(-[\w-]+(?:, -[\w-]+)*) ?(.*)", cell.replace("\\|", "|"))
            if option:
                command.options.update(dict.fromkeys(option[1].split(", "), option[2]))
            else:
                command.takes_arguments = True
    return root


def _words(text: str) -> list[str]:
    """The words of the command at the start of `text`."""
    words = []
    for token in _TOKEN.findall(re.split(r"`|  |\n", text)[0]):
        if re.match(r"\[[a-z]|[|&;#(]|[0-9]?>|<($|[(</])|--$", token):
            break
        word = token if token[0] in "'\"$" else re.split(r"""[;)"]|[.,:?!']+$""", token)[0]
        words += re.split(r"\|(?=--)", word.strip("[]"))
        if word != token:
            break
    return words


def _is_word(text: str) -> bool:
    return re.fullmatch(r"[a-z][a-z-]*", text) is not None


def _is_english(word: str) -> bool:
    return word in _ENGLISH or (word.endswith(("s", "ed")) and word not in ("ls", "status"))


def _fault(program: Command, words: list[str], is_code: bool, is_run: bool) -> str | None:
    command, options, has_argument = program, dict(program.options), False
    rest = iter(words)
    for word in rest:
        if re.match(r"--?[a-zA-Z]", word):
            name, equals, value = word.partition("=")
            if not word.startswith("--") and options.get(word[:2]) and word[2:]:
                name, equals, value = word[:2], "=", word[2:]
            if name not in options:
                return f'"{command.name}" has no option {name}'
            if options[name] and not equals:
                value = next(rest, "")
            choices = options[name].split("|")
            if len(choices) > 1 and all(map(_is_word, [value, *choices])) and value not in choices:
                return f'{name} of "{command.name}" takes {options[name]}, not {value}'
        elif word in command.commands and not has_argument:
            command = command.commands[word]
            options.update(command.options)
        elif word == "help" and command is program:
            continue
        elif not is_code and _is_english(word) and (word in _ENGLISH or not has_argument):
            return None
        elif command.takes_arguments:
            has_argument = True
        elif not _is_word(word):
            return None  # a placeholder: what follows depends on it
        elif is_code or (command.commands and (is_run or command is not program)):
            return f'"{command.name}" has no command {word}'
        else:
            return None
    return None


def _faults(root: Command, text: str, is_code: bool) -> Iterator[str]:
    for match in _PROGRAM.finditer(text):
        before = text[:match.start()].rpartition("\n")[2]
        is_run = _RUN_BEFORE.search(before) is not None
        is_quoted = before.endswith("`") and before.count("`") % 2 == 1
        words = _words(text[match.end():])
        program = root.commands[match[1]]
        if not is_run and not (words and words[0] in program.commands):
            # "journalctl -u sottod -n 50", but not "start it with sottod --nope".
            if re.search(r"(?<!\S)-\S* +$|\b(?:systemctl|apt|dpkg)\b", before):
                continue
        if fault := _fault(program, words, is_quoted or (is_code and is_run), is_run):
            yield fault


def _span(root: Command, code: str) -> Iterator[str]:
    """A code span can omit the program: `keys rotate --now`."""
    words = code.split()
    command = root.commands["sotto"].commands.get(words[0]) if words else None
    if command and len(words) > 1 and (words[1] in command.commands or words[1].startswith("--")):
        code = "sotto " + code
    return _faults(root, code, True)


def _markdown(root: Command, text: str) -> Iterator[tuple[int, str]]:
    language, pending = None, ""
    for number, line in enumerate(text.split("\n"), 1):
        found: list[str] = []
        if line.lstrip().startswith("```"):
            language = line.strip("` ") if language is None else None
        elif language is None:
            for code in re.findall(r"`([^`]+)`", line):
                found += _span(root, code.replace("\\|", "|"))
        elif language in _SHELLS and line.endswith("\\"):
            pending += line[:-1].strip() + " "
        elif language in _SHELLS:
            # A block also holds output, which is prose unless a prompt precedes it.
            line, pending = pending + line.strip(), ""
            is_code = line.startswith("$ ") or (language in ("sh", "bash") and line[:1] != "#")
            found += _faults(root, line, is_code)
        yield from ((number, fault) for fault in found)


def _literals(text: str) -> Iterator[tuple[int, str]]:
    """The string literals of C++ source with their lines; adjacent literals are joined."""
    line, joined, end = 1, "", 0
    for match in _LITERAL.finditer(text):
        if match[0][0] not in 'R"':
            continue
        if not joined or text[end:match.start()].strip():
            yield line, joined
            line, joined = text.count("\n", 0, match.start()) + 1, ""
        joined += match[2] or (match[3] or "").replace("\\n", "\n").replace('\\"', '"')
        end = match.end()
    yield line, joined


def check(path: str, text: str, root: Command) -> Iterator[tuple[int, str]]:
    if path.startswith(("tests/", "tools/")) and not path.endswith(".md"):
        return
    if path.endswith(".md"):
        yield from _markdown(root, text)
    elif path.endswith((".cc", ".h")):
        for number, literal in _literals(text):
            if literal not in _NOT_MESSAGES:
                yield from ((number, fault) for fault in _faults(root, literal, False))
    elif path.endswith((".html", ".js", ".yml", ".yaml", ".toml", ".service", ".json")):
        for number, line in enumerate(text.split("\n"), 1):
            line = html.unescape(re.sub(r"</?code[^>]*>", "`", line))
            yield from ((number, fault) for fault in _faults(root, line, False))
