#include "gossip/agent/certs/ca_key_exchange.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>

#include "absl/strings/str_cat.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/issuer_announcement.h"
#include "gossip/agent/certs/replica_certificate.h"
#include "gossip/agent/certs/staged_ca.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/spread_record.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr char kOfferTopic[] = "issuer-offer";
constexpr char kKeyTopic[] = "issuer-key";
// The first byte of an answer says what follows.
constexpr char kOffer = 'o';
constexpr char kConfirmation = 'c';  // the receiver's issuer entry
constexpr char kError = 'e';

constexpr std::chrono::seconds kTimeout{3};
constexpr Duration kRetryWithin = Duration::Seconds(3);
constexpr std::chrono::milliseconds kRetryPause{50};
constexpr int kConfirmationRetriesMax = 3;
constexpr size_t kErrorBytesMax = 400;

absl::Status Pending(std::string_view why) {
  return CodedError(absl::StatusCode::kUnavailable, codes::kIssuerPending, why);
}

absl::Status KeyWasDeleted(const IssuerEntry& receiver) {
  return CodedError(absl::StatusCode::kAborted, codes::kIssuerPending,
                    receiver.name + " no longer has the CA key");
}

std::string AnswerOf(const absl::StatusOr<std::string>& result) {
  if (result.ok()) return *result;
  return kError + std::string(result.status().message().substr(0, kErrorBytesMax));
}

}  // namespace

absl::Status CheckMayBecomeIssuer(const ClusterRecord& record, const std::string& name,
                                  const Certificate& certificate) {
  if (IsOfVouchedMember(certificate)) {
    return AdvisedError(absl::StatusCode::kPermissionDenied, codes::kNotPermitted,
                        name +
                            " cannot become an issuer, because it has a company certificate. "
                            "Choose a host with a certificate from sotto");
  }
  if (!IsLimitedHost(record, certificate)) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kPermissionDenied, codes::kNotPermitted,
                      absl::StrCat(name, " cannot become an issuer, because its group \"",
                                   MemberGroupOf(certificate).name,
                                   "\" is limited. Choose a host that is not limited"));
}

void CaKeyExchange::Serve(AgentQueries* queries) {
  queries->RegisterDiskWork(kOfferTopic,
                            [this](const std::string& /*from*/, const std::string& body) {
                              return AnswerOf(AnswerOffer(body));
                            });
  queries->RegisterDiskWork(kKeyTopic, [this](const std::string& from, const std::string& body) {
    return AnswerOf(AnswerKey(from, body));
  });
}

absl::Status CaKeyExchange::Record(const Issuer& issuer, const IssuerEntry& entry) {
  RecordEntry next = EntryFor(entry, env_.Trust()->record());
  // The entry must replace a withdrawal that the receiver has published beyond a partition.
  if (entry.state == IssuerState::kSent && next.version < INT64_MAX / 2) {
    next.version = std::max(next.version + 1, env_.UnixMs());
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string line, issuer.SignEntry(context_.cluster, next));
  return Store(line);
}

absl::Status CaKeyExchange::Store(const std::string& line) {
  SOTTO_ASSIGN_OR_RETURN(const RecordSpread spread, env_.SpreadRecord(line, kTimeout));
  if (!spread.stored.empty()) return absl::OkStatus();
  const std::string what =
      "no member confirmed that it saved the change to the list of hosts that hold the CA key";
  if (!spread.unwritable.empty()) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                      absl::StrCat(what, ": ", spread.unwritable.front(),
                                   " cannot write to its state directory"));
  }
  return AdvisedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                      what +
                          ". The request timed out, and the change may still take effect. "
                          "Check this host's CPU and disk load, and try again");
}

absl::StatusOr<std::string> CaKeyExchange::Ask(const std::string& name, std::string_view topic,
                                               std::string_view body) {
  SOTTO_ASSIGN_OR_RETURN(auto answers, env_.AskAgents(topic, body, {name}, kTimeout));
  const std::string& answer = answers[name];
  if (answer.empty()) return Pending(name + " did not answer");
  return answer;
}

