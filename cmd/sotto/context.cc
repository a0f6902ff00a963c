#include "cmd/sotto/context.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <cerrno>
#include <cstdlib>
#include <string>
#include <utility>

#include "absl/strings/str_split.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/hide_tokens.h"
#include "cmd/sotto/local_setup.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/run_lock_file.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/advice.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/replica_settings.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr size_t kComplaintLinesMax = 8;
constexpr char kServiceSocket[] = "/run/sotto/admin.sock";

std::vector<std::string> SplitLines(const std::string& text) {
  return absl::StrSplit(text, '\n', absl::SkipEmpty());
}

bool IsClosed(const std::string& path) {
  return access(path.c_str(), R_OK) != 0 && errno == EACCES;
}

absl::Status MayNotRead(const std::string& path, std::string_view code) {
  return WithAdvice(
      CodedError(absl::StatusCode::kPermissionDenied, code,
                 "permission denied for the configuration file " + path +
                     ", which sets the path of sottod's socket"),
      {.why = "The file or one of its parent directories is not readable by this user.",
       .fix = "Run the command with sudo, or pass the socket with --target unix:PATH."});
}

absl::Status NotJoinedYet(const std::string& path) {
  const absl::Status status = CodedError(absl::StatusCode::kFailedPrecondition,
                                         codes::kConfigInvalid, path + ": no such file");
  return WithAdvice(
      status, {.why = "`sotto run` writes this file after it has joined or created a cluster.",
               .fix = "Read the log of `sotto run`. It says what the node is waiting for."});
}

// Whether an error leaves admin.socket in doubt. sottod may have got a missing setting from its own
// environment or from --set, and a bad variable for another setting does not matter here.
bool AffectsSocket(const ConfigFinding& finding, bool is_socket_set) {
  if (finding.level != FindingLevel::kError || finding.setting == "store.url") return false;
  if (finding.where.starts_with("SOTTO_")) return finding.where == "SOTTO_ADMIN__SOCKET";
  return finding.code != codes::kConfigMissing || !is_socket_set;
}

// The socket that the configuration names, or empty. It is read in the same layers as sottod reads
// it. The default file may be absent, unreadable or wrong: talking to a running daemon must not
// depend on it.
absl::StatusOr<std::string> SocketOfConfig(const std::string& given) {
  const std::string path = given.empty() ? std::string(kDefaultConfigPath) : given;
  if (!given.empty() && IsClosed(path)) return MayNotRead(path, codes::kConfigInvalid);
  if (IsAwaitingJoin(given)) return NotJoinedYet(path);
  const ConfigResult result = LoadConfig({given, SottoEnvironment(), {}});
  const bool is_set = result.OriginOf("admin.socket") != "default";
  const bool is_in_doubt =
      std::any_of(result.findings.begin(), result.findings.end(),
                  [&](const ConfigFinding& finding) { return AffectsSocket(finding, is_set); });
  if (is_in_doubt && !given.empty()) return result.status();
  return is_set ? result.config.admin.socket : std::string();
}

Complaint WithHiddenTokens(Complaint complaint) {
  complaint.message = WithoutTokens(complaint.message);
  for (auto& line : complaint.lines) line.second = WithoutTokens(line.second);
  return complaint;
}

// What programs read where they would have found the answer.
json::value JsonOf(const Complaint& complaint) {
  json::object error{{"schema", "sotto.error/1"},
                     {"code", complaint.code},
                     {"message", complaint.message},
                     {"why", nullptr},
                     {"do", nullptr},
                     {"exit", static_cast<int>(complaint.exit)}};
  for (const auto& [label, text] : complaint.lines) {
    json::value& value = error[label];
    value = value.is_string() ? PlainOf(value) + "\n" + text : text;
  }
  return error;
}

bool Exists(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0;
}

}  // namespace

std::string SocketToAsk(const std::string& own, const std::string& service) {
  // A user whom admin.group lets in cannot write the service's folder, yet means its daemon.
  if (Exists(own)) return own;
  return Exists(service) || errno == EACCES ? service : own;
}

Context::AnswerBuffer::int_type Context::AnswerBuffer::overflow(int_type letter) {
  if (traits_type::eq_int_type(letter, traits_type::eof())) return traits_type::not_eof(letter);
  begun_ = true;
  return target_->sputc(traits_type::to_char_type(letter));
}

std::streamsize Context::AnswerBuffer::xsputn(const char* text, std::streamsize size) {
  begun_ = begun_ || size > 0;
  return target_->sputn(text, size);
}

Context::Context(Streams streams)
    : streams_(std::move(streams)), answer_(streams_.out->rdbuf()), out_(&answer_) {}
Context::~Context() = default;

Format Context::format() const {
  if (flags_.format == "wide") return Format::kWide;
  if (flags_.format == "json") return Format::kJson;
  if (flags_.format == "jsonl") return Format::kJsonl;
  if (flags_.format == "tsv") return Format::kTsv;
  return Format::kTable;
}

bool Context::Color(bool terminal) const {
  if (flags_.color == "always") return true;
  if (flags_.color == "never") return false;
  const char* no_color = std::getenv("NO_COLOR");
  const char* term = std::getenv("TERM");
  if (no_color != nullptr && no_color[0] != '\0') return false;
  if (term != nullptr && std::string_view(term) == "dumb") return false;
  return terminal;
}

bool Context::color_out() const { return Color(streams_.out_is_terminal); }
bool Context::color_err() const { return Color(streams_.err_is_terminal); }

