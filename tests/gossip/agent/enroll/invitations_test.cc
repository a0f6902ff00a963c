// Tests which hosts a join token admits, how often and until when, and what is stored on disk.
#include "gossip/agent/enroll/invitations.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "crypto/pki/admission_entries.h"
#include "crypto/pki/guest_channel.h"
#include "crypto/sha256.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"
#include "tests/support/other_user.h"
#include "tests/support/read_file.h"
#include "tests/support/secret_search.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Guest = Invitations::Guest;

constexpr int64_t kNow = 1'800'000'000;
constexpr int64_t kHourS = 3'600;
constexpr int64_t kDayS = 86'400;

std::string SecretOf(const InviteToken& token) {
  return std::string(token.secret.begin(), token.secret.end());
}

std::string HashOf(std::string_view bytes) {
  const Hash256 hash = Sha256(bytes);
  return std::string(hash.bytes.begin(), hash.bytes.end());
}

// Returns a host with its own key.
Guest Host(const std::string& name) { return {name, HashOf("the key of " + name)}; }

class InvitationsTest : public ::testing::Test {
 protected:
  // Creates a token and returns its secret.
  std::string Invite(const InviteParams& params = {}, int64_t now = kNow) {
    const auto token = invitations_.Add(params, {*ParseEndpoint("10.0.3.11:7950")}, now);
    SOTTO_EXPECT_OK(token);
    return token.ok() ? SecretOf(*token) : "";
  }

  std::string Path() const { return folder_.File("invitations"); }

  const TempDir folder_;
  Invitations invitations_{folder_.path()};
};

TEST_F(InvitationsTest, EnforcesTheUseLimit) {
  const std::string secret = Invite({.uses = 2});
  for (const char* name : {"gw-2", "gw-3"}) {
    EXPECT_THAT(invitations_.Check(secret, Host(name), kNow), IsOkAndHolds(false));
    SOTTO_EXPECT_OK(invitations_.Use(secret, Host(name), kNow));
  }
  const absl::Status refused = invitations_.Use(secret, Host("gw-4"), kNow);
  EXPECT_THAT(refused, HasCode("TOKEN_USED_UP"));
  EXPECT_THAT(std::string(refused.message()), HasSubstr("2 hosts"));
  EXPECT_THAT(invitations_.Check(secret, Host("gw-4"), kNow), HasCode("TOKEN_USED_UP"));
}

TEST_F(InvitationsTest, ACheckDoesNotConsumeAUse) {
  const std::string secret = Invite();
  for (int i = 0; i < 3; ++i) SOTTO_EXPECT_OK(invitations_.Check(secret, Host("gw-2"), kNow));
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-3"), kNow));
}

TEST_F(InvitationsTest, ASingleUseTokenAdmitsOneOfTwentyConcurrentHosts) {
  const std::string secret = Invite();
  std::atomic<int> let_in{0}, turned_away{0};
  std::vector<std::thread> guests;
  for (int i = 0; i < 20; ++i) {
    guests.emplace_back([&, i] {
      const absl::Status used = invitations_.Use(secret, Host("gw-" + std::to_string(i)), kNow);
      if (used.ok()) ++let_in;
      if (ErrorCode(used) == "TOKEN_USED_UP") ++turned_away;
    });
  }
  for (std::thread& guest : guests) guest.join();
  EXPECT_EQ(let_in, 1);
  EXPECT_EQ(turned_away, 19);
}

TEST_F(InvitationsTest, ARetryByTheSameHostSucceedsAndCountsOnce) {
  const std::string secret = Invite({.uses = 2});
  for (int i = 0; i < 5; ++i) SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), kNow));
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-3"), kNow));
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), kNow)) << "now that it is used up, too";
  EXPECT_THAT(invitations_.Use(secret, {"gw-2", HashOf("another key")}, kNow),
              HasCode("TOKEN_USED_UP"));
  EXPECT_THAT(invitations_.Use(secret, {"gw-4", Host("gw-2").key_hash}, kNow),
              HasCode("TOKEN_USED_UP"));
}

