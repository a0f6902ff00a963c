"""Tests of tools/install's parts: what is packed, and that a prefix changes whole or not at all.
"""

import fcntl
import glob
import itertools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
import unittest.mock

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from package import contents, prefix, staging, stamp  # noqa: E402

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


class Contents(unittest.TestCase):
    def test_no_shipped_unit_starts_a_stopped_sottod(self) -> None:
        units = [path for top in ("cmd", "docs", "tools") for suffix in ("service", "conf")
                 for path in glob.glob(f"{top}/**/*.{suffix}", root_dir=ROOT, recursive=True)]
        self.assertTrue(units)
        for path in units:
            with open(os.path.join(ROOT, path), encoding="utf-8") as file:
                self.assertNotRegex(file.read(), r"(?m)^(Wants|Requires|BindsTo|Upholds)=.*sottod")

    def test_the_manual_comes_with_the_examples_that_it_links_to(self) -> None:
        place = self.enterContext(tempfile.TemporaryDirectory())
        staging.stage_tree(place)
        linked = []
        for page in glob.glob(f"{place}/**/*.md", recursive=True):
            with open(page, encoding="utf-8") as file:
                links = re.findall(r"\]\(((?:\.\./|docs/)*examples/[^)#]*)", file.read())
            linked += [os.path.join(os.path.dirname(page), link) for link in links]
        self.assertTrue(linked)
        self.assertEqual([path for path in linked if not os.path.exists(path)], [])

    def test_each_installed_header_compiles_alone_and_reaches_no_heavy_library(self):
        files = contents.header_files(ROOT)
        self.assertIn("include/sotto/agent.h", files)
        with tempfile.TemporaryDirectory() as folder:
            prefix.install(folder, [prefix.Entry(place, text.encode())
                                    for place, text in files.items()], "0")
            done = subprocess.run(
                ["g++", "-std=c++20", "-fsyntax-only", "-H", "-Iinclude", "-x", "c++", *files],
                cwd=folder, check=False, text=True, capture_output=True)
        self.assertEqual(done.returncode, 0, re.findall(".*error.*", done.stderr))
        self.assertIn("absl/status/status", done.stderr)
        self.assertIsNone(re.search(r"/(boost|openssl|google/protobuf)/|sqlite3\.h", done.stderr))

    def test_the_rules_for_bazel_name_themselves_where_they_are_installed(self):
        files = contents.bazel_rules(ROOT)
        for name in ("repositories.bzl", "BUILD.bazel", "rules_cc/cc/defs.bzl"):
            self.assertIn(f"share/sotto/bazel/{name}", files)
        labels = re.findall(r'Label\("//([^"]+)"\)', files["share/sotto/bazel/repositories.bzl"])
        self.assertNotEqual(labels, [])
        for label in labels:
            self.assertIn(label.replace(":", "/"), files)

    def test_every_library_that_the_build_links_with_must_be_listed(self):
        contents.check_links(["-Wl,--as-needed", "-labsl_status", "-lssl", "-lpthread"])
        with self.assertRaisesRegex(contents.ContentsError, "-lnew is linked with"):
            contents.check_links(["-lssl", "-lnew"])

    def test_only_the_server_links_boost_json(self):
        for library in contents.LIBRARIES:
            for text in (contents.pkg_config(library, (0, 1, 0)), contents.cmake_config([library]),
                         contents.bazel_build([library], ["-lssl"])):
                self.assertEqual("-lboost_json" in text, library.target == "server", text)

    def test_asio_is_configured_as_the_library_was_built(self):
        with open(os.path.join(ROOT, "tools/deps/BUILD.bazel"), encoding="utf-8") as file:
            built = re.search(r'name = "asio",.*? else \[(.*?)\]', file.read(), re.S).group(1)
        self.assertEqual(re.findall(r'"(\w+)"', built), list(contents.DEFINES))

    def test_the_version_is_told_once(self):
        with tempfile.TemporaryDirectory() as root:
            path = os.path.join(root, contents.VERSION_HEADER)
            os.makedirs(os.path.dirname(path))

            def write(dotted):
                with open(path, "w", encoding="utf-8") as file:
                    file.write("#define SOTTO_VERSION_MAJOR 1\n#define SOTTO_VERSION_MINOR 2\n"
                               f'#define SOTTO_VERSION_PATCH 3\n#define SOTTO_VERSION "{dotted}"\n')
            write("1.2.3")
            self.assertEqual(contents.version(root), (1, 2, 3))
            write("1.2.4")
            with self.assertRaisesRegex(contents.ContentsError, "SOTTO_VERSION is not 1.2.3"):
                contents.version(root)

    def test_cmake_takes_a_version_of_the_same_interface(self):
        for ours, asked, fits in (((0, 1, 2), "0.1", True), ((0, 1, 2), "0.1.3", False),
                                  ((0, 1, 2), "0.2", False), ((0, 2, 0), "0.1", True),
                                  ((1, 4, 0), "1.2", True), ((1, 4, 0), "2.0", False),
                                  ((1, 4, 0), "0.9", False), ((1, 4, 0), "", True)):
            self.assertEqual(self.cmake_accepts(ours, asked), fits, (ours, asked))

    def cmake_accepts(self, ours, asked):
        major, minor = (asked.split(".") + ["", ""])[:2]
        with tempfile.NamedTemporaryFile("w", suffix=".cmake", encoding="utf-8") as file:
            file.write(f'set(PACKAGE_FIND_VERSION "{asked}")\n'
                       f'set(PACKAGE_FIND_VERSION_MAJOR "{major}")\n'
                       f'set(PACKAGE_FIND_VERSION_MINOR "{minor}")\n'
                       f'{contents.cmake_version(ours)}'
                       'message("fits=${PACKAGE_VERSION_COMPATIBLE}")\n')
            file.flush()
            done = subprocess.run(["cmake", "-P", file.name], check=True, stderr=subprocess.PIPE,
                                  text=True)
        return "fits=TRUE" in done.stderr


