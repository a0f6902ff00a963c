#include "gossip/server/config/config.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/member_pattern.h"
#include "gossip/agent/settings.h"
#include "gossip/node/contacts.h"
#include "gossip/server/config/drop_ins.h"
#include "gossip/server/config/http_bind.h"
#include "gossip/server/config/own_address.h"
#include "gossip/server/config/replica_settings.h"
#include "gossip/server/config/schema.h"
#include "gossip/server/config/services/ip_network.h"
#include "gossip/server/config/services/service_findings.h"
#include "gossip/server/config/settings.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"
#include "store/files/kek_source.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"
#include "store/files/state_folder.h"
#include "store/files/typed_path.h"
#include "store/open_store.h"
#include "store/sql/store_url.h"

extern char** environ;

namespace sotto {
namespace {

constexpr size_t kConfigBytesMax = 256 * 1024;

std::string Variable(const Environment& env, const std::string& name) {
  const auto found = env.find(name);
  return found == env.end() ? std::string() : found->second;
}

std::string HostName() {
  std::array<char, 256> name{};
  if (gethostname(name.data(), name.size() - 1) != 0) return "";
  return name.data();
}

// "/" and "a/" give "/b" and "a/b": a path that starts with two slashes is no valid SQLite URL.
std::string JoinPath(std::string directory, const std::string& name) {
  while (directory.ends_with('/')) directory.pop_back();
  while (directory.starts_with("//")) directory.erase(0, 1);
  return absl::StrCat(directory, "/", name);
}

std::string DefaultStateDir() {
  if (geteuid() == 0) return "/var/lib/sotto";
  if (const char* state = std::getenv("XDG_STATE_HOME"); state != nullptr && state[0] == '/') {
    return JoinPath(state, "sotto");
  }
  if (const char* home = std::getenv("HOME"); home != nullptr && home[0] == '/') {
    return JoinPath(home, ".local/state/sotto");
  }
  return "/var/lib/sotto";
}

std::string Absolute(const std::string& path, const std::string& folder) {
  if (path.empty() || path.front() == '/' || folder.empty() || folder == ".") return path;
  return JoinPath(folder, path);
}

// The settings that name a file to read, and may get a password by mistake.
bool NamesInputFile(const KeySpec& spec) {
  return spec.type == ValueType::kPath &&
         (spec.key.find(".tls.") != spec.key.npos || spec.key.starts_with("store."));
}

bool MustHideSource(const std::string& source, bool is_valid) {
  const bool has_path = source.starts_with("file:") || source.starts_with("folder:");
  return is_valid ? has_path && MustHidePath(source.substr(source.find(':') + 1)) : !source.empty();
}

bool IsDenied(const std::string& path) {
  return faccessat(AT_FDCWD, path.c_str(), R_OK, AT_EACCESS) != 0 && errno == EACCES;
}

// Leaves room for a service's labels within the 253 characters of a DNS name.
constexpr size_t kDnsDomainBytesMax = 128;

// `text` in lower case and without a final dot. Returns nothing if it is not a domain name.
std::optional<std::string> NormalizeDnsDomain(std::string_view text) {
  constexpr size_t kLabelBytesMax = 63;
  if (text.ends_with('.')) text.remove_suffix(1);
  if (text.size() > kDnsDomainBytesMax) return std::nullopt;
  std::string domain = absl::AsciiStrToLower(std::string(text));
  const std::vector<std::string> labels = absl::StrSplit(domain, '.');
  for (const std::string& label : labels) {
    if (label.empty() || label.size() > kLabelBytesMax || label.front() == '-' ||
        label.back() == '-' ||
        label.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") != std::string::npos) {
      return std::nullopt;
    }
  }
  return domain;
}

// Keeps the first findings, and of long messages the beginning.
void Shorten(std::vector<ConfigFinding>* findings) {
  constexpr size_t kMessageBytesMax = 600;
  if (findings->size() > kFindingsMax + 1) {
    const auto rest = findings->begin() + kFindingsMax;
    const size_t errors = CountFindings({rest, findings->end()}, FindingLevel::kError);
    const size_t more = static_cast<size_t>(findings->end() - rest);
    const ConfigFinding last{errors > 0 ? FindingLevel::kError : FindingLevel::kWarning,
                             codes::kConfigInvalid,
                             rest->where,
                             absl::StrCat("and ", more, " more findings that are not shown"),
                             "",
                             errors > 0 ? errors : more};
    findings->erase(rest, findings->end());
    findings->push_back(last);
  }
  for (ConfigFinding& finding : *findings) {
    if (finding.message.size() <= kMessageBytesMax) continue;
    size_t end = kMessageBytesMax;
    while (end > 0 && (finding.message[end] & 0xc0) == 0x80) --end;  // whole characters
    finding.message = finding.message.substr(0, end) + "…";
  }
}

// Layers come in by Apply, later ones over earlier ones; Finish works out the rest and checks it.
class Loader {
 public:
  explicit Loader(std::string working_directory) : working_(std::move(working_directory)) {}

