// The join tokens of one issuer: who may join with each, until when, and who has joined.
//
// They are stored in the file `invitations` in the state directory, with a checksum. Every change
// is written before it is reported. Only the hash of a token's secret is stored. While the file is
// damaged, every method fails with INVITATIONS_CORRUPT. Threads: safe; blocks on the disk.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_INVITATIONS_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_INVITATIONS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/base/mutex.h"
#include "sotto/cluster_record.h"
#include "sotto/invite_params.h"
#include "store/files/state_directory.h"

namespace sotto {

namespace invite {
class GroupToken;
}

// One row of `sotto invite --list`.
struct TokenInfo {
  std::string id, group, name, created_by, address;
  std::string state;  // "valid", "used_up", "expired" or "revoked"
  int64_t created_unix_s = 0, expires_unix_s = 0, ephemeral_s = 0;
  uint32_t uses = 0;  // 0: no limit
  size_t hosts = 0;   // admissions; for a group token, the names that this issuer knows
};

// The issuers that have not confirmed the revocation of a group token, sorted.
using UnconfirmedIssuers = std::vector<std::string>;

struct RevokeAllOutcome {
  size_t tokens = 0;  // revoked by this call
  UnconfirmedIssuers unconfirmed;
};

// What the eviction of one host did to the tokens of one issuer.
struct RevokedTokens {
  size_t tokens = 0;                  // revoked before their expiry
  std::vector<std::string> admitted;  // other hosts that joined with the evicted host's tokens
};

// What the live members know about the former host of a name.
struct NameReport {
  CertificateRef certificate;  // the latest one; may be null
  bool is_remembered = false;  // a member knows that a host has had the name
};

class Invitations {
 public:
  static constexpr size_t kOpenMax = 100;
  static constexpr uint32_t kUsesMax = 1'000;
  // Hosts of group tokens that an issuer remembers, unless more than that are members.
  static constexpr size_t kGroupHostsMax = 4'096;

  explicit Invitations(std::string state_dir);

  struct Restored {
    WipedText file;
    std::vector<TokenInfo> revoked;       // the tokens without a group that were still valid
    std::vector<TokenInfo> group_tokens;  // those that stay valid
  };
  // Revokes the tokens without a group in the file from a backup, which lacks their later uses.
  // The new file does not depend on the time. Nothing if the file is damaged.
  static std::optional<Restored> Restore(std::string_view file, int64_t now_unix_s);

  // Creates a token that points to this issuer at `addresses`. INVALID_ARGUMENT INVITATION_INVALID;
  // RESOURCE_EXHAUSTED INVITATIONS_FULL; codes of AtomicWrite.
  // Evictions up to `created_unix_ms` (0: now) do not revoke a token for a name.
  // `report` is about that name.
  absl::StatusOr<InviteToken> Add(const InviteParams& params, std::vector<Endpoint> addresses,
                                  int64_t now_unix_s, int64_t created_unix_ms = 0,
                                  const NameReport& report = {});

  // Revokes all unexpired tokens and returns their number.
  absl::StatusOr<size_t> EndAll(int64_t now_unix_s);

  // Revokes one token. Returns false if there is none with this id.
  absl::StatusOr<bool> End(std::string_view id, int64_t now_unix_s);
  // Oldest first, without `created_by` and `address`.
  absl::StatusOr<std::vector<TokenInfo>> List(int64_t now_unix_s);

  // Applies the record. It revokes the tokens that an evicted host used or that were issued for its
  // name, and frees the name. Returns the entries of revoked tokens that the record lacks.
  absl::StatusOr<std::vector<RecordEntry>> Reconcile(const ClusterRecord& record,
                                                     int64_t now_unix_s);
  // What Reconcile has done for this name. Available until 30 days after a token expires.
  absl::StatusOr<RevokedTokens> RevokedFor(const std::string& name);

  struct Guest {
    std::string name;
    std::string key_hash;      // of its public key
    int64_t admitted_ms = 0;   // for Use: at most the admission time in its certificate
    bool reuses_name = false;  // the caller has checked that the guest may take over the name
  };
  // What a valid token allows for one name.
  struct Grant {
    GroupMark mark;  // for the certificate
    bool is_for_name = false;
    bool is_revocable_elsewhere = false;  // by an eviction or a command on another issuer
    int64_t created_unix_ms = 0;
    bool knows_evicted_host = false;  // an evicted host of this name used one of the stored tokens
    std::optional<Guest> former;  // the last host of this name that the token or its group admitted
    NameReport report;            // as given to Add
    std::optional<std::string> host_group;  // as in InviteParams
  };
  // The codes of Check, except NAME_TAKEN.
  absl::StatusOr<Grant> Inspect(std::string_view secret, Guest guest, int64_t now_unix_s);
  // Checks that the guest may join. Returns true if the token was issued for this name only.
  // PERMISSION_DENIED TOKEN_UNKNOWN, TOKEN_ENDED, TOKEN_USED_UP, TOKEN_OTHER_NAME; NAME_TAKEN if
  // another guest has the name.
  absl::StatusOr<bool> Check(std::string_view secret, const Guest& guest, int64_t now_unix_s);
  // Like Check, but also records the use. A repeat with the same key counts only once.
  absl::Status Use(std::string_view secret, const Guest& guest, int64_t now_unix_s);

  // The key pair that this issuer presents to joining hosts. Empty before the first token.
  absl::StatusOr<PemPair> HostKey();

  struct GroupHost {
    std::string token;  // its id
    Guest guest;
  };
  // Makes the book hold one copy of each of `tokens`, and notes `members` as their guests.
  // `decrypt` returns a token's host key, or nothing. Returns the names of the guests that were
  // dropped because of kGroupHostsMax.
  absl::StatusOr<std::vector<std::string>> CopyGroupTokens(
      const std::vector<invite::GroupToken>& tokens,
      const std::function<std::string(const invite::GroupToken&)>& decrypt,
      const std::vector<GroupHost>& members, int64_t now_unix_s);
  struct GroupCopy {
    bool is_revoked = false;
    WipedText host_key;            // empty if it could not be decrypted
    int64_t last_admitted_ms = 0;  // of the token's hosts that this issuer knows
  };
  // By token id.
  absl::StatusOr<std::map<std::string, GroupCopy>> GroupCopies();
  // The mark of the name's latest host, from the group tokens and the non-null ones of `known`.
  // `admitted_ms` receives that host's admission time, or -1 if there is no such host.
  absl::StatusOr<GroupMark> LastMarkOf(const std::string& name,
                                       const std::vector<CertificateRef>& known,
                                       int64_t* admitted_ms = nullptr);

  // Changes whenever the file does; empty if there is none. It does not wait for a write.
  std::string Stamp() const;

 private:
  const StateDirectory directory_;
  Mutex mutex_;  // held while the file is read or written
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_INVITATIONS_H_
