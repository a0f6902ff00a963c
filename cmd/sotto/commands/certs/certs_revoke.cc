// sotto certs revoke: the authority's revocation list, which keeps what it had.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "cmd/sotto/commands/certs/certs.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "crypto/pki/succession.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/revocation_file.h"
#include "store/files/secret_text.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

// The authority's own serials have 32. A shorter text is rather a name with a slip in it.
constexpr size_t kSerialCharsMin = 16;

struct Revoked {
  std::string subject;  // empty: only the serial is known
  std::string serial;
};

// "3F:0A:…" and "3f0a…"; empty for what is no serial.
std::string SerialOf(std::string text) {
  const bool is_marked = text.starts_with("0x");
  if (is_marked) text.erase(0, 2);
  std::erase(text, ':');
  const bool is_hex = std::ranges::all_of(text, absl::ascii_isxdigit);
  return is_hex && (is_marked || text.size() >= kSerialCharsMin) ? text : "";
}

absl::Status AddFile(const std::string& path, const Authority& authority, const TrustStore& trust,
                     std::vector<Revoked>* revoked) {
  SOTTO_ASSIGN_OR_RETURN(const std::string pem, ReadPemFile(path));
  const auto certificate = Certificate::FromPem(pem);
  if (!certificate.ok()) return WithContext(certificate.status(), path);
  const auto identity = (*certificate)->Identity();
  if (!identity.ok()) return WithContext(identity.status(), path);
  const auto verdict = trust.Verify(**certificate, {}, identity->role, kAnyTime);
  if (!verdict.ok()) {
    return WithAdvice(
        WithContext(verdict.status(), path),
        {.why = "only the CA that issued a certificate can revoke it, and this CA is " +
                authority.certificate->SubjectText()});
  }
  revoked->push_back({ToUri(*identity), (*certificate)->SerialHex()});
  return absl::OkStatus();
}

// The certificates that members use now. An issuer may have renewed them without leaving a copy in
// this directory. Empty: this host has no daemon of this cluster that answers.
std::vector<api::MemberCertificate> CertificatesInUse(const Context& context,
                                                      const Authority& authority) {
  const absl::StatusOr<Config> config = LoadSettings(context);
  const bool is_member = config.ok() && config->node.cluster == authority.cluster;
  if (!is_member && context.flags().target.empty()) return {};
  const auto client = context.Client();
  const auto answer = client.ok() ? client->Call(api::kGetMemberCerts) : client.status();
  if (!answer.ok()) return {};
  return answer->data;
}

// Adds the certificate that member `name` uses. False: that is unknown, or of another CA.
bool AddInUse(const std::string& name, const std::vector<api::MemberCertificate>& in_use,
              const Authority& authority, std::vector<Revoked>* revoked) {
  const std::string subject = ToUri({authority.cluster, CertificateRole::kNode, name});
  // With several CAs, the daemon appends the start of the signer's fingerprint.
  const std::string signer = authority.certificate->SubjectText();
  const std::string mark =
      absl::BytesToHexString(AuthorityName(*authority.certificate).substr(0, 4));
  for (const api::MemberCertificate& row : in_use) {
    if (row.subject != subject) continue;
    if (row.issuer != signer && row.issuer != signer + " " + mark) return false;
    const auto is_same = [&](const Revoked& one) { return one.serial == row.serial; };
    if (std::none_of(revoked->begin(), revoked->end(), is_same))
      revoked->push_back({subject, row.serial});
    return true;
  }
  return false;
}

// Everything that `word` stands for.
absl::Status Resolve(const std::string& word, const CertsFlags& flags, const Authority& authority,
                     const TrustStore& trust, std::vector<Revoked>* revoked) {
  std::error_code ignored;
  if (word.find('/') != std::string::npos) return AddFile(word, authority, trust, revoked);
  std::vector<std::string> files = FormerCertificates(flags.dir, word);
  const std::string own = flags.dir + "/" + word + ".crt";
  if (word != "ca" && FileExists(own)) files.push_back(own);
  if (files.empty() && std::filesystem::is_regular_file(word, ignored)) files.push_back(word);
  for (const std::string& file : files) {
    SOTTO_RETURN_IF_ERROR(AddFile(file, authority, trust, revoked));
  }
  if (!files.empty()) return absl::OkStatus();
  if (const std::string serial = SerialOf(word); !serial.empty()) {
    revoked->push_back({"", serial});
    return absl::OkStatus();
  }
  return WithAdvice(
      CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                 "there is no certificate of \"" + word + "\" in " + flags.dir),
      {.fix = "list the certificates with `sotto certs ls --dir " + ShellQuote(flags.dir) +
              "`, or give a serial number from `sotto certs -o wide`"});
}

