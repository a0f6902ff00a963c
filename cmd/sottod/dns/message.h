// Decodes DNS queries and encodes replies. This is the only code that uses ldns.
//
// Threads: plain functions. Errors: a bad query gets an error code in its reply, or no reply.
#ifndef SOTTO_CMD_SOTTOD_DNS_MESSAGE_H_
#define SOTTO_CMD_SOTTOD_DNS_MESSAGE_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cmd/sottod/dns/zone.h"

namespace sotto::dns {

inline constexpr size_t kHeaderBytes = 12;
inline constexpr size_t kQueryBytesMax = 1024;
inline constexpr size_t kPlainUdpBytesMax = 512;
inline constexpr size_t kEdnsBytesMax = 8192;
inline constexpr size_t kTcpBytesMax = 65535;

enum class Transport : uint8_t { kUdp, kTcp };

enum class Rcode : uint8_t {
  kNoError = 0,
  kFormatError = 1,
  kServerFailure = 2,
  kNameError = 3,
  kNotImplemented = 4,
  kRefused = 5,
  kBadVersion = 16,
};

// Everything that decides the reply, apart from its id and the letter case of the name.
struct Question {
  Labels name;  // absolute
  uint16_t type = 0;
  uint16_t query_class = 0;  // 0: the query has no usable question, so the reply has none
  uint8_t opcode = 0;
  bool recursion_desired = false;
  bool edns = false;
  size_t reply_bytes_max = kPlainUdpBytesMax;
  Rcode error = Rcode::kNoError;  // what is wrong with the query itself
  friend auto operator<=>(const Question&, const Question&) = default;
};

struct Query {
  uint16_t id = 0;
  std::string wire_name;  // as the client spelled it, in wire format
  Question question;
};

struct ReplyOptions {
  uint32_t ttl_s = 0;
  size_t addresses_max = 0;  // 0: no limit. At most 8, which fit in any UDP reply.
  std::string datacenter{};  // a label that may follow "service" or "node", as in Consul
};

// A reply with the id 0 and a lower-case name.
struct EncodedReply {
  std::vector<uint8_t> bytes;
  size_t addresses = 0;      // the number of A or AAAA records after the question
  size_t address_bytes = 0;  // the size of each
  size_t addresses_max = 0;  // if not 0, the sender must remove the addresses beyond it
};

// Returns nothing for bytes that must get no reply: a response, or less than a header.
std::optional<Query> DecodeQuery(std::span<const uint8_t> bytes, Transport transport);

// The name that the question looks up, relative to the domain and without a datacenter. Returns
// nothing if it is outside the domain.
std::optional<Labels> NameInZone(const Question& question, const Labels& domain,
                                 const std::string& datacenter);

// `zone` is null while the node is not ready. Returns no bytes if memory runs out.
EncodedReply EncodeReply(const Question& question, const Labels& domain, const Zone* zone,
                         const ReplyOptions& options = {});

}  // namespace sotto::dns

#endif  // SOTTO_CMD_SOTTOD_DNS_MESSAGE_H_
