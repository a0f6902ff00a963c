// The encryption state of a node: its keyring, its process identity and its frame codec.
//
// The identity is replaced after a clock jump, because two processes with one identity
// would repeat nonces.
// Ownership: refers to the context. Threads: the node's strand. Errors: those of FrameCodec.
#ifndef SOTTO_GOSSIP_NODE_NODE_CIPHER_H_
#define SOTTO_GOSSIP_NODE_NODE_CIPHER_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <unordered_map>

#include "absl/status/statusor.h"
#include "crypto/frame/frame_codec.h"
#include "gossip/base/boot_id_hash.h"
#include "gossip/node/decryption_history.h"
#include "sotto/keyring.h"
#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto {

class NodeContext;

class NodeCipher {
 public:
  NodeCipher(NodeContext& context, Keyring keyring, ProcessIdentityRef identity);

  const Keyring& keyring() const { return keyring_; }
  // Wipes the subkeys of the keys that `keyring` lacks.
  void ReplaceKeyring(Keyring keyring);

  const ProcessIdentityRef& identity() const { return identity_; }
  // Takes a new boot id and has the protocol announce it. `why` goes to the log.
  void RenewIdentity(std::string_view why);
  // Renews it if its stream sequences are used up. True if it did.
  bool RenewIdentityIfUnsafe();

  OpenedFrame Open(Instant now, std::span<const uint8_t> datagram, std::span<uint8_t> out);
  absl::StatusOr<size_t> Seal(const FramePeer& to, bool hello, std::span<const uint8_t> plaintext,
                              std::span<uint8_t> out);
  uint32_t NextStreamSequence() { return stream_sequences_.Next(); }
  // Lets one more hello pass the rate limit. A joining node sends one after its sync.
  void ExpectHello();
  uint64_t hellos_expected() const { return hellos_expected_; }  // for tests
  // Under the current sealing key.
  uint64_t FramesSealed() const { return codec_.FramesSealed(keyring_.sealing()->id()); }

  // Records that a datagram of this member process was decrypted.
  void NoteValidFrame(const BootId& sender) { peers_[sender].OnSuccess(); }
  // Whether most live members send only frames that this node cannot decrypt. Anyone can forge a
  // frame under a known boot id, so a member whose valid frames also arrive does not count
  // (decision 0004).
  bool HasKeyMismatch(Instant now) const;
  // Drops the sessions and replay windows of the boot ids that the protocol no longer knows.
  void ForgetUnknownPeers();

 private:
  const FramePeer* FindPeer(const BootId& boot_id);

  NodeContext& context_;
  Keyring keyring_;
  ProcessIdentityRef identity_;
  FrameCodec codec_;
  FramePeer found_peer_;  // FindPeer returns a pointer to it
  StreamSequences stream_sequences_;
  uint64_t sequence_rounds_ = 0;  // how often StreamSequences::kPerLife have been used
  uint64_t hellos_expected_ = 0;
  std::unordered_map<BootId, DecryptionHistory, BootIdHash> peers_;
  Instant last_key_drop_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_CIPHER_H_
