#include "gossip/server/config/user_groups.h"

#include <grp.h>

#include <optional>

#include "store/files/file_info.h"

namespace sotto {
namespace {

constexpr size_t kGroupsMax = 1024;

}  // namespace

std::vector<gid_t> GroupsOfUser(uid_t user) {
  const std::optional<UserAccount> account = FindAccount(user);
  if (!account.has_value()) return {};
  std::vector<gid_t> groups(kGroupsMax);
  int count = static_cast<int>(groups.size());
  if (getgrouplist(account->name.c_str(), account->group, groups.data(), &count) < 0) count = 0;
  groups.resize(static_cast<size_t>(count));
  std::erase(groups, account->group);
  groups.insert(groups.begin(), account->group);
  return groups;
}

}  // namespace sotto
