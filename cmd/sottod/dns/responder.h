// Turns the bytes of a DNS query into the bytes of its reply, with a bounded cache of replies.
//
// Threads: one at a time. Errors: none; see message.h for bad queries.
#ifndef SOTTO_CMD_SOTTOD_DNS_RESPONDER_H_
#define SOTTO_CMD_SOTTOD_DNS_RESPONDER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "cmd/sottod/dns/message.h"
#include "cmd/sottod/dns/zone.h"

namespace sotto::dns {

// Called for each query, with the name relative to the domain. The result needs to be correct only
// for that name. A reply stays cached while the source returns the same zone for it. The result is
// null while the node is not ready.
using ZoneSource = std::function<std::shared_ptr<const Zone>(const Labels& name)>;

class Responder {
 public:
  static constexpr size_t kCacheBytesMax = size_t{2} << 20;

  // `domain` is in lower case and has no final dot.
  Responder(std::string_view domain, ZoneSource source, ReplyOptions options = {});

  // An empty result means that the query gets no reply.
  std::vector<uint8_t> Answer(std::span<const uint8_t> query_bytes, Transport transport);

  size_t cache_bytes() const { return cache_bytes_; }

 private:
  struct CachedReply {
    EncodedReply reply;
    std::optional<Labels> name;      // see NameInZone
    std::weak_ptr<const Zone> zone;  // the source of the reply
    size_t bytes = 0;                // its share of cache_bytes_
    size_t uses = 0;
  };
  // Returns null if the reply cannot be encoded.
  CachedReply* Lookup(const Query& query);
  std::shared_ptr<const Zone> ZoneFor(const std::optional<Labels>& name) const;
  void ClearCache();

  const Labels domain_;
  const ZoneSource source_;
  const ReplyOptions options_;
  std::map<Question, CachedReply> cache_;
  size_t cache_bytes_ = 0;
};

}  // namespace sotto::dns

#endif  // SOTTO_CMD_SOTTOD_DNS_RESPONDER_H_
