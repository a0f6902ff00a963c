#include "cmd/sottod/dns/message.h"

// Without this header, ldns defines a macro named bool.
#include <stdbool.h>
// Keep this after <stdbool.h>.
#include <ldns/ldns.h>

#include <algorithm>
#include <cstdlib>
#include <initializer_list>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "sotto/endpoint_text.h"

namespace sotto::dns {
namespace {

using Packet = std::unique_ptr<ldns_pkt, decltype(&ldns_pkt_free)>;

// A compressed owner, type, class, TTL and data length.
constexpr size_t kRecordHeadBytes = 12;

Labels LabelsOf(std::string_view wire_name) {
  Labels labels;
  while (!wire_name.empty() && wire_name[0] != 0) {
    const std::string_view label = wire_name.substr(1, static_cast<uint8_t>(wire_name[0]));
    labels.push_back(absl::AsciiStrToLower(std::string(label)));
    wire_name.remove_prefix(1 + label.size());
  }
  return labels;
}

Rcode ReadQuestion(const ldns_pkt* packet, Transport transport, Query* query) {
  const ldns_rr* record = ldns_rr_list_rr(ldns_pkt_question(packet), 0);
  if (record == nullptr || ldns_rr_get_class(record) == 0) return Rcode::kFormatError;
  const ldns_rdf* owner = ldns_rr_owner(record);
  if (ldns_rdf_size(owner) > LDNS_MAX_DOMAINLEN) return Rcode::kFormatError;
  query->wire_name.assign(reinterpret_cast<const char*>(ldns_rdf_data(owner)),
                          ldns_rdf_size(owner));
  Question& question = query->question;
  question.name = LabelsOf(query->wire_name);
  question.type = static_cast<uint16_t>(ldns_rr_get_type(record));
  question.query_class = static_cast<uint16_t>(ldns_rr_get_class(record));
  question.edns = ldns_pkt_edns(packet);
  question.reply_bytes_max =
      transport == Transport::kTcp
          ? kTcpBytesMax
          : std::clamp<size_t>(ldns_pkt_edns_udp_size(packet), kPlainUdpBytesMax, kEdnsBytesMax);
  return ldns_pkt_edns_version(packet) == 0 ? Rcode::kNoError : Rcode::kBadVersion;
}

// The content of a reply, before it is cut to size.
struct Content {
  Rcode rcode = Rcode::kNoError;
  bool authoritative = false;
  ldns_rr_type type = LDNS_RR_TYPE_A;
  std::span<const Target> targets;
  bool soa_is_answer = false;
  bool ns_is_answer = false;
  bool is_limited = false;
};

const ZoneName* FindName(const Zone& zone, const Labels& name, const std::string& datacenter) {
  const ZoneName* found = zone.Find(name);
  // Some resolvers ask for each suffix of a name, and stop at one that does not exist.
  return found == nullptr && name == Labels{datacenter} ? zone.Find({}) : found;
}

Content Resolve(const Question& question, const Labels& domain, const Zone* zone,
                const std::string& datacenter) {
  if (question.error != Rcode::kNoError) return {question.error};
  const std::optional<Labels> name = NameInZone(question, domain, datacenter);
  const bool transfer = question.type == LDNS_RR_TYPE_AXFR || question.type == LDNS_RR_TYPE_IXFR;
  if (!name || transfer || question.query_class != LDNS_RR_CLASS_IN) return {Rcode::kRefused};
  if (zone == nullptr) return {Rcode::kServerFailure};
  const ZoneName* found = FindName(*zone, *name, datacenter);
  const bool is_empty = found == nullptr || (found->is_host && found->v4.empty() &&
                                             found->v6.empty() && found->srv.empty());
  const bool is_partial = zone->is_partial() || (found != nullptr && found->is_partial);
  if (is_partial && is_empty) return {Rcode::kServerFailure};
  if (found == nullptr) return {Rcode::kNameError, true};
  // ANY gets one set of records, as RFC 8482 allows.
  const auto asks = [&](ldns_rr_type type) {
    return question.type == type || question.type == LDNS_RR_TYPE_ANY;
  };
  for (const auto& [type, targets] :
       {std::pair(LDNS_RR_TYPE_A, &found->v4), std::pair(LDNS_RR_TYPE_AAAA, &found->v6),
        std::pair(LDNS_RR_TYPE_SRV, &found->srv)}) {
    if (asks(type) && !targets->empty()) {
      return {.authoritative = true,
              .type = type,
              .targets = *targets,
              .is_limited = found->is_limited};
    }
  }
  return {.authoritative = true,
          .soa_is_answer = name->empty() && asks(LDNS_RR_TYPE_SOA),
          .ns_is_answer = name->empty() && question.type == LDNS_RR_TYPE_NS};
}

ldns_rdf* NameField(const Labels& first, const Labels& rest = {}) {
  std::string wire;
  for (const Labels* labels : {&first, &rest}) {
    for (const std::string& label : *labels) wire += static_cast<char>(label.size()) + label;
  }
  return ldns_rdf_new_frm_data(LDNS_RDF_TYPE_DNAME, wire.size() + 1, wire.c_str());
}

ldns_rdf* ShortField(uint16_t value) { return ldns_native2rdf_int16(LDNS_RDF_TYPE_INT16, value); }
ldns_rdf* LongField(uint32_t value) { return ldns_native2rdf_int32(LDNS_RDF_TYPE_INT32, value); }

// Builds one reply.
class ReplyBuilder {
 public:
  ReplyBuilder(const Question& question, const Labels& domain, uint32_t ttl_s)
      : question_(question), domain_(domain), ttl_s_(ttl_s) {}

