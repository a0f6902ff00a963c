"""A test that runs a shell script beside three copies of your daemon (docs/partition-tests.md).

It replaces sh_test, which Bazel 9 has only through rules_shell.
"""

_LAUNCHER = """\
#!/bin/sh
PATH=$PWD/$(dirname {cli}):$PATH
exec sh {with_cluster} {relay}--daemon {daemon} sh {script} "$@"
"""

def _quote(text):
    return "'%s'" % text.replace("'", "'\\''")

def _path(file):
    return _quote("./" + file.short_path)

def _cluster_test_impl(ctx):
    launcher = ctx.actions.declare_file(ctx.label.name + "_launcher")
    text = _LAUNCHER.format(
        cli = _path(ctx.executable._cli),
        with_cluster = _path(ctx.file._with_cluster),
        relay = "--relay " if ctx.attr.relay else "",
        daemon = _quote(_path(ctx.executable.daemon) + " " + ctx.attr.daemon_args),
        script = _path(ctx.file.script),
    )
    ctx.actions.write(launcher, text, is_executable = True)
    files = [ctx.file.script, ctx.file._with_cluster, ctx.executable.daemon] + ctx.files.data
    runfiles = ctx.runfiles(files = files)
    for target in [ctx.attr.daemon, ctx.attr._cli] + ctx.attr.data:
        runfiles = runfiles.merge(target[DefaultInfo].default_runfiles)
    return [DefaultInfo(executable = launcher, runfiles = runfiles)]

cluster_test = rule(
    implementation = _cluster_test_impl,
    doc = "Runs `script` through with-cluster, with the sotto CLI on the PATH.",
    attrs = {
        "daemon": attr.label(mandatory = True, executable = True, cfg = "target"),
        "daemon_args": attr.string(doc = "The shell expands it, with $SOTTO_CONFIG and $NODE set."),
        "data": attr.label_list(allow_files = True),
        "relay": attr.bool(doc = "Needs no namespaces, but cuts only sotto's own traffic."),
        "script": attr.label(mandatory = True, allow_single_file = True),
        "_cli": attr.label(default = Label("//cmd/sotto"), executable = True, cfg = "target"),
        "_with_cluster": attr.label(default = Label("//:with-cluster"), allow_single_file = True),
    },
    test = True,
)
