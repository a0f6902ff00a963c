// Group tokens, reused names and ephemeral hosts.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/ca_rotation.h"
#include "gossip/agent/certs/ephemeral_members.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/agent/hosts/ephemeral_reaper.h"
#include "gossip/agent/hosts/first_contacts.h"
#include "gossip/node/contacts.h"
#include "sotto/said.h"
#include "tests/gossip/agent/enroll/join_fixture.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class GroupTest : public JoinTest {
 protected:
  // A second issuer, gw-2, which is not connected to the first until Link is called.
  struct Second {
    TempDir folder;
    std::unique_ptr<IssuerParts> issuer;
    std::unique_ptr<Node> node;
    ~Second() {
      if (issuer) issuer->server.Stop();
    }
  };
  void StartSecond(const PemPair& authority, std::optional<MemberState> others = std::nullopt) {
    SOTTO_ASSERT_OK(InstallAuthority(second_.folder.path(), authority));
    second_.issuer = std::make_unique<IssuerParts>(
        Admissions::Options{
            kCluster, second_.folder.path(),
            [this] { return absl::StatusOr<JoinBundle>(Bundle()); },
            [others](const std::string& name) { return name == "gw-1" ? others : std::nullopt; }},
        [](const LogRecord&) {});
    NodeOptions options = Options("gw-2");
    options.on_guest = [this](int fd) { second_.issuer->server.Receive(fd); };
    options.certificates =
        std::make_shared<CertificateKeeper>(kCluster, "gw-2", second_.folder.path(), nullptr);
    options.tls.evicted = node_->Tls().evicted;
    second_.node = Start(std::move(options));
    ASSERT_NE(second_.node, nullptr);
    second_.issuer->Begin(second_.node.get());
  }
  void Link() {
    SOTTO_ASSERT_OK(second_.node->Join({Address(*node_)}, kWithin));
    ASSERT_TRUE(Eventually([&] { return Alive(*node_) >= 2 && Alive(*second_.node) >= 2; }));
  }
  InviteToken AtSecond(InviteToken token) const {
    token.addresses = second_.node->View()->advertised;
    return token;
  }
  void ListAsIssuer(const std::string& name, int64_t admitted_ms) {
    const auto ca = *Credentials::FromPem(authority_.certificate_pem, authority_.key_pem);
    const IssuerEntry entry{name, admitted_ms, CaKeyId(*ca->certificate())};
    SOTTO_ASSERT_OK(node_->MergeRecord(
        *SignRecordEntry(*ca, kCluster, EntryFor(entry, node_->Trust()->record()))));
  }

  struct Host {
    Joined joined;
    std::string key = NewKey();
    std::unique_ptr<Node> node;
    CertificateRef certificate() const {
      return *sotto::Certificate::FromPem(joined.certificate_pem);
    }
  };
  Host Launch(const InviteToken& token, const std::string& name) {
    Host host;
    auto joined = AskToJoin(token, name, host.key, kWithin);
    SOTTO_EXPECT_OK(joined);
    if (!joined.ok()) return host;
    host.joined = *std::move(joined);
    NodeOptions options = Options(name);
    options.tls = {host.joined.authority_pem, host.joined.certificate_pem, host.key, ""};
    options.tls.evicted = host.joined.evicted;
    options.join = host.joined.contacts;
    host.node = Start(std::move(options));
    EXPECT_TRUE(Becomes(*node_, name, MemberState::kAlive));
    return host;
  }
  bool Becomes(const Node& observer, const std::string& name, MemberState state) {
    return Eventually([&] {
      const auto view = observer.View();
      return std::ranges::any_of(view->members, [&](const MemberInfo& member) {
        return member.name == name && member.state == state;
      });
    });
  }
  void Leave(Host* host, const std::string& name) {
    ASSERT_NE(host->node, nullptr);
    SOTTO_EXPECT_OK(host->node->Leave(kWithin));
    EXPECT_TRUE(Becomes(*node_, name, MemberState::kLeft));
    host->node = nullptr;
  }
  static absl::Status Ask(const InviteToken& token, const std::string& name) {
    return AskToJoin(token, name, NewKey(), kWithin).status();
  }

  Second second_;
};

