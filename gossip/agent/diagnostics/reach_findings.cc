#include "gossip/agent/diagnostics/reach_findings.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

class Finder {
 public:
  Finder(const ReachReport& report, const std::vector<MemberInfo>& rows)
      : report_(report), rows_(rows) {}

  std::vector<ReachFinding> Run() {
    FindWholeMembers(Reach::kNothing);
    FindWholeMembers(Reach::kStream);
    FindPairs();
    return std::move(findings_);
  }

 private:
  Reach At(const std::string& from, size_t to) const {
    const auto row = report_.rows.find(from);
    return row == report_.rows.end() || to >= row->second.size() ? Reach::kNotAsked
                                                                 : row->second[to];
  }

  size_t IndexOf(const std::string& name) const {
    return static_cast<size_t>(std::find(report_.members.begin(), report_.members.end(), name) -
                               report_.members.begin());
  }

  std::string AddressOf(const std::string& name) const {
    for (const MemberInfo& row : rows_) {
      if (row.name == name && row.claims != nullptr && !row.claims->addresses.empty()) {
        return ToString(row.claims->addresses.front());
      }
    }
    return "its address";
  }

  static std::string PortOf(const std::string& address) {
    const size_t colon = address.rfind(':');
    return colon == std::string::npos ? "its port" : address.substr(colon + 1);
  }

  // A member that three others and more, and all that have asked, find like this: it is about that
  // member, not about each pair.
  void FindWholeMembers(Reach fault) {
    for (size_t to = 0; to < report_.members.size(); ++to) {
      const std::string& name = report_.members[to];
      std::vector<std::string> finders;
      size_t asked = 0;
      for (const std::string& from : report_.members) {
        if (from == name || At(from, to) == Reach::kNotAsked) continue;
        ++asked;
        if (At(from, to) == fault) finders.push_back(from);
      }
      if (finders.size() < 3 || finders.size() < asked) continue;
      for (const std::string& from : finders) told_.emplace(from, name);
      AddWhole(name, fault);
    }
  }

  void AddWhole(const std::string& name, Reach fault) {
    const std::string address = AddressOf(name);
    ReachFinding finding{"*", name, "nothing", "", ""};
    if (fault == Reach::kNothing) {
      finding.text = absl::StrCat("* -> ", name, ": no member gets a direct reply from ", address,
                                  " over UDP or TCP. The process is hung, the host is "
                                  "disconnected, or its firewall blocks all inbound traffic");
      finding.fix = absl::StrCat("on ", name, ": sotto status; nft list ruleset");
    } else {
      finding.what = "tcp_only";
      finding.text = absl::StrCat("* -> ", name, ": every member reaches ", address,
                                  " over TCP but not over UDP. Its firewall probably drops UDP");
      finding.fix =
          absl::StrCat("on ", name, ": allow UDP port ", PortOf(address), " inbound and outbound");
    }
    findings_.push_back(std::move(finding));
  }

  void FindPairs() {
    for (const std::string& from : report_.members) {
      for (size_t to = 0; to < report_.members.size(); ++to) {
        const std::string& name = report_.members[to];
        const Reach there = At(from, to);
        const bool is_fault = there == Reach::kNothing || there == Reach::kStream;
        if (from == name || !is_fault || told_.contains({from, name})) continue;
        AddPair(from, name, there, At(name, IndexOf(from)));
      }
    }
  }

  void AddPair(const std::string& from, const std::string& to, Reach there, Reach back) {
    const std::string address = AddressOf(to);
    const std::string head = absl::StrCat(from, " -> ", to, ": ");
    ReachFinding finding{from, to, "nothing", "", ""};
    if (there == Reach::kStream) {
      finding.what = "tcp_only";
      finding.text = absl::StrCat(head, "TCP reaches ", address, ", but UDP gets no reply");
      finding.fix = absl::StrCat("allow UDP port ", PortOf(address), " between ", AddressOf(from),
                                 " and ", address, " in both directions");
    } else if (back == Reach::kDatagram || back == Reach::kStream) {
      // A report has no probe times, so the success can be older than the failure.
      finding.text =
          absl::StrCat(head, "no direct reply from ", address, " over UDP or TCP. ", to, " -> ",
                       from, " worked in a recent probe, but may have failed since");
      finding.fix = absl::StrCat("on ", to, ": sotto ping ", from,
                                 ". If that works, check that the firewall of ", to,
                                 " allows new inbound traffic from ", AddressOf(from));
    } else if (back == Reach::kNothing) {
      finding.text =
          absl::StrCat(head, "no direct reply from ", address,
                       " over UDP or TCP, and none in the opposite direction. A block in only one "
                       "direction can also cause this, because it drops the replies");
      finding.fix = absl::StrCat("check routes and firewalls between ", AddressOf(from), " and ",
                                 address, " for UDP and TCP");
    } else {
      finding.text =
          absl::StrCat(head, "no direct reply from ", address, " over UDP or TCP; the result for ",
                       to, " -> ", from, " is unknown");
      finding.fix = absl::StrCat("on ", to, ": sotto ping ", from);
    }
    findings_.push_back(std::move(finding));
  }

  const ReachReport& report_;
  const std::vector<MemberInfo>& rows_;
  std::set<std::pair<std::string, std::string>> told_;
  std::vector<ReachFinding> findings_;
};

}  // namespace

ReachReport ReadReach(std::vector<std::string> members, const std::vector<QueryReply>& answers) {
  ReachReport report;
  report.members = std::move(members);
  for (const QueryReply& answer : answers) {
    std::optional<std::vector<Reach>> row = DecodeReach(answer.payload, report.members);
    if (row) {
      report.rows[answer.from] = *std::move(row);
    } else {
      report.differs.push_back(answer.from);
    }
  }
  std::sort(report.differs.begin(), report.differs.end());
  for (const std::string& name : report.members) {
    const bool differs = std::binary_search(report.differs.begin(), report.differs.end(), name);
    if (!differs && !report.rows.contains(name)) report.silent.push_back(name);
  }
  return report;
}

std::vector<ReachFinding> FindReachFaults(const ReachReport& report,
                                          const std::vector<MemberInfo>& rows) {
  return Finder(report, rows).Run();
}

std::string_view ToString(Reach reach) {
  switch (reach) {
    case Reach::kNotAsked:
      return "not_asked";
    case Reach::kDatagram:
      return "udp";
    case Reach::kStream:
      return "tcp";
    case Reach::kNothing:
      return "nothing";
  }
  return "not_asked";
}

}  // namespace sotto
