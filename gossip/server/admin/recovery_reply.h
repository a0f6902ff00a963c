// The API response that carries the CA key. The JSON writer and the HTTP server would leave copies
// of the key in freed memory, so the key bypasses both.
//
// Threads: as a plain function.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_RECOVERY_REPLY_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_RECOVERY_REPLY_H_

#include <memory>
#include <string>

#include "sotto/secret_bytes.h"

namespace sotto {

// `body` is a JSON response whose last string is empty. Cuts it before that string, and returns
// the rest with `recovery` in its place, for HttpResponse::secret_end.
std::shared_ptr<const SecretBytes> SpliceRecovery(SecretBytes recovery, std::string* body);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_RECOVERY_REPLY_H_