// Writes the new list, and returns its text.
absl::StatusOr<std::string> WriteList(const CertsFlags& flags, const Authority& authority,
                                      const std::vector<Revoked>& revoked) {
  const std::string path = flags.dir + "/ca.crl";
  std::string former;
  if (FileExists(path)) {
    SOTTO_ASSIGN_OR_RETURN(former, ReadRevocationFile(path));
    if (former.empty()) former = "\n";  // refused: what it revoked is lost
  }
  const int64_t now = UnixSeconds();
  const int64_t valid_s = flags.list_days > 0 ? flags.list_days * kDayS
                                              : authority.certificate->not_after_unix_s() - now;
  std::vector<std::string> serials;
  for (const Revoked& one : revoked) serials.push_back(one.serial);
  const absl::StatusOr<std::string> list =
      CreateRevocationList(authority.pem, serials, now, valid_s, former);
  if (!list.ok()) {
    return WithAdvice(
        WithContext(list.status(), path),
        {.fix = "restore ca.crl from a node; a new list would lose the earlier revocations. "
                "If the list belongs to a CA that was replaced, rename it instead"});
  }
  SOTTO_RETURN_IF_ERROR(AtomicWrite(path, *list, 0644));
  return list;
}

json::value Envelope(const CertsFlags& flags, const std::vector<Revoked>& revoked,
                     const RevocationListInfo& list) {
  json::array rows;
  for (const Revoked& one : revoked) {
    rows.push_back({{"subject", one.subject}, {"serial", one.serial}});
  }
  return LocalEnvelope("sotto.revoked/1",
                       json::object{{"list", flags.dir + "/ca.crl"},
                                    {"number", list.number},
                                    {"revoked_in_all", list.revoked},
                                    {"next_update", FormatUtc(list.next_update_unix_s * 1000)},
                                    {"revoked", std::move(rows)}});
}

}  // namespace

absl::StatusOr<int> RunRevoke(Context& context, const CertsFlags& flags) {
  const AuthorityLock lock(flags.dir);
  Authority authority;
  SOTTO_RETURN_IF_ERROR(LoadAuthority(flags.dir, &authority));
  const std::string& ca_pem = authority.pem.certificate_pem;
  SOTTO_ASSIGN_OR_RETURN(const auto trust, TrustStore::Create(ca_pem, "", authority.cluster, 1));
  std::vector<Revoked> revoked;
  std::vector<std::string> unchecked;
  std::vector<api::MemberCertificate> in_use;
  if (!flags.names.empty()) in_use = CertificatesInUse(context, authority);
  for (const std::string& word : flags.names) {
    const absl::Status found = Resolve(word, flags, authority, *trust, &revoked);
    const bool is_in_use = AddInUse(word, in_use, authority, &revoked);
    if (!found.ok() && !(is_in_use && absl::IsNotFound(found))) return found;
    const bool is_node =
        !revoked.empty() &&
        revoked.back().subject == ToUri({authority.cluster, CertificateRole::kNode, word});
    if (is_node && !is_in_use) unchecked.push_back(word);
  }
  SOTTO_ASSIGN_OR_RETURN(const auto list, WriteList(flags, authority, revoked));
  SOTTO_ASSIGN_OR_RETURN(const auto read, TrustStore::Create(ca_pem, list, authority.cluster, 1));
  const RevocationListInfo info = read->RevocationLists().front();
  const int exit = PrintOne(context, Envelope(flags, revoked, info), [&](std::ostream& out) {
    for (const Revoked& one : revoked) {
      out << Escape("revoked " + (one.subject.empty() ? "" : one.subject + ", ") + "serial " +
                    one.serial)
          << '\n';
    }
    out << Escape("wrote " + flags.dir + "/ca.crl: " + Plural(info.revoked, "certificate") +
                  " revoked in total; renew the list by " + FormatDay(info.next_update_unix_s))
        << '\n';
  });
  for (const std::string& name : unchecked) {
    context.Note("Warning: no daemon confirmed that " + name +
                 " still uses one of these certificates. If an issuer has renewed it, " + name +
                 " stays a member. `sotto evict " + name + "` revokes all its certificates.");
  }
  context.Note(
      "Next, copy ca.crl to every node, set sync.tls.crl to it, and run `sotto reload`. A revoked "
      "host still knows the cluster key, so then run `sotto keys rotate`.");
  return exit;
}

}  // namespace sotto::cli
