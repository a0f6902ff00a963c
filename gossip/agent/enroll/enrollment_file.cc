#include "gossip/agent/enroll/enrollment_file.h"

#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/status_macros.h"
#include "store/files/state_directory.h"

namespace sotto {

absl::StatusOr<Enrollment> ReadEnrollment(const std::string& state_dir) {
  SOTTO_ASSIGN_OR_RETURN(const std::string body,
                         StateDirectory(state_dir).Read(StateFile::kEnrollment));
  Enrollment out;
  for (const absl::string_view line : absl::StrSplit(body, '\n', absl::SkipEmpty())) {
    const std::pair<std::string, std::string> field = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    std::string value;
    if (!absl::CUnescape(field.second, &value)) continue;
    if (field.first == "cluster") out.cluster = value;
    if (field.first == "name") out.name = value;
    if (field.first == "token") out.token_id = value;
    if (field.first == "profile") out.profile = value;
    if (field.first == "store") out.store_url = value;
    if (field.first == "kek") out.uses_kek = value == "yes";
    if (field.first == "contact") out.contacts.push_back(value);
  }
  return out;
}

absl::Status WriteEnrollment(const std::string& state_dir, const Enrollment& enrollment) {
  std::string body;
  const auto add = [&body](const char* key, const std::string& value) {
    if (!value.empty()) absl::StrAppend(&body, key, " ", absl::CEscape(value), "\n");
  };
  add("cluster", enrollment.cluster);
  add("name", enrollment.name);
  add("token", enrollment.token_id);
  add("profile", enrollment.profile);
  add("store", enrollment.store_url);
  add("kek", enrollment.uses_kek ? "yes" : "no");
  for (const std::string& contact : enrollment.contacts) add("contact", contact);
  return StateDirectory(state_dir).Write(StateFile::kEnrollment, body);
}

}  // namespace sotto
