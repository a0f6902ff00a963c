#include "gossip/server/config/check_config.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <iterator>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "gossip/agent/certs/effective_ca.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/agent/certs/replica_certificate.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/agent/keys/database/table_move.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/host_lookup.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/check_certificates.h"
#include "gossip/server/config/check_places.h"
#include "gossip/server/config/https_expiry.h"
#include "gossip/server/config/service_user.h"
#include "gossip/server/config/services/service_findings.h"
#include "gossip/server/http/web_tls.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/files/file_judge.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/revocation_file.h"
#include "store/files/secret_source.h"
#include "store/files/typed_path.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/sql/store_url.h"
#include "store/systems_table.h"
#include "store/tables/key_table.h"
#include "store/tables/local_server.h"

namespace sotto {
namespace {

// `config check` waits no longer for a database server.
constexpr std::chrono::seconds kServerDeadline{3};

constexpr char kImportLine[] = "sotto keys import --from FILE";

// What lets this user read `path`: a change to the file, unless a folder above it is closed.
std::string FixForClosed(const std::string& path, const std::string& change) {
  struct stat info {};
  return absl::StrCat(stat(path.c_str(), &info) == 0 ? change : "namei -l", " ", path);
}

std::string FixFor(std::string_view code, const std::string& path) {
  if (!ReadOnlyMountAdvice(path).empty() && code == codes::kSecretReadable) {
    return absl::StrCat("sotto explain ", std::string(code));
  }
  if (code == codes::kFileUnreadable || code == codes::kDbUnreadable) {
    return FixForClosed(path, "chown " + UserName(geteuid()));
  }
  if (code == codes::kSecretReadable) return absl::StrCat("chmod 0600 ", path);
  if (code == codes::kFileWritable) return absl::StrCat("chmod go-w ", path);
  if (code == codes::kFolderWritable) return absl::StrCat("chmod go-w ", FolderOf(path));
  if (code == codes::kFileWrongOwner) return absl::StrCat("ls -l ", path);
  return absl::StrCat("sotto explain ", std::string(code));
}

// A member that creates an empty store would end up with a second cluster key.
std::string MissingStoreFix(const std::string& file) {
  return "If this host was a member, run `sotto invite NAME` on an issuer and `sotto join TOKEN` "
         "here. Otherwise, " +
         CreateStoreFix(file);
}

class Checker {
 public:
  Checker(const ConfigResult& loaded, const CheckOptions& options)
      : loaded_(loaded), config_(loaded.config), options_(options), findings_(loaded.findings) {
    now_ = options.now_unix_s != 0 ? options.now_unix_s : std::time(nullptr);
  }

  std::vector<ConfigFinding> Run() {
    is_running_ = NodeState::IsInUse(config_.node.state_dir);
    AddAll(CheckAddresses(config_, options_.held, is_running_));
    // A start dials the contacts in a moment, and runs as who it is.
    if (!options_.open_store) {
      CheckFiles();
      return std::move(findings_);
    }
    AddAll(CheckContactNames(config_, options_.has_address ? options_.has_address : LookUp()));
    const size_t before = findings_.size();
    const ServiceUser service(config_.node.state_dir);
    if (service.is_active()) CheckSettingsFiles();
    CheckFiles();
    AddAll(CheckServiceRights(config_));
    if (!config_.node.cluster.empty()) CheckStore();
    if (service.is_active()) TellForWhom(before);
    return std::move(findings_);
  }

 private:
  void CheckFiles() {
    CheckTls();
    CheckHttpTls();
    ReadState();
    AddAll(CheckPlaces(config_, options_.open_store ? ServiceOwner(config_) : std::nullopt));
    CheckHandlers();
    std::vector<ConfigFinding> services =
        CheckServicesOnHost(config_.services, ServiceOwner(config_));
    if (options_.is_start) {
      for (ConfigFinding& finding : services) finding.level = FindingLevel::kWarning;
    }
    findings_.append_range(services);
    CheckKek();
  }

