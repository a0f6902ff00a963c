#include "cmd/sotto/local_setup.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <vector>

#include "gossip/agent/findings/setup_advice.h"
#include "gossip/agent/settings.h"
#include "gossip/server/codes/advice.h"
#include "gossip/server/config/config.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

struct AddressedNode {
  std::string config_path;
  int setup = 0;
};

AddressedNode FindAddressedNode(const Context& context) {
  const absl::StatusOr<std::string> socket = context.SocketPath();
  if (!socket.ok()) return {};
  const auto resolve = [](const std::string& path) {
    std::error_code ignored;
    return std::filesystem::weakly_canonical(path, ignored);
  };
  // --dir puts the configuration beside the socket.
  std::vector<std::string> paths = {context.ConfigPath(), FolderOf(*socket) + "/sottod.toml"};
  std::erase_if(paths, [](const std::string& path) {
    std::error_code ignored;
    return !std::filesystem::is_regular_file(path, ignored);
  });
  if (context.HasReplicaVariables()) paths.emplace(paths.begin());
  for (const std::string& path : paths) {
    const Config config = LoadConfig({path, SottoEnvironment(), {}}).config;
    if (resolve(config.admin.socket) != resolve(*socket)) continue;
    const bool is_embedded = StateDirectory(config.node.state_dir).IsEmbedded();
    return {path, ConfiguredSetup(config) | (is_embedded ? NodeSetup::kEmbedded : 0)};
  }
  return {};
}

}  // namespace

std::optional<std::string> EmbeddedConfigPath(const Context& context) {
  const AddressedNode node = FindAddressedNode(context);
  if ((node.setup & NodeSetup::kEmbedded) == 0) return std::nullopt;
  return node.config_path;
}

Complaint WithSetupAdvice(const Context& context, Complaint complaint) {
  // Further advice is specific to the command.
  const auto advice =
      std::ranges::find_if(complaint.lines, [](const auto& line) { return line.first == "do"; });
  if (advice == complaint.lines.end() || AdviceVariants(complaint.code).empty()) return complaint;
  int setup = access("/bin/sh", F_OK) == 0 ? 0 : NodeSetup::kImage;
  // A node that has answered knows its setup best. A command can also use another database.
  if (complaint.has_page_advice || complaint.code.starts_with("DAEMON_")) {
    setup |= FindAddressedNode(context).setup & ~NodeSetup::kServerStore;
  }
  if (FindSetupAdvice(complaint.code, setup) != nullptr) {
    advice->second = FindAdvice(complaint.code, setup).fix;
  }
  return complaint;
}

}  // namespace sotto::cli