TEST_F(GroupTest, ATokenReusesItsOwnNameOnceTheHostHasLeft) {
  const InviteToken tokens[] = {Invite({.uses = 10}), Invite({.group = "web"})};
  const InviteToken others[] = {Invite({.uses = 10}), Invite({.group = "db"})};
  for (const InviteToken& token : tokens) {
    const std::string name = token.is_for_group ? "web-1" : "ip-5";
    Host host = Launch(token, name);
    for (int round = 0; round < 2; ++round) {
      EXPECT_THAT(Ask(token, name), HasCode("NAME_TAKEN")) << "it is alive";
      Leave(&host, name);
      for (const InviteToken& other : others) EXPECT_THAT(Ask(other, name), HasCode("NAME_TAKEN"));
      const Joined former = host.joined;
      host = Launch(token, name);
      EXPECT_THAT(Verify(former), HasCode("CERT_REVOKED"));
      SOTTO_EXPECT_OK(Verify(host.joined));
    }
  }
  EXPECT_EQ(node_->Trust()->evictions().size(), 0u);
  EXPECT_FALSE(std::filesystem::exists(AuthorityFolderIn(folder_.path()) + "/former"));
}

TEST_F(GroupTest, AReusedNameLogsTheRevocationThatItDisplaces) {
  const InviteToken token = Invite({.group = "web"});
  const auto reuse = [&](const std::string& name) {
    Host host = Launch(token, name);
    Leave(&host, name);
    SOTTO_EXPECT_OK(Ask(token, name));
  };
  const auto issuer = Issuer::Open(folder_.path());
  SOTTO_ASSERT_OK(issuer);
  std::string lines;
  for (int64_t i = 1; i < 1'024; ++i) {
    lines += *issuer->SignEntry(kCluster, {"superseded", absl::StrCat("old-", i), i, ""});
  }
  SOTTO_ASSERT_OK(node_->MergeRecord(lines));
  reuse("web-1");
  EXPECT_FALSE(Log().contains("revocation_dropped"));
  reuse("web-2");
  EXPECT_THAT(Log(), HasSubstr("revocation_dropped member=old-1 "));
  // An eviction keeps the former hosts out.
  SOTTO_ASSERT_OK(
      node_->MergeRecord(*issuer->Evict({kCluster, CertificateRole::kNode, "old-2"}, 2)));
  reuse("web-3");
  EXPECT_EQ(node_->Trust()->record().Find("superseded", "old-2"), nullptr);
  EXPECT_FALSE(Log().contains("revocation_dropped member=old-2 "));
}

TEST_F(GroupTest, ADeadHostKeepsItsNameUntilItIsForgotten) {
  Launch(Invite({.group = "web"}), "web-1");
  ASSERT_TRUE(Becomes(*node_, "web-1", MemberState::kDead));
  const InviteToken next = Invite({.group = "web"});
  EXPECT_THAT(Ask(next, "web-1"), HasCode("NAME_TAKEN"));
  SOTTO_ASSERT_OK(node_->Forget("web-1"));
  ASSERT_TRUE(Becomes(*node_, "web-1", MemberState::kForgotten));
  const std::string key = NewKey();
  const auto joined = AskToJoin(next, "web-1", key, kWithin);
  SOTTO_ASSERT_OK(joined);
  EXPECT_THAT(Ask(next, "web-1"), HasCode("NAME_TAKEN")) << "the new host has not started yet";
  const auto repeated = AskToJoin(next, "web-1", key, kWithin);
  SOTTO_ASSERT_OK(repeated);
  EXPECT_EQ(repeated->certificate_pem, joined->certificate_pem);
}

TEST_F(GroupTest, AnEphemeralHostWithoutItsPermanentMembersIsInTheMinority) {
  const Host host = Launch(Invite({.group = "web", .ephemeral_s = 600}), "web-1");
  ASSERT_NE(host.node, nullptr);
  ASSERT_TRUE(Becomes(*host.node, "gw-1", MemberState::kAlive));
  queries_.Clear();
  issuer_->server.Stop();
  node_ = nullptr;
  // One of two permanent members would not be a minority.
  EXPECT_TRUE(Eventually([&] { return host.node->View()->standing.minority; }, kWithin));
}

TEST_F(GroupTest, AHostWithAnUnknownPreviousKeyCostsNoEviction) {
  const std::string previous_key = NewKey();
  JoinOptions options;
  options.previous_key_pem = previous_key;
  SOTTO_ASSERT_OK(AskToJoin(Invite({.group = "web"}), "web-1", NewKey(), kWithin, options));
  EXPECT_EQ(node_->Trust()->evictions().size(), 0u);
}