  // With the first `count` targets.
  std::vector<uint8_t> Build(const Content& content, size_t count) {
    packet_.reset(ldns_pkt_new());
    if (packet_ == nullptr) return {};
    SetHeader(content, count < content.targets.size());
    if (question_.query_class != 0) AddQuestion();
    std::vector<Endpoint> hosts;
    for (const Target& target : content.targets.first(count)) {
      if (content.type == LDNS_RR_TYPE_SRV) {
        AddSrv(target);
        hosts.push_back({target.endpoint.ip, 0});
      } else {
        AddAddress(LDNS_SECTION_ANSWER, NameField(question_.name), target.endpoint);
      }
    }
    std::sort(hosts.begin(), hosts.end());
    hosts.erase(std::unique(hosts.begin(), hosts.end()), hosts.end());
    for (const Endpoint& host : hosts) {
      AddAddress(LDNS_SECTION_ADDITIONAL, NameField(TargetName(host), domain_), host);
    }
    if (content.ns_is_answer) {
      Add(LDNS_SECTION_ANSWER, NameField(domain_), LDNS_RR_TYPE_NS, {NameField(domain_)});
    } else if (content.authoritative && content.targets.empty()) {
      AddSoa(content.soa_is_answer ? LDNS_SECTION_ANSWER : LDNS_SECTION_AUTHORITY);
    }
    return Encode();
  }

 private:
  void SetHeader(const Content& content, bool truncated) {
    ldns_pkt* packet = packet_.get();
    const auto rcode = static_cast<uint8_t>(content.rcode);
    ldns_pkt_set_qr(packet, true);
    ldns_pkt_set_aa(packet, content.authoritative);
    ldns_pkt_set_tc(packet, truncated);
    ldns_pkt_set_rd(packet, question_.recursion_desired);
    ldns_pkt_set_rcode(packet, rcode & 15);
    if (!question_.edns) return;
    ldns_pkt_set_edns_udp_size(packet, kQueryBytesMax);
    ldns_pkt_set_edns_extended_rcode(packet, rcode >> 4);
  }

  void AddQuestion() {
    ldns_rr* record = Add(LDNS_SECTION_QUESTION, NameField(question_.name), question_.type, {});
    if (record == nullptr) return;
    ldns_rr_set_question(record, true);
    ldns_rr_set_class(record, static_cast<ldns_rr_class>(question_.query_class));
  }

  void AddAddress(ldns_pkt_section section, ldns_rdf* owner, const Endpoint& endpoint) {
    const bool v4 = IsV4(endpoint);
    const std::string_view bytes = AddressBytes(endpoint);
    const ldns_rdf_type kind = v4 ? LDNS_RDF_TYPE_A : LDNS_RDF_TYPE_AAAA;
    Add(section, owner, v4 ? LDNS_RR_TYPE_A : LDNS_RR_TYPE_AAAA,
        {ldns_rdf_new_frm_data(kind, bytes.size(), bytes.data())});
  }

  void AddSrv(const Target& target) {
    Add(LDNS_SECTION_ANSWER, NameField(question_.name), LDNS_RR_TYPE_SRV,
        {ShortField(1), ShortField(target.weight), ShortField(target.endpoint.port),
         NameField(TargetName(target.endpoint), domain_)});
  }

  // The last field is 0, so that resolvers do not cache negative answers.
  void AddSoa(ldns_pkt_section section) {
    Add(section, NameField(domain_), LDNS_RR_TYPE_SOA,
        {NameField(domain_), NameField({"hostmaster"}, domain_), LongField(1), LongField(3600),
         LongField(600), LongField(86400), LongField(0)});
  }

