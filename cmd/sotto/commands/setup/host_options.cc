#include "cmd/sotto/commands/setup/host_options.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <ostream>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/sotto/commands/setup/token_text.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/short_list.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/check_places.h"
#include "gossip/server/config/own_address.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"
#include "store/files/typed_path.h"

namespace sotto::cli {
namespace {

constexpr size_t kOtherAddressesShown = 6;

absl::StatusOr<std::vector<std::string>> ParseAddresses(const std::vector<std::string>& given,
                                                        uint16_t default_port, const char* flag) {
  std::vector<std::string> addresses;
  for (const std::string& list : given) {
    for (const absl::string_view text : absl::StrSplit(list, ',', absl::SkipWhitespace())) {
      const absl::StatusOr<OwnAddress> own =
          ParseOwnAddress(std::string(absl::StripAsciiWhitespace(text)), default_port);
      if (!own.ok()) return WithContext(own.status(), flag);
      addresses.push_back(ToString(*own));
    }
  }
  return addresses;
}

absl::StatusOr<std::vector<Tag>> ParseTags(const std::vector<std::string>& given) {
  const auto usage = [](const std::string& message) {
    return UsageStatus("--tag: " + message,
                       "Repeat the option for each tag: --tag role=gateway --tag zone=a");
  };
  std::vector<Tag> tags;
  for (const std::string& text : given) {
    const size_t equals = text.find('=');
    if (equals == std::string::npos || equals == 0) {
      return usage("expected KEY=VALUE, got \"" + text + "\"");
    }
    const Tag tag{text.substr(0, equals), text.substr(equals + 1)};
    if (std::any_of(tags.begin(), tags.end(), [&](const Tag& one) { return one.key == tag.key; })) {
      return usage("\"" + tag.key + "\" is given twice");
    }
    tags.push_back(tag);
  }
  std::sort(tags.begin(), tags.end());
  return tags;
}

std::string AddressOnInterface(const HostView::Address& address) {
  const std::string text = ToString(address.ip);
  return absl::StrCat(text.substr(0, text.rfind(':')), " (", address.interface, ")");
}

// The service runs as the owner of its state directory, and its sandbox hides some directories.
bool ServiceCanRead(const HostPlace& place, const std::string& file) {
  std::error_code error;
  const std::string path = std::filesystem::canonical(file, error).string();
  for (const char* hidden : {"/root/", "/home/", "/run/user/", "/tmp/", "/var/tmp/", "/dev/"}) {
    if (path.starts_with(hidden) || file.starts_with(hidden)) return false;
  }
  struct stat state{};
  struct stat info{};
  if (stat(place.state_dir.c_str(), &state) != 0 || stat(path.c_str(), &info) != 0 ||
      info.st_uid != state.st_uid) {
    return false;
  }
  for (std::string folder = FolderOf(path); folder != "/"; folder = FolderOf(folder)) {
    if (stat(folder.c_str(), &info) != 0) return false;
    if (info.st_uid != state.st_uid && (info.st_mode & S_IXOTH) == 0) return false;
  }
  return true;
}

absl::Status CheckSocketFits(const HostPlace& place) {
  if (place.socket.size() <= kSocketPathBytesMax) return absl::OkStatus();
  const absl::Status status =
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kConfigInvalid,
                 absl::StrCat("the path of the admin socket would have ", place.socket.size(),
                              " bytes: ", place.socket));
  return WithAdvice(
      status,
      {.why = absl::StrCat("A Unix socket path is limited to ", kSocketPathBytesMax, " bytes."),
       .fix = "Use a --dir with a shorter absolute path. In a test, try `mktemp -d -p /tmp`."});
}

}  // namespace

void AddHostOptions(Verb& verb, HostOptions* options, const std::string& default_bind) {
  verb.Text("--name", &options->name, "NAME", "Name of this node (default: the hostname)")
      .List("--bind", &options->bind, "ADDR",
            "IP address or interface to listen on, UDP and TCP; can be repeated (default: " +
                default_bind + ", port 7950)")
      .List("--advertise", &options->advertise, "ADDR",
            "Address that other nodes use, for a host behind one-to-one NAT; can be repeated "
            "(default: the --bind address)")
      .List("--tag", &options->tags, "KEY=VALUE", "Tag of this node; can be repeated")
      .Text("--password-file", &options->password_file, "FILE",
            "File with the password of the database server; it is copied if the service cannot "
            "read it")
      .Text("--dir", &options->dir, "DIR", "Keep all files in DIR and run without systemd")
      .Switch("--no-start", &options->no_start, "Write the files, but do not start sottod");
}