class Version(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="sotto-version-")
        self.addCleanup(folder.cleanup)
        self.root = folder.name
        self.enterContext(unittest.mock.patch.dict(os.environ, SOURCE_DATE_EPOCH=""))
        shutil.copytree(f"{ROOT}/{contents.INCLUDE}", f"{self.root}/{contents.INCLUDE}")

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=a", "-c", "user.email=a@b.c", *words], check=True,
                       cwd=self.root, stdout=subprocess.DEVNULL)

    def test_the_stamp_names_the_commit_of_this_tree_only(self):
        self.assertEqual(stamp.bazel_flags(self.root), [])
        self.git("init", "--quiet")
        self.assertEqual(stamp.commit(self.root), "")
        self.git("add", ".")
        self.git("commit", "--quiet", "-m", "first")
        commit = stamp.commit(self.root)
        self.assertRegex(commit, "^[0-9a-f]{7}$")
        self.assertEqual(stamp.commit(self.root + "/gossip"), "")
        os.remove(self.root + "/gossip/include/sotto/version.h")
        self.assertEqual(stamp.commit(self.root), commit + ".changed")

    def commit_at(self, seconds, *options):
        with unittest.mock.patch.dict(os.environ, GIT_COMMITTER_DATE=f"{seconds} +0200"):
            self.git("commit", "--quiet", "--allow-empty", "-m", str(seconds), *options)

    def test_it_rises_with_each_commit_and_each_build_of_a_modified_tree(self):
        self.git("init", "--quiet")
        self.git("add", ".")
        changed = os.path.join(self.root, "new")
        seconds = itertools.count(1_800_000_000)
        told = []

        def build():
            with unittest.mock.patch.object(staging.time, "time", return_value=next(seconds)):
                return staging.version(self.root)

        for _ in range(11):
            self.commit_at(next(seconds))
            told.append(build())
            self.assertEqual(build(), told[-1])
            with open(changed, "w", encoding="utf-8"):
                told += [build(), build()]
            os.unlink(changed)
            self.commit_at(next(seconds), "--amend")
            told.append(build())
        for older, newer in zip(told, told[1:]):
            subprocess.run(["dpkg", "--compare-versions", older, "lt", newer], check=True)

    def test_the_time_comes_from_the_variable_the_commit_or_the_archive(self):
        os.utime(self.root + "/gossip/include/sotto/version.h", (0, 1_600_000_000))
        self.assertEqual(stamp.source_time(self.root), 1_600_000_000)
        self.git("init", "--quiet")
        self.commit_at(1_700_000_000)
        self.assertEqual(stamp.source_time(self.root), 1_700_000_000)
        os.environ["SOURCE_DATE_EPOCH"] = "1800000000"
        self.assertEqual(stamp.source_time(self.root), 1_800_000_000)
        self.assertRegex(staging.version(self.root), r"\.20270115080000\.\w+\.changed$")
        os.environ["SOURCE_DATE_EPOCH"] = "yesterday"
        with self.assertRaisesRegex(prefix.PrefixError, "SOURCE_DATE_EPOCH"):
            stamp.source_time(self.root)

    def test_without_all_commits_it_has_to_be_given(self):
        with self.assertRaises(prefix.PrefixError) as caught:
            staging.version(self.root)
        self.assertEqual(caught.exception.code, "PACKAGE_NO_COMMIT")
        self.git("init", "--quiet", "full")
        for subject in "ab":
            self.git("-C", "full", "commit", "--quiet", "--allow-empty", "-m", subject)
        self.git("clone", "--quiet", "--depth=1", f"file://{self.root}/full", "part")
        shutil.copytree(os.path.join(self.root, "gossip"), os.path.join(self.root, "part/gossip"))
        with self.assertRaises(prefix.PrefixError) as caught:
            staging.version(os.path.join(self.root, "part"))
        self.assertEqual(caught.exception.code, "PACKAGE_SHALLOW_CLONE")


