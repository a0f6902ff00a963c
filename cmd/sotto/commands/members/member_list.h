// The members table: its columns, its sections, its lines.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_MEMBER_LIST_H_
#define SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_MEMBER_LIST_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/output/render.h"

namespace sotto::cli {

using MemberList = api::Response<std::vector<api::Member>>;

// "role=gateway,zone=fra1-a".
std::string TagsText(const api::Map<std::string>& tags);
std::string IncarnationText(const api::Incarnation& incarnation);

// Empty if the duration is unknown.
std::string SecondsText(std::optional<double> seconds);
// "3 alive, 0 suspect, 1 dead, 0 left".
std::string CountsText(const api::MemberCounts& counts);
// The status also counts the dead and departed members that `listed`, the member list, has dropped.
api::MemberCounts ListedCounts(api::MemberCounts counts, const std::vector<api::Member>& listed);
// "1 of 3 others agree (2 not compared yet)". Empty if the node is alone.
std::string ViewsText(const api::Status& status);
std::string RoundTripText(const api::Member& member);
// The dropped messages, for all reasons together.
uint64_t DropsOf(const api::FrameCounts& frames);

// The view refers to `envelope`, which must outlive it.
ListView MembersView(const MemberList& envelope, const std::string& columns);

// Keeps the rows that fit every filter: state=alive,suspect, name=gw-1, tag.role=gateway.
// INVALID_ARGUMENT USAGE for anything else.
absl::Status FilterMembers(const std::vector<std::string>& filters, MemberList* envelope);

// INVALID_ARGUMENT USAGE: a word that no member can be called.
absl::Status CheckMemberWord(const std::string& name);

// One member, line by line.
void PrintMember(const api::Member& member, std::ostream& out);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_MEMBER_LIST_H_