  void Apply(Settings layer) {
    for (ConfigFinding& finding : layer.findings) {
      is_unread_ = is_unread_ || finding.code == codes::kConfigSyntax;
      result_.findings.push_back(std::move(finding));
    }
    for (Setting& setting : layer.settings) {
      CheckOnlySource(setting);
      chosen_[setting.spec] = std::move(setting);
    }
    // Handlers add up: a drop-in file brings its own and takes none away.
    for (HandlerConfig& handler : layer.handlers) {
      result_.config.handlers.push_back(std::move(handler));
    }
    for (ServiceConfig& service : layer.services) {
      result_.config.services.push_back(std::move(service));
    }
  }

  void ApplyFile(const std::string& path) {
    const auto refuse = [this](const std::string& code, const std::string& where,
                               const std::string& message, const char* fix) {
      is_unread_ = true;
      result_.findings.push_back({FindingLevel::kError, code, where, message, fix});
    };
    if (LooksLikeSecret(path)) {
      return refuse(codes::kFileMissing, "the configuration file's path", kSecretInValue, "");
    }
    if (IsDenied(path)) {
      return refuse(codes::kFileUnreadable, path, "permission denied for the configuration file",
                    "Run the command with sudo, or as the user that runs the node.");
    }
    const absl::StatusOr<std::string> text = ReadPlainFile(path, kConfigBytesMax);
    if (!text.ok()) {
      return refuse(ErrorCode(text.status()), path, std::string(text.status().message()),
                    ErrorCode(text.status()) == codes::kFileMissing
                        ? "Check the path, or set up this host with `sotto init` or "
                          "`sotto join`. With --dir DIR, they write DIR/sottod.toml."
                        : "");
    }
    result_.files.push_back(path);
    Apply(ReadToml(*text, path));
  }

  ConfigResult Finish(const ConfigSources& sources) {
    SetAll();
    WorkOutDefaults();
    if (IsReplica(config())) ApplyReplicaSettings(sources.name_suffix);
    ShortenSocketPaths();
    // What a file that was not read would have set is unknown: to complain about it hides the one
    // thing that is wrong.
    if (!is_unread_) CheckAll();
    ReportDoubts();
    Shorten(&result_.findings);
    Show();
    if (!url_password_.empty()) config().store.password = url_password_;
    return std::move(result_);
  }

 private:
  void CheckAll() {
    CheckNames();
    CheckAddresses();
    CheckRequired();
    CheckTags();
    CheckTimers();
    CheckStore();
    CheckKek();
    CheckMembers();
    CheckSocket();
    CheckHttp();
    CheckConsul();
    CheckDns();
    CheckCatalog();
    CheckHandlers();
    for (ConfigFinding& finding : CheckServiceList(config().services)) {
      result_.findings.push_back(std::move(finding));
    }
  }

  // A value in quotes can be valid, such as a log file's name. It then gets only a warning.
  void ReportDoubts() {
    std::vector<ConfigFinding>& all = result_.findings;
    for (const auto& [spec, setting] : chosen_) {
      if (setting.doubt.empty()) continue;
      const auto found = std::ranges::find(all, setting.origin, &ConfigFinding::where);
      if (found != all.end()) {
        found->message += "; " + setting.doubt;
      } else {
        all.push_back({FindingLevel::kWarning, codes::kConfigOutOfRange, setting.origin,
                       absl::StrCat(std::string(spec->key), ": ", setting.doubt), ""});
      }
    }
  }

  Config& config() { return result_.config; }

  bool IsSet(std::string_view key) const { return chosen_.contains(FindKey(key)); }

  std::string Where(std::string_view key) const {
    const auto found = chosen_.find(FindKey(key));
    return found == chosen_.end() ? "default" : found->second.origin;
  }

  void Error(std::string_view key, std::string_view code, const std::string& message,
             std::string fix = "") {
    result_.findings.push_back(SettingError(key, code, Where(key), message, std::move(fix)));
  }

  // Does nothing if `status` is OK.
  void ReportError(std::string_view key, const absl::Status& status, std::string fix = "") {
    if (!status.ok()) Error(key, ErrorCode(status), std::string(status.message()), std::move(fix));
  }