absl::StatusOr<FirstConfig> SettingsOf(const HostOptions& options, const HostPlace& place) {
  FirstConfig first;
  SOTTO_ASSIGN_OR_RETURN(first.bind, ParseAddresses(options.bind, kDefaultPort, "--bind"));
  // One-to-one NAT keeps the port.
  const uint16_t port =
      first.bind.empty() ? kDefaultPort : ParseOwnAddress(first.bind.front(), 0)->address.port;
  SOTTO_ASSIGN_OR_RETURN(first.advertise, ParseAddresses(options.advertise, port, "--advertise"));
  SOTTO_ASSIGN_OR_RETURN(first.tags, ParseTags(options.tags));
  SOTTO_RETURN_IF_ERROR(CheckSocketFits(place));
  first.params.name = "node";  // the caller reports a bad name with its own code
  first.params.join = {};
  first.params.folder = place.folder;
  first.params.state_dir = place.state_dir;
  first.params.socket = place.socket;
  SOTTO_RETURN_IF_ERROR(LoadConfigText(FirstConfigText(first), place.config).status());
  return first;
}

void IgnoreOtherConfig(Context& context, const HostOptions& options) {
  std::string& given = context.flags().config;
  const std::string used =
      options.dir.empty() ? std::string(kDefaultConfigPath) : options.dir + "/sottod.toml";
  const auto resolve = [](const std::string& path) {
    std::error_code ignored;
    return std::filesystem::weakly_canonical(std::filesystem::absolute(path, ignored), ignored);
  };
  if (given.empty() || resolve(given) == resolve(used)) return;
  std::string text =
      "This command uses " + used + ", not " + given + " from --config or SOTTO_CONFIG.";
  if (options.dir.empty()) text += " Only --dir DIR chooses where a new node's files go.";
  context.err() << "warning: " << Escape(text) << '\n';
  given.clear();
}

absl::Status CheckBind(const FirstConfig& first, bool no_start) {
  ConfigResult loaded;
  loaded.config.gossip.bind = no_start ? std::vector<std::string>() : first.bind;
  loaded.config.gossip.advertise = first.advertise;
  if (!no_start) ChooseAddresses(&loaded, LookAtThisHost());
  if (loaded.ok()) loaded.findings = CheckAddresses(loaded.config, std::nullopt, false);
  for (const ConfigFinding& finding : loaded.findings) {
    if (finding.level != FindingLevel::kError) continue;
    const bool is_advertise =
        finding.where == "gossip.advertise" || finding.setting == "gossip.advertise";
    const std::string flag = is_advertise ? "--advertise" : "--bind";
    return WithAdvice(
        CodedError(absl::StatusCode::kUnavailable, finding.code, flag + ": " + finding.message),
        {.fix = "Run the same command with another " + flag +
                " address. Behind NAT, --bind is the private address and --advertise the public "
                "one."});
  }
  return absl::OkStatus();
}

std::string AddressChoiceText(const std::vector<std::string>& bind, const HostPlace& place) {
  const HostView host = LookAtThisHost();
  std::vector<std::string> used, others;
  for (const std::string& text : bind) {
    const absl::StatusOr<OwnAddress> own = ParseOwnAddress(text, kDefaultPort);
    if (!own.ok()) continue;
    const std::optional<Endpoint> ip =
        own->address.is_ip ? ParseIp(own->address.host) : ChooseLocal(*own, host);
    const HostView::Address* const local = ip.has_value() ? FindLocal(host, *ip) : nullptr;
    if (local != nullptr && !IsLoopback(*ip)) used.push_back(AddressOnInterface(*local));
  }
  for (const HostView::Address& address : host.addresses) {
    const std::string text = AddressOnInterface(address);
    if (address.is_short_lived || IsLoopback(address.ip)) continue;
    if (std::find(used.begin(), used.end(), text) == used.end()) others.push_back(text);
  }
  if (used.empty() || (used.size() == 1 && others.empty())) return {};
  std::string text = "This node listens on " + absl::StrJoin(used, " and ") + ".";
  if (others.empty()) return text + "\n";
  return absl::StrCat(text, " The host also has ", ShortList(others, kOtherAddressesShown, ", "),
                      ".\nTo use another address, set gossip.bind in ", place.config,
                      " (the option --bind sets it on a new host).\n");
}

StorePassword::~StorePassword() { WipeText(&text_); }

absl::Status StorePassword::Read(const HostOptions& options, const HostPlace& place) {
  if (options.password_file.empty()) return absl::OkStatus();
  std::error_code error;
  const std::string given = std::filesystem::absolute(options.password_file, error).string();
  path_ = given;
  if (!std::filesystem::exists(given, error)) {
    // Paths in the configuration are relative to its directory, and the file may come later.
    path_ = JoinTypedPath(place.folder, options.password_file);
    if (options.no_start || std::filesystem::exists(path_, error)) return absl::OkStatus();
    SOTTO_RETURN_IF_ERROR(WithContext(CheckTypedPath(options.password_file), "--password-file"));
  }
  const bool is_descriptor = given.starts_with("/dev/") || given.starts_with("/proc/");
  is_copy_ = is_descriptor || !std::filesystem::is_regular_file(given, error) ||
             (place.is_service && !ServiceCanRead(place, given));
  if (!is_copy_) return absl::OkStatus();
  path_ = place.folder + "/store.password";
  SOTTO_ASSIGN_OR_RETURN(text_, ReadInputFile(given));
  return absl::OkStatus();
}

absl::Status StorePassword::Install() const {
  return is_copy_ ? AtomicWrite(path_, text_, 0600) : absl::OkStatus();
}

}  // namespace sotto::cli