TEST_F(InvitationsTest, ANameIsTakenOnlyForADifferentKey) {
  const std::string first = Invite({.uses = 2});
  SOTTO_EXPECT_OK(invitations_.Use(first, Host("gw-2"), kNow));
  const Guest thief{"gw-2", HashOf("another key")};
  EXPECT_THAT(invitations_.Use(first, thief, kNow), HasCode("NAME_TAKEN"));
  // The reply was lost, and the token has since expired.
  const int64_t later = kNow + 2 * kHourS;
  const std::string second = Invite({.uses = 2}, later);
  EXPECT_THAT(invitations_.Use(second, thief, later), HasCode("NAME_TAKEN"));
  SOTTO_EXPECT_OK(invitations_.Use(second, Host("gw-2"), later));
  // A token for that name lets another key take the name over.
  const std::string named = Invite({.name = "gw-2"}, later);
  EXPECT_THAT(invitations_.Check(named, thief, later), IsOkAndHolds(true));
  SOTTO_EXPECT_OK(invitations_.Use(named, thief, later));
}

TEST_F(InvitationsTest, ANamedTokenRejectsOtherNames) {
  const std::string secret = Invite({.name = "gw-2"});
  const absl::Status refused = invitations_.Use(secret, Host("gw-3"), kNow);
  EXPECT_THAT(refused, HasCode("TOKEN_OTHER_NAME"));
  EXPECT_THAT(std::string(refused.message()), HasSubstr("for gw-2"));
  EXPECT_THAT(invitations_.Use(secret, Host("GW-2"), kNow), HasCode("TOKEN_OTHER_NAME"));
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), kNow));
}

TEST_F(InvitationsTest, AnExpiredTokenReportsWhenItExpired) {
  const std::string secret = Invite({.valid_s = kHourS, .uses = 3});
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), kNow + kHourS - 1));
  for (const Guest& guest : {Host("gw-2"), Host("gw-3")}) {
    EXPECT_THAT(invitations_.Use(secret, guest, kNow + kHourS), HasCode("TOKEN_ENDED"));
    const absl::Status refused = invitations_.Use(secret, guest, kNow + kHourS + 7 * 60);
    EXPECT_THAT(std::string(refused.message()), HasSubstr("expired 7 minutes ago"));
  }
  // The expired token is still recognized after newer tokens are created.
  Invite({}, kNow + 20 * kDayS);
  EXPECT_THAT(invitations_.Use(secret, Host("gw-3"), kNow + 20 * kDayS), HasCode("TOKEN_ENDED"));
  Invite({}, kNow + 40 * kDayS);
  EXPECT_THAT(invitations_.Use(secret, Host("gw-3"), kNow + 40 * kDayS), HasCode("TOKEN_UNKNOWN"));
}

TEST_F(InvitationsTest, OnlyItsOwnTokensAreKnown) {
  EXPECT_THAT(invitations_.Use("0123456789abcdef", Host("gw-2"), kNow), HasCode("TOKEN_UNKNOWN"));
  const std::string secret = Invite();
  std::string other = secret;
  other.back() = static_cast<char>(other.back() ^ 1);
  for (const std::string& unknown : {other, secret + "x", secret.substr(1), std::string(),
                                     HashOf(secret), std::string(100'000, 'x')}) {
    EXPECT_THAT(invitations_.Use(unknown, Host("gw-2"), kNow), HasCode("TOKEN_UNKNOWN"));
  }
}

TEST_F(InvitationsTest, SettingTheClockBackDoesNotExtendATokensLifetime) {
  const std::string secret = Invite({.valid_s = kHourS, .uses = 9});
  const int64_t back = kNow - 10'000 * kDayS;
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), back));
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-3"), back + kHourS - 1));
  EXPECT_THAT(invitations_.Use(secret, Host("gw-4"), back + kHourS), HasCode("TOKEN_ENDED"));
  // A check alone also records that the clock was set back.
  const std::string looked_at = Invite({.valid_s = kHourS}, kNow);
  SOTTO_EXPECT_OK(invitations_.Check(looked_at, Host("gw-5"), back));
  EXPECT_THAT(invitations_.Check(looked_at, Host("gw-5"), back + kHourS), HasCode("TOKEN_ENDED"));
}

TEST_F(InvitationsTest, RejectsInvalidParameters) {
  const std::vector<Endpoint> here{*ParseEndpoint("10.0.3.11:7950")};
  for (const InviteParams& params :
       {InviteParams{.uses = 0}, InviteParams{.uses = Invitations::kUsesMax + 1},
        InviteParams{.valid_s = 0}, InviteParams{.valid_s = -1}, InviteParams{.name = "gw 2"}}) {
    EXPECT_THAT(invitations_.Add(params, here, kNow), HasCode("INVITATION_INVALID"));
  }
  EXPECT_THAT(invitations_.Add({}, {}, kNow), HasCode("INVITATION_INVALID"));
  EXPECT_EQ(ReadFile(Path()), "");
}

