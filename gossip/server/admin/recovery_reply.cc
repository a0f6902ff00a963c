#include "gossip/server/admin/recovery_reply.h"

#include <algorithm>
#include <boost/json/serializer.hpp>
#include <string_view>

#include "crypto/concat_secret.h"
#include "gossip/base/bytes.h"
#include "gossip/base/check.h"

namespace sotto {

std::shared_ptr<const SecretBytes> SpliceRecovery(SecretBytes recovery, std::string* body) {
  constexpr std::string_view kEmptyString = "\"\"";
  const size_t at = body->rfind(kEmptyString);
  SOTTO_CHECK(at != std::string::npos);
  const std::string rest = body->substr(at + kEmptyString.size());
  body->resize(at);

  // Only a comment in the key file can have such bytes, and they may not be UTF-8.
  std::ranges::replace_if(recovery.mutable_view(), [](uint8_t byte) { return byte > '~'; }, '?');
  constexpr size_t kEscapeBytesMax = 6;
  SecretBytes space(recovery.size() * kEscapeBytesMax + kEmptyString.size());
  boost::json::serializer serializer;
  serializer.reset(boost::json::string_view(reinterpret_cast<const char*>(recovery.view().data()),
                                            recovery.size()));
  const size_t size =
      serializer.read(reinterpret_cast<char*>(space.mutable_view().data()), space.size()).size();
  return std::make_shared<const SecretBytes>(
      ConcatSecret({space.view().first(size), internal::BytesOf(rest)}));
}

}  // namespace sotto