def entries(**files):
    return [prefix.Entry(path.replace("__", "/"), data) for path, data in files.items()]


def tree(root):
    found = {}
    for folder, _, names in os.walk(root):
        for name in names:
            path = os.path.join(folder, name)
            with open(path, "rb") as file:
                found[os.path.relpath(path, root)] = file.read()
    return found


class Prefix(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.TemporaryDirectory(prefix="sotto-prefix-")
        self.addCleanup(self.folder.cleanup)
        self.root = os.path.join(self.folder.name, "opt/sotto")

    def put(self, name, data):
        place = os.path.join(self.root, name)
        os.makedirs(os.path.dirname(place), exist_ok=True)
        with open(place, "wb") as file:
            file.write(data)

    def assertRefused(self, code, call, *args):
        with self.assertRaises(prefix.PrefixError) as caught:
            call(*args)
        self.assertEqual(caught.exception.code, code)

    def test_twice_is_once_and_uninstalling_leaves_nothing(self):
        files = entries(bin__a=b"1", lib__deep__b=b"2")
        prefix.install(self.root, files, "1.0.0")
        once = tree(self.root)
        self.assertEqual(prefix.install(self.root, files, "1.0.0"), [])
        self.assertEqual(tree(self.root), once)
        self.assertEqual(once["lib/deep/b"], b"2")
        self.assertEqual(prefix.uninstall(self.root), (["bin/a", "lib/deep/b"], []))
        self.assertEqual(os.listdir(self.root), [])

    def test_modes_are_those_of_the_entries_whatever_the_umask(self):
        before = os.umask(0o077)
        self.addCleanup(os.umask, before)
        prefix.install(self.root, [prefix.Entry("bin/a", b"1", 0o755), prefix.Entry("b", b"1")],
                       "1.0.0")
        self.assertEqual([os.stat(os.path.join(self.root, name)).st_mode & 0o777
                          for name in ("bin/a", "b", "bin", prefix.MANIFEST)],
                         [0o755, 0o644, 0o755, 0o644])

    def test_what_a_new_version_lacks_goes(self):
        prefix.install(self.root, entries(a=b"1", old__b=b"2"), "1.0.0")
        self.assertEqual(prefix.install(self.root, entries(a=b"3"), "2.0.0"), ["old/b"])
        self.assertEqual(sorted(tree(self.root)), ["a", prefix.MANIFEST])
        self.assertFalse(os.path.exists(os.path.join(self.root, "old")))

    def test_a_file_of_somebody_else_is_never_overwritten(self):
        self.put("bin/a", b"theirs")
        self.assertRefused("INSTALL_FOREIGN_FILE", prefix.install, self.root,
                           entries(lib__x=b"1", bin__a=b"2"), "1.0.0")
        self.assertEqual(tree(self.root), {"bin/a": b"theirs"})
        self.put("bin/a", b"2")  # the very same bytes are no conflict
        prefix.install(self.root, entries(bin__a=b"2"), "1.0.0")

    def test_a_failure_at_any_step_leaves_the_old_or_the_new(self):
        old, new = entries(a=b"1", b=b"1", gone=b"1"), entries(a=b"2", b=b"2", d__c=b"2")
        prefix.install(self.root, old, "1.0.0")
        before = tree(self.root)
        for k in range(100):
            left = [k]

            def fault():
                left[0] -= 1
                if left[0] < 0:
                    raise OSError(28, "No space left on device", "x")
            try:
                prefix.install(self.root, new, "2.0.0", fault)
                break
            except prefix.PrefixError as error:
                self.assertEqual(error.code, "INSTALL_FAILED")
                self.assertEqual(tree(self.root), before, k)
        self.assertGreater(k, 5)
        self.assertEqual({path: data for path, data in tree(self.root).items()
                          if path != prefix.MANIFEST}, {"a": b"2", "b": b"2", "d/c": b"2"})

    def test_a_failure_in_a_new_prefix_leaves_no_folder(self):
        def fault():
            raise OSError(5, "Input/output error", "x")
        self.assertRefused("INSTALL_FAILED", prefix.install, self.root, entries(a__b=b"1"), "1",
                           fault)
        self.assertEqual(os.listdir(self.folder.name), [])

    def test_a_killed_run_is_completed_by_the_next(self):
        prefix.install(self.root, entries(a=b"1", gone=b"1"), "1.0.0")
        for k in range(1, 9):
            child = os.fork()
            if child == 0:
                left = [k]

                def fault():
                    left[0] -= 1
                    if left[0] < 0:
                        os._exit(9)
                prefix.install(self.root, entries(a=b"2", n__b=b"2"), "2.0.0", fault)
                os._exit(0)
            os.waitpid(child, 0)
            prefix.install(self.root, entries(a=b"2", n__b=b"2"), "2.0.0")
            self.assertEqual(sorted(tree(self.root)), ["a", "n/b", prefix.MANIFEST], k)
            prefix.install(self.root, entries(a=b"1", gone=b"1"), "1.0.0")

    def test_what_was_changed_since_stays(self):
        prefix.install(self.root, entries(a=b"1", b=b"1"), "1.0.0")
        self.put("a", b"mine now")
        self.assertEqual(prefix.uninstall(self.root), (["b"], ["a"]))
        self.assertEqual(tree(self.root), {"a": b"mine now"})

    def test_nothing_to_uninstall_is_said(self):
        self.assertRefused("INSTALL_NOT_HERE", prefix.uninstall, self.root)

    def test_a_manifest_that_leads_out_of_the_prefix_is_refused(self):
        for path in ("../x", "/etc/passwd", "a/../../x"):
            self.put(prefix.MANIFEST, b'{"files": {"%s": "0"}}' % path.encode())
            self.assertRefused("INSTALL_MANIFEST_BAD", prefix.uninstall, self.root)
        self.put(prefix.MANIFEST, b"[]")
        self.assertRefused("INSTALL_MANIFEST_BAD", prefix.install, self.root, entries(a=b""), "1")

    def test_two_at_once_are_refused(self):
        os.makedirs(self.root)
        handle = os.open(self.root, os.O_RDONLY)
        self.addCleanup(os.close, handle)
        fcntl.flock(handle, fcntl.LOCK_EX)
        self.assertRefused("INSTALL_BUSY", prefix.install, self.root, entries(a=b"1"), "1")


if __name__ == "__main__":
    unittest.main()
