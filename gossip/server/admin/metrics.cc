#include "gossip/server/admin/metrics.h"

#include <algorithm>
#include <array>
#include <limits>
#include <map>
#include <numeric>
#include <optional>
#include <set>
#include <string_view>
#include <tuple>
#include <utility>

#include "crypto/pki/validity.h"
#include "gossip/agent/diagnostics/finding_list.h"
#include "gossip/base/duration.h"
#include "gossip/server/admin/health.h"
#include "sotto/error_codes.h"
#include "sotto/event.h"

namespace sotto {
namespace {

using Labels = MetricFamily::Labels;

constexpr std::array kMemberStates = {MemberState::kAlive, MemberState::kSuspect,
                                      MemberState::kDead, MemberState::kLeft,
                                      MemberState::kForgotten};

// Collects metric families in creation order. Add() appends a series to the latest family.
class Families {
 public:
  Families& Gauge(std::string_view name, std::string_view help) {
    return Begin(name, help, "gauge");
  }
  Families& Counter(std::string_view name, std::string_view help) {
    return Begin(name, help, "counter");
  }
  Families& Histogram(std::string_view name, std::string_view help) {
    return Begin(name, help, "histogram");
  }

  Families& Add(const Labels& labels, double value) {
    families_.back().AddSample("", labels, value);
    return *this;
  }
  template <typename Count>
  Families& Add(const Labels& labels, Count value) {
    return Add(labels, static_cast<double>(value));
  }
  template <int64_t kFirst, size_t kBounds>
  Families& Add(const Labels& labels, const TimeHistogram<kFirst, kBounds>& times) {
    MetricFamily& family = families_.back();
    family.AddSample("_count", labels,
                     std::accumulate(times.counts.begin(), times.counts.end(), 0.0));
    family.AddSample("_sum", labels, ToSeconds(times.sum));
    double count = 0;
    for (size_t i = 0; i <= kBounds; ++i) {
      count += static_cast<double>(times.counts[i]);
      const double bound =
          i < kBounds ? ToSeconds(times.BoundOf(i)) : std::numeric_limits<double>::infinity();
      Labels bucket = labels;
      bucket.emplace_back("le", MetricNumber(bound));
      family.AddSample("_bucket", bucket, count);
    }
    return *this;
  }

  std::vector<MetricFamily> Take() { return std::move(families_); }

 private:
  Families& Begin(std::string_view name, std::string_view help, std::string_view type) {
    families_.push_back(MetricFamily::Declare(name, help, type));
    return *this;
  }

