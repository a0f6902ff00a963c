// Pages about configuration, the daemon, its tool, and health notes. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kDaemonPages[] = {
    {"ADDRESS_DUPLICATE", "Two members advertise the same address.",
     "Containers on different hosts have the same private address. The warning also appears for a "
     "few seconds when a new member takes over the address of one that has crashed.",
     "Set gossip.advertise (SOTTO_ADVERTISE in a container) to an address at which the others "
     "reach only this node, and restart it."},
    {"ADMIN_FOLDER_UNSAFE",
     "The directory of the admin socket is writable by other users or owned by another user.",
     "admin.socket is in a shared directory such as /tmp, or another user created the directory.",
     "Give the socket a private directory: `install -d -m 0700 -o {user} {socket_dir}`."},
    {"ADMIN_FOLDER_UNUSABLE",
     "The node cannot create, open or set the group of the directory of the admin socket.",
     "The parent directory is missing or not writable, or the path is a symbolic link. If "
     "admin.group is set, the user that runs the node must be a member of that group.",
     "If admin.group is set, add the node's user to that group with `usermod -aG GROUP USER`. If "
     "the directory is missing, create it: `install -d -m 0700 -o {user} {socket_dir}`."},
    {"ADMIN_GROUP_SHUT_OUT", "Users in admin.group cannot access the admin socket.",
     "The user that runs the node is not a member of the group, or the group cannot enter the "
     "directory that contains the socket.",
     "Add the node's user to the group with `usermod -aG GROUP USER`. Give the group execute "
     "permission on the directory, or let the node create the directory."},
    {"ADMIN_GROUP_UNKNOWN", "The group named in admin.group does not exist on this host.",
     "The name is misspelled, or the group has not been created.",
     "Correct admin.group, or create the group: `groupadd --system GROUP`."},
    {"ADMIN_SOCKET_IN_USE", "Another process is listening on the admin socket.",
     "Another node is running with the same admin.socket setting.",
     "Find the process with `ss -xlp | grep admin.sock`. Stop it, or give each node its own "
     "admin.socket."},
    {"ADVERTISE_UNREACHED", "Other members cannot reach this node at its advertised address.",
     "A firewall blocks inbound traffic, or the node is behind NAT or in a container and "
     "advertises its internal address. Outbound traffic works, so this node sees the others as "
     "alive while they see it as dead. The host's IP address may also have changed.",
     "Set gossip.advertise to the HOST:PORT that the other nodes can reach, and restart the node. "
     "Test it from another host with `nc -vz {contact}`. UDP must be open on the same port."},
    {"APP_SOCKET_CLOSED", "Applications cannot use this node.",
     "admin.app_socket could not be created or was deleted, or the group in admin.app_group cannot "
     "access it.",
     "Create the group, and add the node's user to it. Put admin.app_socket in a separate "
     "directory owned by the node's user. Then restart the node."},
    {"ADMIN_SOCKET_UNUSABLE", "The node cannot create the admin socket.",
     "A file that is not a socket exists at that path, or the directory is not writable.",
     "Check the directory with `ls -l {socket_dir}`. Remove the conflicting file, or change "
     "admin.socket."},
    {"API_BAD_ANSWER", "The response on the admin socket is not a valid sotto API response.",
     "Another program is listening on the socket, or the versions of sotto and the node are "
     "incompatible.",
     "Check the --target path, and compare the versions with `sotto version`."},
    {"API_BAD_REQUEST", "A request to the admin API is malformed.",
     "The body is not JSON, or a field has an unknown name, the wrong type or a value out of "
     "range.",
     "Correct the request. docs/reference/api.md describes each endpoint."},
    {"API_BUSY",
     "The admin API is at or near its limit of connections, event streams or running commands.",
     "Clients are keeping connections open, or many commands are waiting for their timeout. "
     "A call to finish publishing also gets this code while a publisher is open.",
     "Retry in a moment. If it lasts, list the clients of the node's sockets with `ss -xp`."},
    {"API_METHOD", "The API endpoint does not support this HTTP method.",
     "The client sent GET to an endpoint that needs POST, or the reverse.",
     "Look up the endpoint's method in docs/reference/api.md."},
    {"API_TOO_LARGE", "The API request is too large.",
     "The limit is 8 KiB for the headers and 64 KiB for the body. A batch of topic messages can "
     "have 2 MiB.",
     "Make the request smaller, or split it into several requests."},
    {"API_UNKNOWN_CALL", "The daemon has no such API endpoint.",
     "The path is misspelled, or the daemon is older than the client.",
     "Compare the versions with `sotto version`. docs/reference/api.md lists the endpoints."},
    {"BAD_ADVERTISE", "This node advertises an address that other hosts cannot reach.",
     "The advertised address is a loopback address, but the node is configured to communicate "
     "with other hosts.",
     "Set gossip.advertise to an address that the other nodes can reach. `ip -brief address` "
     "lists this host's addresses."},
    {"CLOCK_SKEW", "A host's clock differs from most other members' clocks by more than 30 s.",
     "Time synchronization is off or broken. A scheduled job can then run twice. In a cluster of "
     "two, both hosts report it.",
     "Run `timedatectl set-ntp true` on that host."},
    {"CLOCK_SUSPECT", "This host's clock is probably wrong.",
     "By this clock, most members' certificates are expired or not yet valid. This node ignores "
     "their dates for now.",
     "Check the clock and NTP with `timedatectl`."},
    {"CODE_UNKNOWN", "sotto has no such error code.", "The code is misspelled.",
     "Run `sotto explain` to list all codes."},
    {"CONFIG_CONTRADICTION", "Two settings conflict.",
     "Two timers have incompatible values, or an address is listed twice. As a note in `sotto "
     "status`, it means that SOTTO_MEMBER_ALLOW differs from the rule in `sotto invite --rules`, "
     "or that an embedded server has dns.bind or consul.bind, which only sottod serves.",
     "Change one of the settings. `sotto config show --origin` shows where each value is set."},
    {"CONFIG_FILE_IGNORED", "A file in conf.d was ignored.",
     "Only files whose names end in .toml are read. Windows editors can add a hidden second "
     "extension.",
     "Rename the file so that it ends in .toml, or move it out of conf.d."},
    {"CONFIG_INVALID", "The configuration has errors, so the node did not start.",
     "At least one setting is invalid, or refers to a file or address that cannot be used.",
     "Run `sotto config check` to list each error with its file and line."},
    {"CONFIG_MISSING", "A required setting is missing.",
     "The configuration file is incomplete or was not found.",
     "Add the setting. `sotto config init` prints a complete example."},
    {"CONFIG_OUT_OF_RANGE", "The value of a setting is outside the allowed range.",
     "The number is mistyped or has the wrong unit, or an env file has left its quotes in the "
     "value. Or sync.tls.ca has so many CAs that it looks like a bundle of public roots.",
     "Correct the value. `sotto config reference` lists the range of each setting. In sync.tls.ca, "
     "keep only the CAs that sign this cluster's nodes."},
    {"CONFIG_SYNTAX", "The configuration is not valid TOML.",
     "A quote or bracket is missing, a key appears twice, or a --set argument has no \"=\".",
     "Correct the syntax. `sotto config init` prints a valid example."},
    {"CONFIG_UNKNOWN_KEY", "The configuration contains an unknown setting.",
     "The name is misspelled, or the setting belongs to another version of sotto.",
     "Correct or remove the setting. `sotto config reference` lists all settings."},
    {"CONFIG_WRONG_TYPE", "The value of a setting has the wrong type.",
     "Common causes are a number instead of a string, a duration without a unit, and a value "
     "instead of a section.",
     "Correct the value. Write durations as strings with a unit, such as \"500ms\", \"10s\" or "
     "\"7d\"."},
    {"CONFIRMATION_NEEDED", "The command needs confirmation, so it made no changes.",
     "sotto cannot prompt because there is no terminal, for example in a script.",
     "Add --yes to confirm, or the flag that the error names."},
    {"CONTACTS_UNREACHED",
     "This node has not reached any seed node in gossip.join since it started, or a replica cannot "
     "reach other running replicas.",
     "The seed nodes are not running yet, their addresses are wrong, or a firewall blocks the "
     "port. The node keeps retrying, and this warning clears when one responds.",
     "Check gossip.join, and test each address with `nc -vz {contact}`. To try another member, run "
     "`sotto join HOST:{port}`."},
    {"DAEMON_FORBIDDEN", "This user does not have permission to open the admin socket.",
     "Only root, the user that runs the node and the members of admin.group have access.",
     "Run the command as the daemon's user, for example `sudo -u {user} sotto status`, or add your "
     "user to admin.group. For an application, add its user to the group sotto-app."},
    {"DAEMON_GONE", "The node closed the connection before it finished responding.",
     "The node stopped or restarted during the request.",
     "Retry the command. Check why the node stopped with `journalctl -u sottod -n 20`."},
    {"DAEMON_TIMEOUT", "The node accepted the connection but did not respond in time.",
     "The process is suspended, overloaded or hung, or --timeout is too short.",
     "Retry with a longer timeout, for example `sotto --timeout 30s status`. Read the node's log. "
     "For sottod under systemd, run `journalctl -u sottod -n 20`."},
    {"DAEMON_UNREACHABLE", "sotto cannot connect to the node on the admin socket.",
     "The node is not running, or it uses a different admin.socket.",
     "Check `systemctl status sottod`. To select a socket, use `sotto --target unix:{socket} "
     "status`. On a new host, run `sotto init` or `sotto join` first."},
    {"DEADLINE_EXCEEDED", "The command timed out.",
     "The node is busy or is waiting for other members.",
     "Check `sotto status`, then retry with a longer --timeout."},
    {"DEMO_NO_SOTTOD", "The demo cannot find the sottod program.",
     "sottod is neither in the same directory as sotto nor in PATH.",
     "Install sottod. In a source checkout, run `tools/demo`, which builds it."},
    {"RELAY_ADDRESS", "The demo's network relay cannot listen on its address.",
     "Another program is using the address, or this host does not have that address.",
     "Stop the program that uses the address, then run `sotto demo` again."},
    {"DEMO_STEP_MISSED", "A step of the demo timed out.",
     "The host is overloaded, or sotto has a bug.",
     "Retry on an idle host. If the demo fails again, report a bug and include its output."},
    {"DISCOVERY_FAILED",
     "This node cannot read or write the ClusterDiscovery table in the database.",
     "The database is unreachable or read-only, or its user lacks privileges on the table. Known "
     "members are not affected, but this node and new nodes cannot find each other without "
     "gossip.join.",
     "Repair the database error that `sotto status` names. If this node has a read-only role on "
     "purpose, list seed nodes in gossip.join and set discovery.enabled = false."},
    {"FORGET_SELF", "A node cannot forget itself.",
     "The name given to `sotto forget` is this node's own name.",
     "To remove this node, run `sotto leave` here, or stop it and run `sotto forget {member}` on "
     "another node."},
    {"HTTPS_CERT_EXPIRES", "The certificate in http.tls.cert expires soon or has expired.",
     "Its renewal is late, or the renewed files are unusable. After the expiry, Prometheus and "
     "other clients that verify it cannot connect to http.bind. The cluster is not affected.",
     "Replace the files of http.tls.cert and http.tls.key. The node loads them by itself."},
    {"HTTP_HOST_REFUSED", "The Host header of the HTTP request does not match this node.",
     "The request used a proxy or a DNS name that is not in http.hosts. This check protects "
     "against DNS rebinding attacks.",
     "Use the node's IP address, or add the name to http.hosts and restart the node."},
    {"INTERNAL", "An internal error occurred.", "This is a bug in sotto.",
     "Report the bug and include the surrounding log lines."},
    {"ISOLATED", "This node receives no traffic from other members, or no replies to its probes.",
     "The network is down in one or both directions, a firewall blocks the gossip port, or all "
     "other members are down. While it receives nothing, the node does not declare members dead. "
     "The Consul API also uses this code for an empty service whose lost instances it cannot "
     "probe.",
     "Check that the gossip port is open between the nodes for UDP and TCP, for example with `nc "
     "-vz {contact}`."},
    {"JOIN_FAILED", "This node has not joined through any seed node yet and keeps retrying.",
     "The seed nodes are down, their addresses are wrong, a firewall blocks the port, or they use "
     "a different CA or cluster key.",
     "Test the connection with `nc -vz {contact}`, and check `sotto status` for rejected "
     "connections."},
    {"LAB_FILE", "The demo cannot write a temporary file.",
     "The disk is full, or the temporary directory is not writable.",
     "Check the free space with `df -h /tmp`, and the permissions of /tmp. `sotto demo relay` uses "
     "TMPDIR instead, if that is a short path."},
    {"LAB_NO_ADDRESS", "The demo cannot find a free port on the loopback interface.",
     "Too many ports are in use.", "Check socket usage with `ss -s`, then retry."},
    {"LAB_TOOL_FAILED", "The demo could not create its cluster or add a node to it.",
     "The `sotto init` or `sotto join` command that the demo ran failed.",
     "Retry on an idle host. If the demo fails again, report a bug and include its output."},
    {"LEAVE_TIMEOUT", "This node timed out while announcing that it is leaving.",
     "Too few members were reachable. Some members may show this node as dead instead of left.",
     "Check the node's state by running `sotto members` on another node."},
    {"LEFT", "This node has left the cluster.",
     "`sotto leave` was run, or the node is shutting down.",
     "To rejoin, start sottod again: `systemctl start sottod`."},
    {"LOCKED_OUT", "This node does not have the cluster's current key.",
     "The key was replaced while this node was unreachable, for example by `sotto keys rotate "
     "--now`.",
     "If the node cannot read its shared database, repair that, and do not rejoin. "
     "Under `sotto run` with a valid member secret, the node rejoins by itself. Otherwise run "
     "`sotto invite NAME` on an issuer, and `sotto join TOKEN` on this node."},
    {"LOG_LINES_LOST", "The node dropped some log lines.",
     "The reader of its log output is not keeping up, or the disk that holds log.file is full. The "
     "node logs the number of dropped lines when it can write again.",
     "Check free space with `df -h`. `ls -l /proc/PID/fd/2` shows where standard error goes, and "
     "`sotto status` shows the PID."},
    {"LOG_UNWRITABLE", "The node cannot open the log file for writing.",
     "log.file is a directory, or the node may not write there. The packaged systemd unit makes "
     "most of the file system read-only.",
     "Use a file in {log_dir}, which the package creates. Another directory must be writable for "
     "the node's user, and needs ReadWritePaths= in a drop-in of the unit. To log to standard "
     "error, unset log.file."},
    {"MEMBER_DEAD", "A member has stopped answering.",
     "Its host or its process is down, or the network is partitioned. This does not affect the "
     "other members' health.",
     "Start the node there. `sotto members show {member}` shows what the others observed. Remove a "
     "host that is gone for good with `sotto forget {member}`."},
    {"MEMBER_FLAPS", "A member keeps switching between dead and alive.",
     "Its advertised address is unreachable, its host is overloaded, or its daemon keeps "
     "crashing. Its return is reported to event streams and handlers only after it has responded "
     "for 30 seconds.",
     "`sotto members show {member}` shows which nodes cannot reach it. Also run `sotto status` on "
     "that member."},
    {"MEMBER_UNKNOWN", "The cluster has no member with that name.",
     "The name is misspelled, or the member was removed from the member list.",
     "List all members with `sotto members --all`."},
    {"MINORITY", "This node can reach fewer than half of the known members.",
     "The network is partitioned, or most nodes are down.",
     "Check the network. Remove permanently lost nodes with `sotto forget {member}`."},
    {"NAME_CONFLICT", "Another process is using this node's name.",
     "A configuration was copied to a second host, or a second daemon was started. One of the two "
     "processes stops gossiping.",
     "Find the other process's address with `sotto members show {member}`. Stop the process that "
     "reports this, or stop the other one and restart this one. If both must run, give each its "
     "own node.name and certificate."},
    {"NODE_UNRESPONSIVE", "The gossip thread of the node is not responding.",
     "The host is overloaded, or sotto has a bug.",
     "Check the load with `uptime`. If it is normal, report a bug and restart the node. For sottod "
     "under systemd, run `systemctl restart sottod`."},
    {"NOT_ANNOUNCED", "This node has not announced itself to the cluster yet.",
     "No seed node is reachable, another process uses this node's name, or the node cannot write "
     "its state file.",
     "Check the other warnings in `sotto status`, and check the addresses in gossip.join."},
    {"NOT_CONFIRMED", "The command was cancelled and made no changes.",
     "The confirmation prompt was not answered with y.",
     "Run the command again and answer y, or add --yes."},
    {"NOT_PERMITTED", "This user or host is not allowed to make this request.",
     "Only root, the user that runs the node and the members of admin.group can use the API. Some "
     "commands are not available to admin.group, and the view socket is read-only. The application "
     "socket serves reads, state, topics, locks and a user's own service instances. A host of a "
     "limited group may use only what `sotto invite --rules` lists.",
     "Run the command as root or as the daemon's user, for example `sudo -u {user} sotto status`."},
    {"OPTIONS_INVALID", "The node's options are invalid or conflict with each other.",
     "The configuration, or the program that embeds the library, sets an unsupported value.",
     "Correct the option. For sottod, validate the configuration with `sotto config check`."},
    {"OUTPUT_FAILED", "sotto could not write its output.",
     "The disk is full, or the program reading the pipe has exited.",
     "Check free space with `df -h .`, then retry."},
    {"PAUSED", "The node's process did not run for a while.",
     "The host was suspended, swapping or short of CPU, or a debugger stopped the process. Probes "
     "that timed out during the pause are ignored.",
     "Check the load with `uptime` and the kernel log with `journalctl -k -n 50`."},
    {"PEERS_REFUSED", "This node recently rejected connections from other hosts.",
     "A node has an invalid or expired certificate or the wrong cluster key, or an unauthorized "
     "client tried to connect.",
     "The \"refusals\" field of `sotto status -o json` lists each peer with an error code. Look "
     "up the codes with `sotto explain CODE`."},
    {"PROCESS_START_FAILED", "A child process, a thread or a file descriptor could not be created.",
     "The limit on open files or on processes was reached, or the program is missing or not "
     "executable.",
     "Check the limit on open files with `ulimit -n`, and on processes with `ulimit -u`. For a "
     "child process, also check the program's path and permissions."},
    {"RELOAD_FAILED", "The reload failed, and the node keeps its previous configuration.",
     "The new configuration or a certificate is invalid.",
     "Run `sotto config check`, fix the errors, and reload again."},
    {"RESTART_NEEDED", "The configuration has changes that the node has not applied.",
     "The last reload found changed settings that take effect only when the node starts.",
     "Run `sotto config check`, then `systemctl restart sottod`. Or undo the changes and reload."},
    {"SENDS_REFUSED", "This host's kernel is rejecting outgoing UDP packets from the node.",
     "An outbound firewall rule blocks them, a route or address family is missing, or the send "
     "buffers are full. Probes that could not be sent do not count against other members.",
     "Check the firewall with `nft list ruleset`, and the route to a member with `ip route get "
     "ADDRESS`."},
    {"SLOW_NODE", "This node is too slow to run its probes on time.",
     "The host is overloaded, paused or swapping. Meanwhile, the node waits longer before it "
     "declares other members dead.",
     "Check the load with `uptime` and the memory with `free -m`."},
    {"SOCKET_PATH_TOO_LONG", "The path of the admin socket is too long.",
     "A Unix socket path is limited to 107 bytes.", "Set admin.socket to a shorter path."},
    {"TAGS_INVALID", "The node's tags are invalid.",
     "A key appears twice or contains unsupported characters, or the tags exceed 512 bytes in "
     "total.",
     "Correct or shorten the tags. `sotto tags` shows the current ones."},
    {"TARGET_INVALID", "The --target value is not a Unix socket path.",
     "The admin API is only available on a Unix socket, not on a host and port.",
     "Pass a socket path, for example `sotto --target unix:{socket} status`."},
    {"USAGE", "The command line is invalid.",
     "A command or option is misspelled, or the number of arguments is wrong.",
     "Run `sotto --help` or `sotto COMMAND --help`."},
    {"VIEWS_DIFFER", "Some members have different member lists.",
     "A recent change is still propagating. This normally takes a few seconds.",
     "If it persists, compare `sotto members` on the nodes, and run `sotto reach` to find one-way "
     "network faults."},
    {"WAIT_DEADLINE", "The cluster did not reach the requested state before the timeout.",
     "Members or topic messages are still missing, or the members do not yet agree on the member "
     "list or the cluster key.",
     "Check `sotto status` and `sotto members --all`, then retry with a longer --timeout."},
};

}  // namespace

std::span<const CodeInfo> DaemonPages() { return kDaemonPages; }

}  // namespace sotto::internal
