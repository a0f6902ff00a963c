// The parts of `sotto render`: the template, the output file, the schedule and the commands.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/render/minimum.h"
#include "cmd/sotto/render/output_file.h"
#include "cmd/sotto/render/removal_watch.h"
#include "cmd/sotto/render/schedule.h"
#include "cmd/sotto/render/template.h"
#include "gossip/server/api/codec.h"
#include "gossip/server/api/services/instance_lists.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "tests/support/temp_dir.h"

namespace sotto::cli {
namespace {

namespace fs = std::filesystem;
using std::chrono::milliseconds;
using ::testing::HasSubstr;

api::Instance Web(const std::string& member, const std::string& address = "10.0.0.1",
                  api::Map<std::string> labels = {}) {
  return {.service = "web",
          .id = "web",
          .member = member,
          .address = address,
          .port = 80,
          .weight = 2,
          .labels = std::move(labels),
          .served = true};
}

// The text, or the error.
std::string Rendered(const std::string& text, const std::vector<api::Instance>& instances,
                     size_t min = 0, const std::vector<api::Member>& members = {}) {
  const auto source = ServiceTemplate::Parse(text);
  if (!source.ok()) return Describe(source.status());
  const auto selection = LastGoodLists().Select(source->needs(), instances, {min});
  const auto result =
      selection.ok() ? source->Render(selection->lists, members) : selection.status();
  return result.ok() ? *result : Describe(result.status());
}

TEST(ServiceTemplate, ListsServedInstancesInOrder) {
  api::Instance failing = Web("c");
  failing.served = false;
  EXPECT_EQ(
      Rendered("top\n{{#services.web}}\n  {{name}} {{endpoint}} {{weight}}{{^last}},{{/last}}\n"
               "{{/services.web}}\nend\n",
               {Web("b", "fd00::1"), failing, Web("a")}),
      "top\n  a:web 10.0.0.1:80 2,\n  b:web [fd00::1]:80 2\nend\n");
}

TEST(ServiceTemplate, RemovesOnlyStandaloneLines) {
  for (const auto& [text, expected] : std::vector<std::pair<std::string, std::string>>{
           {"a\n  {{#labels.x}}\nb\n\t{{/labels.x}} \nc\n", "a\nc\n"},
           {"a\r\n{{^last}}\r\nb\r\n{{/last}}\r\nc\r\n", "a\r\nc\r\n"},
           {"{{ #last }}\n\n{{ /last }}\n\n", "\n\n"},
           {"a\n {{! two\nlines }}\n{{!port}}\nb\n", "a\nb\n"},
           {"a {{! c }}\n {{! c }} b\n", "a \n  b\n"},
           {" {{labels.x}}\n {{&port}}\n", " \n 80\n"},
           {" {{#last}}{{/last}}\n", " \n"},
           {"{\n{{#last}}\n}\n{{/last}}\n", "{\n}\n"}}) {
    EXPECT_EQ(Rendered(" {{#services.web}}\n" + text + " {{/services.web}}", {Web("a")}), expected);
  }
  EXPECT_EQ(Rendered("a\n{{#services.web}}\nb\n{{/services.web}}\nc", {}), "a\nc");
}

TEST(ServiceTemplate, ReadsTheEncodingsOfAConfigurationFile) {
  const std::string text = "{{#services.web}}\n{{port}}\n{{/services.web}}\n";
  std::string utf16 = "\xff\xfe";
  std::string with_cr;
  for (const char c : text) {
    utf16 += {c, '\0'};
    with_cr += c == '\n' ? '\r' : c;
  }
  for (const std::string& saved : {"\xef\xbb\xbf" + text, utf16, with_cr}) {
    EXPECT_EQ(Rendered(saved, {Web("a")}), "80\n");
  }
}

TEST(ServiceTemplate, LabelsAreOptionalAndNotEscaped) {
  EXPECT_EQ(Rendered("{{#services.web}}{{member}}{{#labels.u}} {{labels.u}}{{/labels.u}};"
                     "{{/services.web}}",
                     {Web("a", "10.0.0.1", {{"u", "/x=1"}}), Web("b", "10.0.0.1", {{"u", ""}})}),
            "a /x=1;b;");
}

TEST(ServiceTemplate, TextThatCouldBeSyntaxNeverReachesTheFile) {
  const std::string text = "{{#services.web}}{{member}} {{address}} {{labels.z}};{{/services.web}}";
  for (const char* bad : {"a\nb", "a;b", "a b", "{{id}}", "$x", "a#", "\"", "\\"}) {
    EXPECT_EQ(Rendered(text, {Web("a", "10.0.0.1", {{"z", bad}}), Web(bad), Web("b", bad),
                              Web("c", std::string("fe80::1%") + bad)}),
              "");
  }
}

TEST(ServiceTemplate, EachNamedServiceNeedsTheMinimum) {
  const std::string text =
      "{{#services.web}}w{{/services.web}}{{^services.db}}none{{/services.db}}";
  EXPECT_THAT(Rendered(text, {Web("a")}, 1), HasSubstr("RENDER_BELOW_MIN: the service db has 0"));
  EXPECT_EQ(Rendered(text, {Web("a")}, 0), "wnone");
}

api::Instance Tagged(const std::string& service, const std::string& member, api::Strings tags,
                     bool served = true) {
  api::Instance instance = Web(member);
  instance.service = service;
  instance.tags = std::move(tags);
  instance.served = served;
  return instance;
}

TEST(ServiceTemplate, SelectsByTag) {
  const std::vector instances = {Tagged("db", "a", {"v1.2", "x; {{y}}"}),
                                 Tagged("db", "b", {"v2"})};
  EXPECT_EQ(Rendered("{{#services.db.v1.2}}{{member}}{{^last}},{{/last}}{{/services.db.v1.2}}",
                     instances),
            "a");
  EXPECT_EQ(
      Rendered("{{#services.db}}{{#tags.v2}}{{member}}{{/tags.v2}}{{/services.db}}", instances),
      "b");
  EXPECT_THAT(Rendered("{{#services.db.v3}}{{/services.db.v3}}", instances, 1),
              HasSubstr("db.v3 has 0"));
}

TEST(ServiceTemplate, LoopsOverAllServices) {
  const std::string text =
      "{{#services}}{{service}}{{#tags.public}}*{{/tags.public}}="
      "{{#instances}}{{member}}{{^last}},{{/last}}{{/instances}}{{^instances}}-{{/instances}}"
      "{{^last}} {{/last}}{{/services}}";
  const std::vector instances = {Web("b"), Tagged("web", "a", {"public"}),
                                 Tagged("db", "a", {}, false), Tagged("node_exporter", "c", {}),
                                 Tagged("a;b", "c", {})};
  EXPECT_EQ(Rendered(text, instances, 0), "db=- node_exporter=c web*=a,b");
  EXPECT_EQ(Rendered(text, instances, 1), "node_exporter=c web*=a,b");
}

TEST(ServiceTemplate, LoopsOverMembersThatHaveNotLeft) {
  const std::vector<api::Member> members = {
      {.name = "b", .state = "dead", .addresses = {"[fd00::2]:1"}},
      {.name = "a", .state = "suspect", .addresses = {"10.0.0.1:1"}},
      {.name = "c", .state = "left", .addresses = {"10.0.0.3:1"}}};
  EXPECT_EQ(Rendered("{{#members}}{{member}} {{address}}{{^alive}} down{{/alive}};{{/members}}", {},
                     1, members),
            "a 10.0.0.1;b fd00::2 down;");
}

TEST(LastGoodLists, AnEmptyServiceKeepsItsListAcrossARestart) {
  const TemplateNeeds needs{.lists = {"db", "web"}};
  LastGoodLists first("damaged");
  ASSERT_TRUE(first.Select(needs, {Tagged("db", "a", {}), Web("a")}, {}).ok());
  const auto selection = LastGoodLists(first.Encode()).Select(needs, {Web("b")}, {});
  ASSERT_TRUE(selection.ok());
  EXPECT_EQ(ErrorCode(selection->held), "RENDER_BELOW_MIN");
  EXPECT_EQ(selection->lists.at("db").at(0).member, "a");
  EXPECT_EQ(selection->lists.at("web").at(0).member, "b");
}

TEST(LastGoodLists, ALoopKeepsAFailingServiceAndDropsARemovedOne) {
  const TemplateNeeds needs{.all_services = true};
  LastGoodLists lists;
  ASSERT_TRUE(lists.Select(needs, {Tagged("db", "a", {}), Web("a")}, {}).ok());
  const auto selection = lists.Select(needs, {Tagged("db", "a", {}, false)}, {});
  ASSERT_TRUE(selection.ok());
  EXPECT_EQ(selection->lists.size(), 1u);
  EXPECT_EQ(selection->lists.at("db").size(), 1u);
}

TEST(LastGoodLists, ALoopKeepsAServiceThatMayStillExist) {
  const TemplateNeeds needs{.all_services = true};
  LastGoodLists lists;
  ASSERT_TRUE(lists.Select(needs, {Tagged("db", "far", {}), Web("near")}, {}).ok());
  const auto selection = lists.Select(
      needs, {}, {}, {.may_exist = [](const api::Instance& one) { return one.member == "far"; }});
  ASSERT_TRUE(selection.ok());
  EXPECT_THAT(selection->lists, ::testing::ElementsAre(::testing::Key("db")));
  EXPECT_EQ(ErrorCode(selection->held), "RENDER_BELOW_MIN");
}

TEST(LastGoodLists, ALoopReportsServedInstancesThatItOmits) {
  const auto selection = LastGoodLists().Select({.all_services = true}, {Web("a")}, {2});
  ASSERT_TRUE(selection.ok());
  EXPECT_TRUE(selection->lists.empty());
  EXPECT_THAT(Describe(selection->held), HasSubstr("web has 1 of the 2"));
}

constexpr char kWithoutBranch[] = "{{#services.web}}{{member}}{{/services.web}}";
constexpr char kWithBranch[] =
    "{{#services.web}}{{member}}{{/services.web}}{{^services.web}}none{{/services.web}}";

api::Instance Unserved(api::Instance instance, const char* status) {
  instance.status = status;
  instance.served = false;
  return instance;
}

// Renders one snapshot after another.
class HeldFile {
 public:
  explicit HeldFile(const std::string& text, size_t min = 1)
      : source_(*ServiceTemplate::Parse(text)), min_(min) {}