TEST_F(InvitationsTest, LimitsTheNumberOfOpenTokens) {
  for (size_t i = 0; i < Invitations::kOpenMax; ++i) Invite({.valid_s = i == 0 ? 60 : kHourS});
  const std::vector<Endpoint> here{*ParseEndpoint("10.0.3.11:7950")};
  EXPECT_THAT(invitations_.Add({}, here, kNow), HasCode("INVITATIONS_FULL"));
  SOTTO_EXPECT_OK(invitations_.Add({}, here, kNow + 60)) << "the first has ended";
  EXPECT_THAT(invitations_.Add({}, here, kNow + 60), HasCode("INVITATIONS_FULL"));
}

TEST_F(InvitationsTest, TheFileHoldsTheMaximumNumberOfAdmittedHosts) {
  const std::string secret = Invite({.uses = Invitations::kUsesMax});
  std::string file = ReadFile(Path());
  invite::InvitationBook book;
  ASSERT_TRUE(book.ParseFromString(file.substr(0, file.size() - 32)));
  invite::Invitation full = book.invitations(0);
  full.set_secret_hash(HashOf("another"));
  const std::string longest(kMemberNameBytesMax - 8, 'n');
  for (uint32_t i = 0; i < Invitations::kUsesMax; ++i) {
    invite::Invitation::Guest* guest = full.add_guests();
    guest->set_name(longest + std::to_string(i));
    guest->set_key_hash(HashOf(guest->name()));
  }
  for (size_t i = 1; i < Invitations::kOpenMax; ++i) *book.add_invitations() = full;
  file = book.SerializeAsString();
  file += HashOf(file);
  SOTTO_ASSERT_OK(AtomicWrite(Path(), file, 0600));
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), kNow));
  // Expired tokens are removed to make room.
  Invite({}, kNow + 2 * kHourS);
  EXPECT_LT(ReadFile(Path()).size(), size_t{4'000});
}

TEST_F(InvitationsTest, StateSurvivesARestart) {
  const std::string secret = Invite({.uses = 2});
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), kNow));
  const auto key = invitations_.HostKey();
  SOTTO_ASSERT_OK(key);
  Invitations next(folder_.path());
  const auto same = next.HostKey();
  SOTTO_ASSERT_OK(same);
  EXPECT_EQ(same->certificate_pem, key->certificate_pem);
  EXPECT_EQ(same->key_pem, key->key_pem);
  SOTTO_EXPECT_OK(next.Use(secret, Host("gw-2"), kNow));
  SOTTO_EXPECT_OK(next.Use(secret, Host("gw-3"), kNow));
  EXPECT_THAT(next.Use(secret, Host("gw-4"), kNow), HasCode("TOKEN_USED_UP"));
}

TEST_F(InvitationsTest, AllTokensCanBeRevokedAtOnce) {
  const std::string first = Invite();
  const std::string second = Invite({.uses = 5});
  EXPECT_THAT(invitations_.EndAll(kNow + 60), IsOkAndHolds(2u));
  for (const std::string& secret : {first, second}) {
    EXPECT_THAT(invitations_.Check(secret, Host("gw-2"), kNow + 60), HasCode("TOKEN_ENDED"));
  }
  SOTTO_EXPECT_OK(invitations_.Check(Invite({}, kNow + 60), Host("gw-2"), kNow + 61));
}

