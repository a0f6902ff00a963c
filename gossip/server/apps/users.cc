#include "gossip/server/apps/users.h"

#include <fstream>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"

namespace sotto {

std::string LocalUserName(int64_t uid) {
  std::string number = absl::StrCat(uid);
  std::ifstream file("/etc/passwd");
  for (std::string line; std::getline(file, line);) {
    const std::vector<absl::string_view> fields = absl::StrSplit(line, ':');
    if (fields.size() > 2 && fields[2] == number) return std::string(fields[0]);
  }
  return number;
}

std::string DescribeAppUser(AppUser user) {
  return user ? absl::StrCat("user ", *user) : "the operator";
}

}  // namespace sotto
