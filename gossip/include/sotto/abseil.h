// The Abseil types of the API. The entry headers include this one before any other part of Abseil.
//
// Debian's Abseil includes <ciso646>, which has a #warning in GCC 16's library. That warning would
// stop every program that uses -Werror.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_ABSEIL_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_ABSEIL_H_

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wcpp"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#pragma GCC diagnostic pop

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_ABSEIL_H_