  // Root has read them; the service has to read them again.
  void CheckSettingsFiles() {
    for (const std::string& file : loaded_.files) {
      const absl::Status status = ReadPlainFile(file).status();
      if (status.ok()) continue;
      findings_.push_back({FindingLevel::kError, ErrorCode(status), file,
                           std::string(status.message()), FixForClosed(file, "chmod a+r")});
    }
  }

  // Of what another user would find otherwise.
  void TellForWhom(size_t first) {
    constexpr std::string_view kCodes[] = {
        codes::kAdminFolderUnsafe, codes::kAdminFolderUnusable, codes::kDbPermission,
        codes::kDbReadOnly,        codes::kDbUnreadable,        codes::kFileUnreadable,
        codes::kFileWrongOwner,    codes::kFolderWritable,      codes::kHandlerNotExecutable,
        codes::kLogUnwritable,     codes::kSecretReadable,      codes::kStateUnreadable,
        codes::kStateUnwritable};
    for (size_t i = first; i < findings_.size(); ++i) {
      if (std::find(std::begin(kCodes), std::end(kCodes), findings_[i].code) == std::end(kCodes)) {
        continue;
      }
      absl::StrAppend(&findings_[i].message, "; checked as user ", UserName(geteuid()),
                      ", who owns ", config_.node.state_dir);
    }
  }

  // All of them together wait no longer than for one.
  static std::function<bool(const std::string&)> LookUp() {
    const SqlTime deadline = std::chrono::steady_clock::now() + kServerDeadline;
    return [deadline](const std::string& host) {
      return LookUpHosts({host}, {.deadline = deadline}).front().ok();
    };
  }

  void Add(FindingLevel level, std::string_view key, std::string_view code,
           const std::string& message, std::string fix) {
    // What loading has told already is not told twice.
    for (const ConfigFinding& finding : loaded_.findings) {
      if (finding.code == code && finding.where == loaded_.OriginOf(key)) return;
    }
    findings_.push_back({level, std::string(code), loaded_.OriginOf(key),
                         absl::StrCat(std::string(key), ": ", message), std::move(fix)});
  }

  // Findings that name a setting as their place.
  void AddAll(const std::vector<ConfigFinding>& found) {
    for (const ConfigFinding& finding : found) {
      Add(finding.level, finding.where, finding.code, finding.message, finding.fix);
    }
  }

  void AddStatus(std::string_view key, const absl::Status& status, std::string fix = "") {
    const std::string code = ErrorCode(status);
    // The user of a pod cannot run chmod on an emptyDir.
    const bool has_advice = code == codes::kFolderWritable && HasOwnAdvice(status);
    if (fix.empty()) fix = absl::StrCat("sotto explain ", code);
    Add(FindingLevel::kError, key, code, std::string(status.message()), has_advice ? "" : fix);
  }

  // The file's text; nothing where none is set, or after an error, which is then told.
  std::optional<std::string> ReadFile(std::string_view key, const std::string& path, bool secret) {
    if (path.empty()) return std::nullopt;
    if (!secret) {
      absl::StatusOr<std::string> text = ReadPublicFile(key, path);
      if (text.ok()) return *std::move(text);
      const std::string code = ErrorCode(text.status());
      AddStatus(
          key, text.status(),
          code == codes::kFileUnreadable ? FixForClosed(path, "chmod a+r") : FixFor(code, path));
      return std::nullopt;
    }
    const absl::StatusOr<SecretBytes> bytes = ReadSecretPemSource(path, ServiceOwner(config_));
    if (bytes.ok()) return std::string(bytes->view().begin(), bytes->view().end());
    AddStatus(key, bytes.status(), FixFor(ErrorCode(bytes.status()), path));
    return std::nullopt;
  }

  void UseEffectiveCa(std::string* ca_pem, PemPair* pair) {
    const std::string& state_dir = config_.node.state_dir;
    const absl::Status status = UseReplacedCa(state_dir, ca_pem, pair, ServiceOwner(config_));
    if (!status.ok()) AddStatus("node.state_dir", status);
    *ca_pem = EffectiveCaPem(state_dir, config_.node.cluster, std::move(*ca_pem));
  }