  std::string After(const std::vector<api::Instance>& instances) {
    const auto fate_of = [this](const api::Instance& one, bool) { return fates[one.member]; };
    const auto selection = lists_.Select(source_.needs(), instances, {min_}, {.fate_of = fate_of});
    held = selection.ok() ? selection->held : selection.status();
    return selection.ok() ? *source_.Render(selection->lists, {}) : "unwritten";
  }

  std::map<std::string, InstanceFate> fates;  // by member
  absl::Status held;

 private:
  const ServiceTemplate source_;
  const size_t min_;
  LastGoodLists lists_;
};

TEST(LastGoodLists, AHeldListDropsEvictedMembersWhateverTheTemplate) {
  HeldFile file(kWithoutBranch, 2);
  EXPECT_EQ(file.After({Web("a"), Web("b")}), "ab");
  file.fates["a"] = InstanceFate::kEvicted;
  EXPECT_EQ(file.After({}), "b");
  EXPECT_EQ(ErrorCode(file.held), "RENDER_BELOW_MIN");
  file.fates["b"] = InstanceFate::kEvicted;
  EXPECT_EQ(file.After({}), "");
  EXPECT_THAT(Describe(file.held), HasSubstr("has no {{^services.web}} section"));
}

TEST(LastGoodLists, AFailureKeepsTheLastInstanceAndADrainDropsIt) {
  HeldFile file(kWithBranch);
  EXPECT_EQ(file.After({Web("a")}), "a");
  EXPECT_EQ(file.After({Unserved(Web("a"), "failing")}), "a");
  EXPECT_EQ(ErrorCode(file.held), "RENDER_BELOW_MIN");
  EXPECT_EQ(file.After({Unserved(Web("a"), "draining")}), "none");
  EXPECT_TRUE(file.held.ok());
  EXPECT_EQ(file.After({Unserved(Web("a"), "failing")}), "none");
  EXPECT_EQ(ErrorCode(file.held), "RENDER_BELOW_MIN");
}

TEST(LastGoodLists, AMissingInstanceStaysUntilItIsKnownToBeWithdrawn) {
  HeldFile file(kWithBranch);
  EXPECT_EQ(file.After({Web("a")}), "a");
  EXPECT_EQ(file.After({}), "a");
  file.fates["a"] = InstanceFate::kWithdrawn;
  EXPECT_EQ(file.After({}), "none");
}

TEST(LastGoodLists, AnEditedInstanceLosesItsOldEntry) {
  HeldFile moved(kWithBranch);
  EXPECT_EQ(moved.After({Web("a")}), "a");
  EXPECT_EQ(moved.After({Unserved(Web("a", "10.0.0.9"), "failing")}), "none");
  HeldFile demoted(
      "{{#services.db.main}}{{member}}{{/services.db.main}}"
      "{{^services.db.main}}none{{/services.db.main}}");
  EXPECT_EQ(demoted.After({Tagged("db", "a", {"main"})}), "a");
  EXPECT_EQ(demoted.After({Tagged("db", "a", {"standby"})}), "none");
}

TEST(LastGoodLists, OnlyATemplateWithABranchGetsAnEmptyList) {
  const std::string loop = "{{#services}}{{#instances}}{{member}}{{/instances}}";
  const std::vector<api::Instance> drained = {Unserved(Web("a"), "draining")};
  for (const auto& [text, branch] :
       {std::pair<std::string, std::string>(kWithoutBranch, "{{^services.web}}"),
        {loop + "{{/services}}", "{{^instances}}"}}) {
    HeldFile file(text);
    EXPECT_EQ(file.After({Web("a")}), "a");
    EXPECT_EQ(file.After(drained), "a");
    EXPECT_THAT(Describe(file.held), HasSubstr("has no " + branch + " section"));
  }
  HeldFile file(loop + "{{^instances}}none{{/instances}}{{/services}}");
  EXPECT_EQ(file.After({Web("a")}), "a");
  EXPECT_EQ(file.After(drained), "none");
}

TEST(LastGoodLists, ADrainedServiceNeedsNoEarlierList) {
  const api::Instance drained = Unserved(Web("a"), "draining");
  EXPECT_EQ(HeldFile(kWithBranch).After({drained}), "none");
  EXPECT_EQ(HeldFile(kWithoutBranch).After({drained}), "unwritten");
  EXPECT_EQ(HeldFile(kWithBranch).After({drained, Unserved(Web("b"), "failing")}), "unwritten");
}

TEST(LastGoodLists, ARollingDeployBelowTheMinimumKeepsEveryServedInstance) {
  HeldFile file(kWithoutBranch, 3);
  const api::Instance failed = Unserved(Web("c"), "failing");
  EXPECT_EQ(file.After({Web("a"), Web("b"), Web("c")}), "abc");
  EXPECT_EQ(file.After({Unserved(Web("a"), "draining"), Web("b"), failed}), "bc");
  EXPECT_EQ(file.After({Web("a"), Unserved(Web("b"), "draining"), failed}), "ac");
}

class RemovalWatchTest : public ::testing::Test {
 protected:
  RemovalWatchTest() {
    web_.member_state = "alive";
    See("alive", "first", {web_});
  }

