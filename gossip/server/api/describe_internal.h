// Macros that define a message's field table. Only the sources of gossip/server/api use them.
//
//   SOTTO_MESSAGE(Note, "note", SOTTO_FIELD(code), SOTTO_FIELD(text, kNullIfEmpty));
//
// The JSON has the members' names, in the order of the table.
#ifndef SOTTO_GOSSIP_SERVER_API_DESCRIBE_INTERNAL_H_
#define SOTTO_GOSSIP_SERVER_API_DESCRIBE_INTERNAL_H_

#include "gossip/server/api/type.h"

#define SOTTO_MESSAGE(Message, schema_name, ...)                           \
  const Type& Message::Describe() {                                        \
    using Self = Message;                                                  \
    static constexpr Field kFields[] = {__VA_ARGS__};                      \
    static constexpr Type kType{.name = (schema_name), .fields = kFields}; \
    return kType;                                                          \
  }                                                                        \
  static_assert(true, "requires a semicolon")

// The optional arguments are the flags and the rules.
#define SOTTO_FIELD(member, ...)                                                               \
  Field {                                                                                      \
    (#member), TypeOf<decltype(Self::member)>,                                                 \
        [](void* object) -> void* { return &static_cast<Self*>(object)->member; }, __VA_ARGS__ \
  }

// The fields of a base class.
#define SOTTO_BASE(Base)                                                                      \
  Field {                                                                                     \
    "", TypeOf<Base>,                                                                         \
        [](void* object) -> void* { return static_cast<Base*>(static_cast<Self*>(object)); }, \
        kInline                                                                               \
  }

#endif  // SOTTO_GOSSIP_SERVER_API_DESCRIBE_INTERNAL_H_
