"""Tests of the house rules: each rule is broken once, and each near miss passes."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
import xml.etree.ElementTree as ElementTree

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from house import core_sources, count_tests, purity, tidy_rules, unity_names  # noqa: E402


def messages(path, text, **kwargs):
    return [message for _, message in tidy_rules.check(path, text, **kwargs)]


def header(path, body):
    guard = tidy_rules.guard_of(path)
    return f"// What it is.\n#ifndef {guard}\n#define {guard}\n{body}\n#endif  // {guard}\n"


class Lines(unittest.TestCase):
    def test_a_line_of_100_columns_passes_and_one_of_101_does_not(self):
        self.assertEqual(messages("gossip/a.cc", "int a; //" + " b" * 45 + "c\n"), [])
        self.assertIn("101 columns", messages("gossip/a.cc", "int a; // " + "b c" * 30 + "d\n")[0])

    def test_a_long_word_alone_may_stand(self):
        self.assertEqual(messages("gossip/a.cc", "// https://example.org/" + "x" * 100 + "\n"), [])

    def test_tabs_trailing_spaces_and_missing_newlines_are_found(self):
        self.assertEqual(messages("gossip/a.cc", "\tint a;\n"), ["a tab"])
        self.assertEqual(messages("tools/package/debian/rules", "%:\n\tdh $@\n"), [])
        self.assertEqual(messages("gossip/a.cc", "int a; \n"), ["space at the end of the line"])
        self.assertEqual(messages("gossip/a.cc", "int a;"), ["no newline at the end of the file"])

    def test_work_left_undone_is_found(self):
        self.assertEqual(len(messages("gossip/a.cc", "// TO" + "DO: later\n")), 1)


class MessageSearches(unittest.TestCase):
    def test_only_the_fallbacks_and_tests_may_search_a_message(self):
        for suffix, code in [("cc", 'note.text.starts_with(node + " ");'),
                             ("cc", 'absl::StrContains(\n    read.status().message(), id);'),
                             ("cc", 'if (error.message() == "busy") return;'),
                             ("js", 'error.message.includes("busy");'),
                             ("py", 'retry = "busy" in error.detail')]:
            self.assertIn("searches a message", messages(f"cmd/a.{suffix}", code + "\n")[0])
            self.assertEqual(messages(f"tests/a.{suffix}", code + "\n"), [])
            self.assertEqual(messages("gossip/server/api/client/older_daemons.cc", code + "\n"), [])

    def test_codes_and_line_breaks_may_be_searched(self):
        for code in ['note.code.starts_with("KEY_");', "error.message.find('\\n');"]:
            self.assertEqual(messages("cmd/a.cc", code + "\n"), [])


class LogReads(unittest.TestCase):
    def test_only_the_log_and_tests_read_a_record(self):
        for code in ['if (record.event == "sync") Reset();',
                     "void F(const LogRecord& line) { for (auto& one : line.fields) Use(one); }",
                     "void F(LogRecord* last) { is_bad = last->level >= LogLevel::kWarn; }",
                     "const auto line = ToLogRecord(event);\nRun(line.event);",
                     "std::ranges::count(lines, name, &LogRecord::event);",
                     "if (FormatRecord(line).contains(name)) return;"]:
            self.assertIn("reads a log record", messages("gossip/a.cc", code + "\n")[0])
            self.assertIn("reads a log record", messages("cmd/a.cc", code + "\n")[0])
            self.assertEqual(messages("tests/a.cc", code + "\n"), [])
            self.assertEqual(messages("gossip/server/log/log.cc", code + "\n"), [])

    def test_a_record_may_be_built_and_passed_on(self):
        for code in ['record.fields.emplace_back("peer", peer);', "record.level = LogLevel::kWarn;",
                     "record.event =\n    Name();", "void F(const LogRecord& line) { log(line); }",
                     'if (change.event == "died") return;']:
            self.assertEqual(messages("gossip/a.cc", code + "\n"), [])


class PlainMutexes(unittest.TestCase):
    def test_the_agent_and_the_server_use_the_annotated_mutex(self):
        for code in ["std::mutex mutex_;", "static std::shared_mutex mutex;",
                     "const std::lock_guard lock(mutex_);", "std::unique_lock lock(mutex_);"]:
            for path in ["gossip/agent/a.cc", "gossip/server/log/outbox.cc"]:
                self.assertIn("use Mutex and MutexLock", messages(path, code + "\n")[0])
            for path in ["gossip/server/log/log.cc", "gossip/base/a.cc", "tests/a.cc"]:
                self.assertEqual(messages(path, code + "\n"), [])
        for code in ["const MutexLock lock(mutex_);", "// as std::mutex does"]:
            self.assertEqual(messages("gossip/agent/a.cc", code + "\n"), [])


class Functions(unittest.TestCase):
    def spans(self, code):
        return list(tidy_rules.functions_of(tidy_rules.strip_code(code)))

    def test_a_function_is_measured_from_its_first_line_to_its_brace(self):
        code = "namespace a {\nint F(\n  int b) {\n  return b;\n}\n}\n"
        self.assertEqual(self.spans(code), [(2, 5)])

    def test_methods_in_classes_and_constructors_with_braces_are_seen(self):
        code = "class A {\n int F() {\n return 1;\n }\n};\nA::A() : b_{1}, c_(2) {\n x();\n}\n"
        self.assertEqual(self.spans(code), [(2, 4), (6, 8)])

    def test_braces_in_text_and_comments_do_not_count(self):
        self.assertEqual(self.spans('void F() {\n  g("}}}");  // }\n  h(\'}\');\n}\n'), [(1, 4)])

    def test_lambdas_and_tables_belong_to_their_function(self):
        code = ("void F() {\n  auto g = [&](int a) {\n    return a;\n  };\n"
                "  T t[] = {{1}, {2}};\n}\n")
        self.assertEqual(self.spans(code), [(1, 6)])

    def test_a_function_of_70_lines_passes_and_one_of_71_does_not(self):
        body = "void F() {\n" + "  g();\n" * 68 + "}\n"
        self.assertEqual(messages("gossip/a.cc", body), [])
        self.assertEqual(len(messages("gossip/a.cc", body.replace("{\n", "{\n  g();\n", 1))), 1)


class Headers(unittest.TestCase):
    def test_a_good_header_passes(self):
        self.assertEqual(messages("gossip/a.h", header("gossip/a.h", "int A();")), [])

    def test_a_header_without_words_or_with_a_wrong_guard_is_found(self):
        mute = header("gossip/a.h", "").replace("// What it is.\n", "")
        self.assertTrue(messages("gossip/a.h", mute))
        self.assertTrue(messages("gossip/a.h", header("gossip/b.h", "")))


class Includes(unittest.TestCase):
    def test_openssl_stays_in_its_files(self):
        line = "#include <openssl/evp.h>\n"
        self.assertEqual(messages("crypto/frame/frame_codec.cc", line), [])
        self.assertTrue(messages("gossip/node.cc", line))
        self.assertTrue(messages("crypto/hkdf.h", header("crypto/hkdf.h", line)))
        path = "crypto/openssl_internal.h"
        self.assertEqual(messages(path, header(path, line)), [])

    def test_asio_and_protobuf_stay_out_of_headers(self):
        for name in ("boost/asio.hpp", "boost/beast/http.hpp", "google/protobuf/message.h"):
            line = f"#include <{name}>\n"
            self.assertEqual(messages("gossip/node.cc", line), [], name)
            self.assertTrue(messages("sotto/node.h", header("sotto/node.h", line)), name)

    def test_sql_stays_in_store(self):
        self.assertEqual(messages("store/sqlite_table.cc", "#include <sqlite3.h>\n"), [])
        self.assertTrue(messages("cmd/sottod/main.cc", "#include <sqlite3.h>\n"))


class Time(unittest.TestCase):
    def test_clocks_only_on_the_allowlist(self):
        line = "auto now = std::chrono::steady_clock::now();\n"
        self.assertEqual(messages("gossip/node_impl.cc", line), [])
        self.assertTrue(messages("gossip/probe.cc", line))
        self.assertTrue(messages("gossip/testing/world.cc", line))

    def test_sleeps_only_on_the_allowlist(self):
        line = "std::this_thread::sleep_for(1s);\n"
        self.assertTrue(messages("gossip/node_impl.cc", line))
        self.assertTrue(messages("tests/gossip/probe_test.cc", line))
        self.assertEqual(messages("tests/e2e/membership/join_test.cc", line), [])

    def test_a_loop_does_not_run_over_a_view_that_nobody_holds(self):
        bad = "  for (const MemberInfo& member : node->View()->members) {\n  }\n"
        good = "  for (const MemberInfo& member : view->members) use(node->View()->leader);\n"
        self.assertTrue(messages("cmd/a.cc", bad))
        self.assertTrue(messages("cmd/a.cc", bad.replace("node->", "(*node)->")))
        self.assertEqual(messages("cmd/a.cc", good), [])
        three = "  for (int i = 0; i < 3; ++i) use(sotto::A(), node->View()->leader);\n"
        self.assertEqual(messages("cmd/a.cc", three), [])

    def test_the_product_uses_no_rtti(self):
        for code in ["dynamic_cast<A*>(b);", "std::dynamic_pointer_cast<A>(b);", "typeid(a);",
                     "std::any a;", "std::any_cast<A>(b);", "std::get_deleter<A>(b);",
                     "log.target<A>();", "log->template target<A<int>>();", "log.target_type();"]:
            for room in ("cmd", "crypto", "gossip", "gossip/testing", "store"):
                self.assertIn("needs RTTI", messages(f"{room}/a.cc", code + "\n")[0])
            self.assertEqual(messages("tests/a.cc", code + "\n"), [])

    def test_abseil_formats_text(self):
        for code in ["std::format(a, b);", "std::format_to(a, b);", "std::println(a);"]:
            self.assertIn("use absl::StrFormat", messages("tests/a.cc", code + "\n")[0])
        self.assertEqual(messages("tests/a.cc", "std::printf(a);\n"), [])

    def test_similar_names_are_no_rtti(self):
        for code in ["std::any_of(a, b, c);", "request.target();", "a.target < b && c > d();",
                     "static_cast<A*>(b);  // no dynamic_cast"]:
            self.assertEqual(messages("gossip/a.cc", code + "\n"), [])

    def test_words_of_a_comment_are_free(self):
        text = "// steady_clock::now() is not read here\n"
        self.assertEqual(messages("gossip/probe.cc", text), [])


def _includes(path, name):
    return [text for text in messages(path, f'#include "{name}"\n') if text.startswith("<")]


class Rooms(unittest.TestCase):
    def test_includes_go_downward(self):
        for path, name in (("gossip/base/a.cc", "crypto/b.h"), ("crypto/a.h", "gossip/wire/b.h"),
                           ("gossip/protocol/a.cc", "sotto/node.h"), ("store/a.cc", "cmd/b.h"),
                           ("gossip/node/a.cc", "store/b.h"), ("cmd/a.cc", "tests/b.h"),
                           ("gossip/node.cc", "gossip/testing/b.h")):
            self.assertTrue(_includes(path, name), (path, name))
            self.assertEqual(_includes(name, path.replace(".cc", ".h")), [], (name, path))

    def test_the_agent_and_the_server_are_above_the_store(self):
        for path, name in (("store/a.cc", "gossip/agent/b.h"), ("store/a.cc", "sotto/agent.h"),
                           ("gossip/agent/a.cc", "gossip/server/b.h"),
                           ("gossip/server/a.cc", "cmd/b.h")):
            self.assertTrue(_includes(path, name), (path, name))
            self.assertEqual(_includes(name, path.replace(".cc", ".h")), [], (name, path))

    def test_a_public_header_includes_only_public_headers_below_it(self):
        path = "gossip/include/sotto/agent.h"
        self.assertIn("no internal one", str(messages(path, '#include "gossip/base/check.h"\n')))
        self.assertTrue(_includes(path, "sotto/server.h"))
        self.assertTrue(_includes(path, "sotto/testing.h"))
        self.assertEqual(_includes(path, "sotto/node.h"), [])
        self.assertIn("BUILD.bazel", str(messages("gossip/include/sotto/new.h", "")))

    def test_tests_may_include_all(self):
        self.assertEqual(_includes("tests/a.cc", "gossip/server/log/log.h"), [])
        self.assertEqual(_includes("gossip/testing/a.cc", "sotto/node.h"), [])


class Core(unittest.TestCase):
    def test_the_words_of_the_core(self):
        core = {"gossip/probe.cc"}
        for line in ("double a;", "std::unordered_map<int, int> m;",
                     "absl::flat_hash_map<int, int> m;", "std::mutex m;",
                     "std::atomic<int> a;", "printf(a);", "absl::BitGen g;"):
            self.assertTrue(messages("gossip/probe.cc", line + "\n", core=core), line)
            self.assertEqual(messages("gossip/node_impl.cc", line + "\n", core=core), [])

    def test_the_closure_follows_deps_and_names_third_parties(self):
        with tempfile.TemporaryDirectory() as root:
            for package, text in (
                    ("gossip/protocol", 'load("//tools:copts.bzl", "SOTTO_COPTS")\n'
                     'cc_library(name = "protocol", hdrs = ["protocol.h"], copts = SOTTO_COPTS,\n'
                     '           deps = [":time", "//gossip/base:check", "//tools/deps:absl"])\n'
                     'cc_library(name = "time", hdrs = ["time.h"])\n'
                     'cc_library(name = "node", deps = ["//tools/deps:asio"])\n'),
                    ("gossip/base", 'cc_library(name = "check", hdrs = ["check.h"])\n')):
                os.makedirs(os.path.join(root, package))
                path = os.path.join(root, package, "BUILD.bazel")
                with open(path, "w", encoding="utf-8") as file:
                    file.write(text)
            files, outside = core_sources.core_closure(root)
            self.assertEqual(files, ["gossip/base/check.h", "gossip/protocol/protocol.h",
                                     "gossip/protocol/time.h"])
            self.assertEqual(outside, ["//tools/deps:absl"])


class UnityNames(unittest.TestCase):
    def clashes(self, units='[["keys/*"]]', **texts):
        files = {path.replace("_", "/") + ".cc":
                 f'#include "store/shared.h"\nnamespace {{\n{text}\n}}  // namespace\n'
                 for path, text in texts.items()}
        files["store/shared.h"] = "int Shared();\n"
        files["store/BUILD.bazel"] = f'sotto_library(name = "store", units = {units})'
        with tempfile.TemporaryDirectory() as root, contextlib.chdir(root):
            for path, text in files.items():
                os.makedirs(os.path.dirname(path), exist_ok=True)
                with open(path, "w", encoding="utf-8") as file:
                    file.write(text)
            return [path for path, _ in unity_names.check(files)]

    def test_directories_in_one_unit_share_their_names(self):
        self.assertEqual(self.clashes("[]", store_a="int F();", store_keys_b="int F();"),
                         ["store/keys/b.cc"])

    def test_a_name_must_not_hide_a_shared_one_from_another_directory(self):
        texts = {"store_a": "int Shared();", "store_keys_b": "int F() { return Shared(); }"}
        self.assertEqual(self.clashes("[]", **texts), ["store/a.cc"])
        self.assertEqual(self.clashes(**texts), [])

    def test_overloads_in_one_directory_are_reported(self):
        self.assertEqual(self.clashes(store_a="int F(int a);", store_b="int F(bool a);"),
                         ["store/b.cc"])

    def test_aliases_tests_and_other_directories_are_allowed(self):
        self.assertEqual(self.clashes(store_a="using A = int;", store_b="using A = int;"), [])
        self.assertEqual(self.clashes(store_a="int F();", store_keys_b="int F();"), [])
        self.assertEqual(self.clashes(tests_a="int F();", tests_b="int F();"), [])


class Purity(unittest.TestCase):
    def check(self, text):
        with tempfile.TemporaryDirectory() as root:
            os.makedirs(os.path.join(root, "gossip"))
            for name, body in (("gossip/a.cc", text), ("gossip/b.h", "#define NODE 1\n")):
                with open(os.path.join(root, name), "w", encoding="utf-8") as file:
                    file.write(body)
            return purity.check_file("g++", root, "gossip/a.cc", ["gossip/a.cc"])

    def test_plain_standard_headers_and_abseil_strings_pass(self):
        self.assertEqual(self.check("#include <memory>\n#include <functional>\n#include <map>\n"
                                    '#include "absl/strings/str_cat.h"\n'), [])

    def test_each_forbidden_header_is_found(self):
        for name in ("boost/asio.hpp", "openssl/evp.h", "google/protobuf/message.h", "chrono",
                     "thread", "mutex", "random", "unordered_map", "sys/socket.h",
                     "absl/time/time.h"):
            self.assertTrue(self.check(f"#include <{name}>\n"), name)

    def test_a_header_of_this_tree_outside_the_core_is_found(self):
        self.assertTrue(self.check('#include "gossip/b.h"\n'))

    def test_a_file_that_does_not_compile_is_an_error_and_no_pass(self):
        with self.assertRaises(purity.CompileError):
            self.check("#include <no_such_header.h>\n")


class Scripts(unittest.TestCase):
    TOOLS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))

    def run_tool(self, *command):
        return subprocess.run(command, cwd=self.TOOLS, stdin=subprocess.DEVNULL, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def test_setup_lists_its_packages_and_refuses_other_words(self):
        listed = self.run_tool("./setup", "--list")
        self.assertEqual(listed.returncode, 0)
        self.assertIn("bazel-bootstrap\n", listed.stdout)
        self.assertEqual(self.run_tool("./setup", "--what").returncode, 2)

    def test_format_finds_what_is_not_formatted_and_mends_it(self):
        with tempfile.TemporaryDirectory() as folder:
            path = os.path.join(folder, "a.cc")
            with open(path, "w", encoding="utf-8") as file:
                file.write("int  A( ) {return 1;}\n")
            found = self.run_tool("./format", "--check", path)
            self.assertEqual(found.returncode, 1)
            self.assertIn("a.cc", found.stdout)
            self.assertEqual(self.run_tool("./format", path).returncode, 0)
            self.assertEqual(self.run_tool("./format", "--check", path).returncode, 0)

    def test_check_refuses_an_unknown_flag(self):
        self.assertEqual(self.run_tool("./check", "--fast").returncode, 2)


class Links(unittest.TestCase):
    def test_a_broken_link_is_found_and_code_is_not_read(self):
        exists = {"docs/a.md"}.__contains__
        good = "[a](a.md#x) [w](https://e.org)\n"
        self.assertEqual(messages("docs/b.md", good, exists=exists, read=lambda _: "# X\n"), [])
        self.assertTrue(messages("docs/b.md", "[c](c.md)\n", exists=exists))
        self.assertEqual(messages("docs/b.md", "```\n[c](c.md)\n```\n", exists=exists), [])

    def test_the_map_names_what_stands_in_its_files(self):
        def read(path):
            if path != "a/b.cc":
                raise FileNotFoundError(2, "", path)
            return "void Probe::Ask() {"

        row = "| a probe | `{}` | `{}` asks |\n"
        self.assertEqual(messages("ARCHITECTURE.md", row.format("a/b.cc", "Probe::Ask"), read=read),
                         [])
        for place, name in (("a/b.cc", "As"), ("a/c.cc", "Ask")):
            self.assertTrue(messages("ARCHITECTURE.md", row.format(place, name), read=read))

    def test_the_review_guide_names_only_what_exists(self):
        files = {"a/b.cc": "// Gone() {\nint Probe::Ask(int a,\n   int b) {\n  Called();\n}\n",
                 "tests/a/BUILD.bazel": "", "tests/models/a.pv": "",
                 "tests/a/c/b_test.cc": "TEST_F(A, Holds) {\n// TEST(A, Gone) {\n"}

        def read(path):
            if path not in files:
                raise FileNotFoundError(2, "", path)
            return files[path]

        page = ("| x | `a/b.cc` `Probe::Ask` | `//tests/a:c/b_test` `Holds` | `a.pv` |\n"
                "| y | `a/b.cc` | 5 |\n")
        guide = "docs/internals/review-guide.md"
        self.assertEqual(messages(guide, page, read=read), [])
        for old, new in (("Probe::Ask", "Gone"), ("Probe::Ask", "Called"), ("Holds", "Gone"),
                         ("b.cc", "c.cc"), ("b_test", "c_test"), ("a:c/", "a/c:"), ("a.pv", "b.pv"),
                         ("5", "50"), ("y", "y " * 1200)):
            self.assertTrue(messages(guide, page.replace(old, new, 1), read=read), new)


class Counts(unittest.TestCase):
    def test_cases_are_counted_by_result(self):
        report = ElementTree.fromstring(
            '<testsuites><testsuite><testcase name="a" status="run"/>'
            '<testcase name="b" status="run"><failure message="x"/></testcase>'
            '<testcase name="c" status="notrun"/>'
            '<testcase name="d" status="run"><skipped/></testcase></testsuite></testsuites>')
        self.assertEqual(count_tests.count_cases(report), (1, ["b"], 2))

    def test_a_target_that_failed_without_a_failing_case_counts_as_one(self):
        self.assertEqual(count_tests.settle(3, [], 0, "TIMEOUT", "//a:b"),
                         (3, ["//a:b (TIMEOUT)"], 0))
        self.assertEqual(count_tests.settle(3, ["x"], 1, "FAILED", "//a:b"), (3, ["//a:b x"], 1))

    def test_a_target_that_ran_no_case_is_no_pass(self):
        self.assertEqual(count_tests.settle(0, [], 4, "PASSED", "//a:b"), (0, [], 4))
        self.assertEqual(count_tests.settle(0, [], 0, "PASSED", "//a:b"), (0, [], 1))


if __name__ == "__main__":
    unittest.main()
