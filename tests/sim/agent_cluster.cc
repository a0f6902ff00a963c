#include "tests/sim/agent_cluster.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/agent/certs/evicted_file.h"
#include "cmd/agent/certs/issuer.h"
#include "cmd/agent/certs/issuer_list.h"
#include "crypto/pki/certificate_request.h"
#include "tests/sim/agent_process.h"
#include "tests/sim/cached_openssl.h"
#include "tests/sim/rotation_actions.h"
#include "tests/sim/rotation_network.h"

namespace sotto::rotation_sim {
namespace {

constexpr size_t kRequestKeys = 32;

// Keys and certificates are slow to create, so all runs share these.
struct Prepared {
  std::vector<CertificateRef> certificates;
  std::vector<std::string> requests;
  std::string record;  // lists the issuers
};

Prepared Prepare() {
  const Authority& ca = ClusterAuthority();
  Prepared prepared;
  ClusterRecord record;
  for (const char* name : {"issuer1", "issuer2", "db1", "web1"}) {
    IssueRequest request;
    request.identity = {kCluster, CertificateRole::kNode, name};
    request.admitted_unix_ms = kStartMs - 60'000;
    request.not_before_unix_s = kStartMs / 1'000 - kBackdateS;
    request.not_after_unix_s = kStartMs / 1'000 + kBackdateS;
    const PemPair pair = IssueCertificate(ca.pair, request).value();
    prepared.certificates.push_back(Certificate::FromPem(pair.certificate_pem).value());
    if (prepared.certificates.size() > Cluster::kIssuers) continue;
    const IssuerEntry entry{name, request.admitted_unix_ms, CaKeyId(*ca.certificates[0])};
    record.Merge(SignRecordEntry(*ca.credentials, kCluster, EntryFor(entry, record)).value(),
                 kCluster, ca.certificates);
  }
  prepared.record = record.Text();
  while (prepared.requests.size() < kRequestKeys) {
    const std::string key = CreatePrivateKey(SigningKeyKind::kP256).value();
    prepared.requests.push_back(CreateCertificateRequest(key, kSession).value());
  }
  return prepared;
}

const Prepared& Shared() {
  static const Prepared prepared = Prepare();
  return prepared;
}

}  // namespace

const std::string& CertificateRequest(size_t key) { return Shared().requests[key % kRequestKeys]; }

Cluster::Cluster(uint64_t seed, size_t hosts) : world(seed) {
  const Prepared& prepared = Shared();
  ResetOpenSsl();
  SeedRandom(world.rng.Next());  // the first run of a process has just drawn numbers
  world.policy.accept_plain = true;
  world.rotation = {0, 30'000};
  world.extend = [this](SimNode* node) { return std::make_shared<SimAgent>(this, node); };
  const ClusterKeyRef key = DrawClusterKey(kCluster, 1).value();
  for (size_t i = 0; i < hosts; ++i) {
    const CertificateRef& certificate = prepared.certificates.at(i);
    Host& host = Add(ToPem(*certificate), certificate, key, prepared.record);
    if (i > 0) Of(host).seeds = {AddressOf(world.hosts[0])};
    if (i < kIssuers)
      world.Require(InstallAuthority(host.directory, ClusterAuthority().pair), "installing the CA");
    StartHost(world, host);
  }
  world.After(500, [this] { Tick(); });
}

Host& Cluster::Add(const std::string& pem, CertificateRef certificate, const ClusterKeyRef& key,
                   const std::string& record) {
  Host& host = AddHost(world, key, certificate->Identity().value().name);
  host.admitted_ms = AdmittedMs(*certificate);
  world.Require(WriteEvicted(host.directory, record), "writing the record");
  auto claims = std::make_shared<AliveClaims>();
  claims->addresses = {ParseEndpoint(AddressOf(host)).value()};
  claims->software = "sim";
  claims->capabilities = kCapabilityState;
  Identity& identity = identities.emplace_back();
  identity.claims = std::move(claims);
  identity.ephemeral_s = GroupMarkOf(*certificate).ephemeral_s;
  identity.certificate = std::move(certificate);
  identity.certificate_pem = pem;
  return host;
}

std::string Cluster::AddressOf(const Host& host) {
  return absl::StrCat("127.0.0.", host.index + 1, ":7950");
}

TrustStoreRef Cluster::TrustFor(const ClusterRecord& record) {
  TrustStoreRef& trust = trust_[record.Digest()];
  if (trust != nullptr) return trust;
  trust = TrustStore::Create(ClusterAuthority().pair.certificate_pem, "", kCluster, 0, nullptr,
                             record.Text())
              .value();
  return trust;
}

void Cluster::Release(const Host& host) {
  for (Identity& identity : identities) identity.companions.erase(host.index);
}

void Cluster::Tick() {
  world.After(1'000, [this] { Tick(); });
  RunGossipRound(world);
  for (Host& host : world.hosts) {
    if (!host.node) continue;
    const bool can_write = host.storage.writes_left == Storage::kUnlimited;
    if (!can_write) host.disturbed_ms = world.now_ms;
    for (const auto& [index, member] : host.node->members()) {
      // A node writes its roster within a second, and retries a failed write within five.
      const bool is_stored =
          world.now_ms - member.since_ms > 2'000 &&
          (host.disturbed_ms == kStartMs || world.now_ms - host.disturbed_ms > 7'000);
      const bool is_heard = member.state == MemberState::kAlive && member.heard_ms == world.now_ms;
      if (is_stored && is_heard && identities[index].ephemeral_s == 0)
        Of(host).companions[index] = host.state_losses;
    }
  }
}

}  // namespace sotto::rotation_sim