  const std::string& BaseOf(const Setting& setting) const {
    return setting.folder.empty() ? working_ : setting.folder;
  }

  std::string InputPath(const std::string& typed, const Setting& setting) const {
    const bool stays = Absolute(typed, BaseOf(setting)) == typed;
    return stays ? typed : JoinTypedPath(BaseOf(setting), typed);
  }

  std::string PathOf(const Setting& setting) const {
    const std::string& typed = std::get<std::string>(setting.value);
    if (TakesPemVariable(*setting.spec) && IsVariableSource(typed)) return typed;
    return NamesInputFile(*setting.spec) ? InputPath(typed, setting)
                                         : Absolute(typed, BaseOf(setting));
  }

  // A path that fits a socket address only while it is relative stays relative.
  void ShortenSocketPaths() {
    Config::Admin& admin = config().admin;
    for (std::string* path : {&admin.socket, &admin.view_socket, &admin.app_socket}) {
      if (working_.empty() || !path->starts_with(working_ + "/")) continue;
      if (!CheckSocketPath(*path).ok()) path->erase(0, working_.size() + 1);
    }
  }

  void Set(const KeySpec& spec) {
    const auto found = chosen_.find(&spec);
    if (found != chosen_.end()) {
      const Setting& setting = found->second;
      spec.set(config(), spec.type == ValueType::kPath ? Value(PathOf(setting)) : setting.value);
    } else if (!spec.fallback.empty()) {
      const absl::StatusOr<Value> value = ParseValue(spec, spec.fallback);
      if (value.ok()) spec.set(config(), *value);
    }
  }

  void SetAll() {
    // The profile first: single timers lie over it.
    Set(*FindKey("gossip.profile"));
    config().gossip.protocol = ProtocolOfProfile(config().gossip.profile);
    Set(*FindKey("gossip.patience"));
    config().gossip.protocol.hasty = config().gossip.patience == "fast";
    for (const KeySpec& spec : ConfigSchema()) Set(spec);
  }

  void WorkOutDefaults() {
    if (!IsSet("node.name")) config().node.name = HostName();
    if (config().node.state_dir.empty()) config().node.state_dir = DefaultStateDir();
    const std::string named_dir = config().node.state_dir;
    config().node.state_dir = StateFolderIn(named_dir);
    if (config().admin.socket.empty()) config().admin.socket = DefaultSocketPath();
    WorkOutKekPath();
    WorkOutStoreSources();
    std::string& url = config().store.url;
    if (url.empty())
      url = "sqlite:" + JoinPath(config().node.state_dir, FileNameOf(StateFile::kDatabase));
    // An SQLite file serves one host: nobody elsewhere could read addresses in it.
    if (!IsSet("discovery.enabled")) config().discovery.enabled = !url.starts_with("sqlite:");
    const auto found = chosen_.find(FindKey("store.url"));
    if (found == chosen_.end() || !url.starts_with("sqlite:")) return;
    const absl::StatusOr<std::string> path = SqlitePath(url);
    if (path.ok()) url = absl::StrCat("sqlite:", Absolute(*path, BaseOf(found->second)));
    url = StoreUrlIn(config().node.state_dir, named_dir, url);
  }

  void WorkOutStoreSources() {
    Config::Store& store = config().store;
    if (!working_.empty() && store.password.starts_with("file:") &&
        CheckSecretSource(store.password).ok()) {
      store.password = "file:" + JoinTypedPath(working_, store.password.substr(5));
    }
    if (!IsVariableSource(store.url)) return;
    url_source_ = store.url;
    std::string password = store.password;
    const absl::Status status =
        ResolveStoreUrl(&store.url, &password, !store.password_file.empty());
    if (password != store.password) url_password_ = password;
    ReportError("store.url", status);
  }

  void ApplyReplicaSettings(const std::string& name_suffix) {
    if (!IsSet("node.name")) config().node.name = DefaultReplicaName(config(), name_suffix);
    Settings layer = ReplicaSettings(config(), chosen_);
    for (const Setting& setting : layer.settings) setting.spec->set(config(), setting.value);
    if (is_unread_) layer.findings.clear();
    Apply(std::move(layer));
  }

  // Any other setting is overridden by a later layer. Of two sources of a KEK, the one that wins in
  // silence may be the wrong one.
  void CheckOnlySource(const Setting& setting) {
    const auto before = chosen_.find(setting.spec);
    if (setting.spec->key != "encryption.kek" || before == chosen_.end()) return;
    if (before->second.value == setting.value) return;
    result_.findings.push_back({FindingLevel::kError, codes::kKekTwoSources, setting.origin,
                                absl::StrCat("encryption.kek: a different value is set at ",
                                             before->second.origin, "; remove one of the two"),
                                ""});
  }