  // Takes ownership of `owner` and `fields`. Returns null if an allocation has failed.
  ldns_rr* Add(ldns_pkt_section section, ldns_rdf* owner, uint16_t type,
               std::initializer_list<ldns_rdf*> fields) {
    ldns_rr* record = ldns_rr_new();
    failed_ |= record == nullptr || owner == nullptr;
    for (ldns_rdf* field : fields) {
      failed_ = failed_ || field == nullptr || !ldns_rr_push_rdf(record, field);
      if (failed_) ldns_rdf_deep_free(field);
    }
    failed_ = failed_ || !ldns_pkt_push_rr(packet_.get(), section, record);
    if (failed_) {
      ldns_rdf_deep_free(owner);
      ldns_rr_free(record);
      return nullptr;
    }
    ldns_rr_set_owner(record, owner);
    ldns_rr_set_type(record, static_cast<ldns_rr_type>(type));
    ldns_rr_set_ttl(record, type == LDNS_RR_TYPE_SOA ? 0 : ttl_s_);
    return record;
  }

  std::vector<uint8_t> Encode() const {
    uint8_t* wire = nullptr;
    size_t size = 0;
    if (failed_ || ldns_pkt2wire(&wire, packet_.get(), &size) != LDNS_STATUS_OK) return {};
    const std::unique_ptr<uint8_t, decltype(&std::free)> owned(wire, &std::free);
    LDNS_OPCODE_SET(wire, question_.opcode);  // the enum of ldns cannot hold every opcode
    return {wire, wire + size};
  }

  const Question& question_;
  const Labels& domain_;
  const uint32_t ttl_s_;
  Packet packet_{nullptr, &ldns_pkt_free};
  bool failed_ = false;
};

}  // namespace

std::optional<Query> DecodeQuery(std::span<const uint8_t> bytes, Transport transport) {
  if (bytes.size() < kHeaderBytes || LDNS_QR_WIRE(bytes.data()) != 0) return std::nullopt;
  const uint8_t* wire = bytes.data();
  Query query;
  query.id = LDNS_ID_WIRE(wire);
  Question& question = query.question;
  question.opcode = static_cast<uint8_t>(LDNS_OPCODE_WIRE(wire));
  question.recursion_desired = LDNS_RD_WIRE(wire) != 0;
  question.error = question.opcode == 0 ? Rcode::kFormatError : Rcode::kNotImplemented;
  // The one authority record is that of an IXFR query.
  const bool plausible = bytes.size() <= kQueryBytesMax && LDNS_QDCOUNT(wire) == 1 &&
                         LDNS_ANCOUNT(wire) == 0 && LDNS_NSCOUNT(wire) <= 1 &&
                         LDNS_ARCOUNT(wire) <= 1;
  ldns_pkt* parsed = nullptr;
  if (question.opcode == 0 && plausible &&
      ldns_wire2pkt(&parsed, wire, bytes.size()) == LDNS_STATUS_OK) {
    const Packet packet(parsed, &ldns_pkt_free);
    question.error = ReadQuestion(parsed, transport, &query);
  }
  return query;
}

std::optional<Labels> NameInZone(const Question& question, const Labels& domain,
                                 const std::string& datacenter) {
  Labels name = question.name;
  if (name.size() < domain.size() || !std::equal(domain.rbegin(), domain.rend(), name.rbegin())) {
    return std::nullopt;
  }
  name.resize(name.size() - domain.size());
  // Consul's names "web.service.dc1" and "gw-1.node.dc1".
  const std::string kind = name.size() < 2 ? "" : name[name.size() - 2];
  if ((kind == "service" || kind == "node") && name.back() == datacenter) name.pop_back();
  return name;
}

EncodedReply EncodeReply(const Question& question, const Labels& domain, const Zone* zone,
                         const ReplyOptions& options) {
  const Content content = Resolve(question, domain, zone, options.datacenter);
  ReplyBuilder builder(question, domain, options.ttl_s);
  const bool is_limited =
      options.addresses_max > 0 && content.type != LDNS_RR_TYPE_SRV && content.is_limited;
  const size_t limit = is_limited ? kTcpBytesMax : question.reply_bytes_max;
  size_t count = std::min(content.targets.size(), limit / kRecordHeadBytes);
  std::vector<uint8_t> bytes = builder.Build(content, count);
  if (bytes.size() > limit) {
    // HAProxy never retries over TCP, so a truncated reply keeps as many records as fit.
    size_t too_many = std::exchange(count, 0);
    while (too_many - count > 1) {
      const size_t middle = (count + too_many) / 2;
      (builder.Build(content, middle).size() <= limit ? count : too_many) = middle;
    }
    bytes = builder.Build(content, count);
  }
  if (count == 0 || content.type == LDNS_RR_TYPE_SRV) return {std::move(bytes)};
  return {std::move(bytes), count,
          kRecordHeadBytes + AddressBytes(content.targets[0].endpoint).size(),
          is_limited ? options.addresses_max : 0};
}

}  // namespace sotto::dns