  // A check writes nothing, so it examines a pair like the one that the next start would store.
  void SignTrialPair(TlsTexts* texts) {
    absl::StatusOr<PemPair> pair = SignReplicaCertificate(config_, now_);
    if (pair.ok()) {
      texts->cert = std::move(pair->certificate_pem);
      texts->key = std::move(pair->key_pem);
      return;
    }
    findings_.push_back({FindingLevel::kError, ErrorCode(pair.status()),
                         loaded_.OriginOf("sync.tls.ca_key"), std::string(pair.status().message()),
                         ""});
  }

  void CheckTls() {
    TlsTexts texts{ReadFile("sync.tls.ca", config_.tls.ca, false)};
    if (!PolicyOf(config_).signs_own_certificate || options_.is_start) {
      texts.cert = ReadFile("sync.tls.cert", config_.tls.cert, false);
      texts.key = ReadFile("sync.tls.key", config_.tls.key, true);
    } else if (texts.ca) {
      SignTrialPair(&texts);
    }
    texts.crl = ReadFile("sync.tls.crl", config_.tls.crl, false);
    if (texts.cert && texts.key) {
      PemPair pair{*std::move(texts.cert), *std::move(texts.key)};
      if (texts.ca) UseEffectiveCa(&*texts.ca, &pair);
      if (access(RenewedPairPath(config_.node.state_dir).c_str(), F_OK) == 0) {
        UseRenewedPair(config_.node.state_dir, &pair, ServiceOwner(config_));
      }
      texts.cert = std::move(pair.certificate_pem);
      texts.key = std::move(pair.key_pem);
    }
    AddAll(CheckCertificates(config_, texts, now_));
    if (texts.key) WipeText(&*texts.key);
  }

  void CheckHttpTls() {
    const Config::Http& http = config_.http;
    if (http.bind.empty() || http.tls_cert.empty() || http.tls_key.empty()) return;
    // ReadFile would accept env:NAME, but the server does not.
    if (const absl::Status typed = CheckTypedPath(http.tls_key); !typed.ok())
      return AddStatus("http.tls.key", typed);
    std::optional<std::string> key = ReadFile("http.tls.key", http.tls_key, true);
    if (!key) return;
    WipeText(&*key);
    // MakeWebTls would refuse root a key that belongs to the service's user.
    if (ServiceOwner(config_).value_or(0) != 0) return;
    const auto context = MakeWebTls("file:" + http.tls_cert, "file:" + http.tls_key);
    const bool is_of_key = DetailOf(context.status(), ErrorDetail::kTlsSetting) == "key";
    if (!context.ok())
      return AddStatus(is_of_key ? "http.tls.key" : "http.tls.cert", context.status());
    if (const auto note = HttpsExpiryNote(http.tls_cert, ServedDates(**context), now_)) {
      Add(FindingLevel::kNote, "http.tls.cert", note->code, note->text, "");
    }
  }

  // What the node remembers of its former lives.
  void ReadState() {
    absl::StatusOr<NodeState::Memory> memory =
        NodeState::Read(config_.node.state_dir, config_.node.cluster, config_.node.name);
    if (memory.ok()) {
      memory_ = *std::move(memory);
    } else if (ErrorCode(memory.status()) == codes::kStateCorrupt) {
      Add(FindingLevel::kWarning, "node.state_dir", codes::kStateCorrupt,
          absl::StrCat(memory.status().message(), "; the node will rename the file when it starts"),
          "");
    } else {
      AddStatus("node.state_dir", memory.status());
    }
  }

  void CheckHandlers() {
    for (const HandlerConfig& handler : config_.handlers) {
      const std::string& program = handler.run.front();
      const absl::Status status = CheckProgram(program, ServiceOwner(config_));
      if (status.ok()) {
        const absl::Status script = CheckScriptStart(program);
        if (script.ok()) continue;
        findings_.push_back({FindingLevel::kWarning, ErrorCode(script), handler.origin,
                             absl::StrCat("handler: run: ", script.message()), ""});
        continue;
      }
      const std::string code = ErrorCode(status);
      findings_.push_back({FindingLevel::kError, code, handler.origin,
                           absl::StrCat("handler: run: ", std::string(status.message())),
                           code == codes::kHandlerNotExecutable ? absl::StrCat("chmod +x ", program)
                                                                : FixFor(code, program)});
    }
  }

