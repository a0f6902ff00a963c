// Encodes the messages and the stored state of the lease protocol.
//
// Threads: any. Errors: a decoder returns nothing for input that is malformed, past a limit or of
// an unknown kind.
#ifndef SOTTO_GOSSIP_WIRE_LEASE_CODEC_H_
#define SOTTO_GOSSIP_WIRE_LEASE_CODEC_H_

#include <optional>
#include <string>
#include <string_view>

#include "gossip/protocol/lease/values.h"

namespace sotto::lease {

// 1 to kNameBytesMax bytes in the alphabet of member names.
bool IsValidLeaseName(std::string_view name);

std::string EncodeMessage(const Message& message);
std::optional<Message> DecodeMessage(std::string_view bytes);

std::string EncodeState(const StoredState& state);
std::optional<StoredState> DecodeState(std::string_view bytes);

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_WIRE_LEASE_CODEC_H_
