#include "cmd/web/feed/reach_summary.h"

#include <algorithm>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "gossip/server/api/codec.h"

namespace sotto {

std::string ReachSummaryJson(const api::Reach& reach, const std::string& as_of) {
  constexpr size_t kFindingsMax = 20;
  std::map<std::string, size_t> faults;
  size_t udp = 0, tcp = 0, nothing = 0;
  for (const auto& [from, row] : reach.rows) {
    for (const auto& [to, how] : row) {
      if (how == "udp") ++udp;
      if (how != "tcp" && how != "nothing") continue;
      ++(how == "tcp" ? tcp : nothing);
      ++faults[from];
      ++faults[to];
    }
  }
  for (const std::string& name : reach.silent) ++faults[name];
  api::Strings ranked = reach.members;
  std::stable_sort(ranked.begin(), ranked.end(), [&](const std::string& a, const std::string& b) {
    return faults[a] > faults[b];
  });
  ranked.resize(std::min(ranked.size(), kMatrixMembersMax));
  const std::set<std::string> shown(ranked.begin(), ranked.end());
  const auto only_shown = [&](api::Strings names) {
    std::erase_if(names, [&](const std::string& name) { return !shown.contains(name); });
    return names;
  };

  api::Reach part{.members = only_shown(reach.members),
                  .silent = only_shown(reach.silent),
                  .differs = only_shown(reach.differs)};
  for (const auto& [from, row] : reach.rows) {
    if (!shown.contains(from)) continue;
    part.rows.emplace_back(from, api::Map<std::string>());
    std::copy_if(row.begin(), row.end(), std::back_inserter(part.rows.back().second),
                 [&](const auto& cell) { return shown.contains(cell.first); });
  }
  std::copy_n(reach.findings.begin(), std::min(reach.findings.size(), kFindingsMax),
              std::back_inserter(part.findings));
  return boost::json::serialize(boost::json::object{{"as_of", as_of},
                                                    {"members", reach.members.size()},
                                                    {"silent", reach.silent.size()},
                                                    {"findings", reach.findings.size()},
                                                    {"udp", udp},
                                                    {"tcp", tcp},
                                                    {"nothing", nothing},
                                                    {"data", api::ToJson(part)}});
}

}  // namespace sotto
