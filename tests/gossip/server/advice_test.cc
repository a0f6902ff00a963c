// Tests that the pages and the remedies fit each setup.
#include "gossip/server/advice.h"

#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <regex>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "gossip/agent/diagnostics/finding_list.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/error_details.h"
#include "gossip/server/codes/advice.h"
#include "gossip/server/codes/codes.h"
#include "sotto/coded_error.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

struct SetupRule {
  int bit;
  const char* refused;  // a regular expression for advice that does not work with this bit
  std::string exempt;   // codes that such a node cannot meet, or whose advice is for another host
};

const std::string kJoinCodes =
    "BACKUP_INVALID GUEST_WRONG_HOST HOST_SET_UP INVITATIONS_CORRUPT INVITATIONS_FULL "
    "INVITATION_INVALID JOIN_OTHER_CLUSTER JOIN_UNREACHABLE NAME_TAKEN NOT_ENROLLED "
    "REJOIN_UNFINISHED TOKEN_ENDED TOKEN_INCOMPLETE TOKEN_INVALID TOKEN_OTHER_NAME TOKEN_UNKNOWN "
    "TOKEN_USED_UP ";
const std::string kIssuerCodes =
    "CA_REJOIN_PENDING CA_ROTATION_PENDING EVICTED_ISSUER EVICTION_INVALID GROUP_HOST_PRIVILEGED "
    "GROUP_RULES_NOT_ENFORCED ISSUER_ABSENT ISSUER_EVICTED ISSUER_NOT_SYNCED ISSUER_NOT_TRUSTED "
    "ISSUER_PENDING ISSUER_UNSUPPORTED ISSUER_UNUSABLE STORE_EXPOSED ";

const SetupRule kSetupRules[] = {
    {NodeSetup::kReplica,
     "sotto (invite|join TOKEN|issuer|ca rotate|evict|init|reset|backup|certs issue)|"
     "keys import [^`]*--replace|discovery\\.enabled|(systemctl \\w+|journalctl -u) sottod",
     // It has no SQLite file, and a new state. The last three are about the shared database.
     kJoinCodes + kIssuerCodes +
         "DB_MISSING STATE_EXHAUSTED KEY_RETURNS KEY_ROW_IGNORED ROW_CHANGED"},
    {NodeSetup::kCompanyCertificate,
     "sotto (invite|join TOKEN|issuer|ca rotate|evict|certs (issue|revoke))",
     // The last code needs four billion starts.
     kJoinCodes + kIssuerCodes + "STATE_EXHAUSTED"},
    {NodeSetup::kEmbedded,
     "(systemctl \\w+|journalctl -u|pidof|[Ss]tart|[Rr]eload) sottod|sottod --", ""},
    {NodeSetup::kServerStore, "sqlite3|fuser|For SQLite", ""},
    {NodeSetup::kDatabaseLocks, "lock voters",
     // These are about voters.
     "GROUP_HOST_PRIVILEGED LOCK_CHANGE_BUSY LOCK_CHANGE_UNFINISHED LOCK_MEMBER_UNREACHABLE "
     "LOCK_NO_VOTERS LOCK_VOTERS_EPHEMERAL LOCK_VOTER_DOWN"},
};

std::string FixIn(int setup, const CodeInfo& page) { return FindAdvice(page.code, setup).fix; }

AgentStatus StatusIn(int setup) {
  AgentStatus status;
  status.node = "a";
  status.view = std::make_shared<NodeView>();
  status.setup = setup;
  return status;
}

// The page's fix, and what `sotto status` adds to a finding with this code.
std::string AllAdviceIn(int setup, const CodeInfo& page) {
  AgentStatus status = StatusIn(setup);
  status.lasting_notes = {{std::string(page.code), NoteLevel::kRed, "text"}};
  std::string text = FixIn(setup, page);
  for (const HealthFinding& one : ListFindings(status, DiagnoseAgent(status))) {
    if (one.code != page.code) continue;
    EXPECT_NE(one.command, "") << "older CLIs hide the remedy of " << one.code;
    text += "\n" + one.text + "\n" + one.remedy + ": " + one.command;
  }
  return text;
}

std::vector<int> SingleSetups() {
  std::vector<int> setups = {0};
  for (int bit = 1; bit <= NodeSetup::kImage; bit *= 2) setups.push_back(bit);
  return setups;
}

