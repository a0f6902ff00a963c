#include "tests/sim/rotation_world.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"

namespace sotto::rotation_sim {
namespace {

Authority MakeAuthority() {
  constexpr int64_t kAgeS = int64_t{100} * 86'400;
  Authority authority;
  authority.pair =
      CreateAuthority(kCluster, SigningKeyKind::kP256, kStartMs / 1'000 - kAgeS).value();
  authority.credentials =
      Credentials::FromPem(authority.pair.certificate_pem, authority.pair.key_pem).value();
  authority.certificates = {authority.credentials->certificate()};
  return authority;
}

}  // namespace

const Authority& ClusterAuthority() {
  static const Authority authority = MakeAuthority();
  return authority;
}

const Authority& ForeignAuthority() {
  static const Authority authority = MakeAuthority();
  return authority;
}

World::World(uint64_t seed) : rng(seed), directory(MakeScratchDirectory()) {
  // Both are created first, so that the first run of a process draws the same keys as a later one.
  ClusterAuthority();
  ForeignAuthority();
  SeedRandom(rng.Next());
}

World::~World() {
  events.clear();
  hosts.clear();
  std::error_code ignored;
  std::filesystem::remove_all(directory, ignored);
}

void World::After(int64_t delay_ms, std::function<void()> event) {
  events.emplace(now_ms + delay_ms, std::move(event));
}

void World::RunUntil(int64_t until_ms) {
  while (!has_failed() && !events.empty() && events.begin()->first <= until_ms) {
    const auto event = events.extract(events.begin());
    now_ms = event.key();
    event.mapped()();
  }
  now_ms = std::max(now_ms, until_ms);  // an event may itself have waited
}

int64_t World::Between(int64_t low, int64_t high) {
  return low + static_cast<int64_t>(rng.Below(static_cast<uint64_t>(high - low + 1)));
}

Host* World::Pick(const std::function<bool(const Host&)>& matches) {
  std::vector<Host*> found;
  for (Host& host : hosts) {
    if (matches(host)) found.push_back(&host);
  }
  return found.empty() ? nullptr : found[rng.Below(found.size())];
}

Host* World::Find(const std::string& name) {
  for (Host& host : hosts) {
    if (host.name == name) return &host;
  }
  return nullptr;
}

void World::Note(const std::string& kind, const std::string& details) {
  Count(kind);
  if (has_failed()) return;
  absl::StrAppend(&result.history, now_ms - kStartMs, " ", kind, " ", details, "\n");
}

void World::Fail(const std::string& violation) {
  if (has_failed()) return;
  Note("VIOLATION", violation);
  result.violation = violation;
}

bool World::Require(const absl::Status& status, const std::string& what) {
  if (!status.ok()) Fail(absl::StrCat(what, ": ", Describe(status)));
  return status.ok();
}

}  // namespace sotto::rotation_sim
