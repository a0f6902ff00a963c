"""A compile unit: one source file that is made from several (decision 0033).

`--define=sotto_alone=A.cc,B.cc` compiles these files outside their units. Each further edit of
them then recompiles only that file.
"""

_SCRIPT = """
for source; do
  %s
done >%s
"""

def _unit_impl(ctx):
    named = ctx.var.get("sotto_alone", "").split(",")
    alone = [file for file in ctx.files.srcs if file.short_path in named]
    others = [file for file in ctx.files.srcs if file not in alone]
    joined = ctx.actions.declare_file(ctx.attr.file)
    ctx.actions.run_shell(
        command = _SCRIPT % (ctx.attr.command, joined.path),
        arguments = [file.path for file in others],
        inputs = others,
        outputs = [joined],
        mnemonic = "JoinSources",
        use_default_shell_env = True,
    )
    return [DefaultInfo(files = depset([joined] + alone))]

unit = rule(
    implementation = _unit_impl,
    doc = "The joined file, and beside it the sources that compile alone.",
    attrs = {
        "command": attr.string(
            doc = "A shell command that prints the text for the file $source.",
            default = 'echo "#line 1 \\"$source\\"" && cat $source',
        ),
        "file": attr.string(doc = "The name of the joined file.", mandatory = True),
        "srcs": attr.label_list(allow_files = [".cc"]),
    },
)
