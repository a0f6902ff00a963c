// The errors of node commands that name a member. Threads: any.
#ifndef SOTTO_GOSSIP_NODE_MEMBER_ERRORS_H_
#define SOTTO_GOSSIP_NODE_MEMBER_ERRORS_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"

namespace sotto {

inline absl::Status MemberUnknownError(std::string_view member) {
  return CodedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                    absl::StrCat("there is no member named \"", std::string(member), "\""));
}

// `verb` completes "a node cannot … itself".
inline absl::Status MemberIsSelfError(std::string_view verb) {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kMemberIsSelf,
                    absl::StrCat("a node cannot ", std::string(verb), " itself"));
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_MEMBER_ERRORS_H_
