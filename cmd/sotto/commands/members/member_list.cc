#include "cmd/sotto/commands/members/member_list.h"

#include <algorithm>
#include <ostream>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/status_macros.h"
#include "sotto/member.h"

namespace sotto::cli {
namespace {

constexpr char kGone[] = "Dead or left:";

bool IsHere(const api::Member& row) {
  return row.state != "dead" && row.state != "left" && row.state != "forgotten";
}

std::string CertificateCell(const api::Member& row) {
  if (row.certificate_not_after.empty()) return "";
  return row.certificate_sha256.substr(0, 12) + " until " + row.certificate_not_after.substr(0, 10);
}

std::vector<Field> MemberFields(const std::vector<api::Member>& rows) {
  using Row = api::Member;
  const auto name = [](const Row& row) { return row.name + (row.self ? "*" : ""); };
  const auto addresses = [](const Row& row) { return absl::StrJoin(row.addresses, ","); };
  const auto color = [](const Row& row) -> std::string {
    return row.state == "suspect" ? "yellow" : row.state == "dead" ? "red" : "";
  };
  const auto since = [](const Row& row) { return HumanDuration(row.since_s); };
  const auto tags = [](const Row& row) { return TagsText(row.tags); };
  const auto incarnation = [](const Row& row) { return IncarnationText(row.incarnation); };
  return {{"NODE", Cells(rows, name), Cells(rows, &Row::name)},
          {"ADDRESS", Cells(rows, addresses)},
          {.name = "STATE", .text = Cells(rows, &Row::state), .color = Cells(rows, color)},
          {"SINCE", Cells(rows, since), Cells(rows, &Row::since_s)},
          {"RTT", Cells(rows, RoundTripText), Cells(rows, &Row::rtt_s)},
          {.name = "TAGS", .text = Cells(rows, tags), .cut = true},
          {.name = "INCARNATION", .text = Cells(rows, incarnation), .wide = true},
          {.name = "BOOT", .text = Cells(rows, &Row::boot_id), .wide = true},
          {.name = "CERT",
           .text = Cells(rows, CertificateCell),
           .raw = Cells(rows, &Row::certificate_sha256),
           .wide = true},
          {.name = "VERSION", .text = Cells(rows, &Row::version), .wide = true},
          GroupField(rows)};
}

std::vector<std::string> NotesOf(const api::Member& row) {
  if (row.state != "suspect") return {};
  std::string text = "suspected";
  const std::string by = absl::StrJoin(row.suspected_by, ", ");
  if (!by.empty()) text += " by " + by;
  const auto dies = row.dies_in_s;
  if (dies) text += "; declared dead in " + HumanDuration(*dies) + " unless it answers";
  return {text};
}

std::string FooterOf(const MemberList& envelope) {
  const std::vector<api::Member>& rows = envelope.data;
  std::string states;
  for (const char* state : {"alive", "suspect", "dead", "left", "forgotten"}) {
    const auto count = std::count_if(rows.begin(), rows.end(),
                                     [&](const api::Member& row) { return row.state == state; });
    if (count == 0) continue;
    states += (states.empty() ? "" : ", ") + std::to_string(count) + " " + state;
  }
  const bool has_self =
      std::any_of(rows.begin(), rows.end(), [](const api::Member& row) { return row.self; });
  return Plural(rows.size(), "member") + (states.empty() ? "" : " (" + states + ")") +
         ", seen from " + envelope.observer + "." + (has_self ? " * this node" : "");
}

// One `key=value` of --filter.
absl::Status KeepMatching(const std::string& filter, MemberList* list) {
  const size_t equals = filter.find('=');
  const std::string key = filter.substr(0, equals);
  if (equals == std::string::npos ||
      (key != "state" && key != "name" && !key.starts_with("tag."))) {
    return UsageStatus("--filter expects state=…, name=… or tag.KEY=…, got \"" + filter + "\"",
                       "sotto members --filter state=suspect,dead");
  }
  const std::vector<std::string> wanted = absl::StrSplit(filter.substr(equals + 1), ',');
  const std::vector<std::string> states = {"alive", "suspect", "dead", "left", "forgotten"};
  for (const std::string& word : wanted) {
    if (key != "state" || std::find(states.begin(), states.end(), word) != states.end()) continue;
    const std::string near = Nearest(word, states);
    return UsageStatus("unknown state \"" + word + "\"; " +
                           (near.empty() ? "the states are " + JoinWords(states)
                                         : "did you mean \"" + near + "\"?"),
                       "sotto members --filter state=suspect,dead");
  }
  const auto is_wanted = [&](const std::string& value) {
    return absl::c_linear_search(wanted, value);
  };
  api::KeepRows(list, [&](const api::Member& row) {
    if (key == "state") return is_wanted(row.state);
    if (key == "name") return is_wanted(row.name);
    return absl::c_any_of(row.tags, [&](const auto& tag) {
      return "tag." + tag.first == key && is_wanted(tag.second);
    });
  });
  return absl::OkStatus();
}

// ", 0.4s later"; empty for the first.
std::string SinceText(const std::string& began, const std::string& at) {
  const auto from = ParseUtc(began), to = ParseUtc(at);
  if (!from || !to || *to <= *from) return "";
  return ", " + HumanDuration(static_cast<double>(*to - *from) / 1000) + " later";
}

std::string EndText(const api::Suspicion& one, const std::string& end, const std::string& began) {
  const auto from = ParseUtc(began), to = ParseUtc(one.ended);
  const std::string after =
      from && to ? " after " + HumanDuration(static_cast<double>(*to - *from) / 1000) : "";
  const std::string with = one.answered_with ? IncarnationText(*one.answered_with) : "";
  if (end == "open") return "still suspected: the member will be declared dead unless it answers";
  if (end == "refuted") {
    return "suspicion cleared" + after +
           (with.empty() ? "" : ": the member answered with incarnation " + with);
  }
  if (end == "died") {
    return "declared dead" + after +
           (with.empty() ? "" : "; the member later returned with incarnation " + with);
  }
  if (end == "left") return "the member left the cluster" + after;
  return "suspicion dropped" + after +
         ": the member restarted, was forgotten, or its certificate expired";
}

// Why it was suspected, newest first; `out` stands after the member's own lines.
void PrintCases(const api::Member& member, std::ostream& out) {
  const auto cases = member.cases.value_or(std::vector<api::Suspicion>());
  if (cases.empty()) {
    out << "This node has no record of this member being suspected.\n";
    return;
  }
  for (size_t i = cases.size(); i-- > 0;) {
    const api::Suspicion& one = cases[i];
    const std::string& began = one.began;
    std::string head = began.size() > 23 ? began.substr(0, 10) + " " + began.substr(11, 12) : began;
    const std::string& end = one.end;
    head += "  suspected at incarnation " + IncarnationText(one.incarnation);
    out << '\n' << Escape(head) << '\n';
    for (const api::Accuser& accuser : one.accusers) {
      out << "  by " << Escape(accuser.name)
          << (accuser.said == "dead" ? ", which declared it dead" : "")
          << SinceText(began, accuser.heard) << ": " << Escape(accuser.text) << '\n';
    }
    out << "  " << Escape(EndText(one, end, began)) << '\n';
  }
}

}  // namespace

std::string TagsText(const api::Map<std::string>& tags) {
  std::string out;
  for (const auto& [key, value] : tags) {
    if (!out.empty()) out += ',';
    out += ListItem(key + "=" + value);
  }
  return out;
}

std::string IncarnationText(const api::Incarnation& incarnation) {
  return std::to_string(incarnation.boot_number) + "." + std::to_string(incarnation.counter);
}

std::string SecondsText(std::optional<double> seconds) {
  return seconds ? HumanDuration(*seconds) : "";
}

std::string CountsText(const api::MemberCounts& counts) {
  return absl::StrCat(counts.alive, " alive, ", counts.suspect, " suspect, ", counts.dead,
                      " dead, ", counts.left, " left");
}

api::MemberCounts ListedCounts(api::MemberCounts counts, const std::vector<api::Member>& listed) {
  const auto count = [&](const std::string& state) {
    return static_cast<uint64_t>(std::ranges::count(listed, state, &api::Member::state));
  };
  counts.dead = std::min(counts.dead, count("dead"));
  counts.left = std::min(counts.left, count("left"));
  return counts;
}

std::string ViewsText(const api::Status& status) {
  const api::Views& views = status.views;
  const uint64_t others =
      std::max(status.members.alive + status.members.suspect, views.known + 1) - 1;
  if (others == 0) return "";
  std::vector<std::string> rest;
  if (views.known > views.agree) {
    const uint64_t differing = views.known - views.agree;
    rest.push_back(absl::StrCat(differing, differing == 1 ? " differs" : " differ"));
  }
  if (others > views.known) rest.push_back(absl::StrCat(others - views.known, " not compared yet"));
  return absl::StrCat(views.agree, " of ", others, others == 1 ? " other agrees" : " others agree",
                      rest.empty() ? "" : " (" + absl::StrJoin(rest, ", ") + ")");
}

std::string RoundTripText(const api::Member& member) {
  if (!member.rtt_s) return member.state == "alive" && !member.self ? "unmeasured" : "";
  // The API rounds down to a tenth of a millisecond.
  return *member.rtt_s == 0 ? "<0.1ms" : HumanDuration(*member.rtt_s);
}

uint64_t DropsOf(const api::FrameCounts& frames) {
  uint64_t sum = 0;
  for (const auto& [reason, count] : frames.dropped) sum += count;
  return sum;
}

ListView MembersView(const MemberList& envelope, const std::string& columns) {
  ListView view;
  const std::vector<api::Member>& rows = envelope.data;
  view.fields = MemberFields(rows);
  view.columns = columns;
  view.section = [&rows](size_t row) { return std::string(IsHere(rows[row]) ? "" : kGone); };
  view.sections = {"", kGone};
  view.notes = [&rows](size_t row) { return NotesOf(rows[row]); };
  view.footer = {FooterOf(envelope)};
  return view;
}

absl::Status CheckMemberWord(const std::string& name) {
  if (IsValidMemberName(name)) return absl::OkStatus();
  return UsageStatus("\"" + name + "\" is not a valid member name", "sotto members ls");
}

absl::Status FilterMembers(const std::vector<std::string>& filters, MemberList* envelope) {
  for (const std::string& filter : filters) SOTTO_RETURN_IF_ERROR(KeepMatching(filter, envelope));
  return absl::OkStatus();
}

void PrintMember(const api::Member& member, std::ostream& out) {
  const auto line = [&](const char* label, const std::string& text) {
    std::string start = std::string("  ") + label;
    start.resize(16, ' ');
    out << start << (text.empty() ? "-" : Escape(text)) << '\n';
  };
  out << Escape(member.name) << (member.self ? " (this node)" : "") << '\n';
  line("state", member.state + " for " + SecondsText(member.since_s));
  for (const std::string& note : NotesOf(member)) line("", note);
  line("addresses", absl::StrJoin(member.addresses, ", "));
  line("round trip", RoundTripText(member));
  line("tags", TagsText(member.tags));
  line("incarnation", IncarnationText(member.incarnation) + " (boot number, counter)");
  line("boot id", member.boot_id);
  line("certificate", member.certificate_sha256);
  line("valid until", member.certificate_not_after);
  line("version", member.version);
  if (!member.group.empty()) line("group", member.group);
  if (!member.allow.empty()) line("limited to", member.allow);
  PrintCases(member, out);
}

}  // namespace sotto::cli