  void WorkOutKekPath() {
    std::string& kek = config().encryption.kek;
    const auto found = chosen_.find(FindKey("encryption.kek"));
    absl::StatusOr<KekSource> source = ParseKekSource(kek);
    if (found == chosen_.end() || !source.ok()) return;
    if (source->kind != KekSource::Kind::kFile && source->kind != KekSource::Kind::kFolder) return;
    source->name = InputPath(source->name, found->second);
    kek = ToString(*source);
  }

  void CheckKek() {
    const Config::Encryption& encryption = config().encryption;
    const absl::StatusOr<KekSource> source = ParseKekSource(encryption.kek);
    if (!encryption.kek.empty() && !source.ok()) {
      // The message already names the setting.
      result_.findings.push_back({FindingLevel::kError, ErrorCode(source.status()),
                                  Where("encryption.kek"), std::string(source.status().message()),
                                  "kek = \"file:/etc/sotto/kek\""});
    }
    const bool is_folder = source.ok() && source->kind == KekSource::Kind::kFolder;
    if (!encryption.kek_active.empty() && !is_folder) {
      Error("encryption.kek_active", codes::kConfigContradiction,
            "this setting requires a folder:PATH source in encryption.kek");
    }
  }

  void CheckNames() {
    const std::string rule =
        "expected a letter or digit followed by letters, digits, \".\", \"_\" or \"-\"";
    if (!config().node.cluster.empty() && !IsValidClusterName(config().node.cluster)) {
      Error("node.cluster", codes::kClusterNameInvalid,
            absl::StrCat("invalid cluster name: ", rule, ", at most ", kClusterNameBytesMax,
                         " characters"));
    }
    if (!IsValidMemberName(config().node.name)) {
      Error("node.name", codes::kMemberNameInvalid,
            absl::StrCat(IsSet("node.name") ? "invalid node name: "
                                            : "the host name is not a valid node name: ",
                         rule, ", at most ", kMemberNameBytesMax, " characters"));
    }
  }

  // What to write instead, where `text` is several addresses; else empty.
  std::string SeveralInOne(std::string_view key, const std::string& text) const {
    const std::vector<std::string> parts =
        absl::StrSplit(text, absl::ByAnyChar(" \t\r\n,;"), absl::SkipEmpty());
    if (parts.size() < 2 || !std::all_of(parts.begin(), parts.end(), [](const std::string& part) {
          return ParseOwnAddress(part, kDefaultPort).ok();
        })) {
      return "";
    }
    const auto found = chosen_.find(FindKey(key));
    const bool is_from_file = found != chosen_.end() && !found->second.folder.empty();
    return absl::StrCat(QuoteToml(text), " contains several addresses; ",
                        is_from_file ? "write a list: " + ToToml(Value(parts))
                                     : "separate them with commas: " + absl::StrJoin(parts, ","));
  }

  // Each address normalised; the port may be 0 only where this node picks it.
  void CheckList(std::string_view key, std::vector<std::string>* addresses, bool may_be_zero) {
    std::set<std::string> seen;
    for (std::string& address : *addresses) {
      absl::StatusOr<OwnAddress> parsed = ParseOwnAddress(address, kDefaultPort);
      if (parsed.ok() && parsed->wants_ipv6 && key == "gossip.join") {
        parsed = ParseConfigAddress(address, kDefaultPort).status();  // a contact's name has none
      }
      if (!parsed.ok()) {
        const std::string several = SeveralInOne(key, address);
        Error(key, ErrorCode(parsed.status()),
              several.empty() ? std::string(parsed.status().message()) : several);
        continue;
      }
      address = ToString(*parsed);
      const uint16_t port = parsed->address.port;
      if (port == 0 && !may_be_zero) {
        Error(key, codes::kAddressInvalid,
              absl::StrCat("\"", address, "\": port 0 is not allowed here"));
      } else if (port != 0 && !seen.insert(address).second) {
        Error(key, codes::kConfigContradiction, absl::StrCat("\"", address, "\" is listed twice"));
      }
    }
  }

