#include "gossip/agent/hosts/first_contacts.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <random>

#include "absl/strings/str_join.h"
#include "gossip/agent/hosts/discovery_keeper.h"
#include "gossip/agent/settings.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_record.h"
#include "gossip/node/contacts.h"
#include "sotto/endpoint_text.h"
#include "sotto/node.h"

namespace sotto {
namespace {

// A dual-stack peer is contacted at an address of an IP version that this node listens on.
void UseReachableAddress(const AgentConfig& config, const std::vector<KnownPeer>& peers,
                         std::string* contact) {
  const auto is_reachable = [&config](const Endpoint& address) {
    return std::any_of(
        config.gossip.bind.begin(), config.gossip.bind.end(),
        [&address](const std::string& bound) { return bound.starts_with('[') != IsV4(address); });
  };
  for (const KnownPeer& peer : peers) {
    if (ToString(peer.addresses.front()) != *contact) continue;
    const auto found = std::find_if(peer.addresses.begin(), peer.addresses.end(), is_reachable);
    if (found != peer.addresses.end()) *contact = ToString(*found);
    return;
  }
}

// Ephemeral peers may have stopped for good, so they are dialed once and are not contacts.
// Those that still run keep dialing the permanent members. A replica treats all peers this way.
std::vector<std::string> TakeEphemeralPeers(const AgentConfig& config, std::set<std::string> gone,
                                            PeerBook* peers) {
  const std::vector<KnownPeer> book = peers->Peers();
  if (!PolicyOf(config).peers_return) {
    for (const KnownPeer& peer : book) gone.insert(peer.name);
  }
  std::vector<std::string> addresses = DropGonePeers(gone, peers);
  if (peers->left() && !config.gossip.rejoin_after_leave) return {};
  for (std::string& address : addresses) UseReachableAddress(config, book, &address);
  return addresses;
}

// The configured contacts, then peers known before.
std::vector<std::string> ContactsOf(const AgentConfig& config, const PeerBook& peers, uint32_t boot,
                                    const LogSink& log) {
  std::vector<std::string> contacts =
      AddKnownContacts(config.gossip.join, peers, config.gossip.rejoin_after_leave,
                       std::hash<std::string>()(config.node.name) + boot);
  const std::vector<KnownPeer> book = peers.Peers();
  for (auto at = contacts.begin() + std::ssize(config.gossip.join); at != contacts.end();) {
    UseReachableAddress(config, book, &*at);
    at = std::find(contacts.begin(), at, *at) == at ? at + 1 : contacts.erase(at);
  }
  const std::vector<std::string> known(
      contacts.begin() + static_cast<std::ptrdiff_t>(config.gossip.join.size()), contacts.end());
  if (!known.empty()) {
    log({LogLevel::kInfo, "rejoining", {{"known_peers", absl::StrJoin(known, ",")}}});
  } else if (peers.left() && !config.gossip.rejoin_after_leave && contacts.empty()) {
    log({LogLevel::kInfo,
         "not_rejoining",
         {{"why",
           "this node left with `sotto leave`, so it does not contact its former peers. It joins "
           "only through gossip.join, `sotto join` or database discovery"}}});
  }
  return contacts;
}

}  // namespace

std::vector<std::string> ChooseContacts(const PeerBook& book, bool rejoin_after_leave, size_t count,
                                        uint64_t seed) {
  if (book.left() && !rejoin_after_leave) return {};
  std::vector<KnownPeer> peers = book.Peers();
  std::mt19937_64 random(seed);
  const size_t fresh = std::min(count / 2, peers.size());
  std::shuffle(peers.begin() + static_cast<ptrdiff_t>(fresh), peers.end(), random);
  if (peers.size() > count) peers.resize(count);
  std::vector<std::string> contacts;
  for (const KnownPeer& peer : peers) contacts.push_back(ToString(peer.addresses.front()));
  return contacts;
}

std::vector<std::string> AddKnownContacts(std::vector<std::string> configured, const PeerBook& book,
                                          bool rejoin_after_leave, uint64_t seed) {
  const size_t room = kContactsMax - std::min(kContactsMax, configured.size());
  std::vector<std::string> known =
      ChooseContacts(book, rejoin_after_leave, std::min(kKnownContactsMax, room), seed);
  std::erase_if(known, [&](const std::string& contact) {
    return std::find(configured.begin(), configured.end(), contact) != configured.end();
  });
  configured.insert(configured.end(), known.begin(), known.end());
  return configured;
}

std::vector<std::string> DropGonePeers(const std::set<std::string>& gone, PeerBook* book) {
  std::vector<std::string> addresses;
  for (const KnownPeer& peer : book->Peers()) {
    if (!gone.contains(peer.name)) continue;
    if (addresses.size() < kHintsMax) addresses.push_back(ToString(peer.addresses.front()));
    book->Remove(peer.name);
  }
  return addresses;
}

std::unique_ptr<PeerBook> OpenPeers(const AgentConfig& config, const LogSink& log) {
  auto peers =
      std::make_unique<PeerBook>(config.node.state_dir, config.node.cluster, config.node.name);
  if (!peers->recovered().ok()) {
    log(StatusRecord(LogLevel::kWarn, "peers_recovered", peers->recovered()));
  }
  return peers;
}

// It polls, because a callback of the program can delay the node's subscriptions.
void AwaitFirstContacts(const AgentConfig& config, const Node& node) {
  if (PolicyOf(config).peers_return) return;
  const Poller poller(std::chrono::seconds(2), std::chrono::milliseconds(2));
  do {
    const Standing standing = node.View()->standing;
    if (standing.announced || standing.name_conflict) return;
  } while (poller.Wait());
}

FirstContacts ChooseFirstContacts(const AgentConfig& config, uint32_t boot_number,
                                  const std::set<std::string>& gone,
                                  const std::shared_ptr<Database>& database, PeerBook* peers,
                                  const LogSink& log) {
  FirstContacts out;
  const std::vector<std::string> ephemeral = TakeEphemeralPeers(config, gone, peers);
  out.join = ContactsOf(config, *peers, boot_number, log);
  out.has_unread_hints = config.discovery.enabled;
  if (database != nullptr) {
    const AgentConfig::Gossip& gossip = config.gossip;
    // DiscoveryKeeper repeats a failed read, and reports it.
    const auto hints = FirstHints(database, config.node.cluster, config.node.name,
                                  gossip.advertise.empty() ? gossip.bind : gossip.advertise,
                                  /*newest_first=*/!PolicyOf(config).peers_return);
    out.has_unread_hints = !hints.ok();
    if (hints.ok()) out.hints = *hints;
    if (!out.hints.empty()) {
      log({LogLevel::kInfo, "hints", {{"addresses", absl::StrJoin(out.hints, ",")}}});
    }
  }
  out.hints.insert(out.hints.end(), ephemeral.begin(), ephemeral.end());
  if (out.hints.size() > kHintsMax) out.hints.resize(kHintsMax);
  return out;
}

}  // namespace sotto
