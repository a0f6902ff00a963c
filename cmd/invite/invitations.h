// The join tokens of one issuer: who may join with each, until when, and who has joined.
//
// They are stored in the file `invitations` in the state directory, with a checksum. Every change
// is written before it is reported. Only the hash of a token's secret is stored. While the file is
// damaged, every method fails with INVITATIONS_CORRUPT. Threads: safe; blocks on the disk.
#ifndef SOTTO_CMD_INVITE_INVITATIONS_H_
#define SOTTO_CMD_INVITE_INVITATIONS_H_

#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/invite/token.h"
#include "crypto/authority.h"
#include "crypto/cluster_record.h"

namespace sotto {

struct InviteParams {
  int64_t valid_s = 3'600;
  uint32_t uses = 1;
  std::string name;  // who may join with it; empty: any name that is free
};

// What the eviction of one host did to the tokens of one issuer.
struct RevokedTokens {
  size_t tokens = 0;                  // revoked before their expiry
  std::vector<std::string> admitted;  // other hosts that joined with the evicted host's tokens
};

class Invitations {
 public:
  static constexpr size_t kOpenMax = 100;
  static constexpr uint32_t kUsesMax = 1'000;

  explicit Invitations(std::string state_dir);

  // A new token for hosts that find this one at `addresses`. INVALID_ARGUMENT INVITATION_INVALID;
  // RESOURCE_EXHAUSTED INVITATIONS_FULL; codes of AtomicWrite. Evictions up to `created_unix_ms`
  // (0: now) do not revoke a token for a name.
  absl::StatusOr<InviteToken> Add(const InviteParams& params, std::vector<Endpoint> addresses,
                                  int64_t now_unix_s, int64_t created_unix_ms = 0);

  // Revokes all unexpired tokens and returns their number.
  absl::StatusOr<size_t> EndAll(int64_t now_unix_s);

  // Applies the record. It revokes the tokens that an evicted host used or that were issued for its
  // name, and frees the name. Returns the entries of revoked tokens that the record lacks.
  absl::StatusOr<std::vector<RecordEntry>> Reconcile(const ClusterRecord& record,
                                                     int64_t now_unix_s);
  // What Reconcile has done for this name. Available until 30 days after a token's end.
  absl::StatusOr<RevokedTokens> RevokedFor(const std::string& name);

  struct Guest {
    std::string name;
    std::string key_hash;     // of its public key
    int64_t admitted_ms = 0;  // for Use: at most the admission time in its certificate
  };
  // Whether the guest may come in. True: the invitation is for just this name. PERMISSION_DENIED
  // TOKEN_UNKNOWN, TOKEN_ENDED, TOKEN_USED_UP, TOKEN_OTHER_NAME; NAME_TAKEN: another guest has it.
  absl::StatusOr<bool> Check(std::string_view secret, const Guest& guest, int64_t now_unix_s);
  // The same, and it counts: once for each key.
  absl::Status Use(std::string_view secret, const Guest& guest, int64_t now_unix_s);

  // What guests know this host by; empty before the first invitation.
  absl::StatusOr<PemPair> HostKey();

 private:
  const std::string path_;
  std::mutex mutex_;  // held while the file is read or written
};

}  // namespace sotto

#endif  // SOTTO_CMD_INVITE_INVITATIONS_H_
