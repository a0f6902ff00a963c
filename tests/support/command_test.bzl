"""A test that runs one shell command, and the tags that select the suites.

sh_test and py_test would need rules_shell and rules_python, which Debian does not package.
"""

# What a test can need beyond `tools/setup check`. docs/internals/testing.md describes each tag.
_NEEDS = ["browser", "database", "packaging", "root", "servers", "tools"]

def suite_tags(tags):
    """Checks the tags. A test with a `needs-` tag also gets `extended`."""
    needs = [tag[len("needs-"):] for tag in tags if tag.startswith("needs-")]
    for need in needs:
        if need not in _NEEDS:
            fail("unknown tag needs-%s; a test can need: %s" % (need, ", ".join(_NEEDS)))
    implied = ["extended"] if needs else []
    if "root" in needs:
        # A shared cache would give root the skipped cases of another user.
        implied.append("no-remote")
    return depset(tags + implied).to_list()

def _command_test_impl(ctx):
    script = ctx.actions.declare_file(ctx.label.name + ".sh")
    text = '#!/bin/sh\nset -e\n%s "$@"\n' % ctx.attr.command
    ctx.actions.write(script, text, is_executable = True)
    runfiles = ctx.runfiles(files = ctx.files.data)
    for target in ctx.attr.data:
        runfiles = runfiles.merge(target[DefaultInfo].default_runfiles)
    return [DefaultInfo(executable = script, runfiles = runfiles)]

command_test = rule(
    implementation = _command_test_impl,
    doc = "Runs `command` with the test's arguments. Paths are as in the source tree.",
    attrs = {
        "command": attr.string(mandatory = True),
        "data": attr.label_list(allow_files = True),
    },
    test = True,
)
