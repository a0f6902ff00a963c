#include "gossip/server/api/queries/messages.h"

#include "gossip/server/api/describe_internal.h"

namespace sotto::api {

SOTTO_MESSAGE(Responder, "",
              SOTTO_FIELD(names, 0,
                          {.items_max = 64,
                           .items_min = 1,
                           .complaint = "is empty: give at least one query name"}));

SOTTO_MESSAGE(PendingQuery, "pending_query", SOTTO_FIELD(id), SOTTO_FIELD(from), SOTTO_FIELD(name),
              SOTTO_FIELD(content, kInline), SOTTO_FIELD(expires_at, 0, {.pattern = kTimePattern}));

SOTTO_MESSAGE(AnswerQueryRequest, "", SOTTO_FIELD(id), SOTTO_FIELD(content, kInline));

}  // namespace sotto::api
