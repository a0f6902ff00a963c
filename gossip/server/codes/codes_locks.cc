// Pages about locks and their voters. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kLockPages[] = {
    {"LOCK_CHANGE_BUSY", "Another change of the lock voters is in progress.",
     "Several commands tried to name the voters at the same time.",
     "Check the result with `sotto lock voters`, and run the command again if it is not the one "
     "that you want."},
    {"LOCK_CHANGE_UNFINISHED", "The new voter list is in force, but a voter or a holder lacks it.",
     "That voter became unreachable during the change, or its disk is full. A holder moves at its "
     "next renewal.",
     "Repair the voter. It then learns the list by itself. Check with `sotto lock voters`."},
    {"LOCK_COMMAND_FAILED", "`sotto lock` could not start the command.",
     "The program does not exist or is not executable, a system limit was reached, or /proc does "
     "not list child processes.",
     "Check the path and the permissions of the program. Mount /proc, and use a kernel with "
     "CONFIG_PROC_CHILDREN. The lock is not held."},
    {"LOCK_COMMAND_SURVIVES", "`sotto lock` could not stop a process of its command.",
     "The process runs as another user, for example through sudo, or it hangs in the kernel.",
     "Stop the process now. Run `sotto lock` as a user that may signal all of the command's "
     "processes."},
    {"LOCK_HELD", "Another process holds the lock.",
     "The holder is running, or it has failed and its lease has not expired yet. After a change of "
     "the voters, the new ones first wait for earlier leases to expire. Nodes also wait one TTL "
     "after a restart, failover or restore of the database that grants the locks. After a change "
     "to locks from the database, they first wait 60 s.",
     "Run `sotto lock ls` to see the holder. Try again later."},
    {"LOCK_INVALID", "The lock name, the TTL, an option or the voter list is invalid.",
     "A name has 1 to 64 letters, digits, dots, underscores or hyphens. It starts with a letter or "
     "a digit. A TTL is from 2 to 60 seconds. The voters must be 1, 3 or 5 different members that "
     "support locks. Locks from the database have no voters, priorities or virtual IP addresses.",
     "Correct the request. If a member's version has no locks, upgrade it."},
    {"LOCK_LIMIT", "There are too many locks or lock requests.",
     "A cluster holds at most 320 locks at a time. "
     "Applications and limited hosts together get 256. A node has at most 1024 open requests.",
     "Release locks that are not needed. `sotto lock ls` lists them. `sotto status` names the user "
     "that holds the most."},
    {"LOCK_LOST", "The lease could not be renewed in time, so the holder had to stop.",
     "The holder could not reach its node, a majority of the voters or a writable database, or it "
     "was frozen. With locks from the database, its node may have met a member without "
     "locks.granted_by.",
     "Check `sotto lock voters` and `sotto status`, then acquire the lock again. Use a longer TTL "
     "if short outages should not stop the holder."},
    {"LOCK_MEMBER_UNREACHABLE", "A member did not take part in naming the lock voters.",
     "Every new voter must answer and write to its disk. The first list and a reset need that from "
     "every member and every former voter, because an unreachable one could still grant locks.",
     "Start or repair the member. If it is stopped for good, add `--gone NAME` to a reset. For a "
     "first list, remove it with `sotto forget {member}`. An evicted host cannot be a new voter."},
    {"LOCK_NOT_ELIGIBLE", "This node may not hold the lock at the moment.",
     "The service of --while-service does not pass here, or a node with a higher priority is "
     "waiting. For `sotto vip`, a device has no carrier or an address already exists. An "
     "application cannot hold a lock that the operator's `sotto vip` uses.",
     "Check `sotto services` and `ip address`. Nothing is wrong if you drained the service."},
    {"LOCK_NO_MAJORITY",
     "No majority of the lock voters is available, or the database cannot grant locks.",
     "Whatever grants the locks is down, is cut off from this node, or cannot write in time. After "
     "a change to locks.granted_by, nodes also wait 60 s for earlier leases to expire.",
     "Run `sotto status` to see the cause. Repair the voters or the database if they have failed. "
     "Voters need UDP to this node. If the cluster has voters and most are permanently lost, see "
     "`sotto lock voters reset --help`."},
    {"LOCK_NO_VOTERS", "No lock voters have been named.",
     "Locks are not set up in this cluster, or the members that know the voters are unreachable.",
     "On a shared database, set locks.granted_by = \"database\" (docs/replicas.md). Otherwise, "
     "name 1, 3 or 5 members, for example: sotto lock voters set gw-1 gw-2 gw-3"},
    {"LOCK_RESET_NEEDED", "No lock is granted until the voters are reset.",
     "Most or all voters have lost their state, a reset was interrupted, or two clusters with "
     "different voters were joined. A cluster that stops using locks from its database needs a "
     "reset too. A restored or rejoined node also reports this until it reaches "
     "a member that has the voter list.",
     "If the other nodes set locks.granted_by = \"database\", set it on this node too. Otherwise, "
     "check that this node reaches its cluster. Then find the highest fencing token in use, and "
     "see `sotto lock voters reset --help`."},
    {"LOCK_SETTING_MISSING", "The database grants the locks, but a live member lacks that setting.",
     "Such a member could vote, so a node cannot rule out that voters grant locks too. Locks work "
     "until all nodes with the setting restart, or the database is down for five minutes. They "
     "then stop until that member leaves or gets the setting.",
     "Set locks.granted_by = \"database\" on each named member, even if it takes no locks, and "
     "restart it."},
    {"LOCK_VOTERS_EPHEMERAL", "Most lock voters are ephemeral members, or would be after a change.",
     "Such members vanish at a scale-in. All locks then stop until the voters are reset.",
     "Name permanent members with `sotto lock voters set`. To accept the risk, add "
     "--allow-ephemeral."},
    {"LOCK_VOTER_DOWN", "A lock voter does not vote. The others still form a majority.",
     "The voter is down, is unreachable, has left or was evicted. Its disk may also be full. A "
     "host that has lost its voter state gets its vote back within seconds, unless a voter's disk "
     "is too slow for the shortest TTL in use.",
     "Run `sotto lock voters`. Repair the host, join a new host under its name, or replace it with "
     "the command that `sotto status` prints. That command lists all voters, including those that "
     "stay."},
    {"VIP_FAILED", "`sotto vip` cannot manage its addresses.",
     "It lacks CAP_NET_ADMIN, CAP_NET_RAW or the library libmnl, or the kernel refused an address, "
     "for example because IPv6 is disabled on the device.",
     "Run it as root or through sotto-vip@.service, and install libmnl. Check the device with `ip "
     "address`."},
    {"VIP_NO_HOLDER", "No host reports that it holds a virtual IP address.",
     "Every candidate has a fault or is drained, the voters cannot grant the lock, or another "
     "program holds the lock.",
     "Repair a host that the finding names, and check `sotto lock ls`. To clear the finding for an "
     "address that you no longer use, start its `sotto vip` and stop it while the node runs."},
    {"VIP_NO_STANDBY", "No other host can take over a virtual IP address.",
     "The other candidates are stopped, drained or down, or they name the wrong device, service or "
     "lock.",
     "Run `systemctl status 'sotto-vip@*'` on the other hosts. Do not drain the holder until one "
     "of them is a standby."},
};

}  // namespace

std::span<const CodeInfo> LockPages() { return kLockPages; }

}  // namespace sotto::internal
