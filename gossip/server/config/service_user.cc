#include "gossip/server/config/service_user.h"

#include <grp.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <optional>

#include "gossip/base/check.h"
#include "gossip/server/config/user_groups.h"
#include "store/files/file_info.h"

namespace sotto {

std::string UserName(uid_t user) {
  const std::optional<UserAccount> account = FindAccount(user);
  return account.has_value() ? account->name : std::to_string(user);
}

std::optional<gid_t> FindGroupId(const std::string& name) {
  std::vector<char> space(size_t{1} << 20);  // for the names of all members
  group entry{};
  group* found = nullptr;
  getgrnam_r(name.c_str(), &entry, space.data(), space.size(), &found);
  return found == nullptr ? std::nullopt : std::optional(found->gr_gid);
}

ServiceUser::ServiceUser(const std::string& state_dir) {
  struct stat folder{};
  if (geteuid() != 0 || stat(state_dir.c_str(), &folder) != 0 || folder.st_uid == 0) return;
  root_group_ = getegid();
  root_groups_.resize(static_cast<size_t>(std::max(getgroups(0, nullptr), 0)));
  const int count = getgroups(static_cast<int>(root_groups_.size()), root_groups_.data());
  root_groups_.resize(static_cast<size_t>(std::max(count, 0)));
  std::vector<gid_t> groups = GroupsOfUser(folder.st_uid);
  if (groups.empty()) groups = {folder.st_gid};
  if (setgroups(groups.size(), groups.data()) != 0) return;
  // The saved user ID stays root, so that BecomeRoot() can switch back.
  is_active_ = setresgid(groups[0], groups[0], root_group_) == 0 &&
               setresuid(folder.st_uid, folder.st_uid, 0) == 0;
  if (!is_active_) BecomeRoot();
}

ServiceUser::~ServiceUser() {
  if (is_active_) BecomeRoot();
}

void ServiceUser::BecomeRoot() const {
  SOTTO_CHECK(setresuid(0, 0, 0) == 0);
  SOTTO_CHECK(setresgid(root_group_, root_group_, root_group_) == 0);
  SOTTO_CHECK(setgroups(root_groups_.size(), root_groups_.data()) == 0);
}

}  // namespace sotto
