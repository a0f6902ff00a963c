#include "gossip/agent/enroll/host_identity.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/succession.h"
#include "gossip/agent/certs/effective_ca.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/agent/enroll/host_store.h"
#include "gossip/agent/settings.h"
#include "gossip/base/clock.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/error_details.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/peer_book.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

absl::Status FileError(const std::string& action, const std::string& path) {
  const int error = errno;
  return WriteFailure(error, codes::kFileUnwritable,
                      absl::StrCat("cannot ", action, " ", path, ": ", std::strerror(error)));
}

absl::Status DeleteStateFile(const StateDirectory& directory, StateFile file) {
  const absl::Status status = directory.Remove(file);
  if (status.ok()) return absl::OkStatus();
  return CodedError(status.code(), codes::kFileUnwritable, std::string(status.message()));
}

absl::Status SyncDirectory(const std::string& path) {
  const Descriptor directory(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return directory.ok() && fsync(directory.get()) == 0 ? absl::OkStatus() : FileError("sync", path);
}

absl::Status CannotReplaceVariable() {
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kConfigContradiction,
                      "a join replaces this host's certificates, but [sync.tls] reads one from a "
                      "variable. Set ca, cert and key to paths first");
}

std::string ReadPrivateKey(const std::string& path, std::optional<uid_t> owner) {
  const absl::StatusOr<SecretBytes> key = ReadSecretPemSource(path, owner);
  return key.ok() ? std::string(key->view().begin(), key->view().end()) : "";
}

// Keeps the owner, group and mode of the file that it replaces. A new file in root's directory goes
// to the owner of the state directory, who runs sottod.
absl::Status ReplaceFile(const AgentConfig& config, const std::string& path,
                         const std::string& text, mode_t mode) {
  if (mode != 0600 && ReadPlainFile(path).value_or("") == text) return absl::OkStatus();
  struct stat old{};
  const bool exists = stat(path.c_str(), &old) == 0;
  const std::string next = path + ".next";
  // A secret keeps at most the group's read permission.
  const mode_t kept = old.st_mode & (mode == 0600 ? 0640 : 0664);
  SOTTO_RETURN_IF_ERROR(AtomicWrite(next, text, exists ? kept : mode));
  const bool needs_owner = exists || (mode == 0600 && FolderOwner(FolderOf(path)) == 0u &&
                                      stat(config.node.state_dir.c_str(), &old) == 0);
  if (geteuid() == 0 && needs_owner && lchown(next.c_str(), old.st_uid, old.st_gid) != 0) {
    return FileError("set the owner of", next);
  }
  if (rename(next.c_str(), path.c_str()) != 0) return FileError("replace", path);
  return SyncDirectory(FolderOf(path));
}

absl::Status WriteTlsFiles(const AgentConfig& config, const Joined& joined,
                           const std::string& key_pem) {
  // Several settings may name one file.
  std::map<std::string, WipedText> files;
  files[config.tls.cert] += joined.certificate_pem;
  files[config.tls.ca] += joined.authority_pem;
  files[config.tls.key] += key_pem;
  if (!config.tls.crl.empty() && !joined.revoked_pem.empty()) {
    files[config.tls.crl] += joined.revoked_pem;
  }
  for (const auto& [path, text] : files) {
    SOTTO_RETURN_IF_ERROR(ReplaceFile(config, path, text, path == config.tls.key ? 0600 : 0644));
  }
  return absl::OkStatus();
}

// A KEK file gets the cluster's KEK. Its former content is kept, because backups may need it.
absl::Status WriteKek(const AgentConfig& config, const std::string& kek) {
  const absl::StatusOr<KekSource> source = ParseKekSource(config.encryption.kek);
  if (kek.empty() || !source.ok() || source->kind != KekSource::Kind::kFile) {
    return absl::OkStatus();
  }
  SOTTO_ASSIGN_OR_RETURN(const KekRef wanted, ParseKekText(kek));
  const KekRingRef held = LookAtKeks(KekSettingsOf(config, ServiceOwner(config))).value_or(nullptr);
  if (held != nullptr && held->active()->id() == wanted->id()) return absl::OkStatus();
  const std::string& path = source->name;
  const std::string backup = absl::StrCat(path, ".replaced-", UnixSeconds());
  if (FileExists(path) && link(path.c_str(), backup.c_str()) != 0 && errno != EEXIST) {
    return FileError("back up", path);
  }
  return ReplaceFile(config, path, kek, 0600);
}

