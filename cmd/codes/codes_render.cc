// Pages about `sotto render`. Sorted by code.
#include "cmd/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kRenderPages[] = {
    {"RENDER_BELOW_MIN", "A service has fewer passing instances than --min, so the file was kept.",
     "Its instances are failing or draining, their hosts are down, or the template has the wrong "
     "service name.",
     "Check `sotto services`. To allow an empty list, use --min 0."},
    {"RENDER_CHECK_FAILED", "The check command rejected the new file, so the old file was kept.",
     "The template produces an invalid configuration, or the check command itself is wrong.",
     "Read the check command's output above. To see the new text, run `sotto render --template "
     "FILE`."},
    {"RENDER_HELD", "A file that `sotto render` maintains on this host is out of date.",
     "A service is below --min, the new template is invalid, the file cannot be written, or the "
     "check or the reload fails. The process may also have been killed.",
     "Read the output of `sotto render`, for example with `journalctl -u 'sotto-render@*'`. Start "
     "a killed process again. If the file is no longer needed, then stop it with SIGTERM."},
    {"RENDER_LOCKED", "Another process already maintains the output file.",
     "A second `sotto render` has the same --to, for example in a systemd unit.",
     "Stop the other process. `systemctl list-units 'sotto-render@*'` lists the units."},
    {"RENDER_RELOAD_FAILED", "The file was replaced, but the reload command failed.",
     "The program is not running, or this user may not reload it. No shell runs the command, so "
     "use `sh -c` for shell syntax. The program may still use the old file.",
     "Fix the cause. A running `sotto render` retries the reload. With --once, run it again."},
    {"TEMPLATE_INVALID", "The template cannot be used.",
     "It has a syntax error, an unknown variable or no service, or it is too large.",
     "Correct the template. docs/render.md lists the variables and the limits."},
};

}  // namespace

std::span<const CodeInfo> RenderPages() { return kRenderPages; }

}  // namespace sotto::internal
