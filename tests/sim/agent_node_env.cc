#include "tests/sim/agent_node_env.h"

#include <algorithm>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/said.h"
#include "tests/sim/agent_process.h"
#include "tests/sim/rotation_network.h"

namespace sotto::rotation_sim {
namespace {

void MarkForgotten(SimNode& node, const Host& host) {
  const auto row = node.members().find(host.index);
  if (row == node.members().end() || row->second.state == MemberState::kForgotten) return;
  node.SetMember(host.index,
                 {MemberState::kForgotten, row->second.boot, false, node.world().now_ms});
}

}  // namespace

std::map<std::string, Host*> SimEnv::Listed() const {
  std::map<std::string, Host*> listed;
  for (const auto& [index, member] : node_.members())
    listed[world_.hosts[index].name] = &world_.hosts[index];
  listed[host_.name] = &host_;
  return listed;
}

bool SimEnv::IsLive(const Host& other) const {
  return &other == &host_ || (node_.SeesAlive(other) && !node_.Refuses(other));
}

bool SimEnv::Reaches(const Host& other) {
  if (&other == &host_) return true;
  return Hears(other, host_) && Hears(host_, other) &&
         !(world_.is_lossy && world_.rng.Chance(1, 10));
}

void SimEnv::CompleteView(NodeView* view) const {
  const std::map<std::string, Host*> listed = Listed();
  int majority = 0;
  bool has_live_peer = false, has_silent_peer = false;
  for (MemberInfo& member : view->members) {
    const Host& host = *listed.at(member.name);
    const bool is_refused = node_.Refuses(host);
    if (is_refused && IsLiving(member.state)) member.state = MemberState::kDead;
    member.claims = is_refused ? NoClaims() : cluster_.Of(host).claims;
    const bool is_live = IsLiving(member.state), is_dead = member.state == MemberState::kDead;
    if (cluster_.Of(host).ephemeral_s == 0) majority += int{is_live} - int{is_dead};
    if (is_live) view->set_hash.low |= uint64_t{1} << host.index;
    has_live_peer |= is_live && !member.is_self;
    has_silent_peer |= is_dead && !is_refused;
  }
  view->standing.announced = true;
  view->standing.minority = majority < 0;
  view->standing.isolated = has_silent_peer && !has_live_peer;
  view->advertised = cluster_.Of(host_).claims->addresses;
  view->contacts.clear();
  for (const Host& other : world_.hosts) {
    const std::string address = cluster_.AddressOf(other);
    if (std::ranges::count(contacts, address) == 0) continue;
    view->contacts.push_back({.address = address,
                              .configured = true,
                              .answered = node_.members().contains(other.index)});
  }
}

bool SimEnv::Dials(const Host& other) const {
  const auto row = node_.members().find(other.index);
  if (row != node_.members().end()) return row->second.state == MemberState::kDead;
  return std::ranges::count(contacts, cluster_.AddressOf(other)) > 0;
}

void SimEnv::NoteRejection(const Host& by) {
  std::erase_if(refusals_, [&](const Refusal& refusal) { return refusal.peer == by.name; });
  refusals_.push_back({UnixMs(), "TLS_REFUSED_REVOKED", by.name, ""});
}

void SimEnv::CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses) {
  for (const Host& other : world_.hosts) {
    if (other.name != member || cluster_.Of(other).claims->addresses != addresses) continue;
    const bool is_reached = other.node && other.side == host_.side && !node_.Refuses(other);
    if (is_reached && other.node->Refuses(host_)) NoteRejection(other);
  }
}

bool SimEnv::Sleep(std::chrono::milliseconds pause) {
  SOTTO_CHECK(may_wait);
  const uint32_t boot = host_.boots;
  const StorageScope other_hosts(nullptr);
  may_wait = false;
  cluster_.Run(pause.count());
  if (!host_.node || host_.boots != boot) throw ProcessEnded();
  may_wait = true;
  return true;
}

std::map<std::string, CertificateRef> SimEnv::MemberCertificates() const {
  std::map<std::string, CertificateRef> certificates;
  for (const auto& [name, host] : Listed()) {
    if (!node_.Refuses(*host)) certificates[name] = cluster_.Of(*host).certificate;
  }
  return certificates;
}

