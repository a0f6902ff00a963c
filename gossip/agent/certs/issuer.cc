#include "gossip/agent/certs/issuer.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/renewal_rules.h"
#include "gossip/base/bytes.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// The lines of the cluster record that can affect this member. Each line costs a signature check.
std::string RecordLinesFor(const std::string& record, const std::string& name) {
  const std::string eviction = name + " ", entry = " " + eviction;
  std::string lines;
  for (const absl::string_view line : absl::StrSplit(record, '\n')) {
    if (absl::StartsWith(line, "+ca-") || absl::StartsWith(line, eviction) ||
        absl::StrContains(line, entry)) {
      absl::StrAppend(&lines, line, "\n");
    }
  }
  return lines;
}

// Two files cannot be replaced in one step. While the CA is replaced, ca.key holds the new
// key, this line and the new certificate. That certificate takes precedence over ca.crt.
constexpr std::string_view kUnfinishedMarker = "\nsotto will move this certificate to ca.crt:\n";

absl::StatusOr<PemPair> ReadCaKeyFile(const std::string& state_dir,
                                      std::optional<uid_t> also_owner = std::nullopt) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes file,
                         ReadSecretFile(CaKeyPathIn(state_dir), {.also_owner = also_owner}));
  const std::string_view text(reinterpret_cast<const char*>(file.view().data()), file.size());
  return ParseCaKeyFile(text);
}

std::string ReadUnfinishedCertificate(const std::string& state_dir) {
  return ReadCaKeyFile(state_dir, FolderOwner(state_dir)).value_or(PemPair()).certificate_pem;
}

absl::Status WriteCaFiles(const std::string& state_dir, const PemPair& authority) {
  SOTTO_RETURN_IF_ERROR(
      AtomicWrite(CaCertificatePathIn(state_dir), authority.certificate_pem, 0644));
  return AtomicWrite(CaKeyPathIn(state_dir), authority.key_pem, 0600);
}

}  // namespace

std::string AuthorityFolderIn(const std::string& state_dir) {
  return StateDirectory(state_dir).PathOf(StateFile::kAuthority);
}

std::string CaKeyPathIn(const std::string& state_dir) {
  return AuthorityFolderIn(state_dir) + "/ca.key";
}

std::string CaCertificatePathIn(const std::string& state_dir) {
  return AuthorityFolderIn(state_dir) + "/ca.crt";
}

PemPair ParseCaKeyFile(std::string_view text) {
  const size_t marker = text.find(kUnfinishedMarker);
  PemPair pair;
  pair.key_pem = WipedText(text.substr(0, marker));
  if (marker != std::string_view::npos) {
    pair.certificate_pem = text.substr(marker + kUnfinishedMarker.size());
  }
  return pair;
}

absl::StatusOr<std::string> ReadCaCertificate(const std::string& state_dir) {
  std::string unfinished = ReadUnfinishedCertificate(state_dir);
  if (unfinished.empty()) return ReadPlainFile(CaCertificatePathIn(state_dir));
  return unfinished;
}

absl::Status InstallAuthority(const std::string& state_dir, const PemPair& authority) {
  const std::string folder = AuthorityFolderIn(state_dir);
  SOTTO_RETURN_IF_ERROR(MakeFolders(folder, 0700));
  return InstallAuthority(state_dir, authority, AuthorityLock(folder));
}

absl::Status InstallAuthority(const std::string& state_dir, const PemPair& authority,
                              const AuthorityLock& /*lock*/) {
  const WipedText both =
      absl::StrCat(authority.key_pem, std::string(kUnfinishedMarker), authority.certificate_pem);
  SOTTO_RETURN_IF_ERROR(AtomicWrite(CaKeyPathIn(state_dir), both, 0600));
  return WriteCaFiles(state_dir, authority);
}

absl::Status FinishInstallingAuthority(const std::string& state_dir) {
  if (ReadUnfinishedCertificate(state_dir).empty()) return absl::OkStatus();
  const AuthorityLock lock(AuthorityFolderIn(state_dir));
  const PemPair pair = ReadCaKeyFile(state_dir).value_or(PemPair());
  return pair.certificate_pem.empty() ? absl::OkStatus() : WriteCaFiles(state_dir, pair);
}

absl::Status SetFormerAside(const std::string& folder, const std::string& name) {
  const absl::StatusOr<std::string> pem = ReadPlainFile(absl::StrCat(folder, "/", name, ".crt"));
  if (!pem.ok()) return absl::OkStatus();
  const absl::StatusOr<CertificateRef> former = Certificate::FromPem(*pem);
  if (!former.ok()) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(MakeFolders(folder + "/former", 0755));
  return AtomicWrite(absl::StrCat(folder, "/former/", name, "-", (*former)->SerialHex(), ".crt"),
                     *pem, 0644);
}

