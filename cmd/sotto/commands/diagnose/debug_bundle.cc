// sotto debug bundle: collects diagnostics for remote support into one archive, without secrets.
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/diagnose/finding_lines.h"
#include "cmd/sotto/commands/diagnose/redact.h"
#include "cmd/sotto/commands/diagnose/tarball.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/members/payload.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/clock.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/config.h"
#include "gossip/server/program/version.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

// The limit for each file. A longer file keeps only its end.
constexpr size_t kFileBytesMax = size_t{4} << 20;

// The name of each file in the bundle, and the request that fills it.
std::vector<std::pair<const char*, std::string>> BundleRequests() {
  return {{"status.json", api::TargetOf(api::kGetStatus)},
          {"members.json", api::TargetOf(api::kGetMembers, {.all = true})},
          {"events.json", api::TargetOf(api::kGetEvents, {.limit = 10'000})},
          {"reach.json", api::TargetOf(api::kGetReach, {.timeout_s = 3})},
          {"keys.json", api::TargetOf(api::kGetKeyStatus, {.ask = true})},
          {"key-history.json", api::TargetOf(api::kGetKeyHistory, {.limit = 200})},
          {"certificates.json", api::TargetOf(api::kGetCerts)},
          {"members-certificates.json", api::TargetOf(api::kGetMemberCerts)}};
}

class Bundle {
 public:
  // Adds a file after redacting anything that looks like a key, a token or a password.
  void Add(const std::string& name, std::string text) {
    const size_t whole = text.size();
    if (text.size() > kFileBytesMax) text = text.substr(text.size() - kFileBytesMax);
    const Redacted redacted = Redact(text);
    Write(name, redacted.text);
    files_.push_back({{"file", name},
                      {"bytes", redacted.text.size()},
                      {"left_out_bytes", whole - text.size()},
                      {"redacted", redacted.count}});
  }
  void Write(const std::string& name, const std::string& text) { contents_[name] = text; }
  const json::array& files() const { return files_; }
  const std::map<std::string, std::string>& contents() const { return contents_; }

 private:
  json::array files_;
  std::map<std::string, std::string> contents_;
};

std::string ConfigText(const ConfigResult& loaded) {
  std::string text;
  for (const ConfigValue& value : loaded.values) {
    // Handler arguments may contain secrets, so only the program is kept. The commands and URL
    // paths of service checks may contain secrets too.
    const bool is_list = (value.key.starts_with("handler") || value.key == "service") &&
                         value.value.starts_with('[');
    const size_t comma = is_list ? value.value.find(',') : std::string::npos;
    text += value.key + " = " + value.value.substr(0, comma) +
            (comma == std::string::npos ? "" : ", … ]") + "\n";
  }
  for (const ConfigFinding& finding : loaded.findings) {
    text += "# " + finding.where + ": " + finding.message + "\n";
  }
  return text;
}

std::string EndOf(const std::string& path) {
  std::ifstream file(path, std::ios::binary | std::ios::ate);
  const auto size = static_cast<int64_t>(file.tellg());
  if (size < 0) return path + " cannot be read by this user\n";
  file.seekg(std::max<int64_t>(0, size - static_cast<int64_t>(kFileBytesMax)));
  // A line without its beginning cannot be redacted reliably.
  if (std::string partial; file.tellg() > 0) std::getline(file, partial);
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

// Returns the end of the log file or of the journal.
std::string LogText(const Config& config) {
  if (!config.log.file.empty()) return EndOf(config.log.file);
  // Where `sotto init --dir` has started it.
  const std::string beside = StateDirectory(config.node.state_dir).PathOf(StateFile::kLog);
  if (std::filesystem::exists(beside)) return EndOf(beside);
  const Descriptor memory(memfd_create("journal", MFD_CLOEXEC));
  const std::string journal = "/proc/self/fd/" + std::to_string(memory.get());
  if (RunProgram({"journalctl", "--unit=sottod", "--lines=20000", "--no-pager"}, journal) == 0) {
    return EndOf(journal);
  }
  return "No log was found: log.file is not set, and journalctl is missing or failed.\n";
}

// Replaces each payload with its size, because application data may contain secrets.
void DropPayloads(json::value* events) {
  json::value* const data =
      events->is_object() ? events->get_object().if_contains("data") : nullptr;
  if (data == nullptr || !data->is_array()) return;
  for (json::value& event : data->get_array()) {
    if (!event.is_object() || !event.get_object().contains("payload_base64")) continue;
    const size_t bytes = api::DecodePayload(api::FromJson<api::Payload>(event)).size();
    event.get_object().erase("payload");
    event.get_object().erase("payload_base64");
    event.get_object()["payload_bytes"] = bytes;
  }
}

std::string SummaryText(const api::Response<api::Status>& status, const json::array& files) {
  utsname system{};
  uname(&system);
  const api::Status& data = status.data;
  std::string text = "sotto " + BuildVersion() + " on " + system.sysname + " " + system.release +
                     "\n" + data.cluster + ", seen from " + data.node + ": " + data.health + "\n\n";
  const json::value counts = api::ToJson(data.members);
  for (const auto& [state, count] : counts.get_object()) {
    if (count.get_uint64() > 0) text += PlainOf(count) + " " + std::string(state) + "\n";
  }
  for (const api::Finding& finding : data.findings.value_or(std::vector<api::Finding>())) {
    text += FindingLabel(finding) + " " + FindingLine(finding) + "\n";
  }
  text += "\nFiles:\n";
  for (const json::value& file : files) text += "  " + PlainOf(file.at("file")) + "\n";
  return text;
}

// The name of the archive's only directory: "sotto-bundle-NODE-DATE".
std::string BundleName(const api::Response<api::Status>& status) {
  std::string node = status.observer.substr(0, kMemberNameBytesMax);
  std::replace_if(
      node.begin(), node.end(),
      [](unsigned char c) { return !absl::ascii_isalnum(c) && c != '.' && c != '-'; }, '_');
  return "sotto-bundle-" + (node.empty() ? "" : node + "-") + FormatUtc(UnixMillis()).substr(0, 10);
}

// Not AtomicWrite, because `out` may be a device or a pipe.
absl::Status WriteBundle(Context& context, const std::string& out, const std::string& archive) {
  if (out == "-" && context.streams().out_is_terminal) {
    return UsageStatus("standard output is a terminal",
                       "Redirect it to a file: sotto debug bundle --out - > bundle.tar.gz");
  }
  std::ofstream file;
  if (out != "-") {
    const mode_t before = umask(077);
    file.open(out, std::ios::binary);
    umask(before);
  }
  if ((out == "-" ? context.out() : file) << archive << std::flush) return absl::OkStatus();
  return WithAdvice(
      CodedError(absl::StatusCode::kPermissionDenied, codes::kFileUnwritable,
                 "cannot write " + out),
      {.fix = "Name a writable file with --out FILE, or use --out - for standard output."});
}

absl::StatusOr<int> Collect(Context& context, std::string out) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  Bundle bundle;
  const ApiClient patient(client.socket_path(), context.TimeoutOr(kQueryTimeoutS));
  api::Response<api::Status> status;
  std::vector<std::string> failed;
  for (const auto& [file, target] : BundleRequests()) {
    // The key status takes a query of all members. A hung daemon does not get that extra time.
    const bool is_query = std::string_view(file) == "keys.json" && !status.json.is_null();
    auto got = (is_query ? patient : client).Get(target);
    if (got.ok()) DropPayloads(&*got);
    if (!got.ok()) failed.emplace_back(file);
    // A failed request is useful for diagnosis too, so its error goes into the bundle.
    bundle.Add(file, got.ok() ? JsonPretty(*got) : std::string(got.status().message()));
    if (got.ok() && status.json.is_null()) status = api::ReadResponse(api::kGetStatus, *got);
  }
  const ConfigResult loaded = LoadConfigured(context);
  bundle.Add("configuration.txt", ConfigText(loaded));
  bundle.Add("log.txt", WithoutHandlerOutput(LogText(loaded.config)));
  bundle.Add("SUMMARY.txt", SummaryText(status, bundle.files()));
  bundle.Write("MANIFEST.json", JsonPretty(bundle.files()) + "\n");

  const std::string name = BundleName(status);
  if (out.empty()) out = name + ".tar.gz";
  const std::string archive = MakeTarball(name, bundle.contents(), UnixSeconds());
  SOTTO_RETURN_IF_ERROR(WriteBundle(context, out, archive));
  if (out == "-") return kExitOk;
  const uint64_t bytes = archive.size();
  const std::string failures =
      failed.empty() ? "" : ". These files hold an error instead of data: " + JoinWords(failed);
  return PrintDone(
      context,
      LocalEnvelope("sotto.bundle/1",
                    {{"file", out}, {"bytes", bytes}, {"contents", bundle.files()}}),
      out + " (" + std::to_string(bytes / 1'024 + 1) +
          " KB) contains member names, addresses and the log. Event payloads and anything that "
          "looks like a key, token or password were removed. Start with SUMMARY.txt. To list the "
          "files: tar tzf " +
          ShellQuote(out) + failures);
}

}  // namespace

void AddDebug(Verb& root) {
  const auto out = std::make_shared<std::string>();
  Verb debug =
      root.Sub("debug", "Collect diagnostic data for a bug report")
          .Example("sotto debug bundle", "Write a diagnostic archive to the current directory");
  Verb verb = debug.Sub("bundle", "Write this node's status, configuration and log to an archive")
                  .Details(
                      "Keys, tokens, passwords and event payloads are removed. The contents are at "
                      "most 40 MB "
                      "before compression.");
  verb.Text("--out", out.get(), "FILE",
            "File to write, or - for standard output (default: sotto-bundle-NODE-DATE.tar.gz in "
            "the current directory)")
      .Example("sotto debug bundle", "Write the archive to the current directory")
      .RunWith(Collect, out);
}

}  // namespace sotto::cli
