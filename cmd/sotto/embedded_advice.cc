#include "cmd/sotto/embedded_advice.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "absl/strings/str_replace.h"
#include "cmd/config/config.h"
#include "gossip/base/error_codes.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto::cli {

std::optional<std::string> EmbeddedConfigPath(const Context& context) {
  const absl::StatusOr<std::string> socket = context.SocketPath();
  if (!socket.ok()) return std::nullopt;
  const auto resolve = [](const std::string& path) {
    std::error_code ignored;
    return std::filesystem::weakly_canonical(path, ignored);
  };
  const auto is_embedded = [&](const std::string& path) {
    const Config config = LoadConfig({path, SottoEnvironment(), {}}).config;
    return resolve(config.admin.socket) == resolve(*socket) &&
           StateDirectory(config.node.state_dir).IsEmbedded();
  };
  if (context.HasReplicaVariables() && is_embedded("")) return "";
  // --dir puts the configuration beside the socket.
  for (const std::string& path : {context.ConfigPath(), FolderOf(*socket) + "/sottod.toml"}) {
    if (std::error_code ignored; !std::filesystem::is_regular_file(path, ignored)) continue;
    if (is_embedded(path)) return path;
  }
  return std::nullopt;
}

Complaint WithEmbeddedAdvice(const Context& context, Complaint complaint) {
  const std::string& code = complaint.code;
  const bool is_stopped =
      code == codes::kDaemonUnreachable || code == codes::kDaemonGone || code == codes::kLeft;
  const bool is_slow = code == codes::kDaemonTimeout || code == codes::kNodeUnresponsive;
  if ((!is_stopped && !is_slow) || !EmbeddedConfigPath(context)) return complaint;
  complaint.message = RewordForEmbedded(complaint.message);
  for (auto& [label, text] : complaint.lines) {
    if (label == "why" && code == codes::kDaemonUnreachable) {
      text = "The program that embeds this node is not running, or has not started its server.";
    }
  }
  // Further advice is specific to the command.
  const auto advice =
      std::ranges::find_if(complaint.lines, [](const auto& line) { return line.first == "do"; });
  if (advice != complaint.lines.end()) {
    advice->second = is_stopped ? "Start the program that embeds this node, or read its log."
                                : "Try again with a longer --timeout. If that fails too, check the "
                                  "program that embeds this node.";
  }
  return complaint;
}

std::string RewordForEmbedded(const std::string& text) {
  return absl::StrReplaceAll(text, {{": systemctl restart sottod", ""},
                                    {"systemctl status sottod", "check the program"},
                                    {"Start sottod", "Start the program"},
                                    {"start sottod", "start the program"},
                                    {"connect to sottod", "connect to the embedded server"},
                                    {"answer from sottod", "answer from the embedded server"}});
}

}  // namespace sotto::cli
