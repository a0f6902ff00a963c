// sotto reach: who hears whom, each direction for itself, and what to look at where one fails.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <map>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

std::string LetterOf(const std::string& how) {
  return how == "udp" ? "u" : how == "tcp" ? "t" : how == "nothing" ? "x" : "-";
}

// Rows send, columns receive.
void PrintMatrix(const api::Reach& data, std::ostream& out) {
  std::vector<std::string> names;
  size_t width = 4;
  for (const std::string& name : data.members) {
    names.push_back(Escape(name));
    width = std::max(width, names.back().size());
  }
  out << std::string(width, ' ');
  for (const std::string& name : names) out << "  " << name;
  out << '\n';
  std::map<std::string, std::map<std::string, std::string>> rows;
  for (const auto& [from, row] : data.rows) rows[from].insert(row.begin(), row.end());
  for (const std::string& from : names) {
    const auto row = rows.find(from);
    std::string line = from + std::string(width - from.size(), ' ');
    for (const std::string& to : names) {
      const std::string letter = from == to          ? "."
                                 : row != rows.end() ? LetterOf(row->second[to])
                                                     : "?";
      const size_t left = (to.size() - 1) / 2;
      line += "  " + std::string(left, ' ') + letter + std::string(to.size() - left - 1, ' ');
    }
    out << line.substr(0, line.find_last_not_of(' ') + 1) << '\n';
  }
}

void PrintReach(Context& context, const api::Response<api::Reach>& envelope, std::ostream& out) {
  const api::Reach& data = envelope.data;
  PrintMatrix(data, out);
  if (!context.flags().quiet) {
    out << "Rows send, columns receive. u: UDP works, t: TCP only, x: unreachable, -: not probed "
           "yet, ?: no report\n";
  }
  for (const api::ReachFinding& finding : data.findings) {
    out << Escape(finding.text) << '\n' << "  do      " << Escape(finding.fix) << '\n';
  }
  const std::string silent = JoinWords(data.silent);
  if (!silent.empty()) out << Escape(silent) << " did not send a reachability report\n";
  const std::string differs = JoinWords(data.differs);
  if (!differs.empty()) {
    out << Escape(differs)
        << ": member list differs from this node's. Run the command again in a few seconds.\n";
  }
}

void PrintRows(Context& context, const api::Reach& data, bool as_json) {
  for (const auto& [from, row] : data.rows) {
    for (const auto& [to, how] : row) {
      if (as_json) {
        const json::object line{{"from", from}, {"to", to}, {"how", how}};
        context.out() << JsonLine(line) << '\n';
      } else {
        context.out() << EscapeTsv(from) << '\t' << EscapeTsv(to) << '\t' << EscapeTsv(how) << '\n';
      }
    }
  }
}

absl::StatusOr<int> RunReach(Context& context) {
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  const double timeout_s = std::min(context.TimeoutOr(5), 60.0);
  client.set_timeout_s(timeout_s + 3);
  SOTTO_ASSIGN_OR_RETURN(const auto envelope,
                         client.Call(api::kGetReach, {.timeout_s = timeout_s}));
  const api::Reach& data = envelope.data;
  int exit = kExitOk;
  if (context.format() == Format::kTsv || context.format() == Format::kJsonl) {
    if (context.format() == Format::kTsv && !context.flags().no_headers) {
      context.out() << "from\tto\thow\n";
    }
    PrintRows(context, data, context.format() == Format::kJsonl);
    exit = envelope.complete ? kExitOk : kExitPartial;
  } else {
    exit =
        PrintOne(context, envelope, [&](std::ostream& out) { PrintReach(context, envelope, out); });
  }
  return data.findings.empty() ? exit : kExitFailed;
}

}  // namespace

void AddReach(Verb& root) {
  Verb verb = root.Sub("reach", "Show which members can reach each other, in both directions")
                  .Details("The exit status is 1 if a network problem is found.");
  verb.Example("sotto reach", "Show the reachability matrix and a suggested fix for each problem")
      .Example("sotto reach -o tsv",
               "Print one line per pair: from, to, and udp, tcp, nothing or not_asked")
      .RunWith(RunReach);
}

}  // namespace sotto::cli