TEST_F(GroupTest, WithoutGroupTokensLiveMembersAreReportedAsPermanent) {
  const Host host = Launch(Invite(), "web-1");
  EXPECT_EQ(EphemeralDelays(*node_, {"gw-1", "web-1"}),
            (std::map<std::string, int64_t>{{"gw-1", 0}, {"web-1", 0}}));
}

TEST_F(GroupTest, TheNameOfAnIssuerIsNeverReused) {
  const InviteToken token = Invite({.group = "web", .ephemeral_s = 60});
  Host host = Launch(token, "web-1");
  EXPECT_EQ(EphemeralDelays(*node_, {"web-1"})["web-1"], 60);
  ListAsIssuer("web-1", AdmittedMs(*host.certificate()));
  ListAsIssuer("gw-7", 1);
  EXPECT_EQ(EphemeralDelays(*node_, {"web-1"})["web-1"], 0);
  Leave(&host, "web-1");
  for (const char* name : {"web-1", "gw-7"}) EXPECT_THAT(Ask(token, name), HasCode("NAME_TAKEN"));
}

TEST_F(GroupTest, AnyIssuerAdmitsReusesAndRevokes) {
  const InviteToken token = Invite({.valid_s = 3'650 * 86'400LL, .group = "web"});
  const InviteToken kept = Invite({.group = "web"});
  StartSecond(authority_);
  Link();
  Host host = Launch(token, "web-1");
  ASSERT_TRUE(Becomes(*second_.node, "web-1", MemberState::kAlive));
  Leave(&host, "web-1");
  ASSERT_TRUE(Becomes(*second_.node, "web-1", MemberState::kLeft));
  Launch(AtSecond(token), "web-1");
  EXPECT_TRUE(Eventually([&] { return ErrorCode(Verify(host.joined)) == "CERT_REVOKED"; }));

  EXPECT_THAT(second_.issuer->tokens.Revoke("0123456789abcdef"), HasCode("TOKEN_UNKNOWN"));
  SOTTO_ASSERT_OK(second_.issuer->tokens.Revoke(TokenIdOf(token)));
  ASSERT_TRUE(Eventually([&] {
    return node_->Trust()->record().Digest() == second_.node->Trust()->record().Digest();
  }));
  EXPECT_THAT(Ask(token, "web-2"), HasCode("TOKEN_ENDED"));
  SOTTO_EXPECT_OK(Ask(kept, "web-2"));
  const auto listed = issuer_->tokens.List();
  SOTTO_ASSERT_OK(listed);
  std::map<std::string, std::string> states;
  for (const TokenInfo& one : *listed) states[one.id] = one.state + " " + one.created_by;
  EXPECT_EQ(states, (std::map<std::string, std::string>{{TokenIdOf(token), "revoked gw-1"},
                                                        {TokenIdOf(kept), "valid gw-1"}}));
}

TEST_F(GroupTest, AnEvictionRevokesTheTokenForEveryIssuer) {
  const InviteToken token = Invite({.group = "web"});
  SOTTO_ASSERT_OK(Ask(token, "web-1"));
  Evict("web-1");
  EXPECT_THAT(Ask(token, "web-2"), HasCode("TOKEN_ENDED"));
  std::filesystem::remove(folder_.path() + "/invitations");
  const auto listed = issuer_->tokens.List();
  SOTTO_ASSERT_OK(listed);
  ASSERT_EQ(listed->size(), 1u);
  EXPECT_EQ(listed->front().state, "revoked") << "the record says so";
}

TEST_F(GroupTest, ATokenOutlivesTheCaThatItWasCreatedUnder) {
  const InviteToken token = Invite({.group = "web"});
  const auto old_ca = *Credentials::FromPem(authority_.certificate_pem, authority_.key_pem);
  const PemPair next = *CreateSuccessor(*node_->Trust(), UnixSeconds());
  SOTTO_ASSERT_OK(node_->MergeRecord(*SignSuccession(
      *old_ca, *node_->Trust(), **sotto::Certificate::FromPem(next.certificate_pem))));
  PutAuthority(next);
  SOTTO_ASSERT_OK(issuer_->tokens.Reconcile());
  StartSecond(next);
  SOTTO_EXPECT_OK(Ask(AtSecond(token), "web-1"));
}

