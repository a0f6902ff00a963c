#include "cmd/server/admin/api_talk_json.h"

#include <utility>

#include "cmd/agent/diagnostics/reach_findings.h"
#include "cmd/api/json_text.h"

namespace sotto {

std::string QueryReplyJson(const QueryReply& reply) {
  return api::JsonLine(
      api::ToJson(api::QueryReply{reply.from, reply.is_ack, api::EncodePayload(reply.payload)}));
}

std::string QueryEndJson(const Observer& observer, const QueryParams& params,
                         const QuerySummary& outcome) {
  return Respond(api::kPostQuery, observer,
                 {.name = params.name,
                  .expected = outcome.expected,
                  .acked = outcome.acked,
                  .answered = outcome.answered,
                  .silent = outcome.silent,
                  .timed_out = outcome.timed_out},
                 outcome.silent.empty());
}

std::string PingJson(const Observer& observer, std::string_view member, const PingResult& outcome) {
  api::Ping out{.member = std::string(member)};
  if (outcome.udp) out.udp_s = Seconds(*outcome.udp);
  if (outcome.tcp) out.tcp_s = Seconds(*outcome.tcp);
  out.tls_group = outcome.tls_group;
  return Respond(api::kGetPing, observer, out, out.udp_s && out.tcp_s);
}

std::string ReachJson(const DaemonSnapshot& s, const ReachReport& report) {
  api::Reach out{.members = report.members, .silent = report.silent, .differs = report.differs};
  for (const auto& [from, hearing] : report.rows) {
    api::Map<std::string> row;
    for (size_t i = 0; i < report.members.size() && i < hearing.size(); ++i) {
      if (report.members[i] != from) row.emplace_back(report.members[i], ToString(hearing[i]));
    }
    out.rows.emplace_back(from, std::move(row));
  }
  for (const ReachFinding& finding : FindReachFaults(report, s.view->members)) {
    out.findings.push_back({finding.from, finding.to, finding.what, finding.text, finding.fix});
  }
  return Respond(api::kGetReach, {s.node, s.unix_ms}, out,
                 report.silent.empty() && report.differs.empty());
}

}  // namespace sotto
