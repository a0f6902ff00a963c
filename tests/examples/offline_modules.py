"""Lets Bazel 7 resolve modules without a registry.

Bazel's built-in module depends on ten others, even for a build that uses none of them. Local
stand-ins replace them, so a test that uses these does not cover the Bazel Central Registry.
"""

import os
import shutil

from embedding import ROOT, write

UNUSED = ("apple_support", "buildozer", "protobuf", "rules_java", "rules_license", "rules_proto",
          "rules_python", "zlib")
HOST_PLATFORM = """\
use_repo(use_extension("//host:extension.bzl", "host_platform"), "host_platform")
"""


def settings(folder: str, install_base: str) -> str:
    """Writes the modules into `folder`, and returns the lines for a .bazelrc."""
    shutil.copytree(f"{ROOT}/tools/bazel/rules_cc", f"{folder}/rules_cc")
    shutil.copytree(f"{install_base}/platforms", f"{folder}/platforms")
    os.mkdir(f"{folder}/empty-registry")
    lines = [f"--registry=file://{folder}/empty-registry", "--lockfile_mode=off",
             "--noenable_workspace"]
    for name in (*UNUSED, "platforms", "rules_cc"):
        extra = HOST_PLATFORM if name == "platforms" else ""
        write(f"{folder}/{name}/MODULE.bazel", f'module(name = "{name}")\n{extra}')
        write(f"{folder}/{name}/BUILD.bazel", "")
        lines.append(f"--override_module={name}={folder}/{name}")
    return "".join(f"common {line}\n" for line in lines)