int Context::Fail(const Complaint& complaint) {
  const Complaint shown = WithSetupAdvice(*this, WithHiddenTokens(complaint));
  const char* word = complaint.exit == kExitRefused ? "refused" : "error";
  std::vector<std::string> message = SplitLines(shown.message);
  if (message.empty()) message.emplace_back("the command failed without an error message");
  std::vector<std::pair<std::string, std::string>> lines;
  for (size_t i = 1; i < message.size(); ++i) lines.emplace_back("what", message[i]);
  for (const auto& [label, text] : shown.lines) {
    for (const std::string& line : SplitLines(text)) lines.emplace_back(label, line);
  }
  // The `do` matters most: what is too much goes from before it.
  const auto is_do = [](const auto& line) { return line.first == "do"; };
  while (lines.size() > kComplaintLinesMax - 1) {
    const auto first_do = std::find_if(lines.begin(), lines.end(), is_do);
    lines.erase(first_do == lines.begin() ? lines.end() - 1 : first_do - 1);
  }

  err() << (color_err() ? "\x1b[1;31m" : "") << word << (color_err() ? "\x1b[0m" : "") << ' '
        << Escape(complaint.code) << ": " << Escape(message.front()) << '\n';
  for (const auto& [label, text] : lines) {
    std::string head = "  " + label;
    head.resize(std::max<size_t>(head.size() + 1, 10), ' ');
    err() << head << Escape(text) << '\n';
  }
  err().flush();
  if (format() == Format::kJson && !answer_.begun()) {
    out() << JsonPretty(JsonOf(shown)) << std::endl;
  }
  return complaint.exit;
}

int Context::FailUsage(std::string message, std::string fix) {
  return Fail(Complaint{kExitUsage, codes::kUsage, std::move(message), {{"do", std::move(fix)}}});
}

void Context::Note(std::string_view text) {
  if (flags_.quiet) return;
  err() << Escape(text) << '\n';
  err().flush();
}

bool Context::Confirm(std::string_view question) {
  if (flags_.yes) return true;
  // Nobody can be asked: a script has to say that it means it.
  if (!streams_.in_is_terminal || !streams_.err_is_terminal) return false;
  err() << Escape(question) << " [y/N] ";
  err().flush();
  std::string answer;
  std::getline(in(), answer);
  return answer == "y" || answer == "Y" || answer == "yes";
}

Complaint Context::NotConfirmed() const {
  const bool asked = streams_.in_is_terminal && streams_.err_is_terminal;
  Complaint complaint{kExitRefused,
                      asked ? codes::kNotConfirmed : codes::kConfirmationNeeded,
                      asked ? "cancelled; nothing was changed"
                            : "this command needs confirmation; nothing was changed",
                      {}};
  if (!asked) complaint.Add("why", "sotto cannot prompt for confirmation without a terminal.");
  return complaint.Add("do", "To confirm, run the command again with --yes.");
}

absl::StatusOr<std::string> Context::SocketPath() const {
  std::string path = flags_.target;
  if (path.rfind("unix:", 0) == 0) path.erase(0, 5);
  if (!flags_.target.empty() && path.find('/') == std::string::npos) {
    return WithAdvice(CodedError(absl::StatusCode::kInvalidArgument, codes::kTargetInvalid,
                                 "\"" + flags_.target + "\" is not the path of a Unix socket"),
                      {.fix = "sotto --target unix:/run/sotto/admin.sock status"});
  }
  if (path.empty()) {
    SOTTO_ASSIGN_OR_RETURN(path, SocketOfConfig(flags_.config));
  }
  if (path.empty()) {
    const std::string own = DefaultSocketPath();
    path = SocketToAsk(own, kServiceSocket);
    const auto may_connect = [](const char* socket) { return access(socket, W_OK) == 0; };
    const std::string config(kDefaultConfigPath);
    if (!may_connect(path.c_str()) &&
        (may_connect(kServiceAppSocket) || (IsClosed(config) && api::IsInAppGroup()))) {
      return kServiceAppSocket;
    }
    if (path == own && !Exists(own) && IsClosed(config)) {
      return MayNotRead(config, codes::kDaemonForbidden);
    }
  }
  SOTTO_RETURN_IF_ERROR(CheckSocketPath(path));
  return path;
}

bool Context::HasReplicaVariables() const {
  return IsReplicaWithoutFile({flags_.config, SottoEnvironment(), {}});
}

std::string Context::ConfigPath() const {
  return flags_.config.empty() ? std::string(kDefaultConfigPath) : flags_.config;
}

absl::StatusOr<ApiClient> Context::Client(double fallback_s) const {
  SOTTO_ASSIGN_OR_RETURN(std::string path, SocketPath());
  return ApiClient(std::move(path), TimeoutOr(fallback_s));
}

void Context::OnRun(const CLI::App* app, std::function<int()> run) { runs_[app] = std::move(run); }

void Context::AddExample(const CLI::App* app, std::string command, std::string meaning) {
  examples_[app].push_back({std::move(command), std::move(meaning)});
}

const std::function<int()>* Context::FindRun(const CLI::App* app) const {
  const auto found = runs_.find(app);
  return found == runs_.end() ? nullptr : &found->second;
}

const std::vector<Context::Example>& Context::ExamplesOf(const CLI::App* app) const {
  static const std::vector<Example> kNone;
  const auto found = examples_.find(app);
  return found == examples_.end() ? kNone : found->second;
}

}  // namespace sotto::cli