  // A credential or variable is the daemon's alone: from elsewhere it cannot be judged.
  static bool IsUnseen(std::string_view code) {
    return code == codes::kKekNoCredentials || code == codes::kKekVariableMissing;
  }

  void CheckKek() {
    const absl::StatusOr<KekRingRef> keks =
        LookAtKeks(KekSettingsOf(config_, ServiceOwner(config_)));
    const std::string code = ErrorCode(keks.status());
    if (keks.ok()) {
      keks_ = *keks;
      CheckApart();
    } else if (IsUnseen(code)) {
      is_kek_unknown_ = true;
      Add(FindingLevel::kNote, "encryption.kek", code,
          absl::StrCat(keks.status().message(),
                       "; it may be available only in the node's environment"),
          "");
    } else {
      is_kek_unknown_ = true;
      const absl::StatusOr<KekSource> source = ParseKekSource(config_.encryption.kek);
      AddStatus("encryption.kek", keks.status(),
                source.ok() ? FixFor(code, source->name) : std::string());
    }
  }

  // Whoever copies the folder has both.
  void CheckApart() {
    const absl::StatusOr<KekSource> source = ParseKekSource(config_.encryption.kek);
    const absl::StatusOr<std::string> database = SqlitePath(config_.store.url);
    if (!source.ok() || !database.ok() || source->kind != KekSource::Kind::kFile) return;
    if (FolderOf(source->name) != FolderOf(*database)) return;
    Add(FindingLevel::kWarning, "encryption.kek", codes::kKekBesideStore,
        absl::StrCat(source->name,
                     " is in the same directory as the database that it protects, so a copy of the "
                     "directory contains both"),
        absl::StrCat("update encryption.kek after moving the file: mv ", source->name,
                     " /etc/sotto/kek"));
  }

  // False after an error, which is then told.
  bool CheckPassword(const StoreOptions& options) {
    const absl::Status status = ReadStorePassword(options).status();
    if (status.ok()) return true;
    const std::string& file = config_.store.password_file;
    AddStatus(file.empty() ? "store.password" : "store.password_file", status,
              file.empty() ? "" : FixFor(ErrorCode(status), file));
    return false;
  }

  // Beside others with a store of their own, a key of its own makes this node a cluster of one.
  void AddKeyToBeMade() {
    const bool is_server = IsServerStore(config_);
    if (config_.gossip.join.empty() || (is_server && !IsLocalServer(config_.store.url))) {
      Add(FindingLevel::kNote, "store.url", codes::kKeyMissing,
          "the database has no cluster key; the node will generate one when it starts", "");
    } else {
      Add(FindingLevel::kWarning, "store.url", codes::kKeyMissing,
          absl::StrCat("the database has no cluster key; the node will generate one, and the nodes "
                       "in gossip.join will reject this node unless they share this ",
                       is_server ? "database" : "file"),
          kImportLine);
    }
  }

  // Judges the table of keys as the start does. False where there is none yet, or it is empty: then
  // the row of Systems counts.
  bool CheckKeyTable(const std::shared_ptr<Database>& database) {
    const SqlTime deadline = std::chrono::steady_clock::now() + kServerDeadline;
    const absl::StatusOr<int64_t> version = ReadSchemaVersion(*database, deadline);
    if (!version.ok() || *version < kSchemaVersion) return false;
    // Nothing is missing, so that nothing is made.
    absl::Status status = EnsureSchema(*database, deadline);
    KeyPolicy policy = KeyPolicyOf(config_, keks_);
    policy.generation_seen = GenerationAfterMove(config_, *database, memory_.key_generation);
    LocalKeyring agent({config_.node.cluster, config_.node.name, policy, memory_.removed_keys}, {});
    if (status.ok()) status = CheckStoreOwner(config_, ReadIdentityEvidence(config_), *database);
    if (status.ok()) {
      KeyTable table(database, config_.node.cluster);
      status = agent.Look(table).status;
    }
    const std::string code = ErrorCode(status);
    if (code == codes::kKeyTableEmpty || IsNotAllowed(status)) return false;
    if (status.ok() || (is_kek_unknown_ && code == codes::kKekMissing)) return true;
    // A node that has a key to seal with starts, and tells the rest.
    const bool starts = !agent.ring().keys.empty();
    Add(starts ? FindingLevel::kWarning : FindingLevel::kError, "store.url", code,
        std::string(status.message()), absl::StrCat("sotto explain ", code));
    return true;
  }