  void CheckAddresses() {
    Config::Gossip& gossip = config().gossip;
    CheckList("gossip.bind", &gossip.bind, /*may_be_zero=*/true);
    CheckList("gossip.advertise", &gossip.advertise, /*may_be_zero=*/false);
    CheckList("gossip.join", &gossip.join, /*may_be_zero=*/false);
    for (const auto& [key, count, limit] :
         {std::tuple{"gossip.bind", gossip.bind.size(), kAddressesMax},
          std::tuple{"gossip.advertise", gossip.advertise.size(), kAddressesMax},
          std::tuple{"gossip.join", gossip.join.size(), kContactsMax}}) {
      if (count > limit) {
        Error(key, codes::kConfigOutOfRange,
              absl::StrCat("the list has ", count, " addresses; the maximum is ", limit));
      }
    }
  }

  void CheckRequired() {
    // The defaults of a replica would have filled the gaps.
    if (std::ranges::count(result_.findings, "sync.tls.ca_key", &ConfigFinding::setting) > 0)
      return;
    const std::string file = result_.files.empty() ? "configuration" : result_.files.front();
    for (const std::string_view key : kRequiredKeys) {
      const Value value = FindKey(key)->get(config());
      const auto* text = std::get_if<std::string>(&value);
      const auto* list = std::get_if<std::vector<std::string>>(&value);
      if ((text != nullptr && !text->empty()) || (list != nullptr && !list->empty())) continue;
      // A value that was refused has its own finding already.
      if (std::ranges::count(result_.findings, key, &ConfigFinding::setting) > 0) continue;
      result_.findings.push_back(
          {FindingLevel::kError, codes::kConfigMissing, IsSet(key) ? Where(key) : file,
           absl::StrCat(std::string(key),
                        " is required but not set: ", std::string(FindKey(key)->doc)),
           ""});
      if (key != "gossip.bind" || IsSet(key) || config().tls.members.empty()) continue;
      result_.findings.back().fix =
          "In a pod or another replica, set node.replica (SOTTO_NODE__REPLICA=true), which chooses "
          "gossip.bind. On a permanent host, leave it off and set gossip.bind "
          "(SOTTO_GOSSIP__BIND=auto).";
    }
  }

  void CheckTags() {
    size_t bytes = 0;
    std::string last;
    for (const Tag& tag : config().node.tags) {
      bytes += tag.key.size() + tag.value.size();
      if (!IsValidMemberName(tag.key)) {
        Error("node.tags", codes::kTagsInvalid,
              "a tag key must start with a letter or digit and contain only letters, digits, "
              "\".\", \"_\" or \"-\"");
      }
      if (!last.empty() && tag.key == last) {
        Error("node.tags", codes::kTagsInvalid, absl::StrCat("\"", tag.key, "\" appears twice"));
      }
      last = tag.key;
    }
    if (bytes > kTagsBytesMax) {
      Error("node.tags", codes::kTagsInvalid,
            absl::StrCat(bytes, " bytes of tags in total; the maximum is ", kTagsBytesMax));
    }
  }

  void CheckTimers() {
    const std::optional<OptionError> error = config().gossip.protocol.Validate();
    if (!error.has_value()) return;
    const std::string key = error->field == "packet_bytes_max"
                                ? "gossip.datagram_bytes_max"
                                : absl::StrCat("gossip.", error->field);
    // A timer of the profile has no line in a file: that of another timer which was set is named.
    std::string_view at = key;
    for (const KeySpec& spec : ConfigSchema()) {
      if (!IsSet(at) && spec.from_profile && IsSet(spec.key)) at = spec.key;
    }
    result_.findings.push_back({FindingLevel::kError, codes::kConfigContradiction, Where(at),
                                absl::StrCat(key, ": ", error->message),
                                "sotto config show --origin"});
  }

  void CheckStore() {
    const Config::Store& store = config().store;
    if (IsVariableSource(store.url)) return;  // WorkOutStoreSources has reported why
    const absl::StatusOr<StoreUrl> url = ParseStoreUrl(store.url);
    if (!url.ok()) {
      ReportError("store.url", url.status(),
                  StoreUrlFix(store.url, StateDirectory(config().node.state_dir).DatabaseUrl()));
    } else if (url->hosts.size() > 1) {
      result_.findings.push_back(
          {FindingLevel::kNote, codes::kStoreServers, Where("store.url"),
           absl::StrCat("store.url: lists ", url->hosts.size(), " servers; ",
                        url->session_attrs.empty()
                            ? "the node uses the first one that accepts writes"
                            : url->session_attrs + " selects the server"),
           ""});
    }
    if (!store.password.empty()) {
      ReportError("store.password", CheckSecretSource(store.password),
                  "password_file = \"/etc/sotto/sql.pass\"");
    }
    if (!store.password.empty() && !store.password_file.empty()) {
      Error("store.password", codes::kConfigContradiction,
            "store.password_file is also set; remove one of the two");
    }
    const bool has_password = !store.password.empty() || !store.password_file.empty();
    if (url.ok() && url->dialect == SqlDialect::kSqlite && has_password) {
      Error(store.password.empty() ? "store.password_file" : "store.password",
            codes::kConfigContradiction, "SQLite does not use a password; remove this setting");
    }
    if (url.ok() && url->dialect == SqlDialect::kSqlite && UsesDatabaseLocks(config())) {
      Error("locks.granted_by", codes::kConfigContradiction,
            "the nodes do not share an SQLite file, so it cannot grant locks; use voters, or set "
            "store.url to a PostgreSQL or MySQL database");
    }
  }

