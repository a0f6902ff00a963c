#include "tests/sim/agent/world.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/validity.h"
#include "crypto/sha256.h"
#include "gossip/base/check.h"
#include "sotto/coded_error.h"
#include "tests/sim/agent/cached_openssl.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/task.h"

namespace sotto::agent_sim {
namespace {

Authority MakeAuthority() {
  constexpr int64_t kAgeS = int64_t{1'000} * 86'400;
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

const PemPair& IssuedPair(const std::string& name, int64_t age_days) {
  static std::map<std::pair<std::string, int64_t>, PemPair> pairs;
  PemPair& pair = pairs[{name, age_days}];
  if (!pair.key_pem.empty()) return pair;
  const int64_t issued_s = kStartMs / 1'000 - 60 - age_days * 86'400;
  IssueRequest request;
  request.identity = {kCluster, CertificateRole::kNode, name};
  request.admitted_unix_ms = issued_s * 1'000;
  request.not_before_unix_s = issued_s - kBackdateS;
  request.not_after_unix_s = issued_s + kMemberValidS;
  WithOwnRandom(ShortDigest(name),
                [&] { pair = IssueCertificate(ClusterAuthority().pair, request).value(); });
  return pair;
}

World::World(uint64_t seed) : rng(seed), directory(MakeScratchDirectory()) {
  ResetOpenSsl();
  SeedRandom(0);  // every process has the same two CAs
  ClusterAuthority();
  ForeignAuthority();
  SeedRandom(rng.Next());
  Task::SetIdleWork([this] {
    SOTTO_CHECK(!has_failed());
    Wait(10);
  });
  key_invariant_observer = [this](const KeyInvariantCheck& check) {
    const std::string invariant(check.invariant);
    Count(invariant);
    if (check.holds) return;
    Fail(absl::StrCat("invariant: ", std::string(check.node), " breaks \"", invariant, "\" ",
                      std::string(check.details)));
  };
  SetKeyInvariantObserver(&key_invariant_observer);
}

World::~World() {
  for (Host& host : hosts) host.node = nullptr;
  events.clear();
  hosts.clear();
  SetKeyInvariantObserver(nullptr);
  std::error_code ignored;
  std::filesystem::remove_all(directory, ignored);
}

void World::After(int64_t delay_ms, std::function<void()> event) {
  events.emplace(now_ms + delay_ms, std::move(event));
}

void World::RunUntil(int64_t until_ms) { Wait(until_ms - now_ms); }

bool World::Wait(int64_t timeout_ms, const std::function<bool()>& is_done) {
  const StorageScope outside_of_hosts(nullptr);
  const int64_t until_ms = now_ms + timeout_ms;
  while (!is_done || !is_done()) {
    if (has_failed() || events.empty() || events.begin()->first > until_ms) {
      now_ms = std::max(now_ms, until_ms);  // an event may itself have waited
      return false;
    }
    const auto event = events.extract(events.begin());
    now_ms = event.key();
    event.mapped()();
  }
  return true;
}

std::map<std::string, SimNode*> World::Running() const {
  std::map<std::string, SimNode*> nodes;
  for (const Host& host : hosts) {
    if (host.node && host.is_honest()) nodes[host.name] = host.node.get();
  }
  return nodes;
}

SimNode* World::NodeOf(const std::string& name) const { return Running()[name]; }

void World::Release(const Host& host) {
  for (Host& other : hosts) other.companions.erase(host.index);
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

}  // namespace sotto::agent_sim
