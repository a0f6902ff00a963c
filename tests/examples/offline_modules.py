"""Lets Bazel 7 resolve modules without a registry.

Bazel's built-in module depends on ten others, even for a build that uses none of them. Local
stand-ins replace them, so a test that uses these does not cover the Bazel Central Registry.
"""

import os
import shutil

import conda
from embedding import ROOT, Bazel, write

UNUSED = ("apple_support", "buildozer", "protobuf", "rules_java", "rules_license", "rules_proto",
          "rules_python", "zlib")
HOST_PLATFORM = """\
use_repo(use_extension("//host:extension.bzl", "host_platform"), "host_platform")
"""


def settings(folder: str, install_base: str) -> str:
    """Writes the modules into `folder`, and returns the lines for a .bazelrc."""
    shutil.rmtree(folder, ignore_errors=True)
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


def bazel_7(folder: str) -> Bazel:
    """conda-forge's Bazel 7 for this workspace. Later versions must download their C++ rules."""
    prefix = f"{folder}.conda"
    conda.install(prefix, "bazel=7")
    print(conda.versions(prefix, "bazel"), flush=True)
    bazel = Bazel(folder, "env", f"JAVA_HOME={prefix}/lib/jvm", f"{prefix}/bin/bazel", limit=3600)
    install_base = bazel("info", "--noenable_bzlmod", "install_base").split()[-1]
    bazel.set(settings(f"{folder}.modules", install_base))
    return bazel