// This finds an unknown placeholder, and one in a text that is shown without filling.
TEST(PlaceholderTest, NoneReachesAUser) {
  const std::regex placeholder(R"(\{\w+\})");
  for (const CodeInfo& page : AllCodes()) {
    std::set<std::string> texts = {std::string(page.what), FindAdvice(page.code).why};
    for (const std::string& fix : FixesBySetup(page.code)) texts.insert(fix);
    for (const int setup : SingleSetups()) texts.insert(AllAdviceIn(setup, page));
    for (const std::string& text : texts) {
      EXPECT_FALSE(std::regex_search(text, placeholder)) << page.code << ": " << text;
    }
  }
}

TEST(PlaceholderTest, NoFixSpellsOutAnExample) {
  const Placeholders values = {
      .port = 1, .socket = "S", .socket_dir = "D", .state_dir = "T", .log_dir = "L", .user = "U"};
  const std::regex example("7950|/(run|var/lib|var/log)/sotto|(-o|sudo -u|chown|-R) sotto[ :]");
  for (const CodeInfo& page : AllCodes()) {
    std::set<std::string> fixes;
    for (const int setup : SingleSetups()) fixes.insert(FindAdvice(page.code, setup, values).fix);
    for (const std::string& fix : fixes) {
      EXPECT_FALSE(std::regex_search(fix, example)) << page.code << ": " << fix;
    }
  }
}

TEST(PlaceholderTest, AValueIsCopiedAsItIs) {
  EXPECT_THAT(FindAdvice("STATE_UNREADABLE", 0, {.state_dir = "/{user}/7950", .user = "app"}).fix,
              HasSubstr("`chown -R app: /{user}/7950`"));
}

TEST(PlaceholderTest, TheExamplesAreTheDefaults) {
  EXPECT_EQ(Placeholders().port, kDefaultPort);
  EXPECT_THAT(FindAdvice("DIAL_FAILED").fix, HasSubstr("`nc -vz HOST 7950`"));
}

TEST(ErrorAdviceTest, ThePageCompletesAnErrorsOwnAdvice) {
  const absl::Status plain = CodedError(absl::StatusCode::kUnavailable, "DIAL_FAILED", "refused");
  const absl::Status error = WithContext(WithAdvice(plain, {.fix = "Start gw-2."}), "gw-2");
  EXPECT_EQ(AdviceText(WithRealValues(error, {})), "error DIAL_FAILED: gw-2: refused\n  why     " +
                                                       FindAdvice("DIAL_FAILED").why +
                                                       "\n  do      Start gw-2.");
  EXPECT_EQ(AdviceFor(WithAdvice(plain, {.why = "It is down."})).fix,
            FindAdvice("DIAL_FAILED").fix);
  EXPECT_EQ(AdviceText(AdvisedError(plain.code(), "DIAL_FAILED", "start gw-2")),
            "error DIAL_FAILED: start gw-2");
}

// A path from the user can contain both.
TEST(ErrorAdviceTest, AFieldKeepsTabsAndLineBreaks) {
  absl::Status error = WithAdvice(absl::UnknownError("failed"), {.why = "a\nb\tc", .fix = "d"});
  error = WithAdvice(error, {.fix = "e"});
  EXPECT_EQ(AdviceFor(error).why, "a\nb\tc");
  EXPECT_EQ(AdviceFor(error).fix, "d\ne");
}

TEST(SetupAdviceTest, NoAdviceNamesWhatTheSetupRefuses) {
  // A page's last sentence may name its condition.
  const std::regex conditional("For sottod under systemd, .*");
  for (const SetupRule& rule : kSetupRules) {
    const std::regex refused(rule.refused);
    const std::set<std::string> exempt = absl::StrSplit(rule.exempt, ' ', absl::SkipEmpty());
    for (const CodeInfo& page : AllCodes()) {
      if (exempt.contains(std::string(page.code))) continue;
      std::set<std::string> texts;
      // A row needs only one of its bits, so pairs of bits reach every text.
      for (int other = 1; other <= NodeSetup::kImage; other *= 2)
        texts.insert(AllAdviceIn(rule.bit | other, page));
      for (const std::string& text : texts) {
        EXPECT_FALSE(std::regex_search(std::regex_replace(text, conditional, ""), refused))
            << page.code << " with bit " << rule.bit << ": " << text;
      }
    }
  }
}