// The configured contacts may all be gone by now.
absl::Status AddPeers(const AgentConfig& config, const Joined& joined) {
  PeerBook peers(config.node.state_dir, config.node.cluster, config.node.name);
  peers.set_left(false);
  for (size_t i = 0; i < std::min(joined.contacts.size(), joined.contact_names.size()); ++i) {
    const absl::StatusOr<Endpoint> address = ParseEndpoint(joined.contacts[i]);
    if (!address.ok() || joined.contact_names[i] == config.node.name) continue;
    peers.Set({joined.contact_names[i], {*address}, UnixSeconds()});
  }
  return peers.Save();
}

// The key of a CA that the cluster no longer trusts would only cause warnings.
absl::Status SetUntrustedCaAside(const AgentConfig& config, const Joined& joined) {
  const std::string folder = AuthorityFolderIn(config.node.state_dir);
  const absl::StatusOr<std::string> own = ReadCaCertificate(config.node.state_dir);
  if (!own.ok() || CheckTrustedAuthority(*own, joined.authority_pem).ok()) return absl::OkStatus();
  const std::string aside = absl::StrCat(folder, ".replaced-", UnixSeconds());
  return rename(folder.c_str(), aside.c_str()) == 0 ? absl::OkStatus() : FileError("move", folder);
}

// Whether the cluster trusts a CA of this host, or has retired one in a planned replacement.
bool HasCommonCa(const AgentConfig& config, const Joined& offer) {
  const std::string record = ReadEvicted(config.node.state_dir) + "\n" + offer.evicted;
  // After `sotto ca rotate --compromised`, the configured files still hold the stolen CA.
  std::string ca_pem = ReadPemSource(config.tls.ca).value_or("");
  PemPair pair{ReadPemSource(config.tls.cert).value_or(""), ""};
  const absl::Status replaced =
      UseReplacedCa(config.node.state_dir, &ca_pem, &pair, ServiceOwner(config));
  if (!replaced.ok() || StateDirectory(config.node.state_dir).HasLost(StateFile::kReplacedCa)) {
    return false;
  }
  const absl::StatusOr<TrustStoreRef> own =
      TrustStore::Create(ca_pem, "", offer.cluster, 1, nullptr, record);
  const absl::StatusOr<TrustStoreRef> theirs =
      TrustStore::Create(offer.authority_pem, "", offer.cluster, 1, nullptr, offer.evicted);
  if (!theirs.ok()) return false;
  if (own.ok()) {
    for (const CertificateRef& one : (*own)->authorities()) {
      for (const CertificateRef& other : (*theirs)->authorities()) {
        if (one->PublicKeyDer() == other->PublicKeyDer()) return true;
      }
      const std::string fingerprint = absl::BytesToHexString(AuthorityName(*one));
      if ((*theirs)->record().Find("ca-retired", fingerprint) != nullptr) return true;
    }
  }
  // The CA file may be lost.
  const auto chain = Certificate::AllFromPem(pair.certificate_pem);
  if (!chain.ok()) return false;
  const absl::Status verdict =
      (*theirs)->Verify(*chain->front(), *chain, CertificateRole::kNode, kAnyTime).status();
  return verdict.ok() || ErrorCode(verdict) == codes::kCertRevoked;
}

ClusterRecord OwnRecord(const AgentConfig& config) {
  std::string ca_pem = ReadPemSource(config.tls.ca).value_or("");
  PemPair pair{ReadPemSource(config.tls.cert).value_or(""), ""};
  UseReplacedCa(config.node.state_dir, &ca_pem, &pair, ServiceOwner(config)).IgnoreError();
  const auto trust = TrustStore::Create(ca_pem, "", config.node.cluster, 1, nullptr,
                                        ReadEvicted(config.node.state_dir));
  return trust.ok() ? (*trust)->record() : ClusterRecord();
}

absl::Status CheckWritable(const std::string& directory) {
  SOTTO_RETURN_IF_ERROR(MakeFolders(directory, 0700));
  if (access(directory.c_str(), W_OK) == 0) return absl::OkStatus();
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kFolderUnwritable,
                    absl::StrCat("cannot write to ", directory, ": ", std::strerror(errno)));
}

}  // namespace

