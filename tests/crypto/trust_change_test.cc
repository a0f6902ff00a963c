// Changes roots, intermediates and revocation lists at random, and compares a running verifier with
// a new one. SIM_SEED and SIM_SEEDS select the seeds.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/issuer_pool.h"
#include "gossip/protocol/rng.h"
#include "gossip/wire/statement_cache.h"
#include "sotto/coded_error.h"
#include "tests/support/seeds.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr char kCluster[] = "edge-prod";
constexpr int64_t kStart = 1'800'000'000;
constexpr int64_t kDayS = 86'400;
constexpr int kShortDays = 10, kLongDays = 900, kSteps = 40;

using Chain = std::vector<CertificateRef>;

// One certificate. All certificates of a subject have the same name and key.
struct Issued {
  std::string subject, issuer, label;
  PemPair pair;
  CertificateRef certificate;

  bool is_root() const { return subject == issuer; }
  bool is_node() const { return !certificate->IsAuthority(); }
};

// Four roots, of which the first two have cross-signed each other, and two levels of intermediates.
class Company {
 public:
  Company() {
    for (const char* root : {"root-1", "root-2", "root-3", "root-4"}) Add(root, root);
    Add("root-1", "root-2");
    Add("root-2", "root-1");
    for (const char* root : {"root-1", "root-3", "root-4"}) Add("policy", root);
    Add("policy", "root-3", kShortDays);
    for (const char* ca : {"issuing-1", "issuing-2"}) {
      for (const char* issuer : {"root-1", "root-3", "root-4", "policy"}) Add(ca, issuer);
      Add(ca, "root-3", kShortDays);
      Add(ca, "root-4", kLongDays, "serverAuth");
    }
    int nodes = 0;
    for (const char* issuer : {"issuing-1", "issuing-1", "issuing-2", "root-1", "root-3"}) {
      Add(absl::StrCat("node-", ++nodes), issuer);
    }
  }

  template <typename Filter>
  std::vector<const Issued*> Select(Filter filter) const {
    std::vector<const Issued*> found;
    for (const Issued& one : all_) {
      if (filter(one)) found.push_back(&one);
    }
    return found;
  }
  const PemPair& KeyOf(const std::string& subject) const { return keys_.at(subject); }

 private:
  void Add(const std::string& subject, const std::string& issuer, int days = kLongDays,
           const std::string& ca_usage = "") {
    OddCertificate odd{.organization = subject, .days = days, .ca_usage = ca_usage};
    odd.is_ca = !subject.starts_with("node");
    if (!odd.is_ca) odd.uris = {absl::StrCat("sotto://", kCluster, "/node/", subject)};
    if (subject != issuer) odd.issuer = &KeyOf(issuer);
    if (keys_.contains(subject)) odd.key_of = &KeyOf(subject);
    const PemPair pair = pki_.Make(odd);
    keys_.emplace(subject, pair);
    all_.push_back({subject, issuer, absl::StrCat(subject, "/", issuer, "/", days, ca_usage), pair,
                    Certificate::FromPem(pair.certificate_pem).value()});
  }

  const TestPki pki_{kCluster, kStart};
  std::map<std::string, PemPair> keys_;
  std::vector<Issued> all_;
};

class TrustRun {
 public:
  TrustRun(const Company& company, uint64_t seed)
      : company_(company),
        rng_(seed),
        bundle_{Pick(company.Select(std::mem_fn(&Issued::is_root)))} {}

  // The first violation, or an empty string.
  std::string Run() {
    StatementCache running(Load(nullptr));
    for (int step = 0; step < kSteps; ++step) {
      if (step == kSteps / 2) now_ += 2 * kShortDays * kDayS;
      Change();
      std::set<std::string> dropped;
      for (const auto& refused : running.SetTrust(Load(running.trust()->issuers()), now_)) {
        dropped.insert(refused.name);
      }
      std::string violation = CheckMembers(running, dropped);
      for (int i = 0; i < 3 && violation.empty(); ++i) violation = CheckHandshake(*running.trust());
      if (!violation.empty()) return violation;
    }
    return "";
  }

