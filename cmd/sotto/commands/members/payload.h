// What a verb says to the cluster: from the command line, a file, or standard input.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_PAYLOAD_H_
#define SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_PAYLOAD_H_

#include <string>

#include "absl/status/statusor.h"
#include "cmd/sotto/context.h"
#include "gossip/server/api/requests.h"

namespace sotto::cli {

// `word` as it is, all of standard input for "-", the file's bytes, or nothing. USAGE if both are
// given; the codes of files; PAYLOAD_TOO_LONG beyond what any event may hold.
absl::StatusOr<std::string> ReadPayload(Context& context, const std::string& word,
                                        const std::string& file);

// "payload", or "payload_base64" where the bytes are no text.
api::RequestPayload RequestPayloadOf(const std::string& payload);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_MEMBERS_PAYLOAD_H_
