#include "cmd/sottod/dns/responder.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_split.h"

namespace sotto::dns {
namespace {

constexpr size_t kAnswerCountOffset = 6;
constexpr size_t kTypeAndClassBytes = 4;
constexpr size_t kCacheEntryOverhead = 256;

Labels SplitDomain(std::string_view domain) { return absl::StrSplit(std::string(domain), '.'); }

// Unlike a comparison of addresses, this never mistakes a new zone for one that was freed.
bool IsSameZone(const std::weak_ptr<const Zone>& cached, const std::shared_ptr<const Zone>& zone) {
  return !cached.owner_before(zone) && !zone.owner_before(cached);
}

}  // namespace

Responder::Responder(std::string_view domain, ZoneSource source, ReplyOptions options)
    : domain_(SplitDomain(domain)), source_(std::move(source)), options_(std::move(options)) {}

std::vector<uint8_t> Responder::Answer(std::span<const uint8_t> query_bytes, Transport transport) {
  const std::optional<Query> query = DecodeQuery(query_bytes, transport);
  CachedReply* cached = query ? Lookup(*query) : nullptr;
  if (cached == nullptr) return {};
  const EncodedReply& reply = cached->reply;
  std::vector<uint8_t> bytes = reply.bytes;
  bytes[0] = static_cast<uint8_t>(query->id >> 8);
  bytes[1] = static_cast<uint8_t>(query->id);
  // Some resolvers randomize the letter case of the name, and expect it back unchanged.
  uint8_t* const name_end =
      std::copy(query->wire_name.begin(), query->wire_name.end(), bytes.data() + kHeaderBytes);
  if (reply.addresses > 1) {
    // Most clients use the first address, so each reply starts with the next one.
    uint8_t* const first = name_end + kTypeAndClassBytes;
    std::rotate(first, first + cached->uses++ % reply.addresses * reply.address_bytes,
                first + reply.addresses * reply.address_bytes);
    if (reply.addresses_max > 0 && reply.addresses > reply.addresses_max) {
      const auto record = [&](size_t index) {
        return bytes.begin() + (first + index * reply.address_bytes - bytes.data());
      };
      bytes.erase(record(reply.addresses_max), record(reply.addresses));
      bytes[kAnswerCountOffset] = 0;
      bytes[kAnswerCountOffset + 1] = static_cast<uint8_t>(reply.addresses_max);
    }
  }
  return bytes;
}

Responder::CachedReply* Responder::Lookup(const Query& query) {
  const Question& question = query.question;
  if (const auto found = cache_.find(question); found != cache_.end()) {
    CachedReply& cached = found->second;
    if (IsSameZone(cached.zone, ZoneFor(cached.name))) return &cached;
    cache_bytes_ -= cached.bytes;
    cache_.erase(found);
  }
  std::optional<Labels> name = NameInZone(question, domain_, options_.datacenter);
  const std::shared_ptr<const Zone> zone = ZoneFor(name);
  EncodedReply reply = EncodeReply(question, domain_, zone.get(), options_);
  if (reply.bytes.empty()) return nullptr;
  // The entry has the name twice.
  const size_t cost = kCacheEntryOverhead + reply.bytes.size() +
                      2 * (query.wire_name.size() + question.name.size() * sizeof(std::string));
  if (cache_bytes_ + cost > kCacheBytesMax) ClearCache();
  cache_bytes_ += cost;
  CachedReply cached{std::move(reply), std::move(name), zone, cost};
  return &cache_.emplace(question, std::move(cached)).first->second;
}

std::shared_ptr<const Zone> Responder::ZoneFor(const std::optional<Labels>& name) const {
  return name ? source_(*name) : nullptr;
}

void Responder::ClearCache() {
  cache_.clear();
  cache_bytes_ = 0;
}

}  // namespace sotto::dns
