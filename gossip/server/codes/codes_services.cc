// Pages about member state, services, placement and `sotto render`. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kServicePages[] = {
    {"CHECK_NOT_LOCAL", "A health check targets an address that this host does not have.",
     "Checks from the API connect only to this host and to catalog.check_networks. They use "
     "check.address, or else the service's address.",
     "Set check.address (or --check-address) to a local address such as 127.0.0.1. To check "
     "another address, add its network to catalog.check_networks, or define the service in the "
     "configuration file."},
    {"DAEMON_TOO_OLD", "The running node is too old for this command.",
     "The daemon was not upgraded, or was not restarted after the upgrade.",
     "Compare the versions with `sotto version`. Upgrade the node, then restart it."},
    {"RENDER_BELOW_MIN", "A service has fewer passing instances than --min, so the file was kept.",
     "Its instances are failing, their hosts are down, or the template has the wrong service name. "
     "The last instance also stays after a drain if the template cannot show an empty list.",
     "Check `sotto services`. To let a drain empty the list, add a {{^services.NAME}} section. To "
     "allow an empty list after failures too, use --min 0."},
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
    {"SERVICE_DRAINING", "A service instance on this node is drained.",
     "An operator ran `sotto services drain`. The flag survives restarts.",
     "Run `sotto services undrain ID` to serve the instance again. Only `undrain --all` ends the "
     "drain of a whole host."},
    {"SERVICE_FAILING", "A service instance on this node fails its health check.",
     "The backend is down, slow or unhealthy, or it does not listen on the checked address. "
     "A check command runs in the sandbox of sottod.service, where `pidof`, `pgrep`, `killall`, "
     "`kill -0` and `ping` fail.",
     "Run `sotto services local` to see the result of the last check. To check a process, use "
     "`systemctl is-active UNIT`."},
    {"SERVICE_INVALID", "The definition or the name of a service is invalid.",
     "Names, labels and ports appear in DNS and in other hosts' configuration files, so they are "
     "restricted. The settings of a check have limits too.",
     "Correct the field. docs/reference/services.md lists the allowed values."},
    {"SERVICE_IN_CONFIG", "This call cannot replace or remove an instance defined elsewhere.",
     "A [[service]] section defines this id. On an embedded server, the program and the admin API "
     "also cannot change each other's instances.",
     "Use another id, or change the instance where it is defined. After editing a section, run "
     "`sotto reload`. To stop serving the instance for now, run `sotto services drain ID`."},
    {"SERVICE_NOT_PUBLISHED", "The other members do not see one of this node's service instances.",
     "The node has more than 64 instances, or its keys and services exceed 64 KiB or 512 entries.",
     "Remove keys with `sotto state unset` or instances with `sotto services rm`. The node retries "
     "every 5 seconds."},
    {"SERVICE_NO_TTL", "The instance does not accept health reports.",
     "`sotto services pass` and `fail` apply only to an instance with a TTL check.",
     "Give the instance a TTL check, or stop serving it with `sotto services drain ID`."},
    {"SERVICE_STALE", "This node serves instances of members that it cannot reach.",
     "Their ports accept connections, and they pass any check that this node can repeat. This "
     "node reaches half of the members or fewer, or no live member has a passing instance of that "
     "service or tag.",
     "Repair the network, or start the node on those members. If a member is gone for good, run "
     "`sotto forget {member}`. To turn this off for a service, list it in catalog.never_stale."},
    {"SERVICE_STARTING", "A new or undrained instance has not passed its health check yet.",
     "An instance is served after `rise` successful checks, or after the first report to a TTL "
     "check.",
     "Wait for a few check intervals. For a TTL check, run `sotto services pass ID`."},
    {"SERVICE_UNKNOWN", "This node has no service instance with that id.",
     "The id is misspelled, or the instance is on another member. Only its own node can change it.",
     "List this node's instances with `sotto services local`."},
    {"STATE_FILE_DAMAGED", "A file in this node's state directory was damaged or missing.",
     "The node started without the file's content. It renames a damaged file to NAME.corrupt. For "
     "a missing file, it creates an empty NAME.corrupt.",
     "If the file is unreadable, repair its owner and mode, and restart the node. Otherwise do "
     "what `sotto status` advises, then delete the .corrupt file."},
    {"STATE_KEY_INVALID", "The state key is invalid.",
     "A key has 1 to 128 characters: letters, digits and any of . _ : / -",
     "Choose another key, and put other text in the value."},
    {"STATE_KEY_RESERVED", "The state key is reserved.",
     "sotto uses the keys that start with _sotto/ for services.",
     "Choose another prefix. Change services with `sotto services`."},
    {"STATE_KEY_UNKNOWN", "The member's state has no such key.",
     "The key was never set or was removed, or the member is unknown, dead or has left.",
     "List the visible keys with `sotto state ls`."},
    {"STATE_NOT_READY", "The node has not fetched the other members' state yet.",
     "After a start, the node refuses to answer rather than return an incomplete list.",
     "Try again in a few seconds. If the error persists, check the connections with `sotto "
     "reach`."},
    {"STATE_SYNC_FAILING", "This node cannot synchronize state and services with other members.",
     "Large changes and the repair of lost ones need TCP on the gossip port. While it fails, this "
     "node can serve old keys and instances that were drained or removed.",
     "Run `sotto doctor`, and allow TCP on the gossip port between all members. The warning ends "
     "with the next successful state sync, or 60 seconds after the last failure."},
    {"STATE_TOO_LARGE", "This member's state is nearly full, or the change would exceed a limit.",
     "A value has at most 16 KiB. A member has at most 64 service instances, and at most 512 "
     "entries and 64 KiB in total, its services included. Applications must leave 4 instances, 12 "
     "entries and 4 KiB free.",
     "Remove keys or instances, or store large data elsewhere and publish a reference to it."},
    {"STATE_VERSION_CONFLICT", "This node's state no longer has the expected version.",
     "Another writer changed it, one of its services changed, or the node restarted.",
     "Read the state and its version again (`sotto state ls -o wide`), then repeat the change."},
    {"TEMPLATE_INVALID", "The template cannot be used.",
     "It has a syntax error, an unknown variable or no service, or it is too large.",
     "Correct the template. docs/render.md lists the variables and the limits."},
    {"TOO_FEW_INSTANCES", "Too few instances of the service are served to choose an owner.",
     "The instances are failing, drained or unreachable, or the name is misspelled.",
     "Check the instances with `sotto services NAME`."},
};

}  // namespace

std::span<const CodeInfo> ServicePages() { return kServicePages; }

}  // namespace sotto::internal
