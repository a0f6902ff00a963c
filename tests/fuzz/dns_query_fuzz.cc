// Any bytes as a DNS query. The reply, if there is one, is well-formed and within its size limit.
#include <stdbool.h>
// Keep this after <stdbool.h>.
#include <ldns/ldns.h>
//
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "cmd/sottod/dns/responder.h"
#include "gossip/base/check.h"
#include "sotto/endpoint_text.h"

namespace {

namespace dns = sotto::dns;

// Large enough for truncated replies of each type.
std::shared_ptr<const dns::Zone> MakeZone() {
  std::vector<dns::ZoneInstance> instances;
  for (int i = 1; i <= 40; ++i) {
    instances.push_back({"web", *sotto::ParseEndpoint("10.0.0." + std::to_string(i) + ":80")});
    instances.push_back({"web", *sotto::ParseEndpoint("[fd00::" + std::to_string(i) + "]:80")});
  }
  instances.push_back({"db", *sotto::ParseEndpoint("10.0.1.1:5432"), 1, true, false});
  return std::make_shared<const dns::Zone>(instances, "n1");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const std::shared_ptr<const dns::Zone> zone = MakeZone();
  dns::Responder responder("sotto.internal", [](const dns::Labels&) { return zone; });
  // The second UDP reply comes from the cache, with rotated addresses.
  for (const auto transport : {dns::Transport::kUdp, dns::Transport::kUdp, dns::Transport::kTcp}) {
    const std::vector<uint8_t> reply = responder.Answer({data, size}, transport);
    SOTTO_CHECK(reply.empty() == (size < dns::kHeaderBytes || LDNS_QR_WIRE(data) != 0));
    if (reply.empty()) continue;
    ldns_pkt* packet = nullptr;
    SOTTO_CHECK(ldns_wire2pkt(&packet, reply.data(), reply.size()) == LDNS_STATUS_OK);
    SOTTO_CHECK(ldns_pkt_qr(packet) && ldns_pkt_id(packet) == LDNS_ID_WIRE(data));
    const size_t udp_limit = ldns_pkt_edns(packet) ? dns::kEdnsBytesMax : dns::kPlainUdpBytesMax;
    SOTTO_CHECK(transport == dns::Transport::kTcp || reply.size() <= udp_limit);
    ldns_pkt_free(packet);
  }
  return 0;
}
