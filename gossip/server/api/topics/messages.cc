#include "gossip/server/api/topics/messages.h"

#include "gossip/server/api/describe_internal.h"

namespace sotto::api {

SOTTO_MESSAGE(PublishRequest, "", SOTTO_FIELD(name, kInPath), SOTTO_FIELD(batch, kOmitIfEmpty));

SOTTO_MESSAGE(Published, "", SOTTO_FIELD(published), SOTTO_FIELD(subscribers));

SOTTO_MESSAGE(SubscribeRequest, "", SOTTO_FIELD(name, kInPath), SOTTO_FIELD(prefix, kOmitIfEmpty));

SOTTO_MESSAGE(OpenPublisherRequest, "", SOTTO_FIELD(topic, kOmitIfEmpty));

SOTTO_MESSAGE(PublisherId, "", SOTTO_FIELD(id));

}  // namespace sotto::api
