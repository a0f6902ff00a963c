#include "store/files/state_files.h"

#include <algorithm>
#include <cstddef>
#include <iterator>

namespace sotto {
namespace state_table {
namespace {

using Access = StateFileInfo::Access;
using Kind = StateFileInfo::Kind;
using Loss = StateFileInfo::Loss;
using Rejoin = StateFileInfo::Rejoin;

constexpr StateFileInfo kRows[] = {
    {StateFile::kDatabase, "sotto.db", nullptr, Access::kSecret, Loss::kReader, Kind::kDatabase,
     Rejoin::kUpdate, "The cluster keys, with SQLite", "The node does not start. Rejoin it"},
    {StateFile::kKeyCache, "key.cache", nullptr, Access::kSecret, Loss::kHarmless, Kind::kData,
     Rejoin::kDelete, "The cluster keys, encrypted with the KEK if there is one",
     "The node needs its database for the next start"},
    {StateFile::kKnownKeys, "known-keys", "sotto-known-keys 1", Access::kSecret, Loss::kRelearn,
     Kind::kData, Rejoin::kDelete, "The numbers and hand-over secrets of the last 64 keys",
     "The node may be unable to update a host that missed rotations"},
    {StateFile::kKeyHistory, "key-history", "sotto-key-history 1", Access::kPrivate, Loss::kRelearn,
     Kind::kData, Rejoin::kDelete, "Leak orders, key labels and the active key's age",
     "The node recovers them from the members"},
    {StateFile::kClusterId, "cluster-id", "sotto-cluster-id 1", Access::kPrivate, Loss::kHarmless,
     Kind::kData, Rejoin::kDelete, "The id by which the node recognizes its rows in the database",
     "The node recognizes them by their CA or their keys, and stores the id again"},
    {StateFile::kRoster, "roster", "sotto-roster 1", Access::kPrivate, Loss::kRelearn, Kind::kData,
     Rejoin::kDelete, "The known and the forgotten hosts", "The node can miss a host that is down"},
    {StateFile::kEvicted, "evicted", "sotto-record 1", Access::kPublic, Loss::kRelearn, Kind::kData,
     Rejoin::kUpdate, "The cluster record", "The node sends no key until it reaches a known host"},
    {StateFile::kApart, "apart", "sotto-apart 2", Access::kPrivate, Loss::kRelearn, Kind::kData,
     Rejoin::kKeep, "The hosts that use another database",
     "The node relearns the hosts that it sees"},
    {StateFile::kAccessRemovals, "access-removals", "sotto-access-removals 1", Access::kPrivate,
     Loss::kLog, Kind::kData, Rejoin::kDelete, "The access removals that the database has recorded",
     "The node relies on the members to notice a restored database login"},
    {StateFile::kNodeState, "node.state", nullptr, Access::kPrivate, Loss::kRelearn, Kind::kData,
     Rejoin::kUpdate, "The node's name, boot number, highest key generation and removed keys",
     "The node accepts an old database backup once"},
    {StateFile::kPeers, "peers", "sotto-peers 1", Access::kPrivate, Loss::kLog, Kind::kData,
     Rejoin::kUpdate, "The addresses of known members", "The node uses its other contacts"},
    {StateFile::kRenewed, "renewed.pem", nullptr, Access::kSecret, Loss::kHarmless, Kind::kData,
     Rejoin::kDelete, "The renewed certificate and private key",
     "The node uses its configured certificate. After a CA replacement, an issuer signs itself a "
     "new one, and other nodes must rejoin"},
    {StateFile::kAuthority, "authority", nullptr, Access::kSecret, Loss::kReader, Kind::kData,
     Rejoin::kUpdate, "A directory with an issuer's CA key",
     "The node issues no certificates. Run `sotto issuer add`"},
    // The tokens of an evicted issuer must not become valid again when it rejoins.
    {StateFile::kInvitations, "invitations", nullptr, Access::kSecret, Loss::kWarn, Kind::kData,
     Rejoin::kDelete, "Hashes of join tokens, and the TLS keys for joins",
     "This issuer's own tokens no longer work. Create new ones with `sotto invite`"},
    {StateFile::kPresharedTokens, "preshared-tokens", nullptr, Access::kPrivate, Loss::kWarn,
     Kind::kData, Rejoin::kKeep, "The join secrets that this issuer has registered",
     "A secret that a CA replacement dropped can be valid again. Check `sotto invite --list`"},
    {StateFile::kIssuerContact, "issuer-contact", "sotto-issuer-contact 1", Access::kPrivate,
     Loss::kLog, Kind::kData, Rejoin::kKeep, "The last contact with an issuer",
     "The warning about a missing issuer can come early or late"},
    {StateFile::kIssuerWithdrawal, "issuer-withdrawal", "sotto-issuer-withdrawal 1",
     Access::kPrivate, Loss::kHarmless, Kind::kData, Rejoin::kKeep,
     "An issuer's presigned withdrawal", "The issuer rewrites it"},
    {StateFile::kCaHistory, "ca-history", "sotto-record 1", Access::kPublic, Loss::kLog,
     Kind::kData, Rejoin::kUpdate, "A copy of the CA replacements in the cluster record",
     "The node uses the cluster record"},
    {StateFile::kReplacedCa, "replaced-ca.pem", "sotto-replaced-ca 1", Access::kSecret,
     Loss::kRefuse, Kind::kData, Rejoin::kUpdate,
     "The CA and certificate from `sotto ca rotate --compromised`",
     "The node would trust the compromised CA again. Restore the file, or rejoin the node"},
    {StateFile::kCaRenew, "ca-renew", "sotto-awaited-hosts 1", Access::kPrivate, Loss::kWarn,
     Kind::kData, Rejoin::kDelete, "The hosts that a CA rotation waits for",
     "The rotation can miss a host. Check that every host has the new CA"},
    {StateFile::kCaRejoin, "ca-rejoin", "sotto-awaited-hosts 1", Access::kPrivate, Loss::kWarn,
     Kind::kData, Rejoin::kDelete, "The hosts that still trust a compromised CA",
     "The node no longer reports hosts with the old CA. Check that every host has the new CA"},
    {StateFile::kRevoked, "revoked", "sotto-revoked 1", Access::kPrivate, Loss::kLog, Kind::kData,
     Rejoin::kDelete, "The members that reject this node as evicted",
     "The node learns from the members whether it is evicted"},
    {StateFile::kDocument, "document", "sotto-document 1", Access::kPrivate, Loss::kStartEmpty,
     Kind::kData, Rejoin::kKeep, "This member's state keys",
     "The node starts without its state keys. Set them again"},
    {StateFile::kStateWriters, "state-writers", "sotto-state-writers 1", Access::kPrivate,
     Loss::kHarmless, Kind::kData, Rejoin::kKeep, "The user that last set each state key",
     "Applications can change the operator's keys until the operator sets them again"},
    {StateFile::kServices, "services", "sotto-services 1", Access::kPrivate, Loss::kStartEmpty,
     Kind::kData, Rejoin::kKeep, "Drain flags, and services from the API",
     "The node starts without its drain flags and added services. Set them again"},
    {StateFile::kTags, "tags", "sotto-tags 1", Access::kPrivate, Loss::kStartEmpty, Kind::kData,
     Rejoin::kKeep, "The tag changes that outlast a restart",
     "The node starts with only its configured tags. Set the others again"},
    {StateFile::kLastServed, "last-served", nullptr, Access::kPrivate, Loss::kHarmless,
     Kind::kTransient, Rejoin::kKeep, "A cache of other members' service instances",
     "The node lists no instances of members that it has not reached since its start"},
    {StateFile::kRenders, "renders", "sotto-renders 1", Access::kPrivate, Loss::kHarmless,
     Kind::kTransient, Rejoin::kKeep, "The `sotto render` and `sotto vip` processes",
     "The node does not report a process that ended before the node started"},
    {StateFile::kHandledEvents, "handled-events", "sotto-handled-events 1", Access::kPrivate,
     Loss::kLog, Kind::kData, Rejoin::kKeep,
     "The user events that the node has seen, and the handlers' triggers and queues",
     "Queued runs are lost, and handlers can run again for recent events"},
    // 0.10.0 would back up an unknown file whose name has no dot.
    {StateFile::kHandlerQueue, "handled-events.queue", "sotto-handler-queue 1", Access::kPrivate,
     Loss::kReader, Kind::kTransient, Rejoin::kKeep,
     "The payloads of the user events that wait for a handler",
     "Queued runs are lost, and the node reports `events_missed`"},
    {StateFile::kLockVoters, "lock-voters", "sotto-lock-voters 1", Access::kPrivate, Loss::kLog,
     Kind::kData, Rejoin::kKeep, "A marker that the cluster has had lock voters",
     "If all voter lists are lost too, new voters do not wait for earlier leases"},
    // A voter that was restored with old grants could grant a lock twice.
    {StateFile::kLeases, "leases", "sotto-leases 1", Access::kSecret, Loss::kLog, Kind::kTransient,
     Rejoin::kDelete, "The voter list, grants and the key for lease handles",
     "The node does not vote until a majority restores its vote. See `sotto lock voters`"},
    {StateFile::kSetup, "setup", nullptr, Access::kPrivate, Loss::kHarmless, Kind::kData,
     Rejoin::kUpdate, "Hashes of the `init` or `join` request",
     "A repeated command may not be recognized"},
    {StateFile::kEnrollment, "enrollment", "sotto-enrollment 1", Access::kPrivate, Loss::kReader,
     Kind::kData, Rejoin::kUpdate, "An embedded agent's cluster and name",
     "The agent needs a new token to start"},
    {StateFile::kPki, "pki", nullptr, Access::kSecret, Loss::kReader, Kind::kForeign,
     Rejoin::kUpdate,
     "A directory with the certificates and keys of an embedded agent or a replica",
     "The agent needs a new token to start. A replica signs a new certificate"},
    // A backup includes it, so that a restore does not start sottod.
    {StateFile::kEmbedded, "embedded", "sotto-embedded 1", Access::kPrivate, Loss::kHarmless,
     Kind::kData, Rejoin::kKeep, "A marker that a program with an embedded server runs the node",
     "The CLI treats the program as sottod until the program restarts"},
    {StateFile::kInventory, "inventory", "sotto-inventory 1", Access::kPrivate, Loss::kHarmless,
     Kind::kData, Rejoin::kUpdate,
     "Which of these files should exist. Only a damaged backup has it",
     "The node cannot tell whether other files were deleted too"},
    {StateFile::kLeft, "left", nullptr, Access::kPrivate, Loss::kHarmless, Kind::kTransient,
     Rejoin::kDelete, "A marker of `sotto leave`", "systemd starts the node at the next boot"},
    {StateFile::kRejoinUnfinished, "rejoin-unfinished", nullptr, Access::kPrivate, Loss::kHarmless,
     Kind::kTransient, Rejoin::kUpdate, "A marker of an interrupted rejoin",
     "It no longer prevents a start"},
    {StateFile::kLock, "lock", nullptr, Access::kPrivate, Loss::kHarmless, Kind::kTransient,
     Rejoin::kKeep, "The directory's lock", "The next start creates it"},
    {StateFile::kLog, "sottod.log", nullptr, Access::kPrivate, Loss::kHarmless, Kind::kTransient,
     Rejoin::kKeep, "The log of a node with `--dir`", "Earlier lines are lost"},
};

constexpr bool IsInEnumOrder() {
  size_t index = 0;
  return std::all_of(std::begin(kRows), std::end(kRows), [&](const StateFileInfo& row) {
    return static_cast<size_t>(row.file) == index++;
  });
}
static_assert(IsInEnumOrder() && std::rbegin(kRows)->file == StateFile::kLog);

}  // namespace
}  // namespace state_table

std::span<const StateFileInfo> AllStateFiles() { return state_table::kRows; }

const StateFileInfo& InfoOf(StateFile file) { return AllStateFiles()[static_cast<size_t>(file)]; }

std::string FileNameOf(StateFile file) { return InfoOf(file).name; }

}  // namespace sotto