absl::Status CheckIssuedName(std::string_view name) {
  if (name != "ca") return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kMemberNameInvalid,
                      "the name \"ca\" is reserved for the CA; choose another node name");
}

absl::Status CheckTrustedAuthority(std::string_view authority_pem, std::string_view ca_pem) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> ours,
                         Certificate::AllFromPem(authority_pem));
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> trusted,
                         Certificate::AllFromPem(ca_pem));
  for (const CertificateRef& one : ours) {
    for (const CertificateRef& root : trusted) {
      const bool is_below = !one->IsSelfIssued() && one->IssuerText() == root->SubjectText();
      if (is_below || one->der() == root->der()) return absl::OkStatus();
    }
  }
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kIssuerNotTrusted,
                    "the cluster does not trust this CA, so members would reject what it signs");
}

AuthorityLock::AuthorityLock(const std::string& folder)
    : fd_(open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {
  while (fd_.ok() && flock(fd_.get(), LOCK_EX) != 0 && errno == EINTR) {
  }
}

Issuer::Issuer(std::string folder, const PemPair& authority)
    : folder_(std::move(folder)),
      certificate_pem_(authority.certificate_pem),
      key_pem_(internal::BytesOf(authority.key_pem)) {}

PemPair Issuer::authority() const {
  return {certificate_pem_, WipedText(key_pem_.view().begin(), key_pem_.view().end())};
}

absl::StatusOr<Issuer> Issuer::Open(const std::string& state_dir, std::optional<uid_t> also_owner) {
  while (true) {
    const std::string stamp = FileStamp(CaKeyPathIn(state_dir));
    SOTTO_ASSIGN_OR_RETURN(const PemPair authority, ReadCaKeyFile(state_dir, also_owner));
    Issuer issuer(AuthorityFolderIn(state_dir), authority);
    if (std::string& certificate = issuer.certificate_pem_; certificate.empty()) {
      SOTTO_ASSIGN_OR_RETURN(certificate, ReadPlainFile(CaCertificatePathIn(state_dir)));
    }
    if (FileStamp(CaKeyPathIn(state_dir)) != stamp) continue;  // the CA was replaced meanwhile
    issuer.evicted_ = ReadEvicted(state_dir);
    return issuer;
  }
}

absl::StatusOr<Issuer> Issuer::OpenTrusted(const std::string& state_dir, std::string_view ca_pem) {
  SOTTO_ASSIGN_OR_RETURN(Issuer issuer, Open(state_dir));
  const auto pair = Credentials::FromPem(issuer.certificate_pem_, issuer.authority().key_pem);
  if (!pair.ok()) return WithContext(pair.status(), issuer.folder_);
  issuer.credentials_ = *pair;
  SOTTO_RETURN_IF_ERROR(CheckTrustedAuthority(issuer.certificate_pem_, ca_pem));
  return issuer;
}

absl::StatusOr<Issuer> Issuer::Require(const std::string& state_dir, std::string_view ca_pem) {
  absl::StatusOr<Issuer> issuer = OpenTrusted(state_dir, ca_pem);
  if (issuer.ok() || ErrorCode(issuer.status()) == codes::kIssuerNotTrusted) return issuer;
  // The missing file would mislead on a replica, which can read the key in sync.tls.ca_key.
  if (absl::IsNotFound(issuer.status())) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNoIssuer,
                      "this node is not set up to admit, renew or evict members");
  }
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kNoIssuer,
      absl::StrCat("this node does not have the CA key: ", std::string(issuer.status().message())));
}

absl::StatusOr<CertificateRef> Issuer::Sign(const CertificateIdentity& member,
                                            std::string_view request, std::string_view challenge,
                                            Admission admission, int64_t now_unix_ms) const {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> authorities,
                         Certificate::AllFromPem(certificate_pem_));
  Evictions out;
  out.Add(RecordLinesFor(evicted_, member.name), member.cluster, authorities);
  admission.earliest_ms = PlanAdmissionMs(out.UntilMs(member.name), LastAdmittedMs(member.name),
                                          std::max(now_unix_ms, admission.earliest_ms));
  return SignFor(member, request, challenge, nullptr, admission, now_unix_ms / 1'000);
}

absl::StatusOr<CertificateRef> Issuer::Renew(const CertificateIdentity& member,
                                             const Certificate& present, std::string_view request,
                                             int64_t now_unix_s) const {
  // The company CA decides how long such a member stays.
  if (IsOfVouchedMember(present)) {
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kRenewalRefused,
                      member.name + " has a company certificate, which only its own CA can renew");
  }
  GroupMark mark = GroupMarkOf(present);
  if (!mark.group.empty() && !mark.is_limited) {
    SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> authorities,
                           Certificate::AllFromPem(certificate_pem_));
    ClusterRecord record;
    record.Merge(RecordLinesFor(evicted_, mark.group), member.cluster, authorities);
    mark.is_limited = HasGroupRule(record, mark.group);
  }
  return SignFor(member, request, {}, &present, {AdmittedMs(present), mark}, now_unix_s);
}