std::map<std::string, int64_t> SimEnv::EphemeralDelays() const {
  std::map<std::string, int64_t> delays;
  for (const auto& [name, host] : Listed()) {
    if (!node_.Refuses(*host)) delays[name] = cluster_.Of(*host).ephemeral_s;
  }
  return delays;
}

absl::Status SimEnv::Forget(std::string_view name) {
  const Host* const host = Listed()[std::string(name)];
  if (host == nullptr) return CodedError(absl::StatusCode::kNotFound, "MEMBER_UNKNOWN", name);
  MarkForgotten(node_, *host);
  for (Host& other : world_.hosts) {
    if (!node_.SeesAlive(other)) continue;
    // A live host would refute the statement.
    Gossip(node_, other, [host](SimNode& to) {
      if (!to.SeesAlive(*host) || to.Refuses(*host)) MarkForgotten(to, *host);
    });
  }
  return absl::OkStatus();
}

TlsMaterial SimEnv::Tls() const {
  TlsMaterial tls;
  tls.ca_pem = ClusterAuthority().pair.certificate_pem;
  tls.cert_pem = cluster_.Of(host_).certificate_pem;
  tls.evicted = node_.record().Text();
  return tls;
}

absl::Status SimEnv::ReloadTls(const TlsMaterial& /*tls*/) {
  return absl::UnimplementedError("a simulated host keeps its certificate");
}

absl::Status SimEnv::MergeRecord(std::string_view lines) {
  node_.LearnRecord(lines);
  if (node_.record().Covers(lines)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInvalidArgument, "RECORD_INVALID", "not signed");
}

absl::Status SimEnv::SendEvent(std::string_view name, std::string_view /*payload*/) {
  world_.Count(std::string(name));
  return absl::OkStatus();
}

// A member whose record still differs fetches it, as in TrustManager::AnswerRecordQuery.
void SimEnv::SendLines(const std::string& lines) {
  for (Host& other : world_.hosts) {
    if (&other == &host_ || !IsLive(other)) continue;
    Gossip(node_, other, [lines, from = host_.name, digest = node_.record().Digest()](SimNode& to) {
      to.LearnRecord(lines);
      if (to.record().Digest() != digest) to.SeekKeys(from);
    });
  }
}

absl::Status SimEnv::Tell(QueryParams params) {
  SOTTO_CHECK(params.name == kEvictedQueryName);
  SendLines(params.payload);
  return absl::OkStatus();
}

absl::StatusOr<PingResult> SimEnv::Ping(std::string_view member,
                                        std::chrono::milliseconds timeout) {
  const Host& other = *Listed().at(std::string(member));
  if (Reaches(other)) return PingResult{Duration(), Duration()};
  if (other.node && other.side == host_.side && other.node->Refuses(host_)) NoteRejection(other);
  Sleep(timeout);
  return PingResult();
}

absl::StatusOr<RecordSpread> SimEnv::SpreadRecord(std::string_view lines,
                                                  std::chrono::milliseconds timeout,
                                                  ExtraTime /*extra*/) {
  SOTTO_RETURN_IF_ERROR(MergeRecord(lines));
  SendLines(std::string(lines));
  Sleep(std::chrono::milliseconds(world_.Between(150, timeout.count())));
  RecordSpread spread;
  for (const auto& [name, host] : Listed()) {
    if (!IsLive(*host)) continue;
    const bool is_stored =
        Reaches(*host) && host->node->record().Covers(lines) && host->node->is_record_stored();
    (is_stored ? spread.stored : spread.pending).push_back(name);
  }
  return spread;
}

absl::StatusOr<AgentEnv::Answers> SimEnv::Ask(QueryParams params) {
  SOTTO_CHECK(params.name == kAgentQueryName && params.filter.names.empty());
  Answers answers;
  bool is_complete = true;
  for (const auto& [name, host] : Listed()) {
    if (!IsLive(*host)) continue;
    if (!Reaches(*host)) {
      is_complete = false;
      continue;
    }
    const StorageScope scope(&host->storage);
    answers[name] = AgentOf(*host).env.queries.Answer({host_.name, params.name, params.payload});
  }
  if (may_wait && !is_complete) Sleep(params.timeout);
  return answers;
}

}  // namespace sotto::rotation_sim