  void CheckMembers() {
    const absl::StatusOr<MemberPattern> pattern = MemberPattern::Parse(config().tls.members);
    if (!pattern.ok()) {
      Error("sync.tls.members", codes::kConfigOutOfRange, std::string(pattern.status().message()));
    } else if (pattern->is_shared() && !IsReplica(config())) {
      Error("sync.tls.members", codes::kConfigContradiction,
            "without {name}, any member can take any name, so every node must be a replica",
            "Put {name} into the pattern, or set node.replica = true.");
    }
  }

  void CheckSocket() {
    ReportError("admin.socket", CheckSocketPath(config().admin.socket));
    for (const std::string& trigger : config().admin.app_triggers) {
      const absl::Status known = CheckTrigger(trigger);
      ReportError("admin.app_triggers", known);
      if (known.ok() && !trigger.starts_with("user_event") && !trigger.starts_with("query")) {
        Error("admin.app_triggers", codes::kConfigOutOfRange,
              "expected user_event, user_event:PATTERN, query or query:PATTERN, not " + trigger);
      }
    }
  }

  // Normalizes the address of a listener that is off by default.
  void CheckListener(std::string_view key, std::string* text, const std::string& usual_port) {
    const absl::StatusOr<Endpoint> bind = ParseHttpBind(*text);
    if (bind.ok()) *text = ToString(*bind);
    if (!text->empty()) ReportError(key, bind.status(), "bind = " + QuoteToml(usual_port));
  }

  void CheckHttp() {
    Config::Http& http = config().http;
    CheckListener("http.bind", &http.bind, "7951");
    if (http.tls_cert.empty() != http.tls_key.empty()) {
      Error(http.tls_key.empty() ? "http.tls.cert" : "http.tls.key", codes::kConfigContradiction,
            "HTTPS needs both http.tls.cert and http.tls.key");
    }
    for (const std::string& name : http.hosts) ReportError("http.hosts", CheckHttpHost(name));
  }

  void CheckConsul() {
    Config::Consul& consul = config().consul;
    CheckListener("consul.bind", &consul.bind, "8500");
    if (!IsValidMemberName(consul.datacenter)) {
      Error("consul.datacenter", codes::kConfigOutOfRange,
            absl::StrCat(QuoteToml(consul.datacenter),
                         " is not a name of letters, digits, \".\", \"_\" and \"-\""),
            "datacenter = \"dc1\"");
    }
  }

  void CheckCatalog() {
    for (const std::string& name : config().catalog.never_stale) {
      if (name == "*" || ValidateServiceName(name).ok()) continue;
      Error("catalog.never_stale", codes::kConfigOutOfRange,
            absl::StrCat(QuoteToml(name), " is neither a service name nor \"*\""),
            "never_stale = [\"db\"]");
    }
    for (const std::string& network : config().catalog.check_networks) {
      if (IpNetwork::Parse(network)) continue;
      Error("catalog.check_networks", codes::kConfigOutOfRange,
            absl::StrCat(QuoteToml(network), " is not an IP address with a prefix length"),
            "check_networks = [\"172.17.0.0/16\"]");
    }
  }

  void CheckDns() {
    Config::Dns& dns = config().dns;
    CheckListener("dns.bind", &dns.bind, "7953");
    if (const std::optional<std::string> domain = NormalizeDnsDomain(dns.domain)) {
      dns.domain = *domain;
    } else {
      Error("dns.domain", codes::kConfigOutOfRange,
            absl::StrCat(QuoteToml(dns.domain), " is not a domain name of at most ",
                         kDnsDomainBytesMax, " letters, digits, \"-\" and \".\""),
            "domain = \"sotto.internal\"");
    }
  }