// Overlapping transfers share one offer, and the first key that arrives uses it up. The receiver
// then has the key, so it answers another request for an offer with a confirmation.
absl::StatusOr<std::string> CaKeyExchange::Exchange(const Issuer& issuer,
                                                    const IssuerEntry& receiver) {
  const auto ask_for_offer = [&] { return Ask(receiver.name, kOfferTopic, receiver.ca); };
  SOTTO_ASSIGN_OR_RETURN(std::string answer, ask_for_offer());
  if (answer.front() != kOffer) return answer;
  SOTTO_ASSIGN_OR_RETURN(answer, SendKey(issuer, receiver, answer.substr(1)));
  if (answer.front() == kError && env_.Sleep(kRetryPause)) {
    absl::StatusOr<std::string> again = ask_for_offer();
    if (again.ok() && again->front() == kConfirmation) return again;
  }
  return answer;
}

// A "sent" entry of an overlapping transfer can replace the receiver's confirmation or its
// withdrawal. Send then repeats the exchange, which sends the key if the receiver lacks it.
absl::Status CaKeyExchange::Send(const Issuer& issuer, const IssuerEntry& receiver) {
  const Instant deadline = env_.Now() + kRetryWithin;
  SOTTO_ASSIGN_OR_RETURN(std::string answer, Exchange(issuer, receiver));
  for (int retries = 0; answer.front() == kConfirmation; ++retries) {
    if (answer.size() > 1) SOTTO_RETURN_IF_ERROR(env_.MergeRecord(answer.substr(1)));
    const TrustStoreRef trust = env_.Trust();
    // Spreads the newest entry. The receiver must see a "sent" entry before it can replace it.
    Store(trust->record().LineOf(kIssuerKind, SubjectOf(receiver))).IgnoreError();
    std::optional<IssuerState> state = StateOf(receiver, env_.Trust()->record());
    // A "sent" entry that arrived meanwhile is another transfer's, and does not undo the answer.
    if (state == IssuerState::kSent) state = StateOf(receiver, trust->record());
    if (state == IssuerState::kActive) return absl::OkStatus();
    if (state == IssuerState::kWithdrawn) return KeyWasDeleted(receiver);
    if (retries == kConfirmationRetriesMax) break;
    // A crashed member delays each record past the deadline, so the first retry ignores it.
    if ((retries > 0 && env_.Now() >= deadline) || !env_.Sleep(kRetryPause)) break;
    SOTTO_ASSIGN_OR_RETURN(answer, Exchange(issuer, receiver));
  }
  return Pending(receiver.name + (answer.front() == kError ? " reports: " + answer.substr(1)
                                                           : " has not confirmed the key yet"));
}

absl::StatusOr<std::string> CaKeyExchange::SendKey(const Issuer& issuer,
                                                   const IssuerEntry& receiver,
                                                   const std::string& offer) {
  const CertificateRef certificate = env_.MemberCertificates()[receiver.name];
  if (certificate == nullptr || AdmittedMs(*certificate) != receiver.admitted_ms) {
    return Pending("another host now uses the name " + receiver.name);
  }
  SOTTO_RETURN_IF_ERROR(CheckMayBecomeIssuer(env_.Trust()->record(), receiver.name, *certificate));
  SOTTO_ASSIGN_OR_RETURN(const std::string encrypted,
                         EncryptCaKey(issuer.authority(), *certificate, offer));
  // From here on, evicting the receiver must warn that it may have the key.
  const TrustStoreRef trust = env_.Trust();
  std::string line = trust->record().LineOf(kIssuerKind, SubjectOf(receiver));
  const std::optional<IssuerState> state = StateOf(receiver, trust->record());
  if (state == IssuerState::kWithdrawn) return KeyWasDeleted(receiver);
  if (state != IssuerState::kSent) {
    IssuerEntry sent = receiver;
    sent.state = IssuerState::kSent;
    const RecordEntry entry = EntryFor(sent, env_.Trust()->record());
    SOTTO_ASSIGN_OR_RETURN(line, issuer.SignEntry(context_.cluster, entry));
  }
  // An entry of an earlier attempt may exist only in memory.
  SOTTO_RETURN_IF_ERROR(Store(line));
  // An eviction may have arrived meanwhile.
  SOTTO_RETURN_IF_ERROR(
      env_.Trust()->Verify(*certificate, {}, CertificateRole::kNode, kAnyTime).status());
  SOTTO_ASSIGN_OR_RETURN(std::string answer, Ask(receiver.name, kKeyTopic, encrypted));
  if (answer.front() != kError) {
    env_.Log({LogLevel::kInfo, "ca_key_sent", {{"member", receiver.name}}});
  }
  return answer;
}