  const std::string& history() const { return history_; }

 private:
  const Issued* Pick(const std::vector<const Issued*>& from) {
    return from[rng_.Below(from.size())];
  }
  bool OneIn(uint64_t count) { return rng_.Chance(1, count); }

  static void Toggle(std::set<const Issued*>* set, const Issued* one) {
    if (set->erase(one) == 0) set->insert(one);
  }

  void Change() {
    if (OneIn(3)) {
      const Issued* one = Pick(company_.Select([](const Issued& any) { return !any.is_root(); }));
      if (OneIn(4)) revoked_.clear();
      Toggle(&revoked_, one);
    } else {
      const bool wants_root = !OneIn(6);
      const Issued* ca = Pick(company_.Select(
          [&](const Issued& any) { return !any.is_node() && any.is_root() == wants_root; }));
      if (OneIn(4)) bundle_.clear();
      Toggle(&bundle_, ca);
      if (bundle_.empty()) bundle_.insert(ca);
    }
    lists_.clear();
    history_ += "\ntrusted:";
    for (const Issued* ca : bundle_) absl::StrAppend(&history_, " ", ca->label);
    history_ += "; revoked:";
    for (const Issued* one : revoked_) {
      absl::StrAppend(&history_, " ", one->label);
      lists_ += CreateRevocationList(company_.KeyOf(one->issuer), {one->certificate->SerialHex()},
                                     now_, kDayS)
                    .value();
    }
  }

  TrustStoreRef Load(std::shared_ptr<IssuerPool> remembered) const {
    std::string cas;
    for (const Issued* ca : bundle_) cas += ca->pair.certificate_pem;
    return TrustStore::Create(cas, lists_, kCluster, 1, std::move(remembered)).value();
  }

  std::string Verdict(const TrustStore& trust, const Issued& node, const Chain& chain) const {
    const auto result = trust.Verify(*node.certificate, chain, CertificateRole::kNode, now_);
    return result.ok() ? "OK" : ErrorCode(result.status());
  }

  // A node presents one of its chains up to a root, as in a TLS handshake.
  std::string CheckHandshake(const TrustStore& running) {
    const Issued* node = Pick(company_.Select(std::mem_fn(&Issued::is_node)));
    std::string above = node->issuer, labels = node->subject;
    Chain chain;
    while (chain.size() < 3) {
      const Issued* ca =
          Pick(company_.Select([&](const Issued& any) { return any.subject == above; }));
      if (ca->is_root()) break;
      chain.push_back(ca->certificate);
      absl::StrAppend(&labels, " ", ca->label);
      above = ca->issuer;
    }
    const TrustStoreRef fresh = Load(nullptr);
    const std::string expected = Verdict(*fresh, *node, chain),
                      got = Verdict(running, *node, chain);
    absl::StrAppend(&history_, "\n  ", labels, ": ", got);
    if (expected == "OK") members_[node] = fresh->issuers()->All();
    // This chain ends at an untrusted root, and lacks the certificate that cross-signs that root.
    const bool is_incomplete =
        expected == "CERT_UNTRUSTED" && (above == "root-1" || above == "root-2");
    if (got == expected || is_incomplete) return "";
    return absl::StrCat("verdict: ", labels, " gets ", got, ", but ", expected, " from a new node");
  }

  // Whether any valid certificates lead from `one` to the bundle. It does not use the verifier.
  bool HasPath(const Issued& one, int depth = 0) const {
    if (one.certificate->not_after_unix_s() < now_ || depth > 5) return false;
    if (bundle_.contains(&one)) return true;
    if (revoked_.contains(&one) || one.is_root()) return false;
    const auto issuers =
        company_.Select([&](const Issued& any) { return any.subject == one.issuer; });
    return std::ranges::any_of(issuers, [&](const Issued* ca) { return HasPath(*ca, depth + 1); });
  }

