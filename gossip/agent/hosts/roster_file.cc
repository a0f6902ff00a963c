#include "gossip/agent/hosts/roster_file.h"

#include <span>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

void ParseHostMark(const std::string& mark, RosterFile::Host& host) {
  host.is_ephemeral |= mark == "ephemeral";
  host.was_declared_dead |= mark == "dead";
  host.is_live |= mark == "live";
  host.is_unreported |= mark == "unreported";
  host.needs_key |= mark == "needs_key";
  const std::pair<std::string, std::string> parts = absl::StrSplit(mark, '=');
  const auto& [key, value] = parts;
  if (uint32_t boot = 0; key == "boot" && absl::SimpleAtoi(value, &boot)) host.boot = boot;
  if (uint64_t id = 0; key == "database" && absl::SimpleAtoi(value, &id)) host.database = id;
  if (int64_t time = 0; absl::SimpleAtoi(value, &time) && time > 0) {
    if (key == "returned") host.returned_unix_ms = time;
    if (key == "died") host.died_unix_ms = time;
  }
  if (key != "at") return;
  if (const auto address = ParseEndpoint(value); address.ok()) host.left_from.push_back(*address);
}

std::optional<RosterFile::Host> ParseHostLine(std::span<const std::string> words) {
  constexpr size_t kColumns = 6;
  RosterFile::Host host;
  uint32_t state = 0;
  if (words.size() < kColumns || !absl::SimpleAtoi(absl::StripPrefix(words[1], "?"), &state) ||
      !absl::SimpleAtoi(words[3], &host.absent_ms) ||
      !absl::SimpleAtoi(words[4], &host.readmitted_ms) || !absl::SimpleAtoi(words[5], &host.boot) ||
      state > std::to_underlying(RosterFile::State::kForgotten) ||
      host.readmitted_ms == INT64_MAX) {
    return std::nullopt;
  }
  host.state = static_cast<RosterFile::State>(state);
  host.is_unverified = words[1].starts_with('?');
  for (const std::string& mark : words.subspan(kColumns)) ParseHostMark(mark, host);
  return host;
}

void AppendHostLine(const std::string& name, const RosterFile::Host& host, std::string& text) {
  absl::StrAppend(&text, name, host.is_unverified ? " ?" : " ", static_cast<int>(host.state), " 1 ",
                  host.absent_ms, " ", host.readmitted_ms, " ", host.boot);
  if (host.is_ephemeral) text += " ephemeral";
  if (host.was_declared_dead) text += " dead";
  if (host.is_live) text += " live";
  if (host.database) absl::StrAppend(&text, " database=", *host.database);
  if (host.returned_unix_ms != 0) absl::StrAppend(&text, " returned=", host.returned_unix_ms);
  if (host.is_unreported) text += " unreported";
  if (host.needs_key) text += " needs_key";
  if (host.died_unix_ms > 0) absl::StrAppend(&text, " died=", host.died_unix_ms);
  for (const Endpoint& address : host.left_from) absl::StrAppend(&text, " at=", ToString(address));
  text += '\n';
}

}  // namespace

RosterFile ParseRoster(std::string_view text) {
  RosterFile file;
  for (const absl::string_view line :
       absl::StrSplit(absl::string_view(text.data(), text.size()), '\n', absl::SkipEmpty())) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ');
    const std::string& name = words[0];
    if (!IsValidMemberName(name)) continue;
    if (RosterFile::Tombstone tombstone; words.size() == 5 && words[1] == "forgotten" &&
                                         absl::SimpleAtoi(words[2], &tombstone.boot) &&
                                         absl::SimpleAtoi(words[3], &tombstone.age_ms) &&
                                         absl::SimpleAtoi(words[4], &tombstone.forgotten_unix_ms)) {
      file.tombstones[name] = tombstone;
    }
    if (int64_t time = 0;
        words.size() == 4 && words[1] == "admitted" && absl::SimpleAtoi(words[2], &time)) {
      file.newcomers[name] = {time, words[3]};
    }
    if (auto host = ParseHostLine(words)) file.hosts[name] = *std::move(host);
  }
  return file;
}

std::string FormatRoster(const RosterFile& file) {
  std::string text;
  for (const auto& [name, host] : file.hosts) AppendHostLine(name, host, text);
  for (const auto& [name, tombstone] : file.tombstones) {
    absl::StrAppend(&text, name, " forgotten ", tombstone.boot, " ", tombstone.age_ms, " ",
                    tombstone.forgotten_unix_ms, "\n");
  }
  for (const auto& [name, host] : file.newcomers) {
    absl::StrAppend(&text, name, " admitted ", host.admitted_ms, " ", host.ca, "\n");
  }
  return text;
}

}  // namespace sotto