absl::Status PendingKey::Open() {
  if (IsVariableSource(path_)) return CannotReplaceVariable();
  pem_ = ReadPrivateKey(path_, FolderOwner(FolderOf(path_)));
  return CreateCertificateRequest(pem_).ok() ? absl::OkStatus() : Replace();
}

absl::Status PendingKey::Replace() {
  SOTTO_ASSIGN_OR_RETURN(const WipedText pem, CreatePrivateKey(SigningKeyKind::kP256));
  return Replace(pem);
}

absl::Status PendingKey::Replace(const std::string& pem) {
  pem_ = pem;
  is_new_ = true;
  SOTTO_RETURN_IF_ERROR(MakeFolders(FolderOf(path_), 0700));
  return AtomicWrite(path_, pem_, 0600);
}

void PendingKey::Remove() {
  if (!IsVariableSource(path_)) unlink(path_.c_str());
}

absl::StatusOr<Joined> AskWithKey(const InviteToken& token, const std::string& name,
                                  PendingKey* key, const JoinOptions& options) {
  absl::StatusOr<Joined> joined = AskToJoin(token, name, key->pem(), kIssuerTimeout, options);
  if (ErrorCode(joined.status()) != codes::kCertRevoked || key->is_new()) return joined;
  SOTTO_RETURN_IF_ERROR(key->Replace());
  return AskToJoin(token, name, key->pem(), kIssuerTimeout, options);
}

void UseAnsweringAddress(Joined* joined) {
  if (joined->contacts.empty()) return;
  const absl::StatusOr<Endpoint> issuer = ParseEndpoint(joined->contacts.front());
  if (issuer.ok() && IsV4(*issuer) != IsV4(joined->found_at)) {
    joined->contacts.front() = ToString(joined->found_at);
  }
}

WipedText PreviousKey(const AgentConfig& config) {
  const std::optional<uid_t> owner = FolderOwner(config.tls.key);
  PemPair pair{ReadPemSource(config.tls.cert).value_or(""), ReadPrivateKey(config.tls.key, owner)};
  std::string ca_pem;
  if (!UseReplacedCa(config.node.state_dir, &ca_pem, &pair, ServiceOwner(config)).ok()) return {};
  UseRenewedPair(config.node.state_dir, &pair, ServiceOwner(config));
  return std::move(pair.key_pem);
}

bool HasValidCertificate(const AgentConfig& config, const Joined* offer) {
  const AgentConfig::Node& node = config.node;
  std::string ca_pem = ReadPemSource(config.tls.ca).value_or("");
  PemPair pair{ReadPemSource(config.tls.cert).value_or(""),
               ReadPrivateKey(config.tls.key, FolderOwner(config.tls.key))};
  if (!UseReplacedCa(node.state_dir, &ca_pem, &pair, ServiceOwner(config)).ok()) return false;
  UseRenewedPair(node.state_dir, &pair, ServiceOwner(config));
  const absl::StatusOr<TrustStoreRef> trust =
      offer != nullptr
          ? TrustStore::Create(offer->authority_pem, offer->revoked_pem, node.cluster, 1, nullptr,
                               offer->evicted)
          : TrustStore::Create(ca_pem, "", node.cluster, 1, nullptr, ReadEvicted(node.state_dir));
  const auto chain = Certificate::AllFromPem(pair.certificate_pem);
  if (!trust.ok() || !chain.ok()) return false;
  const absl::StatusOr<CertificateIdentity> identity =
      (*trust)->Verify(*chain->front(), *chain, CertificateRole::kNode, UnixSeconds());
  return identity.ok() && identity->name == node.name;
}

absl::Status CheckSameCluster(const AgentConfig& config, const Joined& offer, bool accept_new_ca) {
  const auto refuse = [](std::string_view code, const std::string& message) {
    return WithAdvice(CodedError(absl::StatusCode::kFailedPrecondition, code, message),
                      {.state = "Nothing was changed on this host."});
  };
  if (offer.cluster != config.node.cluster) {
    return refuse(codes::kJoinOtherCluster,
                  absl::StrCat("this host belongs to cluster ", config.node.cluster,
                               ", but the token is for cluster ", offer.cluster));
  }
  if (accept_new_ca || offer.knows_previous_key || HasCommonCa(config, offer)) {
    return absl::OkStatus();
  }
  return refuse(codes::kJoinOtherCa,
                absl::StrCat("the token is for a cluster named ", offer.cluster,
                             " whose CA this host does not know. If your cluster's CA was "
                             "replaced, add --new-ca"));
}