TEST_F(GroupTest, ARestartedIssuerWaitsForAMemberBeforeItAcceptsOlderTokens) {
  const InviteToken token = Invite({.group = "web"});
  const int64_t created_ms = UnixMillis();
  ListAsIssuer("gw-1", 0);
  ASSERT_TRUE(Eventually([&] { return UnixMillis() > created_ms; }));
  StartSecond(authority_, MemberState::kDead);
  EXPECT_THAT(Ask(AtSecond(token), "web-1"), HasCode("ISSUER_NOT_SYNCED"));
  SOTTO_EXPECT_OK(Ask(*second_.issuer->tokens.Create({.group = "web"}), "web-2"));
  Link();
  SOTTO_EXPECT_OK(Ask(AtSecond(token), "web-1"));
}

TEST_F(GroupTest, ATokenNamesADnsNameAndSkipsHostsThatDoNotKnowIt) {
  StartSecond(authority_);
  const std::string name = absl::StrCat("localhost:", node_->View()->advertised.front().port);
  const InviteToken token = Invite({.group = "web", .addresses = {Address(*second_.node), name}});
  EXPECT_THAT(token.dns_names, ElementsAre(name));
  EXPECT_THAT(ParseToken(ToString(token)), IsOkAndHolds(token));
  SOTTO_EXPECT_OK(Ask(token, "web-1"));
  InviteToken guessed = token;
  guessed.secret[0] ^= 1;
  EXPECT_THAT(AskToJoin(guessed, "web-2", NewKey(), milliseconds(300)),
              HasCode("JOIN_UNREACHABLE"));
}

