// Builds the API's responses about keys.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_API_KEYS_JSON_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_API_KEYS_JSON_H_

#include <string>
#include <vector>

#include "gossip/agent/keys/key_admin.h"
#include "gossip/server/admin/json_parts.h"

namespace sotto {

std::string KeysJson(const Observer& observer, const KeyOverview& keys);
std::string KeyStatusJson(const Observer& observer, const KeyOverview& keys);
std::string KeyPrepareJson(const Observer& observer, const PrepareOutcome& outcome);
std::string KeyHistoryJson(const Observer& observer, const std::vector<KeyEvent>& rows);
std::string KeyVerifyJson(const Observer& observer, const std::vector<KeyCheck>& checks);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_API_KEYS_JSON_H_