std::optional<std::string> LimitedGroupOf(const AgentConfig& config) {
  // A renewal keeps the group, so the configured certificate is enough.
  const auto own = Certificate::FromPem(ReadPemSource(config.tls.cert).value_or(""));
  if (!own.ok()) return std::nullopt;
  return IsLimitedHost(OwnRecord(config), **own) ? MemberGroupOf(**own).name : "";
}

absl::Status CheckInstallable(const AgentConfig& config, const Joined& offer) {
  const absl::Status state =
      NodeState::Read(config.node.state_dir, config.node.cluster, config.node.name).status();
  if (ErrorCode(state) != codes::kStateCorrupt) SOTTO_RETURN_IF_ERROR(state);
  SOTTO_RETURN_IF_ERROR(CheckStoreFits(config, offer));
  SOTTO_RETURN_IF_ERROR(CheckWritable(config.node.state_dir));
  for (const std::string& path : {config.tls.key, config.tls.cert, config.tls.ca}) {
    if (IsVariableSource(path)) return CannotReplaceVariable();
    if (path == config.tls.ca && ReadPlainFile(path).value_or("") == offer.authority_pem) continue;
    SOTTO_RETURN_IF_ERROR(CheckWritable(FolderOf(path)));
  }
  return absl::OkStatus();
}

absl::Status InstallIdentity(const AgentConfig& config, const Joined& joined,
                             const std::string& key_pem) {
  const std::string& state_dir = config.node.state_dir;
  SOTTO_RETURN_IF_ERROR(MakeFolders(state_dir, 0700));
  const StateDirectory directory(state_dir);
  // NodeState would create the lock as root, and sottod's user could not open it.
  if (!directory.Has(StateFile::kLock)) {
    SOTTO_RETURN_IF_ERROR(AtomicCreate(directory.PathOf(StateFile::kLock), "", 0600));
  }
  // The lock keeps a supervisor from starting sottod on half of the files.
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<NodeState> state,
                         NodeState::Open(state_dir, config.node.cluster, config.node.name));
  // sottod does not start while this file exists: it could mix the new key with the former CA.
  SOTTO_RETURN_IF_ERROR(directory.WriteBytes(StateFile::kRejoinUnfinished, ""));
  SOTTO_RETURN_IF_ERROR(WriteKek(config, joined.bundle.kek));
  SOTTO_ASSIGN_OR_RETURN(const bool has_new_keys, ReplaceClusterKeys(config, joined));
  if (has_new_keys) SOTTO_RETURN_IF_ERROR(state->AcceptRollbackTo(0));
  for (const StateFileInfo& info : AllStateFiles()) {
    if (info.rejoin != StateFileInfo::Rejoin::kDelete) continue;
    SOTTO_RETURN_IF_ERROR(DeleteStateFile(directory, info.file));
  }
  SOTTO_RETURN_IF_ERROR(StoreWithheldKey(config, joined));
  SOTTO_RETURN_IF_ERROR(SetUntrustedCaAside(config, joined));
  SOTTO_RETURN_IF_ERROR(AddPeers(config, joined));
  // This also syncs the directory. The former record is dropped: an evicted issuer may have signed
  // lines that the cluster must not get.
  SOTTO_RETURN_IF_ERROR(WriteEvicted(state_dir, joined.evicted));
  // Members accept the node only after its old keys are gone.
  SOTTO_RETURN_IF_ERROR(WriteTlsFiles(config, joined, key_pem));
  // Until here, this file has kept the node from trusting a compromised CA in its configured files.
  SOTTO_RETURN_IF_ERROR(DeleteStateFile(directory, StateFile::kReplacedCa));
  SOTTO_RETURN_IF_ERROR(SyncDirectory(state_dir));
  SOTTO_RETURN_IF_ERROR(DeleteStateFile(directory, StateFile::kRejoinUnfinished));
  return SyncDirectory(state_dir);
}

}  // namespace sotto
