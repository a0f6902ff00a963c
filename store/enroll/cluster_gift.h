// What every host that joins is given beside its own certificate.
#ifndef SOTTO_STORE_ENROLL_CLUSTER_GIFT_H_
#define SOTTO_STORE_ENROLL_CLUSTER_GIFT_H_

#include <string>

namespace sotto {

struct ClusterGift {
  // The cluster's key and what is to wrap it, as their files hold them: secrets, to be wiped. No
  // key: it lies in the store that all share.
  std::string key, kek;
  // Settings: nothing that names a program or a file.
  std::string profile, store_url;
};

// The version of the messages in invite.proto.
inline constexpr uint32_t kEnrollVersion = 1;

}  // namespace sotto

#endif  // SOTTO_STORE_ENROLL_CLUSTER_GIFT_H_