  void CheckHandlers() {
    const std::vector<HandlerConfig>& handlers = config().handlers;
    if (handlers.size() <= kHandlersMax) return;
    result_.findings.push_back(
        {FindingLevel::kError, codes::kConfigOutOfRange, handlers[kHandlersMax].origin,
         absl::StrCat("handler: ", handlers.size(), " handlers are configured; the maximum is ",
                      kHandlersMax),
         ""});
  }

  // As TOML; what may be a secret in the wrong place is not repeated.
  std::string ShownValue(const KeySpec& spec) {
    if (spec.key == "store.url") {
      return QuoteToml(CheckSecretSource(url_source_).ok() ? url_source_
                                                           : RedactStoreUrl(config().store.url));
    }
    if (NamesInputFile(spec)) {
      const std::string path = std::get<std::string>(spec.get(config()));
      const bool is_variable = TakesPemVariable(spec) && IsVariableSource(path);
      if (is_variable ? !CheckSecretSource(path).ok() : MustHidePath(path)) return QuoteToml("…");
    }
    const std::string& kek = config().encryption.kek;
    const std::string& password = config().store.password;
    const bool is_hidden =
        (spec.key == "encryption.kek" && MustHideSource(kek, ParseKekSource(kek).ok())) ||
        (spec.key == "store.password" &&
         MustHideSource(password, CheckSecretSource(password).ok()));
    return is_hidden ? QuoteToml("…") : ToToml(spec.get(config()));
  }

  void Show() {
    for (const KeySpec& spec : ConfigSchema()) {
      ConfigValue shown;
      shown.key = std::string(spec.key);
      shown.value = ShownValue(spec);
      shown.reloadable = spec.reloadable;
      shown.origin = Where(spec.key);
      if (spec.key == "store.url" && !url_source_.empty() && config().store.url != url_source_) {
        shown.chosen = QuoteToml(RedactStoreUrl(config().store.url));
      }
      if (shown.origin == "default" && spec.from_profile) {
        shown.origin = absl::StrCat("profile ", config().gossip.profile);
      }
      result_.values.push_back(std::move(shown));
    }
    const std::vector<ServiceConfig>& services = config().services;
    result_.values.push_back({std::string(kServiceKey), ToToml(services),
                              services.empty() ? "default" : services.front().origin,
                              /*reloadable=*/true});
    const std::vector<HandlerConfig>& handlers = config().handlers;
    result_.values.push_back({std::string(kHandlerKey), ToToml(handlers),
                              handlers.empty() ? "default" : handlers.front().origin,
                              /*reloadable=*/true});
  }

  const std::string working_;  // ConfigSources::working_directory
  std::string url_source_;     // "env:NAME" if store.url names a variable
  std::string url_password_;   // the source of the password in that variable; it is no setting
  ConfigResult result_;
  std::map<const KeySpec*, Setting> chosen_;
  bool is_unread_ = false;  // a file is missing, unreadable, or no TOML
};

}  // namespace

std::string_view ToString(FindingLevel level) {
  switch (level) {
    case FindingLevel::kNote:
      return "note";
    case FindingLevel::kWarning:
      return "warning";
    case FindingLevel::kError:
      return "error";
  }
  return "error";
}

std::string ToString(const ConfigFinding& finding) {
  // Errors about a file already start with its path.
  if (finding.message.starts_with(finding.where + ": ")) return finding.message;
  return absl::StrCat(finding.where, ": ", finding.message);
}

std::vector<ConfigFinding> WorstFirst(std::vector<ConfigFinding> findings) {
  std::stable_sort(
      findings.begin(), findings.end(),
      [](const ConfigFinding& a, const ConfigFinding& b) { return a.level > b.level; });
  return findings;
}

std::string FindingLine(const ConfigFinding& finding) {
  constexpr size_t kWordWidth = 8;
  std::string line(ToString(finding.level));
  line.resize(kWordWidth, ' ');
  return line + ToString(finding);
}

size_t CountFindings(const std::vector<ConfigFinding>& findings, FindingLevel level) {
  size_t count = 0;
  for (const ConfigFinding& finding : findings) count += finding.level == level ? finding.count : 0;
  return count;
}

bool ConfigResult::ok() const {
  return std::ranges::count(findings, FindingLevel::kError, &ConfigFinding::level) == 0;
}

absl::Status ConfigResult::status() const {
  if (ok()) return absl::OkStatus();
  std::vector<std::string> lines;
  for (const ConfigFinding& finding : findings) {
    if (finding.level == FindingLevel::kError) lines.push_back(ToString(finding));
  }
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kConfigInvalid,
                    absl::StrJoin(lines, "\n"));
}

std::string ConfigResult::OriginOf(std::string_view key) const {
  for (const ConfigValue& value : values) {
    if (value.key == key) return value.origin;
  }
  return "default";
}