class RevocationTest : public InvitationsTest {
 protected:
  void Merge(const std::string& lines) {
    ASSERT_TRUE(record_.Merge(lines, "edge", std::vector{ca_->certificate()}));
  }
  void Evict(const std::string& name, int64_t unix_s) {
    Merge(*SignEviction(*ca_, "edge", name, unix_s * 1'000));
  }
  void Replace(const std::string& name, int64_t unix_s) {
    Merge(*SignRecordEntry(*ca_, "edge", ReplacementEntry(record_, name, unix_s * 1'000)));
    Evict(name, unix_s);
  }
  // Also adds the revoked tokens to the record, as an issuer does.
  void Reconcile(int64_t now = kNow + 60) {
    const auto missing = invitations_.Reconcile(record_, now);
    SOTTO_ASSERT_OK(missing);
    for (const RecordEntry& entry : *missing) Merge(*SignRecordEntry(*ca_, "edge", entry));
  }
  void Use(const std::string& secret, const std::string& name, int64_t unix_s) {
    Guest guest = Host(name);
    guest.admitted_ms = unix_s * 1'000;
    SOTTO_ASSERT_OK(invitations_.Use(secret, guest, unix_s));
  }
  absl::Status Check(const std::string& secret, const std::string& name = "gw-7") {
    return invitations_.Check(secret, Host(name), kNow + 60).status();
  }

  const PemPair pem_ = *CreateAuthority("edge", SigningKeyKind::kP256, kNow);
  const CredentialsRef ca_ = *Credentials::FromPem(pem_.certificate_pem, pem_.key_pem);
  ClusterRecord record_;
};

TEST_F(RevocationTest, AnEvictionRevokesTheHostsTokensAndFreesItsName) {
  const std::string used = Invite({.uses = 5}), named = Invite({.name = "gw-2"}), other = Invite();
  Use(used, "gw-2", kNow + 1);
  Use(used, "gw-3", kNow + 1);
  Evict("gw-9", kNow + 2);
  Reconcile();
  SOTTO_EXPECT_OK(Check(used));
  Evict("gw-2", kNow + 2);
  for (int repeat = 0; repeat < 2; ++repeat) {
    Reconcile();
    const auto revoked = invitations_.RevokedFor("gw-2");
    SOTTO_ASSERT_OK(revoked);
    EXPECT_EQ(revoked->tokens, 2u);
    EXPECT_THAT(revoked->admitted, ElementsAre("gw-3"));
  }
  for (const char* name : {"gw-2", "gw-7"}) EXPECT_THAT(Check(used, name), HasCode("TOKEN_ENDED"));
  EXPECT_THAT(Check(named, "gw-2"), HasCode("TOKEN_ENDED"));
  EXPECT_THAT(invitations_.Check(used, Host("gw-7"), kNow + 3), HasCode("TOKEN_ENDED"))
      << "a clock that is set back does not revive it";
  Guest another = Host("gw-2");
  another.key_hash = "of another host";
  SOTTO_EXPECT_OK(invitations_.Use(other, another, kNow + 60));
}

TEST_F(RevocationTest, AnEarlierEvictionOfTheNameRevokesNothing) {
  const std::string shared = Invite({.uses = 5});
  Evict("gw-2", kNow + 1);
  const std::string named = Invite({.name = "gw-2"}, kNow + 2);
  Use(shared, "gw-2", kNow + 3);
  Reconcile();
  SOTTO_EXPECT_OK(Check(shared));
  SOTTO_EXPECT_OK(Check(named, "gw-2"));
}

TEST_F(RevocationTest, AReplacementKeepsASharedTokenUntilTheNameIsEvicted) {
  const std::string shared = Invite({.uses = 5});
  Use(shared, "gw-2", kNow + 1);
  Replace("gw-2", kNow + 5);
  Reconcile();
  SOTTO_EXPECT_OK(Check(shared));
  EXPECT_THAT(Check(shared, "gw-2"), HasCode("NAME_TAKEN")) << "the replaced host asks again";
  Evict("gw-2", kNow + 10);
  Reconcile();
  EXPECT_THAT(Check(shared), HasCode("TOKEN_ENDED"));
}

TEST_F(RevocationTest, AReplacementDoesNotHideAnEvictionFromAnIssuerThatWasDown) {
  const std::string shared = Invite({.uses = 5});
  Use(shared, "gw-2", kNow + 1);
  Evict("gw-2", kNow + 5);
  Replace("gw-2", kNow + 10);
  Reconcile();
  EXPECT_THAT(Check(shared), HasCode("TOKEN_ENDED"));
}

TEST_F(RevocationTest, ARestoredFileRevivesNoToken) {
  const std::string used = Invite({.uses = 5}), unused = Invite();
  const std::string backup = ReadFile(Path());
  Use(used, "gw-2", kNow + 1);
  Evict("gw-2", kNow + 5);
  Reconcile();
  EXPECT_THAT(invitations_.EndAll(kNow + 60), IsOkAndHolds(1u));
  Reconcile();
  SOTTO_ASSERT_OK(AtomicWrite(Path(), backup, 0600));
  Reconcile();
  EXPECT_THAT(Check(used), HasCode("TOKEN_ENDED"));
  EXPECT_THAT(Check(unused), HasCode("TOKEN_ENDED"));
}

TEST_F(InvitationsTest, AllTokensNameOneHostKey) {
  const std::vector<Endpoint> addresses(5, *ParseEndpoint("10.0.3.11:7950"));
  const auto one = invitations_.Add({}, addresses, kNow);
  const auto other = invitations_.Add({}, addresses, kNow + 400 * kDayS);
  SOTTO_ASSERT_OK(one);
  SOTTO_ASSERT_OK(other);
  EXPECT_EQ(one->host_key, other->host_key);
  EXPECT_THAT(HostKeyOf(*invitations_.HostKey()), IsOkAndHolds(one->host_key));
  EXPECT_NE(one->secret, other->secret);
  EXPECT_EQ(one->addresses.size(), kTokenAddressesMax);
}

TEST_F(InvitationsTest, TheFileContainsNoTokenSecret) {
  const auto token = invitations_.Add({}, {*ParseEndpoint("10.0.3.11:7950")}, kNow);
  SOTTO_ASSERT_OK(token);
  SOTTO_EXPECT_OK(invitations_.Use(SecretOf(*token), Host("gw-2"), kNow));
  SecretSearch search;
  search.AddBytes("secret", token->secret);
  search.AddText("token", ToString(*token).substr(kTokenPrefix.size(), 20));
  const std::string file = ReadFile(Path());
  EXPECT_THAT(file, HasSubstr("gw-2"));
  EXPECT_TRUE(search.FindIn(file).empty());
  EXPECT_FALSE(search.FindIn(file + SecretOf(*token)).empty());
  struct stat info{};
  ASSERT_EQ(stat(Path().c_str(), &info), 0);
  EXPECT_EQ(info.st_mode & 0777, 0600u);
}

TEST_F(InvitationsTest, ACorruptFileAdmitsNoHost) {
  const std::string secret = Invite();
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-2"), kNow));
  const std::string whole = ReadFile(Path());
  const auto expect_corrupt = [&](const std::string& damaged, size_t at) {
    std::ofstream(Path(), std::ios::binary | std::ios::trunc) << damaged;
    const absl::Status refused = invitations_.Use(secret, Host("gw-3"), kNow);
    EXPECT_THAT(refused, HasCode("INVITATIONS_CORRUPT")) << at;
    EXPECT_THAT(std::string(refused.message()), HasSubstr(Path()));
  };
  for (size_t size = 0; size < whole.size(); size += 11) {
    expect_corrupt(whole.substr(0, size), size);
  }
  for (size_t i = 0; i < whole.size(); i += 7) {
    std::string damaged = whole;
    damaged[i] = static_cast<char>(damaged[i] ^ 0x10);
    expect_corrupt(damaged, i);
  }
  EXPECT_THAT(invitations_.HostKey(), HasCode("INVITATIONS_CORRUPT"));
  EXPECT_THAT(invitations_.Add({}, {*ParseEndpoint("10.0.3.11:7950")}, kNow),
              HasCode("INVITATIONS_CORRUPT"));
  ASSERT_EQ(remove(Path().c_str()), 0);
  SOTTO_EXPECT_OK(invitations_.Use(Invite(), Host("gw-3"), kNow));
}

TEST_F(InvitationsTest, AnOperationFailsIfItCannotBeStored) {
  const std::string secret = Invite();
  ASSERT_EQ(chmod(folder_.path().c_str(), 0755), 0);
  ASSERT_TRUE(geteuid() != 0 || chown(Path().c_str(), kOtherUser, kOtherUser) == 0);
  // The directory either belongs to another user, or is this user's own and read-only.
  ASSERT_EQ(chmod(folder_.path().c_str(), 0555), 0);
  EXPECT_EQ(AsOtherUser([&] {
              Invitations there(folder_.path());
              return ErrorCode(there.Use(secret, Host("gw-2"), kNow)) + " " +
                     ErrorCode(there.Add({}, {*ParseEndpoint("10.0.3.11:7950")}, kNow).status());
            }),
            "FILE_UNWRITABLE FILE_UNWRITABLE");
  ASSERT_EQ(chmod(folder_.path().c_str(), 0700), 0);
  ASSERT_TRUE(geteuid() != 0 || chown(Path().c_str(), 0, 0) == 0);
  SOTTO_EXPECT_OK(invitations_.Use(secret, Host("gw-3"), kNow)) << "gw-2 has not come in";
}

}  // namespace
}  // namespace sotto