absl::StatusOr<std::string> Issuer::Evict(const CertificateIdentity& member, int64_t admitted_ms,
                                          int64_t now_unix_ms) const {
  return EvictUntil(member, std::max({now_unix_ms, admitted_ms, LastAdmittedMs(member.name)}));
}

absl::StatusOr<std::string> Issuer::EvictUntil(const CertificateIdentity& member,
                                               int64_t until_ms) const {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef pair,
                         Credentials::FromPem(certificate_pem_, authority().key_pem));
  return SignEviction(*pair, member.cluster, member.name, until_ms);
}

absl::StatusOr<std::string> Issuer::SignEntry(const std::string& cluster,
                                              const RecordEntry& entry) const {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef pair,
                         Credentials::FromPem(certificate_pem_, authority().key_pem));
  return SignRecordEntry(*pair, cluster, entry);
}

absl::StatusOr<CertificateRef> Issuer::SignFor(const CertificateIdentity& member,
                                               std::string_view request, std::string_view challenge,
                                               const Certificate* present,
                                               const Admission& admission, int64_t now) const {
  SOTTO_RETURN_IF_ERROR(CheckIssuedName(member.name));
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef above, Certificate::FromPem(certificate_pem_));
  if (above->not_after_unix_s() <= now) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kCertExpired,
                      "the CA certificate has expired, so the CA cannot sign certificates");
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string key, PublicKeyOf(request, challenge));
  const AuthorityLock lock(folder_);
  const CertificateRef last = LastIssued(member.name);
  if (last != nullptr && last->PublicKeyDer() == key) {
    const absl::Status verdict = Judge(*last, member.cluster);
    if (ErrorCode(verdict) == codes::kCertRevoked) return verdict;
    // A repeated request: the first response was lost or is still in transit.
    const bool lacks_mark = admission.mark.is_limited && !GroupMarkOf(*last).is_limited;
    if (verdict.ok() && !lacks_mark && !NeedsRenewal(*last, now)) return last;
  }
  IssueRequest issue;
  issue.identity = member;
  issue.admitted_unix_ms = admission.earliest_ms;
  issue.mark = admission.mark;
  const ValidityPeriod period = PlanValidity(*above, present, now);
  issue.not_before_unix_s = period.not_before_unix_s;
  issue.not_after_unix_s = period.not_after_unix_s;
  SOTTO_ASSIGN_OR_RETURN(const std::string pem,
                         SignCertificateRequest(authority(), request, issue, challenge));
  if (!admission.is_former_revoked) SOTTO_RETURN_IF_ERROR(SetFormerAside(folder_, member.name));
  SOTTO_RETURN_IF_ERROR(AtomicWrite(absl::StrCat(folder_, "/", member.name, ".crt"), pem, 0644));
  return Certificate::FromPem(pem);
}

CertificateRef Issuer::LastIssued(const std::string& name) const {
  const absl::StatusOr<std::string> pem = ReadPlainFile(absl::StrCat(folder_, "/", name, ".crt"));
  if (name == "ca" || !pem.ok()) return nullptr;
  return Certificate::FromPem(*pem).value_or(nullptr);
}

std::vector<std::string> Issuer::IssuedNames() const {
  std::vector<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator file(folder_, error), end; !error && file != end;
       file.increment(error)) {
    if (file->path().extension() == ".crt") names.push_back(file->path().stem());
  }
  if (error) return {};  // a complete list has at least "ca"
  std::ranges::sort(names);
  return names;
}

int64_t Issuer::LastAdmittedMs(const std::string& name) const {
  const CertificateRef last = LastIssued(name);
  return last == nullptr ? 0 : AdmittedMs(*last);
}

absl::Status Issuer::Judge(const Certificate& certificate, const std::string& cluster) const {
  const std::string name = certificate.Identity().value_or(CertificateIdentity()).name;
  const std::string revoked = ReadPlainFile(folder_ + "/ca.crl").value_or("");
  SOTTO_ASSIGN_OR_RETURN(const TrustStoreRef trust,
                         TrustStore::Create(certificate_pem_, revoked, cluster, 1, nullptr,
                                            RecordLinesFor(evicted_, name)));
  return trust->Verify(certificate, {}, CertificateRole::kNode, kAnyTime).status();
}

bool Issuer::IsRevoked(const Certificate& certificate, const std::string& cluster) const {
  return ErrorCode(Judge(certificate, cluster)) == codes::kCertRevoked;
}

}  // namespace sotto
