#include "cmd/agent/enroll/last_admission.h"

#include <cstdint>
#include <memory>
#include <set>
#include <utility>

#include "cmd/agent/certs/issuer.h"
#include "cmd/agent/enroll/last_admission.pb.h"
#include "crypto/pki/eviction.h"
#include "crypto/pki/succession.h"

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
  const CertificateRef certificate =
      Certificate::FromDer({reinterpret_cast<const uint8_t*>(der.data()), der.size()})
          .value_or(nullptr);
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

CertificateRef AskLastAdmission(AgentEnv& env, const std::string& state_dir,
                                const std::string& name) {
  CertificateRef last = LastAdmissionHere(env, state_dir, name);
  if (!IsValidMemberName(name) || IsAlone(*env.View())) return last;
  invite::LastAdmissionQuery query;
  query.set_name(name);
  query.set_after_unix_ms(last == nullptr ? 0 : AdmittedMs(*last));
  const AgentEnv::Answers answers =
      env.AskAgents(kLastAdmissionTopic, query.SerializeAsString()).value_or(AgentEnv::Answers());
  std::set<std::string_view> distinct;
  for (const auto& [member, der] : answers) distinct.insert(der);
  const TrustStoreRef trust = env.Trust();
  for (const std::string_view der : distinct) {
    KeepLaterAdmission(ProvenAdmission(*trust, name, der), &last);
  }
  return last;
}

std::string AnswerLastAdmission(const AgentEnv& env, const std::string& state_dir,
                                const std::string& body) {
  invite::LastAdmissionQuery query;
  if (!query.ParseFromString(body)) return {};
  const CertificateRef last = LastAdmissionHere(env, state_dir, query.name());
  return last != nullptr && AdmittedMs(*last) > query.after_unix_ms() ? last->der() : "";
}

}  // namespace sotto