Environment SottoEnvironment() {
  Environment env;
  for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const size_t equals = text.find('=');
    if (equals == std::string_view::npos) continue;
    const std::string name(text.substr(0, equals));
    if ((name.starts_with("SOTTO_") && name.find("__") != name.npos) || name == kDropInsVariable) {
      env[name] = std::string(text.substr(equals + 1));
    } else if (!SettingMeantBy(name).empty()) {
      env[name] = "";
    }
  }
  return env;
}

ConfigResult LoadConfig(const ConfigSources& sources) {
  Loader loader(sources.working_directory);
  const std::string path = sources.path.empty() ? std::string(kDefaultConfigPath) : sources.path;
  const bool wants_file = !IsReplicaWithoutFile(sources);
  const bool is_denied = wants_file && IsDenied(path);
  const bool has_file =
      wants_file && (!sources.path.empty() || is_denied || access(path.c_str(), F_OK) == 0);
  if (has_file) loader.ApplyFile(path);
  std::vector<std::string> directories;
  if (wants_file && !LooksLikeSecret(path)) directories.push_back(FolderOf(path) + "/conf.d");
  std::string mounted =
      Absolute(Variable(sources.env, kDropInsVariable), sources.working_directory);
  while (mounted.ends_with('/')) mounted.pop_back();
  if (LooksLikeSecret(Variable(sources.env, kDropInsVariable))) mounted.clear();
  if (!mounted.empty() && std::ranges::count(directories, mounted) == 0)
    directories.push_back(mounted);
  for (const std::string& directory : directories) {
    DropIns drop_ins = is_denied ? DropIns() : FindDropIns(directory);
    for (const std::string& file : drop_ins.files) loader.ApplyFile(file);
    loader.Apply({.findings = std::move(drop_ins.findings)});
  }
  loader.Apply(ReadEnvironment(sources.env));
  loader.Apply(ReadOverrides(sources.overrides));
  ConfigResult result = loader.Finish(sources);
  const auto missing =
      std::ranges::find(result.findings, std::string(codes::kConfigMissing), &ConfigFinding::code);
  if (wants_file && !has_file && missing != result.findings.end()) {
    missing->fix = absl::StrCat(path, " does not exist. ",
                                !missing->fix.empty()
                                    ? missing->fix
                                    : "Name another file with --config or SOTTO_CONFIG, or set up "
                                      "this host with `sotto init` or `sotto join`.");
  }
  return result;
}

ConfigResult LoadConfigText(std::string_view text, std::string_view name,
                            const ConfigSources& sources) {
  Loader loader(sources.working_directory);
  loader.Apply(ReadToml(text, std::string(name)));
  loader.Apply(ReadEnvironment(sources.env));
  loader.Apply(ReadOverrides(sources.overrides));
  return loader.Finish(sources);
}

absl::Status ParseOverride(std::string_view text, ConfigSources* sources) {
  const size_t equals = text.find('=');
  if (equals == std::string_view::npos || equals == 0) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kConfigSyntax,
                      "--set expects section.key=value");
  }
  sources->overrides.emplace_back(text.substr(0, equals), text.substr(equals + 1));
  return absl::OkStatus();
}

std::vector<ConfigChange> ConfigDiff(const ConfigResult& before, const ConfigResult& after) {
  std::vector<ConfigChange> changes;
  for (size_t i = 0; i < before.values.size() && i < after.values.size(); ++i) {
    const ConfigValue &was = before.values[i], &is = after.values[i];
    if (was.value == is.value && was.chosen == is.chosen) continue;
    changes.push_back({before.values[i].key, before.values[i].reloadable});
  }
  std::stable_partition(changes.begin(), changes.end(),
                        [](const ConfigChange& change) { return change.reloadable; });
  return changes;
}

std::string DefaultSocketPath() {
  if (geteuid() == 0 || access("/run/sotto", W_OK) == 0) return "/run/sotto/admin.sock";
  const char* const runtime = std::getenv("XDG_RUNTIME_DIR");
  if (runtime != nullptr && runtime[0] == '/') return absl::StrCat(runtime, "/sotto/admin.sock");
  return absl::StrCat("/tmp/sotto-", geteuid(), "/admin.sock");
}

absl::Status CheckSocketPath(std::string_view path) {
  if (path.size() <= kSocketPathBytesMax) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kSocketPathTooLong,
                    absl::StrCat("the socket path has ", path.size(),
                                 " bytes; the maximum for a Unix socket is ", kSocketPathBytesMax));
}

}  // namespace sotto
