#include "cmd/web/socket_readers.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "gossip/server/config/service_user.h"
#include "gossip/server/config/user_groups.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kGroupsCacheTime(2);
constexpr char kViewGroup[] = "sotto-view";

// The socket and each directory above it. Empty if one of them is missing.
std::vector<struct stat> StatSocketPath(const std::string& socket) {
  std::error_code error;
  std::vector<struct stat> files;
  for (std::filesystem::path path = std::filesystem::canonical(socket, error);;
       path = path.parent_path()) {
    if (error || stat(path.c_str(), &files.emplace_back()) != 0) return {};
    if (!path.has_relative_path()) return files;
  }
}

// sottod serves only its socket's owner and group, whatever the mode gives to others.
bool MayConnect(const std::vector<struct stat>& files, uid_t user,
                const std::vector<gid_t>& groups) {
  return std::ranges::all_of(files, [&](const struct stat& file) {
    const bool is_directory = S_ISDIR(file.st_mode);
    if (file.st_uid == user) return true;
    if (std::ranges::find(groups, file.st_gid) != groups.end()) {
      return (file.st_mode & (is_directory ? S_IXGRP : S_IWGRP)) != 0;
    }
    return is_directory && (file.st_mode & S_IXOTH) != 0;
  });
}

AccessDenial UseDashboard(std::string reason) {
  return {std::move(reason), "To get a login link, run this on the node:", "sudo sotto dashboard"};
}

AccessDenial DenyUnknownUser(const absl::Status& why) {
  std::string reason =
      absl::StrCat("The web UI cannot tell which user has connected: ", why.message(), ".");
  if (!absl::IsFailedPrecondition(why)) return UseDashboard(std::move(reason));
  // The unit forbids netlink, so everybody is refused. The tarball's installer names the same step.
  const AccessDenial denial{
      std::move(reason), "To allow it, run this on the node as root:",
      "sed -i '/^RestrictAddressFamilies=/s/$/ AF_NETLINK/' /etc/systemd/system/sotto-web.service "
      "&& systemctl daemon-reload && systemctl restart sotto-web"};
  static std::once_flag logged;
  std::call_once(logged, [&denial] {
    std::cerr << absl::StrCat("warning: ", denial.reason, " ", denial.advice, " ", denial.command,
                              "\n");
  });
  return denial;
}

AccessDenial DenyUser(uid_t user, std::vector<gid_t> groups, const std::string& socket,
                      const std::vector<struct stat>& files) {
  const std::string name = UserName(user);
  std::string reason =
      absl::StrCat("The user ", name, " may not read the node's socket ", socket, ".");
  // Only this group is suggested, because another socket's group can change the cluster.
  const std::optional<gid_t> view_group = FindGroupId(kViewGroup);
  if (groups.empty() || !view_group) return UseDashboard(std::move(reason));
  groups.push_back(*view_group);
  if (!MayConnect(files, user, groups)) return UseDashboard(std::move(reason));
  return {std::move(reason), "To give this user read-only access, run this on the node:",
          absl::StrCat("sudo usermod -aG ", kViewGroup, " ", name)};
}

}  // namespace

void SocketReaders::NoteSockets() {
  const std::lock_guard lock(mutex_);
  for (const std::string& socket : sockets_) {
    std::vector<struct stat> files =
        StatSocketPath(socket.starts_with("unix:") ? socket.substr(5) : socket);
    if (!files.empty() && S_ISSOCK(files.front().st_mode)) files_[socket] = std::move(files);
  }
}

const std::vector<gid_t>& SocketReaders::CachedGroups(uid_t user) {
  const auto now = std::chrono::steady_clock::now();
  if (now >= groups_expire_) {
    groups_.clear();
    groups_expire_ = now + kGroupsCacheTime;
  }
  const auto [entry, is_new] = groups_.try_emplace(user);
  if (is_new) entry->second = GroupsOfUser(user);
  return entry->second;
}

std::optional<AccessDenial> SocketReaders::Check(const absl::StatusOr<uid_t>& user) {
  if (!user.ok()) return DenyUnknownUser(user.status());
  if (*user == 0 || *user == geteuid()) return std::nullopt;
  const std::vector<gid_t>& groups = CachedGroups(*user);
  NoteSockets();
  const std::lock_guard lock(mutex_);
  if (files_.empty()) {
    return AccessDenial{
        "The web UI has not found the node's socket, whose group decides on access.",
        "Check that the node is running:", "systemctl status sottod"};
  }
  // A node whose socket was never found has supplied no data.
  for (const auto& [socket, files] : files_) {
    if (!MayConnect(files, *user, groups)) return DenyUser(*user, groups, socket, files);
  }
  return std::nullopt;
}

}  // namespace sotto
