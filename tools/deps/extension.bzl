"""Lets the module in tools/registry change the defaults of this package's flags."""

load("//tools/bazel:system.bzl", "system_libraries")

def _libraries_impl(context):
    chosen = {
        tag.flag: str(tag.label)
        for module in context.modules
        for tag in module.tags.default
    }
    system_libraries(name = "sotto_system", chosen = chosen)

    # This keeps the extension out of a dependent's lock file. Bazel 7.0 has neither name.
    return context.extension_metadata(reproducible = True) if hasattr(context, "watch") else None

libraries = module_extension(
    implementation = _libraries_impl,
    tag_classes = {
        "default": tag_class(attrs = {
            "flag": attr.string(mandatory = True),
            "label": attr.label(mandatory = True),
        }),
    },
)
