#include "gossip/agent/enroll/last_admission.h"

#include <memory>
#include <set>
#include <utility>

#include "crypto/pki/succession.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/last_admission.pb.h"
#include "gossip/base/bytes.h"
#include "gossip/node/member_limits.h"
#include "sotto/eviction.h"

namespace sotto {
namespace {

// A company certificate can vouch for any date, so only a CA's own signature counts.
bool ProvesAdmission(const TrustStore& trust, const std::string& name,
                     const Certificate& certificate) {
  const absl::StatusOr<CertificateIdentity> identity = certificate.Identity();
  return identity.ok() && identity->cluster == trust.cluster() && identity->name == name &&
         identity->role == CertificateRole::kNode &&
         SignerOf(certificate, trust.authorities()) != nullptr;
}

void KeepLaterAdmission(CertificateRef candidate, CertificateRef* last) {
  if (candidate == nullptr) return;
  if (*last == nullptr || AdmittedMs(*candidate) > AdmittedMs(**last)) *last = std::move(candidate);
}

}  // namespace

CertificateRef ProvenAdmission(const TrustStore& trust, const std::string& name,
                               std::string_view der) {
  if (der.empty()) return nullptr;
  const CertificateRef certificate = Certificate::FromDer(internal::BytesOf(der)).value_or(nullptr);
  return certificate && ProvesAdmission(trust, name, *certificate) ? certificate : nullptr;
}

CertificateRef LastAdmissionHere(const AgentEnv& env, const std::string& state_dir,
                                 const std::string& name) {
  if (!IsValidMemberName(name)) return nullptr;  // it becomes part of a path
  const absl::StatusOr<Issuer> issuer = Issuer::Open(state_dir);
  const CertificateRef issued = issuer.ok() ? issuer->LastIssued(name) : nullptr;
  const CertificateRef in_use = env.MemberCertificates()[name];
  const TrustStoreRef trust = env.Trust();
  CertificateRef last;
  for (const CertificateRef& one : {in_use, issued}) {
    if (one && ProvesAdmission(*trust, name, *one)) KeepLaterAdmission(one, &last);
  }
  return last;
}

NameReport AskLastAdmission(AgentEnv& env, const std::string& state_dir, const std::string& name) {
  NameReport report{LastAdmissionHere(env, state_dir, name)};
  if (!IsValidMemberName(name) || IsAlone(*env.View())) return report;
  invite::LastAdmissionQuery query;
  query.set_name(name);
  query.set_after_unix_ms(report.certificate == nullptr ? 0 : AdmittedMs(*report.certificate));
  const AgentEnv::Answers answers =
      env.AskAgents(kLastAdmissionTopic, query.SerializeAsString()).value_or(AgentEnv::Answers());
  const std::shared_ptr<const NodeView> view = env.View();
  std::set<std::string> certificates;
  for (const auto& [member, bytes] : answers) {
    invite::LastAdmissionAnswer answer;
    if (!answer.ParseFromString(bytes)) continue;
    certificates.insert(answer.certificate());
    // This claim has no proof, and a limited host must not obstruct the joins of new names.
    if (answer.is_remembered() && !report.is_remembered) {
      report.is_remembered = !MayBeLimited(*view, member);
    }
  }
  const TrustStoreRef trust = env.Trust();
  for (const std::string& der : certificates) {
    KeepLaterAdmission(ProvenAdmission(*trust, name, der), &report.certificate);
  }
  return report;
}

std::string AnswerLastAdmission(const AgentEnv& env, const Roster& roster,
                                const std::string& state_dir, const std::string& body) {
  invite::LastAdmissionQuery query;
  if (!query.ParseFromString(body)) return {};
  invite::LastAdmissionAnswer answer;
  const CertificateRef last = LastAdmissionHere(env, state_dir, query.name());
  if (last != nullptr && AdmittedMs(*last) > query.after_unix_ms()) {
    answer.set_certificate(last->der());
  }
  answer.set_is_remembered(roster.Remembers(query.name()));
  return answer.SerializeAsString();
}

}  // namespace sotto