TEST(SetupAdviceTest, NoPageCallsAnEmbeddedNodeSottod) {
  // These pages tell the program sottod from other nodes.
  const std::regex about_sottod(
      "only sottod serves|sottod or a program|sottod uses neither|sottod\\.service|For sottod.*");
  for (const CodeInfo& page : AllCodes()) {
    if (page.code == "DEMO_NO_SOTTOD") continue;
    for (const std::string& text :
         {std::string(page.what), std::string(page.why), FixIn(NodeSetup::kEmbedded, page)}) {
      EXPECT_THAT(std::regex_replace(text, about_sottod, ""), ::testing::Not(HasSubstr("sottod")))
          << page.code;
    }
  }
}

TEST(SetupAdviceTest, EveryCodeOfTheTableHasAPage) {
  for (const CodeInfo& page : AllCodes()) {
    for (const SetupAdvice* variant : AdviceVariants(page.code)) {
      const std::vector<std::string> codes = absl::StrSplit(std::string(variant->codes), ' ');
      for (const std::string& code : codes) EXPECT_NE(FindCode(code), nullptr) << code;
    }
  }
}

TEST(SetupAdviceTest, AHostKeepsItsCommands) {
  EXPECT_THAT(AllAdviceIn(0, *FindCode("RESTART_NEEDED")), HasSubstr(": systemctl restart sottod"));
  EXPECT_THAT(AllAdviceIn(0, *FindCode("EVICTED")), HasSubstr("To rejoin, run `sotto invite a`"));
  EXPECT_THAT(AllAdviceIn(0, *FindCode("NO_ISSUER")), HasSubstr(": sotto issuer add --recovery"));
}

TEST(SetupAdviceTest, AVariantKeepsTheRepairsThatStillApply) {
  for (const char* code : {"MEMBER_DEAD", "KEY_STILL_NEEDED"})
    EXPECT_THAT(FixIn(NodeSetup::kReplica, *FindCode(code)), HasSubstr("`sotto forget NAME`"));
  EXPECT_THAT(FixIn(NodeSetup::kCompanyCertificate, *FindCode("KEY_MISSING")),
              HasSubstr("--repair"));
}

TEST(SetupAdviceTest, AFailedLockDatabaseIsNotBlamedOnASetting) {
  const std::string advice = AllAdviceIn(NodeSetup::kDatabaseLocks, *FindCode("LOCK_NO_MAJORITY"));
  EXPECT_THAT(advice, HasSubstr("If the database has failed"));
  EXPECT_THAT(advice, ::testing::Not(HasSubstr("granted_by")));
}

TEST(SetupAdviceTest, ASocketInUseMayBelongToAnEmbeddedNode) {
  for (const char* code : {"ADMIN_SOCKET_IN_USE", "ADDRESS_IN_USE"})
    EXPECT_THAT(std::string(FindCode(code)->why), HasSubstr("Another node"));
}

TEST(SetupAdviceTest, TheCertificateDecidesWhoIssuedIt) {
  const TestPki pki;
  const auto path = std::filesystem::path(testing::TempDir()) / "node.crt";
  AgentConfig config;
  config.tls.members = "dns:{name}.corp.example";
  config.tls.cert = path;
  EXPECT_EQ(ConfiguredSetup(config), NodeSetup::kCompanyCertificate);
  std::ofstream(path) << pki.Issue("a").certificate_pem;
  EXPECT_EQ(ConfiguredSetup(config), 0);
}

TEST(SetupAdviceTest, TheImageGetsNoProgramThatItLacks) {
  for (const char* code : {"NOT_PERMITTED", "DAEMON_GONE", "FILE_UNREADABLE", "STATE_UNWRITABLE"}) {
    const std::string advice = FixIn(NodeSetup::kImage, *FindCode(code));
    EXPECT_THAT(advice, HasSubstr("container")) << code;
    EXPECT_FALSE(std::regex_search(advice, std::regex("sudo|systemctl|journalctl|namei|install")))
        << advice;
  }
}

TEST(SetupAdviceTest, AFindingPassesOnTheAdviceOfItsError) {
  const AgentStatus status = StatusIn(0);
  const HealthNote note{.code = "DISCOVERY_FAILED",
                        .level = NoteLevel::kYellow,
                        .text = "text",
                        .error = "DB_TIMEOUT"};
  EXPECT_EQ(ListFindings(status, {note}).at(0).command, "sotto explain DB_TIMEOUT");
}

}  // namespace
}  // namespace sotto