  std::vector<MetricFamily> families_;
};

std::string Word(MemberState state) { return std::string(ToString(state)); }

void AddFindings(const std::vector<HealthNote>& notes, const std::vector<Unmet>& unmet,
                 Families& out) {
  constexpr size_t kMembersMax = 10;  // for each finding
  out.Gauge("sotto_health_finding", "1 for each warning or critical finding of sotto status");
  std::set<std::string> codes;
  for (const HealthNote& note : notes) {
    if (note.level == NoteLevel::kNote || !codes.insert(note.code).second) continue;
    out.Add({{"code", note.code}, {"level", std::string(ToString(note.level))}}, 1);
  }
  out.Gauge("sotto_unmet_blocked_by", "1 for each host that blocks a key change or an eviction");
  for (const Unmet& one : unmet) {
    for (size_t i = 0; i < std::min(one.members.size(), kMembersMax); ++i) {
      out.Add({{"code", one.code}, {"member", one.members[i]}}, 1);
    }
  }
}

// Alerts group by these, so all nodes must give the same subjects for one incident.
std::vector<std::string> SubjectLabels(const HealthFinding& finding, const std::string& node) {
  constexpr size_t kNamedMembersMax = 5;
  if (!finding.subject.empty()) return {finding.subject};
  // Each side of a split names the other.
  if (finding.members.empty() || finding.code == codes::kKeySplit) return {"the cluster"};
  if (finding.members.size() <= kNamedMembersMax) return finding.members;
  // This node's own series must not depend on the other hosts, because an alert times it.
  if (finding.is_local && std::ranges::count(finding.members, node) > 0)
    return {node, std::string("many members")};
  return {"many members"};
}

void AddClusterFindings(const std::vector<HealthFinding>& findings, const std::string& node,
                        Families& out) {
  constexpr size_t kFindingSeriesMax = 200;
  out.Gauge("sotto_cluster_finding", "1 for each finding of sotto status, on any member");
  // Only a cause raises an alert, so it takes the level of its worst consequence.
  std::map<std::string, NoteLevel> worst;
  for (const HealthFinding& one : findings)
    worst[one.cause] = std::max(worst[one.cause], one.level);
  std::set<std::tuple<std::string, std::string>> added;
  for (const HealthFinding& one : findings) {
    const std::string level(ToString(std::max(one.level, worst[one.code])));
    // The alerts need this node's own problems, however many the other members have.
    const bool is_own_problem = one.is_local && one.level != NoteLevel::kNote;
    for (const std::string& subject : SubjectLabels(one, node)) {
      if (added.size() >= kFindingSeriesMax && !is_own_problem) break;
      if (!added.emplace(one.code, subject).second) continue;
      out.Add({{"code", one.code}, {"subject", subject}, {"level", level}, {"cause", one.cause}},
              1);
    }
  }
}

// Every node reports a failing service. This tells the alerts which hosts it fails on.
void AddLocalSubjects(const std::vector<HealthFinding>& findings, Families& out) {
  out.Gauge("sotto_health_finding_subject",
            "1 for each service or lock that a warning or critical finding of this node is about");
  std::set<std::tuple<std::string, std::string>> added;
  for (const HealthFinding& one : findings) {
    if (!one.is_local || one.level == NoteLevel::kNote || one.subject.empty()) continue;
    if (added.emplace(one.code, one.subject).second)
      out.Add({{"code", one.code}, {"subject", one.subject}}, 1);
  }
}

void AddNode(const DaemonSnapshot& s, Families& out) {
  const Standing& standing = s.view->standing;
  out.Gauge("sotto_build_info", "Version of sottod, as a label; the value is always 1")
      .Add({{"version", s.version}}, 1);
  out.Gauge("sotto_node_info", "Cluster name and node name, as labels; the value is always 1")
      .Add({{"cluster", s.cluster}, {"node", s.node}}, 1);
  out.Gauge("sotto_start_time_seconds", "Start time of this node, in seconds since the Unix epoch")
      .Add({}, static_cast<double>(s.view->epoch) / 1e9);
  std::array<size_t, 3> findings{};
  const std::vector<HealthNote> notes = FindHealthNotes(s);
  for (const HealthNote& note : notes) ++findings[static_cast<size_t>(note.level)];
  out.Gauge(
      "sotto_health_findings",
      "Number of health findings in sotto status, by level; red is critical, yellow is a warning");
  for (const NoteLevel level : {NoteLevel::kNote, NoteLevel::kYellow, NoteLevel::kRed}) {
    out.Add({{"level", std::string(ToString(level))}}, findings[static_cast<size_t>(level)]);
  }
  AddFindings(notes, s.unmet, out);
  const std::vector<HealthFinding> listed = ListFindings(s, notes);
  AddLocalSubjects(listed, out);
  AddClusterFindings(listed, s.node, out);
  out.Gauge("sotto_local_health_score",
            "Local health score, from 0 (healthy) to 8 (this node is slow or is losing packets)")
      .Add({}, standing.health_score);
  const bool reload_refused =
      std::any_of(s.lasting_notes.begin(), s.lasting_notes.end(),
                  [](const HealthNote& note) { return note.code == codes::kReloadFailed; });
  out.Gauge("sotto_config_last_reload_successful",
            "1 unless the last configuration reload was rejected")
      .Add({}, !reload_refused);
}

// Selects the members that get their own series (see kMemberSeriesMax).
std::vector<const MemberInfo*> MembersWithSeries(std::vector<const MemberInfo*> shown) {
  if (shown.size() <= kMemberSeriesMax) return shown;
  const auto gone = std::stable_partition(
      shown.begin(), shown.end(), [](const MemberInfo* member) { return IsLiving(member->state); });
  if (gone - shown.begin() > static_cast<ptrdiff_t>(kMemberSeriesMax)) return {};
  std::stable_sort(gone, shown.end(),
                   [](const MemberInfo* a, const MemberInfo* b) { return a->since > b->since; });
  shown.resize(kMemberSeriesMax);
  return shown;
}

void AddMembers(const DaemonSnapshot& s, Families& out) {
  const NodeView& view = *s.view;
  std::vector<const MemberInfo*> shown;
  std::array<size_t, kMemberStates.size()> counts{};
  for (const MemberInfo* listed : ListedMembers(s)) {
    const MemberInfo& member = *listed;
    if (!IsShown(s, member)) continue;
    shown.push_back(&member);
    ++counts[static_cast<size_t>(member.state)];
  }
  out.Gauge("sotto_members",
            "Number of members by state, as seen by this node and including this node");
  for (const MemberState state : kMemberStates) {
    if (state == MemberState::kForgotten) continue;  // never shown
    out.Add({{"state", Word(state)}}, counts[static_cast<size_t>(state)]);
  }
  shown = MembersWithSeries(std::move(shown));
  if (!shown.empty()) {
    out.Gauge("sotto_member_state",
              "1 for the current state of each member, 0 for the other states");
    for (const MemberInfo* member : shown) {
      for (const MemberState state : kMemberStates) {
        if (state == MemberState::kForgotten) continue;
        out.Add({{"member", member->name}, {"state", Word(state)}}, member->state == state);
      }
    }
  }
  out.Counter("sotto_member_changes_total", "Membership changes seen by this node, by event type");
  for (size_t i = 0; i < kMemberEventKinds; ++i) {
    out.Add({{"to", std::string(ToString(static_cast<EventKind>(i)))}},
            s.stats.protocol.member_events[i]);
  }
  out.Counter("sotto_refutes_total", "Times this node refuted a report that it was suspect or dead")
      .Add({}, s.stats.protocol.refutations);
  out.Gauge("sotto_views_known", "Live members that have reported a digest of their member list")
      .Add({}, view.views_known);
  out.Gauge("sotto_views_agreeing", "Live members whose reported member list matches this node's")
      .Add({}, view.views_agree);
}

void AddDetection(const DaemonSnapshot& s, Families& out) {
  const ProtocolCounters& counters = s.stats.protocol;
  out.Counter("sotto_probes_total",
              "Probes sent to members, by result; void means that this node was at fault or the "
              "member left")
      .Add({{"result", "answered"}}, counters.probes_answered)
      .Add({{"result", "failed"}}, counters.probes_failed)
      .Add({{"result", "void"}}, counters.probes_voided);
  out.Histogram("sotto_probe_rtt_seconds",
                "Round-trip time of probes that the member answered directly")
      .Add({}, counters.probe_rtt);
  out.Histogram("sotto_suspicion_seconds",
                "Time that members spent in the suspect state, by outcome")
      .Add({{"end", "died"}}, counters.died_after)
      .Add({{"end", "refuted"}}, counters.refuted_after);
  out.Gauge("sotto_broadcast_queue_length", "Membership updates waiting to be gossiped")
      .Add({}, s.view->standing.broadcasts_queued);
  out.Counter("sotto_loop_lags_total", "Times the protocol loop ran late enough to affect probes")
      .Add({}, counters.loop_lags);
}

void AddFrames(const NodeStats& stats, Families& out) {
  out.Counter("sotto_frames_sent_total",
              "UDP packets sent; hello packets go to members that do not know this node yet")
      .Add({{"kind", "packet"}}, stats.frames_sent)
      .Add({{"kind", "hello"}}, stats.hellos_sent);
  out.Counter("sotto_frames_received_total", "UDP packets received and decrypted")
      .Add({{"kind", "packet"}}, stats.frames_received)
      .Add({{"kind", "hello"}}, stats.hellos_received);
  out.Counter("sotto_frames_dropped_total",
              "UDP packets dropped, by reason; sotto explain REASON describes each reason");
  for (size_t i = 1; i < kDropReasons; ++i) {
    out.Add({{"reason", std::string(ToString(static_cast<DropReason>(i)))}}, stats.drops[i]);
  }
  out.Counter("sotto_frame_send_errors_total", "UDP packets that the kernel refused to send")
      .Add({}, stats.send_errors);
  out.Counter("sotto_frame_bytes_sent_total", "Bytes of encrypted gossip sent, by transport")
      .Add({{"transport", "udp"}}, stats.udp_bytes_sent)
      .Add({{"transport", "tcp"}}, stats.sync_bytes_sent);
  out.Counter("sotto_frame_bytes_received_total",
              "Bytes of encrypted gossip received, by transport")
      .Add({{"transport", "udp"}}, stats.udp_bytes_received)
      .Add({{"transport", "tcp"}}, stats.sync_bytes_received);
}

void AddSyncs(const NodeStats& stats, Families& out) {
  out.Counter("sotto_syncs_total", "Member list synchronizations with other members, by result")
      .Add({{"result", "equal"}}, stats.syncs_equal)
      .Add({{"result", "merged"}}, stats.syncs_merged)
      .Add({{"result", "busy"}}, stats.syncs_busy)
      .Add({{"result", "failed"}}, stats.syncs_failed);
  uint64_t refused = 0;
  for (const auto& [code, count] : stats.refusals) refused += count;
  out.Counter("sotto_tls_connections_total", "TLS connections with members, by direction")
      .Add({{"direction", "in"}}, stats.tls_accepted)
      .Add({{"direction", "out"}}, stats.tls_dialed);
  out.Counter(
         "sotto_peers_refused_total",
         "Rejected peer connections, plus rejected certificates and signed updates in UDP packets")
      .Add({}, refused);
}

void AddKeys(const DaemonSnapshot& s, Families& out) {
  const KeyId sealing = s.view->sealing_key;
  const auto active = std::find_if(s.keys.begin(), s.keys.end(),
                                   [sealing](const KeySummary& key) { return key.id == sealing; });
  const uint64_t generation = active == s.keys.end() ? 0 : active->generation;
  const auto count = [&s](auto is_meant) {
    return std::count_if(s.keys.begin(), s.keys.end(), is_meant);
  };
  out.Gauge(
         "sotto_keyring_keys",
         "Cluster keys that this node can decrypt with, by state; it encrypts with the active key")
      .Add({{"state", "prepared"}}, count([&](const auto& k) { return k.generation > generation; }))
      .Add({{"state", "active"}}, count([&](const auto& k) { return k.id == sealing; }))
      .Add({{"state", "retired"}}, count([&](const auto& k) { return k.generation < generation; }));
  out.Gauge("sotto_keyring_generation",
            "Generation number of the active cluster key in this node's database")
      .Add({}, generation);
  out.Gauge("sotto_key_activated_timestamp_seconds",
            "Time at which the cluster activated the key that this node encrypts with, in seconds "
            "since the Unix epoch");
  if (active != s.keys.end() && active->active_since_ms) {
    out.Add({{"key_id", ToString(sealing)}}, *active->active_since_ms / 1000);
  }
  out.Counter("sotto_key_seals_total",
              "Frames that this node has encrypted with the active cluster key")
      .Add({{"key_id", ToString(sealing)}}, s.stats.frames_sealed);
}

// The earliest expiry among the CAs in the node's chain, or nullopt if there is no such CA.
std::optional<int64_t> FirstAuthorityEnd(const std::vector<CertificateSummary>& certificates,
                                         std::string issuer) {
  std::optional<int64_t> first;
  // If a CA was renewed, the certificate that expires later counts.
  for (size_t depth = 0; depth <= certificates.size(); ++depth) {
    const CertificateSummary* above = nullptr;
    for (const CertificateSummary& one : certificates) {
      const bool is_issuer = one.use == "ca" && one.subject == issuer;
      if (!is_issuer) continue;
      if (above == nullptr || one.not_after_unix_s > above->not_after_unix_s) above = &one;
    }
    if (above == nullptr) break;
    first = std::min(first.value_or(above->not_after_unix_s), above->not_after_unix_s);
    if (above->issuer == issuer) break;
    issuer = above->issuer;
  }
  return first;
}

void AddCertificateMetrics(const std::vector<CertificateSummary>& certificates, Families& out) {
  out.Gauge("sotto_cert_expiry_timestamp_seconds",
            "Expiry time of the node certificate, its CAs and the earliest revocation list, in "
            "seconds since the Unix epoch");
  std::optional<int64_t> list;
  for (const CertificateSummary& one : certificates) {
    if (one.use == "node") {
      out.Add({{"cert", "node"}}, one.not_after_unix_s);
      const std::optional<int64_t> authority = FirstAuthorityEnd(certificates, one.issuer);
      if (authority) out.Add({{"cert", "ca"}}, *authority);
    } else if (one.use == "crl" && one.counts) {
      list = std::min(list.value_or(one.not_after_unix_s), one.not_after_unix_s);
    }
  }
  if (list) out.Add({{"cert", "crl"}}, *list);
}

void AddHost(const DaemonSnapshot& s, Families& out) {
  const StoreSummary& store = s.store;
  // A key or KEK error means that the database itself responded.
  const bool is_up = store.ok || store.code.starts_with("KEY") || store.code.starts_with("KEK");
  out.Gauge("sotto_sql_up", "1 if the database answered the last request, otherwise 0")
      .Add({}, is_up);
  const double read =
      store.last_read_s_ago ? static_cast<double>(s.unix_ms) / 1e3 - *store.last_read_s_ago : 0;
  out.Gauge("sotto_sql_last_read_timestamp_seconds",
            "Time of the last successful read of the keys from the database, in seconds since the "
            "Unix epoch; 0 if there was none")
      .Add({}, read);
  uint64_t runs = 0, failed = 0, dropped = 0;
  for (const HandlerStats& handler : s.handlers) {
    runs += handler.runs;
    failed += handler.failed;
    dropped += handler.dropped;
  }
  out.Counter("sotto_handler_runs_total", "Handler runs, by result")
      .Add({{"result", "ok"}}, runs - failed)
      .Add({{"result", "failed"}}, failed);
  out.Counter("sotto_handler_events_dropped_total",
              "Events dropped because a handler's queue was full")
      .Add({}, dropped);
}

void AddLocks(const LockStatisticsByName& locks, const std::vector<api::VipStatus>& vips,
              Families& out) {
  out.Gauge("sotto_lock_held", "1 if this node knows a holder whose lease has not expired");
  for (const auto& [name, lock] : locks) out.Add({{"lock", name}}, !lock.holder.empty());
  for (const api::VipStatus& vip : vips) {
    if (!locks.contains(vip.lock)) out.Add({{"lock", vip.lock}}, !vip.holder.empty());
  }
  out.Gauge("sotto_vip_standbys", "Hosts that are ready to take over the virtual IP address");
  for (const api::VipStatus& vip : vips) out.Add({{"lock", vip.lock}}, vip.standbys.size());
  out.Gauge("sotto_lock_acquired_timestamp_seconds",
            "When the holder got the lock, as this node saw it");
  for (const auto& [name, lock] : locks) {
    if (lock.holder.empty()) continue;
    out.Add({{"lock", name}, {"member", lock.holder}}, lock.changed_unix_ms / 1000);
  }
  out.Counter("sotto_lock_acquisitions_total",
              "New holders that this voter has seen, or this node has written to the database");
  for (const auto& [name, lock] : locks) out.Add({{"lock", name}}, lock.acquisitions);
  out.Counter("sotto_lock_expiries_total", "Leases that ended without a release");
  // Each voter counts an expiry, but only one node records it in a database. Alerts use the label.
  for (const auto& [name, lock] : locks) {
    if (lock.is_from_database) out.Add({{"lock", name}, {"granted_by", "database"}}, lock.expiries);
    if (!lock.is_from_database) out.Add({{"lock", name}}, lock.expiries);
  }
}

void AddTopicMetrics(const TopicStats& topics, Families& out) {
  out.Counter("sotto_topic_messages_total", "Topic messages published here or received from others")
      .Add({{"direction", "published"}}, topics.published)
      .Add({{"direction", "received"}}, topics.received);
  out.Counter("sotto_topic_gaps_total", "Gap notices given to this node's subscribers")
      .Add({}, topics.gaps);
  out.Counter("sotto_topic_gap_reasons_total",
              "Gap notices given to this node's subscribers, by reason");
  for (size_t i = 0; i < kGapReasons; ++i) {
    const auto reason = static_cast<GapReason>(i);
    if (reason == GapReason::kSenderTooOld) continue;  // never reported
    out.Add({{"reason", std::string(ToString(reason))}}, topics.gaps_by_reason[i]);
  }
  out.Gauge("sotto_topic_queued_bytes", "Published bytes that members have not acknowledged yet")
      .Add({}, topics.queued_bytes);
  out.Gauge("sotto_topic_subscriptions", "Open subscriptions on this node")
      .Add({}, topics.subscriptions);
}

void AddApplication(const NodeStats& stats, Families& out) {
  out.Counter("sotto_messages_sent_total", "Direct messages that this node has queued, by result")
      .Add({{"result", "ok"}}, stats.messages_delivered)
      .Add({{"result", "failed"}}, stats.messages_failed);
  out.Counter("sotto_messages_received_total", "Direct messages from other members, by result")
      .Add({{"result", "ok"}}, stats.messages_received)
      .Add({{"result", "refused"}}, stats.messages_refused);
  out.Counter("sotto_calls_sent_total", "Calls of this node to each asked member, by result")
      .Add({{"result", "ok"}}, stats.calls_answered)
      .Add({{"result", "failed"}}, stats.calls_failed);
  out.Counter("sotto_calls_received_total", "Calls to this node, by whether a handler ran")
      .Add({{"result", "ok"}}, stats.calls_received)
      .Add({{"result", "refused"}}, stats.calls_refused);
  out.Gauge("sotto_calls_open", "Calls of this node that wait for a member's reply")
      .Add({}, stats.calls_open);
  out.Histogram("sotto_callback_seconds", "Time that the node's callbacks took")
      .Add({}, stats.callback_times);
  out.Gauge("sotto_callback_running_seconds", "Time that the current callback has run; 0 if none")
      .Add({}, ToSeconds(stats.callback_running_for));
  out.Counter("sotto_callback_exceptions_total", "Exceptions that the node's callbacks threw")
      .Add({}, stats.callback_exceptions);
}

void AddStateAndServices(const DaemonSnapshot& s, Families& out) {
  constexpr size_t kServiceSeriesMax = 200;
  const ClusterState& state = *s.cluster_state;
  const StateDocument* own = state.StateOf(s.node);
  out.Gauge("sotto_state_ready", "1 once this node has fetched the other members' state")
      .Add({}, state.ready());
  out.Gauge("sotto_state_bytes", "Size of this node's state keys and services; the limit is 65536")
      .Add({}, own == nullptr ? 0 : StateBytes(*own->entries));
  out.Gauge("sotto_local_services", "Service instances on this node, by status")
      .Add({{"status", "passing"}}, s.services.passing)
      .Add({{"status", "failing"}}, s.services.failing)
      .Add({{"status", "draining"}}, s.services.draining);
  out.Counter("sotto_service_checks_total", "Health checks on this node, by result")
      .Add({{"result", "ok"}}, s.services.checks_passed)
      .Add({{"result", "failed"}}, s.services.checks_failed);
  out.Gauge("sotto_served_instances", "Served instances of each service, on all members");
  const auto instances = state.Instances("", InstanceFilter::kAll);
  if (!instances.ok()) return;
  std::map<std::string, size_t> served;
  for (const ServiceInstance& instance : *instances) {
    if (served.size() == kServiceSeriesMax && !served.contains(instance.service.name)) break;
    served[instance.service.name] += instance.served && !instance.stale ? 1 : 0;
  }
  for (const auto& [name, count] : served) out.Add({{"service", name}}, count);
}

}  // namespace

std::vector<MetricFamily> MetricFamilies(const DaemonSnapshot& snapshot, size_t watch_clients) {
  Families out;
  AddNode(snapshot, out);
  AddMembers(snapshot, out);
  AddDetection(snapshot, out);
  AddFrames(snapshot.stats, out);
  AddKeys(snapshot, out);
  AddSyncs(snapshot.stats, out);
  AddCertificateMetrics(snapshot.certificates, out);
  out.Gauge("sotto_cert_expires_soon",
            "1 if the node certificate is in its warning period or has expired, otherwise 0");
  for (const CertificateSummary& one : snapshot.certificates) {
    if (one.use != "node") continue;
    out.Add({{"cert", "node"}},
            JudgeExpiry(ToValidityItem(one), snapshot.unix_ms / 1000) != Expiry::kOk);
  }
  // This is a separate metric, because released alerts select every `cert` label except "crl".
  out.Gauge(
      "sotto_https_cert_expiry_timestamp_seconds",
      "Expiry time of the certificate that http.bind serves, in seconds since the Unix epoch");
  if (snapshot.https_expiry_unix_s) out.Add({}, *snapshot.https_expiry_unix_s);
  AddHost(snapshot, out);
  AddLocks(snapshot.locks, snapshot.vips, out);
  AddStateAndServices(snapshot, out);
  AddTopicMetrics(snapshot.topics, out);
  AddApplication(snapshot.stats, out);
  out.Gauge("sotto_watch_clients", "Clients connected to this node's event stream")
      .Add({}, watch_clients);
  return out.Take();
}

std::string MetricsText(const DaemonSnapshot& snapshot, size_t watch_clients) {
  std::string text;
  for (const MetricFamily& family : MetricFamilies(snapshot, watch_clients)) text += family.text;
  return text;
}

}  // namespace sotto