  void See(const char* state, const char* boot_id, const std::vector<api::Instance>& instances) {
    watch_.OnMembers({{.name = "a", .state = state, .boot_id = boot_id}}, now_);
    watch_.OnInstances(instances);
  }
  bool IsRemoved() const { return watch_.IsRemoved(web_, now_); }

  api::Instance web_ = Web("a");
  RemovalWatch watch_;
  RemovalWatch::Clock::time_point now_;
};

TEST_F(RemovalWatchTest, ARunningProcessRemovesAnInstanceAtOnce) {
  See("alive", "first", {});
  EXPECT_TRUE(IsRemoved());
}

TEST_F(RemovalWatchTest, ANewProcessGetsTimeToOfferIt) {
  See("alive", "second", {web_});  // the old process's instances are still shown
  See("alive", "second", {});
  EXPECT_FALSE(IsRemoved());
  now_ += RemovalWatch::kStartTime;
  EXPECT_TRUE(IsRemoved());
}

TEST_F(RemovalWatchTest, ANewProcessThatHasOfferedItRemovesItAtOnce) {
  See("alive", "second", {});
  See("alive", "second", {web_});
  See("alive", "second", {});
  EXPECT_TRUE(IsRemoved());
}

TEST_F(RemovalWatchTest, ARemovalAfterAnExpiredTtlIsAFailure) {
  api::Instance expired = Unserved(web_, "failing");
  expired.reason = "ttl_expired";
  See("alive", "first", {expired});
  See("alive", "first", {});
  EXPECT_FALSE(IsRemoved());
  See("alive", "first", {web_});
  See("alive", "first", {});
  EXPECT_TRUE(IsRemoved());
}

TEST_F(RemovalWatchTest, AMemberThatIsDownRemovesNothing) {
  for (const char* state : {"dead", "left"}) {
    See(state, "first", {});
    now_ += RemovalWatch::kStartTime;
    EXPECT_FALSE(IsRemoved());
  }
}

TEST(InstanceLists, KeepEveryFieldAndIgnoreADamagedFile) {
  api::Instance web = Web("a", "fd00::1", {{"zone", "z"}});
  web.tags = {"a b", "c"};
  web.status = "passing";
  const std::string bytes = api::EncodeInstanceLists({{"web.c", {web}}, {"db", {}}});
  EXPECT_EQ(api::ToJson(api::DecodeInstanceLists(bytes).at("web.c").at(0)), api::ToJson(web));
  EXPECT_TRUE(api::DecodeInstanceLists(bytes).contains("db"));
  for (size_t i = 0; i < bytes.size(); ++i) {
    std::string flipped = bytes;
    flipped[i] ^= 1;
    EXPECT_TRUE(api::DecodeInstanceLists(flipped).empty());
    EXPECT_TRUE(api::DecodeInstanceLists(bytes.substr(0, i)).empty());
  }
}

TEST(ServiceTemplate, ALoopMergesNamesThatDifferInCase) {
  EXPECT_EQ(
      Rendered("{{#services}}{{service}}={{#instances}}{{member}}{{/instances}} {{/services}}",
               {Tagged("Web", "a", {}), Web("b"), Tagged("DB", "a", {})}),
      "DB=a web=ab ");
}

TEST(ServiceTemplate, SkipsAByteOrderMark) {
  EXPECT_EQ(Rendered("\xef\xbb\xbf{{#services.web}}\n{{member}}\n{{/services.web}}\n", {Web("a")}),
            "a\n");
}

TEST(ServiceTemplate, RejectsMistakes) {
  std::string deep;
  for (int i = 0; i < 20'000; ++i) deep += "{{#a}}";
  for (const auto& [text, why] : std::vector<std::pair<std::string, std::string>>{
           {"\n{{#services.web}}{{adress}}{{/services.web}}", "line 2: unknown variable"},
           {"{{port}}", "only valid inside"},
           {"{{^services.web}}{{port}}{{/services.web}}", "only valid inside"},
           {"{{services.web}}", "is a list"},
           {"{{#services.w!}}{{/services.w!}}", "valid service"},
           {"{{#services.a}}{{#services.b}}{{/services.b}}{{/services.a}}", "another service"},
           {"{{#services.web}}", "Unclosed section"},
           {"{{#services.web}}{{tags.a}}{{/services.web}}", "never inserted"},
           {"{{#services.web}}{{#tags}}{{.}}{{/tags}}{{/services.web}}", "unknown variable"},
           {"{{#services}}{{port}}{{/services}}", "only valid inside"},
           {"{{#members}}{{#instances}}{{/instances}}{{/members}}", "only valid directly"},
           {"{{>other}}", "include"},
           {"{{ =< >=}}", "delimiters"},
           {"plain text", "names no service"},
           {deep, "at most 256 sections"},
           {std::string(ServiceTemplate::kBytesMax + 1, 'x'), "larger than"}}) {
    EXPECT_THAT(Rendered(text, {}), AllOf(HasSubstr("TEMPLATE_INVALID"), HasSubstr(why)));
  }
}

class RenderedFile : public ::testing::Test {
 protected:
  absl::StatusOr<OutputFile> Open(const std::string& path) {
    const auto check = [this](const std::string& candidate) {
      during_check_ = Content();
      return *ReadPlainFile(candidate) == "bad" ? absl::InternalError("bad") : absl::OkStatus();
    };
    return OutputFile::Open(path, {check, [this] { return reload_; }});
  }
  std::string Content() const { return ReadPlainFile(path_).value_or("missing"); }

  TempDir directory_;
  const std::string path_ = directory_.path() + "/web.conf";
  std::string during_check_;
  absl::Status reload_;
};

TEST_F(RenderedFile, ChangesOnlyAfterTheCheckAndOnlyIfTheTextDiffers) {
  OutputFile file = *Open(path_);
  EXPECT_TRUE(*file.Replace("one"));
  EXPECT_EQ(during_check_, "missing");
  EXPECT_TRUE(file.Reload().ok());
  EXPECT_FALSE(*file.Replace("one"));
  EXPECT_FALSE(file.Replace("bad").ok());
  EXPECT_EQ(Content(), "one");
  EXPECT_FALSE(file.reload_pending());
  EXPECT_FALSE(fs::exists(directory_.path() + "/.web.conf.new"));
}

TEST_F(RenderedFile, AMissedReloadSurvivesARestart) {
  reload_ = absl::InternalError("not running");
  {
    OutputFile file = *Open(path_);
    EXPECT_TRUE(*file.Replace("one"));
    EXPECT_FALSE(file.Reload().ok());
  }
  reload_ = absl::OkStatus();
  EXPECT_TRUE(Open(path_)->reload_pending());
  EXPECT_TRUE(Open(path_)->Reload().ok());
  EXPECT_FALSE(Open(path_)->reload_pending());
}

TEST_F(RenderedFile, KeepsTheModeAndASymbolicLink) {
  ASSERT_TRUE(AtomicWrite(path_, "old", 0640).ok());
  const std::string link = directory_.path() + "/link";
  fs::create_symlink("web.conf", link);
  OutputFile file = *Open(link);
  EXPECT_TRUE(*file.Replace("new"));
  EXPECT_EQ(Content(), "new");
  EXPECT_TRUE(fs::is_symlink(link));
  EXPECT_EQ(fs::status(path_).permissions(), fs::perms(0640));
  EXPECT_EQ(ErrorCode(Open(path_).status()), "RENDER_LOCKED");
}

TEST_F(RenderedFile, RefusesADirectoryAndAMissingParent) {
  EXPECT_EQ(ErrorCode(Open(directory_.path()).status()), "FILE_NOT_REGULAR");
  EXPECT_EQ(ErrorCode(Open(path_ + "/below").status()), "FILE_MISSING");
}

RenderSchedule::Time At(int ms) { return RenderSchedule::Time(milliseconds(ms)); }

TEST(RenderSchedule, WaitsForAQuietMomentButAtMostTwoSeconds) {
  RenderSchedule schedule;
  EXPECT_FALSE(schedule.IsDue(At(0)));
  for (int now = 0; now < 2000; now += 100) {
    schedule.OnChange(At(now));
    EXPECT_FALSE(schedule.IsDue(At(now + 99)));
  }
  EXPECT_TRUE(schedule.IsDue(At(2000)));
  schedule.OnSuccess();
  EXPECT_FALSE(schedule.IsDue(At(9000)));
  schedule.OnChange(At(9000));
  EXPECT_TRUE(schedule.IsDue(At(9200)));
}

TEST(RenderSchedule, KeepsItsOwnWaitsAfterASuccess) {
  RenderSchedule schedule(milliseconds(3000), milliseconds(4000));
  schedule.OnSuccess();
  schedule.OnChange(At(0));
  EXPECT_FALSE(schedule.IsDue(At(2999)));
  schedule.OnChange(At(2999));
  EXPECT_FALSE(schedule.IsDue(At(3999)));
  EXPECT_TRUE(schedule.IsDue(At(4000)));
}

TEST(RenderSchedule, RetriesWithBackoffAndAtOnceAfterAChange) {
  RenderSchedule schedule;
  for (const int wait : {1000, 2000, 4000, 8000, 16'000, 30'000, 30'000}) {
    schedule.OnFailure(At(0));
    EXPECT_FALSE(schedule.IsDue(At(wait - 1)));
    EXPECT_TRUE(schedule.IsDue(At(wait)));
  }
  schedule.OnChange(At(0));
  EXPECT_TRUE(schedule.IsDue(At(200)));
}

TEST(TimedCommand, ReportsHowTheCommandEnded) {
  EXPECT_EQ(RunTimedCommand({"true"}, 60), "");
  EXPECT_EQ(RunTimedCommand({"sh", "-c", "exit 3"}, 60), "exited with status 3");
  EXPECT_EQ(RunTimedCommand({"sh", "-c", "kill -9 $$"}, 60), "was killed by signal 9");
  EXPECT_THAT(RunTimedCommand({"/no/such/program"}, 60), HasSubstr("could not be started"));
  EXPECT_EQ(RunTimedCommand({"sleep", "600"}, 0.05), "did not finish within 0.05 s");
}

}  // namespace
}  // namespace sotto::cli