bool CaKeyExchange::KeepsKey(const std::string& name, const std::string& ca) {
  const absl::StatusOr<std::string> answer = Ask(name, kOfferTopic, ca);
  if (!answer.ok() || answer->front() != kConfirmation) return false;
  // The entry in the answer can be a withdrawal.
  const TrustStoreRef trust = env_.Trust();
  ClusterRecord entry;
  entry.Merge(answer->substr(1), trust->cluster(), trust->authorities());
  return !Issuers(entry).empty();
}

std::string CaKeyExchange::HeldCa() const {
  const auto issuer = context_.OpenIssuer();
  return issuer.ok() ? CaKeyId(*issuer->credentials()->certificate()) : std::string();
}

absl::StatusOr<std::string> CaKeyExchange::Confirmation(const std::string& ca) {
  announce_();
  const IssuerEntry self{context_.name, AdmittedMs(*keeper_.InUse()->certificate()), ca};
  return kConfirmation + env_.Trust()->record().LineOf(kIssuerKind, SubjectOf(self));
}

absl::StatusOr<std::string> CaKeyExchange::AnswerOffer(const std::string& ca) {
  if (!context_.keeps_state) return ReplicaIsNoIssuer();
  if (is_removing_) return Pending("it is deleting its CA key");
  if (!ca.empty() && HeldCa() == ca) return Confirmation(ca);
  SOTTO_RETURN_IF_ERROR(
      CheckMayBecomeIssuer(env_.Trust()->record(), context_.name, *keeper_.InUse()->certificate()));
  if (FindTrustedCa(*env_.Trust(), ca) == nullptr) {
    return Pending("it does not trust this CA");
  }
  // An operator may have deleted the key without the sender knowing. The answer is then the
  // withdrawal, which only `sotto issuer add` replaces.
  const IssuerEntry self{context_.name, AdmittedMs(*keeper_.InUse()->certificate()), ca};
  const std::optional<IssuerState> state = StateOf(self, env_.Trust()->record());
  if (state == IssuerState::kSent || state == IssuerState::kWithdrawn) {
    absl::StatusOr<std::string> entry = Confirmation(ca);
    if (StateOf(self, env_.Trust()->record()) == IssuerState::kWithdrawn) return entry;
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string offer, receiver_.Offer(*keeper_.InUse()));
  return kOffer + offer;
}

absl::StatusOr<std::string> CaKeyExchange::AnswerKey(const std::string& from,
                                                     const std::string& encrypted) {
  const TrustStoreRef trust = env_.Trust();
  SOTTO_ASSIGN_OR_RETURN(const PemPair pair, receiver_.Accept(encrypted, trust->authorities()));
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef authority,
                         Certificate::FromPem(pair.certificate_pem));
  // A staged CA may be installed at any moment.
  const bool is_staged = StagedCa(context_.state_dir, CaChange::kPlanned).Exists();
  const std::string ca = CaKeyId(*authority), held = HeldCa();
  const bool has_other = is_staged || (!held.empty() && held != ca);
  if (has_other && !IsYoungest(*authority, trust->authorities())) {
    return Pending("it already has the key of a newer CA");
  }
  SOTTO_RETURN_IF_ERROR(InstallAuthority(context_.state_dir, pair));
  env_.Log({LogLevel::kInfo, "ca_key_received", {{"from", from}}});
  return Confirmation(ca);
}

}  // namespace sotto