TEST_F(GroupTest, RefusesInvalidParameters) {
  for (const InviteParams& params :
       {InviteParams{.group = "a b"}, InviteParams{.name = "gw-2", .group = "web"},
        InviteParams{.valid_s = INT64_MAX, .group = "web"}, InviteParams{.ephemeral_s = 60},
        InviteParams{.group = "web", .ephemeral_s = 86'401}, InviteParams{.addresses = {"a b:1"}},
        InviteParams{.addresses = {"0.0.0.0:1"}},
        InviteParams{.addresses = {"a:1", "b:1", "c:1", "d:1"}}}) {
    EXPECT_THAT(issuer_->tokens.Create(params), HasCode("INVITATION_INVALID"));
  }
  SOTTO_EXPECT_OK(issuer_->tokens.Create(
      {.group = std::string(40, 'g'), .addresses = {std::string(249, 'a') + ":65535"}}));
}

TEST_F(GroupTest, TheEphemeralMarkSurvivesARenewal) {
  const InviteToken token = Invite({.group = "web", .ephemeral_s = 600});
  const Host host = Launch(token, "web-1");
  const int64_t used_ms = GroupMarkOf(*host.certificate()).token_used_unix_ms;
  EXPECT_GT(used_ms, 0);
  const GroupMark mark{"web", TokenIdOf(token), 600, false, used_ms};
  EXPECT_EQ(GroupMarkOf(*host.certificate()), mark);
  EXPECT_TRUE(Eventually([&] { return EphemeralDelays(*host.node, {"web-1"})["web-1"] == 600; }));
  const auto renewed = Issuer::Open(folder_.path())
                           ->Renew({kCluster, CertificateRole::kNode, "web-1"}, *host.certificate(),
                                   *CreateCertificateRequest(NewKey()));
  SOTTO_ASSERT_OK(renewed);
  EXPECT_EQ(GroupMarkOf(**renewed), mark);
}

TEST(GroupMarkSize, TheLargestCertificateFitsIntoTheQueryOfARenewal) {
  const std::string cluster(kClusterNameBytesMax, 'c');
  const int64_t now_s = UnixSeconds();
  IssueRequest request;
  request.identity = {cluster, CertificateRole::kNode, std::string(kMemberNameBytesMax, 'n')};
  request.not_before_unix_s = now_s;
  request.not_after_unix_s = now_s + 1;
  request.admitted_unix_ms = now_s * 1'000;
  request.mark = {std::string(40, 'g'), std::string(16, 'f'), 86'400, false, now_s * 1'000};
  const PemPair ca = CreateAuthority(cluster, SigningKeyKind::kP256, now_s).value();
  const CertificateRef certificate =
      sotto::Certificate::FromPem(IssueCertificate(ca, request).value().certificate_pem).value();
  EXPECT_LE(certificate->der().size() + std::string_view(kCertificateQueryName).size(),
            kUserEventBytesMax);
}

TEST_F(GroupTest, ANameThatNeverStartedIsFreeAfterTenMinutes) {
  NameFacts facts;
  facts.applicant = {"web-1", KeyHashOf("new")};
  facts.grant.former = Invitations::Guest{"web-1", KeyHashOf("old"), 1'000};
  facts.now_unix_ms = 600'000;
  EXPECT_THAT(PlanNameReuse(facts, {}), HasCode("NAME_TAKEN"));
  facts.now_unix_ms = 601'000;
  EXPECT_EQ(PlanNameReuse(facts, {}).value_or(NameReuse()).revoke_until_ms, 601'000);
  facts.is_awaited = true;
  EXPECT_THAT(PlanNameReuse(facts, {}), HasCode("NAME_TAKEN"));
}

TEST_F(GroupTest, AnIssuerRemembersABoundedNumberOfHosts) {
  const TempDir folder;
  Invitations book(folder.path());
  invite::GroupToken token;
  token.set_secret_hash(KeyHashOf("secret"));
  token.set_group("web");
  token.set_ends_unix_s(100);
  std::vector<Invitations::GroupHost> hosts;
  for (size_t i = 0; i < Invitations::kGroupHostsMax + 2; ++i) {
    hosts.push_back({TokenIdOfHash(token.secret_hash()),
                     {absl::StrCat("web-", i), "key", static_cast<int64_t>(i) + 1}});
  }
  const auto copy = [&] {
    return book.CopyGroupTokens({token}, [](const auto&) { return "key"; }, hosts, 1);
  };
  EXPECT_THAT(copy(), IsOkAndHolds(IsEmpty())) << "all are members";
  hosts.resize(1);
  EXPECT_THAT(copy(), IsOkAndHolds(ElementsAre("web-1", "web-2")));
}

TEST_F(GroupTest, ACutOffIssuerReusesNoName) {
  const InviteToken token = Invite({.group = "web", .ephemeral_s = 600});
  Host host = Launch(token, "web-1");
  Leave(&host, "web-1");
  Launch(Invite(), "gw-2");
  ASSERT_TRUE(Eventually([&] { return node_->View()->standing.isolated; }, kWithin));
  EXPECT_THAT(Ask(token, "web-1"), HasCode("ISSUER_NOT_SYNCED"));
  SOTTO_EXPECT_OK(Verify(host.joined));
  SOTTO_EXPECT_OK(Ask(token, "web-2"));
  SOTTO_ASSERT_OK(node_->Forget("gw-2"));
  ASSERT_TRUE(Becomes(*node_, "gw-2", MemberState::kForgotten));
  SOTTO_EXPECT_OK(Ask(token, "web-1"));
}

TEST(DueToForget, ACutOffMemberWaitsUnlessItIsTheOnlyPermanentOne) {
  for (bool Standing::* flag : {&Standing::isolated, &Standing::minority}) {
    NodeView view;
    for (const char* name : {"a", "b", "e"}) view.members.emplace_back().name = name;
    const auto claims = std::make_shared<AliveClaims>();
    claims->addresses = {*ParseEndpoint("127.0.0.2:7950")};
    for (MemberInfo& member : view.members) member.claims = claims;
    view.members[0].is_self = true;
    view.members[1].state = view.members[2].state = MemberState::kDead;
    const auto due = [&](int64_t now_s, int64_t cut_off_s) {
      return DueToForget(view, {{"e", 60}}, Instant() + Duration::Seconds(now_s),
                         Instant() + Duration::Seconds(cut_off_s));
    };
    EXPECT_THAT(due(159, 100), IsEmpty());
    EXPECT_THAT(due(160, 100), ElementsAre("e"));
    view.standing.*flag = true;
    EXPECT_THAT(due(9'000, 0), IsEmpty());
    view.members[1].state = MemberState::kForgotten;
    EXPECT_THAT(due(60, 0), ElementsAre("e"));
  }
}

TEST_F(GroupTest, HostsThatStoppedBeforeThisStartAreForgotten) {
  const Host host = Launch(Invite({.group = "web", .ephemeral_s = 1}), "web-1");
  std::vector<std::string> forgotten;
  NodeEnv env(node_.get(), [](const LogRecord&) {});
  EphemeralReaper reaper(&env, {"web-1", "web-2"}, [&](const std::string& name) {
    forgotten.push_back(name);
    return absl::OkStatus();
  });
  EXPECT_TRUE(Eventually([&] { return reaper.IsDue() && !reaper.Step(); }));
  EXPECT_THAT(forgotten, ElementsAre("web-2"));
}

TEST(DropGonePeers, KeepsThePermanentOnes) {
  const TempDir folder;
  PeerBook book(folder.path(), "unit", "gw-1");
  book.Set({"gw-2", {*ParseEndpoint("127.0.0.2:7950")}, 1});
  book.Set({"web-1", {*ParseEndpoint("127.0.0.3:7950")}, 1});
  EXPECT_THAT(DropGonePeers({"web-1", "web-2"}, &book), ElementsAre("127.0.0.3:7950"));
  EXPECT_TRUE(book.Contains("gw-2"));
  EXPECT_FALSE(book.Contains("web-1"));
}

TEST(DropGonePeers, ReturnsNoMoreAddressesThanANodeTakesAsHints) {
  const TempDir folder;
  PeerBook book(folder.path(), "unit", "gw-1");
  std::set<std::string> gone;
  for (int i = 1; i <= 9; ++i) {
    const std::string name = absl::StrCat("web-", i);
    book.Set({name, {*ParseEndpoint(absl::StrCat("127.0.0.", i, ":7950"))}, 1});
    gone.insert(name);
  }
  EXPECT_EQ(DropGonePeers(gone, &book).size(), kHintsMax);
  EXPECT_THAT(book.Peers(), IsEmpty());
}

TEST(PlanNameReuse, AnAdmissionDatedInTheFutureReservesTheNameNoLonger) {
  constexpr int64_t kYearMs = 365 * 86'400'000LL;
  NameFacts facts;
  facts.applicant = {"web-1", KeyHashOf("new")};
  facts.grant.former = Invitations::Guest{"web-1", KeyHashOf("old"), kYearMs};
  facts.now_unix_ms = 1'000;
  EXPECT_EQ(PlanNameReuse(facts, {}).value_or(NameReuse()).revoke_until_ms, kYearMs);
  facts.admitted_ago_ms = 599'000;
  EXPECT_THAT(PlanNameReuse(facts, {}), HasCode("NAME_TAKEN"));
  facts.admitted_ago_ms = 600'000;
  SOTTO_EXPECT_OK(PlanNameReuse(facts, {}));
}

TEST_F(GroupTest, ATokenThatCouldNotBeStoredIsRevoked) {
  std::filesystem::create_directory(folder_.File("invitations"));
  EXPECT_FALSE(issuer_->tokens.Create({.group = "web"}).ok());
  std::filesystem::remove(folder_.File("invitations"));
  const auto listed = issuer_->tokens.List();
  SOTTO_ASSERT_OK(listed);
  ASSERT_EQ(listed->size(), 1u);
  EXPECT_EQ(listed->front().state, "revoked");
}

TEST(DueToForget, OnlyPermanentMembersForgetAndOnlyEphemeralOnes) {
  const std::map<std::string, int64_t> delays = {{"a", 60}, {"d", 60}, {"e", 60}, {"f", 60}};
  const auto due = [&](const std::string& self, int64_t after_s) {
    NodeView view;
    for (const char* name : {"a", "b", "c", "d", "e", "f", "g"}) {
      MemberInfo& member = view.members.emplace_back();
      member.name = name;
      member.is_self = name == self;
    }
    view.members[3].state = view.members[6].state = MemberState::kDead;
    view.members[4].state = MemberState::kLeft;
    view.members[5].state = MemberState::kSuspect;
    return DueToForget(view, delays, Instant() + Duration::Seconds(after_s));
  };
  EXPECT_THAT(due("b", 59), IsEmpty());
  EXPECT_THAT(due("b", 60), ElementsAre("d", "e"));
  EXPECT_THAT(due("c", 60), IsEmpty());
  EXPECT_THAT(due("c", 90), ElementsAre("d", "e"));
  EXPECT_THAT(due("a", 9'000), IsEmpty());
}

}  // namespace
}  // namespace sotto
