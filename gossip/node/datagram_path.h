// The datagrams of a node, in both directions:
//
//   datagram   -> decrypt -> decode -> verify statements -> Protocol
//   SendPacket -> throttle -> encode -> encrypt -> datagram
//
// Ownership: refers to the parts that it is given. Threads: the node's strand.
// Errors: a bad datagram is counted and gets no reply. Each drop reason is logged once a second.
#ifndef SOTTO_GOSSIP_NODE_DATAGRAM_PATH_H_
#define SOTTO_GOSSIP_NODE_DATAGRAM_PATH_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "crypto/frame/frame_codec.h"
#include "gossip/node/certificate_fetcher.h"
#include "gossip/node/clock_sampler.h"
#include "gossip/node/node_context.h"
#include "gossip/node/send_throttle.h"
#include "gossip/protocol/action.h"
#include "sotto/drop_reason.h"
#include "sotto/member.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

class Dialer;
class KeyExchange;
class NodeCipher;
class RttEstimator;
class StatementSigner;
class UdpTransport;

class DatagramPath {
 public:
  DatagramPath(NodeContext& context, UdpTransport& transport, NodeCipher& cipher,
               const StatementSigner& signer, KeyExchange& keys, RttEstimator& rtt, Dialer& dialer)
      : context_(context),
        transport_(transport),
        cipher_(cipher),
        signer_(signer),
        keys_(keys),
        rtt_(rtt),
        dialer_(dialer) {}

  void Receive(const Endpoint& from, std::span<const uint8_t> datagram);
  void Perform(const SendPacket& action);
  // Challenges a member that has begun to offer a service (reached_addresses.h).
  void OnStateChanged(const StateDocument& document);
  // Drops expired certificate requests and penalties.
  void Expire(Instant now);
  int64_t ClockSkewS(const std::vector<MemberInfo>& members) const;

 private:
  struct DropLog {
    std::optional<Instant> last_logged;
    uint64_t unlogged = 0;
  };

  void ReceiveHello(const Endpoint& from, const BootId& boot_id,
                    std::span<const uint8_t> plaintext);
  void ReceivePacket(const Endpoint& from, const StatementRef& sender, bool to_former,
                     std::span<const uint8_t> plaintext);
  // Sends or completes a challenge of the sender's address; see reached_addresses.h.
  void CheckAddress(const Endpoint& from, const Statement& sender, const Packet& packet);
  // Returns the valid statements, and adds the certificates that others need to `missing`.
  std::vector<StatementRef> Verify(const Endpoint& from, const Statement& sender,
                                   const std::vector<std::string>& statements,
                                   std::vector<Hash256>* missing);
  // Tells the protocol if the statement, which cannot be verified, accuses this node.
  void ReportUnverifiedAccusation(const Statement& sender, std::string_view bytes);
  void SendCertificates(const Statement& to, const std::vector<Hash256>& wanted);
  void RequestCertificates(const Statement& from, const std::vector<Hash256>& missing);
  void CountDrop(DropReason reason, const Endpoint& from, KeyId key_id = {});
  // The first of the member's addresses for which a socket is bound, or null.
  const Endpoint* AddressOf(const Statement& member) const;
  // Whether the packet must be dropped to keep room in the send buffer for other members.
  bool IsThrottled(const SendPacket& action);
  // False if the datagram could not be encrypted or sent.
  bool Send(const Statement& to, std::string_view plaintext, bool hello);

  NodeContext& context_;
  UdpTransport& transport_;
  NodeCipher& cipher_;
  const StatementSigner& signer_;
  KeyExchange& keys_;
  RttEstimator& rtt_;
  Dialer& dialer_;
  ClockSampler clocks_;
  SendThrottle throttle_;
  CertificateFetcher fetcher_{context_.options().probe_timeout};
  // Members that sent a forged statement. Their statements are ignored until the given time.
  std::map<std::string, Instant> distrusted_;
  std::array<DropLog, kDropReasons> drop_logs_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_DATAGRAM_PATH_H_