  void CheckStore() {
    StoreOptions options = StoreOptionsOf(config_, ServiceOwner(config_));
    options.create = false;
    const bool is_server = IsServerStore(config_);
    if (is_server) options.deadline = kServerDeadline;
    options.is_deadline_strict = false;
    if (!CheckPassword(options)) return;
    absl::StatusOr<std::shared_ptr<Database>> database = OpenDatabase(config_.store.url, options);
    absl::Status status = database.status();
    if (status.ok()) (*database)->SkipFirstLookUpWait();
    if (status.ok()) status = sotto::CheckStore(**database, /*create=*/false);
    const std::string code = ErrorCode(status);
    if (code == codes::kPemDamaged) {  // a CA file in the URL is not parsed
      const std::string message(absl::StripPrefix(status.message(), "store.ca: "));
      return Add(FindingLevel::kError, "store.ca", code, message, FixFor(code, config_.store.ca));
    }
    // A server that is away for the moment makes no configuration wrong: the start tries again.
    const bool is_cut = code == codes::kDbTlsFailed && IsRetryable(status, RetryWithin::kService);
    if (is_server && (absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) || is_cut)) {
      Add(FindingLevel::kWarning, "store.url", code, std::string(status.message()),
          absl::StrCat("sotto explain ", code));
      return;
    }
    if ((code == codes::kDbMissing || code == codes::kDbTableMissing) && config_.store.create) {
      Add(FindingLevel::kNote, "store.url", code,
          absl::StrCat(status.message(), "; the node will create it when it starts"), "");
      if (IsLocalServer(config_.store.url)) AddKeyToBeMade();
      return;
    }
    if (!status.ok()) {
      const absl::StatusOr<std::string> path = SqlitePath(config_.store.url);
      const bool is_new = code == codes::kDbMissing || code == codes::kDbTableMissing;
      AddStatus("store.url", status,
                is_new      ? MissingStoreFix(loaded_.files.empty() ? "" : loaded_.files.front())
                : path.ok() ? FixFor(code, *path)
                            : "");
      return;
    }
    if (CheckKeyTable(*database)) return;
    SystemsTable systems(*database);
    const absl::StatusOr<StoredKey> key =
        LoadClusterKey(systems, config_.node.cluster, KeyPolicyOf(config_, keks_));
    if (key.ok()) return;
    // Told already: without the KEK nobody can say more of the row.
    if (is_kek_unknown_ && ErrorCode(key.status()) == codes::kKekMissing) return;
    if (ErrorCode(key.status()) == codes::kKeyMissing && MayMintKey(config_)) {
      AddKeyToBeMade();
      return;
    }
    const bool is_missing = ErrorCode(key.status()) == codes::kKeyMissing;
    AddStatus("store.url", key.status(), is_missing ? kImportLine : "");
  }

  const ConfigResult& loaded_;
  const Config& config_;
  const CheckOptions options_;
  KekRingRef keks_;
  bool is_kek_unknown_ = false;
  bool is_running_ = false;  // a sottod has the state folder
  NodeState::Memory memory_;
  std::vector<ConfigFinding> findings_;
  int64_t now_ = 0;
};

}  // namespace

std::string CreateStoreFix(const std::string& file) {
  const bool is_named = !file.empty() && file != kDefaultConfigPath;
  return absl::StrCat("for a new node only, run once: sottod ",
                      is_named ? absl::StrCat("--config ", file, " ") : "",
                      "--set store.create=true (for a service, set create = true in [store])");
}

std::vector<ConfigFinding> CheckConfig(const ConfigResult& loaded, const CheckOptions& options) {
  return Checker(loaded, options).Run();
}

}  // namespace sotto