  // A statement names only the node's certificate, so its verdict needs remembered intermediates.
  std::string CheckMembers(StatementCache& running, const std::set<std::string>& dropped) {
    for (const auto& [node, chain] : members_) {
      const bool is_accepted = running.AddCertificate(node->certificate, now_).ok();
      if (is_accepted && !HasPath(*node))
        return "accepted: " + node->subject + " has no valid chain";
      if (is_accepted && !dropped.contains(node->subject)) continue;
      if (Verdict(*Load(nullptr), *node, chain) != "OK") continue;
      return "dropped: " + node->subject + " has presented a chain that is still valid";
    }
    return "";
  }

  const Company& company_;
  Rng rng_;
  int64_t now_ = kStart;
  std::set<const Issued*> bundle_, revoked_;
  std::map<const Issued*, Chain> members_;  // with the intermediates of the last accepted chain
  std::string lists_, history_;
};

TEST(TrustChanges, ARunningVerifierAgreesWithANewOne) {
  const Company company;
  const SeedRange seeds = SeedsFromEnvironment(4);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    TrustRun run(company, seed);
    const std::string violation = run.Run();
    ASSERT_TRUE(violation.empty())
        << run.history() << "\nSIM_SEED=" << seed << " shows the history of: " << violation;
  }
}

TEST(TrustChanges, AnIntermediateInUseOutlastsManyOthers) {
  const TestPki pki(kCluster, kStart);
  const PemPair root = pki.Make({.organization = "root", .is_ca = true});
  const TrustStoreRef trust = TrustStore::Create(root.certificate_pem, "", kCluster, 1).value();
  const auto learn = [&](const std::string& name) {
    const PemPair ca = pki.Make({.issuer = &root, .organization = name, .is_ca = true});
    EXPECT_TRUE(trust->LearnIssuer(Certificate::FromPem(ca.certificate_pem).value(), kStart).ok());
    return ca;
  };
  const PemPair used = learn("used");
  const CertificateRef node =
      pki.Use(pki.Make({.issuer = &used, .uris = {"sotto://edge-prod/node/a"}}))->certificate();
  for (size_t i = 0; i < IssuerPool::kIssuersMax; ++i) {
    learn(absl::StrCat("other-", i));
    ASSERT_TRUE(trust->Verify(*node, {}, CertificateRole::kNode, kStart).ok()) << i;
  }
}

// Anybody can present a trusted intermediate, and can certify its root's name and public key.
TEST(TrustChanges, CertificatesAboveATrustedIntermediateAreNotRemembered) {
  const TestPki pki(kCluster, kStart);
  const PemPair root = pki.Make({.organization = "root", .is_ca = true});
  const PemPair trusted = pki.Make({.issuer = &root, .organization = "trusted", .is_ca = true});
  const PemPair node = pki.Make({.issuer = &trusted, .uris = {"sotto://edge-prod/node/a"}});
  const PemPair stranger = pki.Make({.organization = "stranger", .is_ca = true});
  OddCertificate copy{.issuer = &stranger, .organization = "root", .is_ca = true};
  copy.key_of = &root;
  const auto parse = [](const PemPair& pair) {
    return Certificate::FromPem(pair.certificate_pem).value();
  };
  const CertificateRef forged = parse(pki.Make(copy));
  const TrustStoreRef trust = TrustStore::Create(trusted.certificate_pem, "", kCluster, 1).value();

  const Chain above_trusted{forged}, above_node{parse(trusted), forged};
  EXPECT_FALSE(trust->Verify(*parse(trusted), above_trusted, CertificateRole::kNode, kStart).ok());
  EXPECT_TRUE(trust->Verify(*parse(node), above_node, CertificateRole::kNode, kStart).ok());
  for (const CertificateRef& remembered : trust->issuers()->All()) {
    EXPECT_NE(remembered->sha256(), forged->sha256());
  }
}

}  // namespace
}  // namespace sotto
