#include "gossip/node/node_cipher.h"

#include <string>
#include <utility>
#include <vector>

#include "gossip/node/node_context.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Frames that are addressed to the previous boot id can be decrypted for this long.
constexpr Duration kPreviousIdentityGrace = Duration::Seconds(10);

Duration KeyTroublePeriod(const NodeContext& context) {
  return context.options().probe_interval * 2;
}

}  // namespace

NodeCipher::NodeCipher(NodeContext& context, Keyring keyring, ProcessIdentityRef identity)
    : context_(context),
      keyring_(std::move(keyring)),
      identity_(std::move(identity)),
      codec_(identity_, &keyring_, [this](const BootId& boot_id) { return FindPeer(boot_id); }) {}

const FramePeer* NodeCipher::FindPeer(const BootId& boot_id) {
  const StatementRef alive = context_.protocol().FindBoot(boot_id);
  if (!alive) return nullptr;
  found_peer_ = FramePeer{boot_id, alive->alive->x25519_public};
  return &found_peer_;
}

void NodeCipher::ReplaceKeyring(Keyring keyring) {
  std::vector<KeyId> removed;
  for (const ClusterKeyRef& key : keyring_.keys()) {
    if (!keyring.Find(key->id())) removed.push_back(key->id());
  }
  keyring_ = std::move(keyring);
  for (const KeyId id : removed) codec_.ForgetKey(id);
}

void NodeCipher::RenewIdentity(std::string_view why) {
  absl::StatusOr<ProcessIdentityRef> identity =
      ProcessIdentity::Create(context_.cluster(), context_.name());
  if (!identity.ok()) {
    context_.reporter().Log(LogLevel::kError, "reboot_failed",
                            {{"error", Describe(identity.status())}});
    return;
  }
  identity_ = *std::move(identity);
  const Instant now = SteadyNow();
  codec_.Rebind(identity_, now + kPreviousIdentityGrace);
  context_.reporter().Log(LogLevel::kWarn, "new_boot_id", {{"why", std::string(why)}});
  context_.protocol().HandleRebooted(now, identity_->boot_id());
  context_.RunActions();
}

bool NodeCipher::RenewIdentityIfUnsafe() {
  if (stream_sequences_.drawn() / StreamSequences::kPerLife != sequence_rounds_) {
    ++sequence_rounds_;
    RenewIdentity("stream_sequences");
    return true;
  }
  return false;
}

OpenedFrame NodeCipher::Open(Instant now, std::span<const uint8_t> datagram,
                             std::span<uint8_t> out) {
  const OpenedFrame frame = codec_.Open(now, datagram, out);
  const bool is_key_drop =
      frame.drop == DropReason::kUnknownKey || frame.drop == DropReason::kBadTag;
  if (is_key_drop && frame.known_boot) {
    peers_[frame.boot_id].OnFailure(KeyTroublePeriod(context_), now);
    last_key_drop_ = now;
  }
  return frame;
}

absl::StatusOr<size_t> NodeCipher::Seal(const FramePeer& to, bool hello,
                                        std::span<const uint8_t> plaintext,
                                        std::span<uint8_t> out) {
  peers_.try_emplace(to.boot_id);  // so that ForgetUnknownPeers finds its sessions
  const Instant now = SteadyNow();
  return hello ? codec_.SealHello(now, to.boot_id, plaintext, out)
               : codec_.Seal(now, to, plaintext, out);
}

void NodeCipher::ExpectHello() {
  ++hellos_expected_;
  codec_.ExpectHello();
}

bool NodeCipher::HasKeyMismatch(Instant now) const {
  const Duration recent = KeyTroublePeriod(context_);
  if (now - last_key_drop_ >= recent) return false;
  size_t others = 0;
  size_t unreadable = 0;
  for (const MemberInfo& member : context_.protocol().Members()) {
    if (member.is_self || !IsLiving(member.state)) continue;
    ++others;
    const auto it = peers_.find(member.claims->boot_id);
    unreadable += it != peers_.end() && it->second.HasFailedFor(recent, now);
  }
  return unreadable * 2 > others;
}

void NodeCipher::ForgetUnknownPeers() {
  std::erase_if(peers_, [this](const auto& peer) {
    if (context_.protocol().FindBoot(peer.first)) return false;
    codec_.ForgetPeer(peer.first);
    return true;
  });
}

}  // namespace sotto
