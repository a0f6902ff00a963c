// Which user events the handlers run across reloads, restarts and crashes, what that writes, and
// which losses are reported.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "gossip/server/handlers/handled_events.h"
#include "gossip/server/handlers/handled_events.pb.h"
#include "gossip/server/handlers/handled_events_file.h"
#include "gossip/server/handlers/handler_runner.h"
#include "gossip/server/handlers/handler_worker.h"
#include "store/files/state_directory.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;
using testing::Not;

constexpr std::chrono::seconds kWait{20};

UserEvent Live(size_t number, const std::string& name = "deploy",
               const std::string& from = "gw-2") {
  UserEvent event;
  event.from = from;
  event.name = name;
  event.payload = std::to_string(number);
  event.lamport = number;
  std::memcpy(event.id.bytes.data(), &number, sizeof number);
  return event;
}

// The events from `first` to `last`, from `senders` members in turn.
std::vector<UserEvent> Kept(size_t first, size_t last, const std::string& name = "deploy",
                            size_t senders = 1) {
  std::vector<UserEvent> events;
  for (size_t number = first; number <= last; ++number) {
    events.push_back(Live(number, name, "gw-" + std::to_string(2 + number % senders)));
    events.back().replayed = true;
  }
  return events;
}

UserEvent Large(size_t number, const std::string& name = "deploy") {
  UserEvent event = Live(number, name);
  event.payload.resize(1000, '\n');
  return event;
}

class HandlerStoreTest : public testing::Test {
 protected:
  HandlerStoreTest() { fs::create_directory(state_); }

  // It appends each payload, or "missed" for a notice, to the file `name`.
  HandlerConfig Recorder(const std::string& name,
                         std::vector<std::string> on = {"user_event:deploy"}) {
    HandlerConfig config;
    config.on = std::move(on);
    config.on.push_back("user_event:end-" + name);
    config.run = {dir_.File(name + ".sh")};
    config.timeout = Duration::Seconds(20);
    if (fs::exists(config.run[0])) return config;
    std::ofstream(config.run[0]) << "#!/bin/sh\nexec >>" << dir_.File(name)
                                 << "\ncase $SOTTO_EVENT in user_event) echo $(cat) ;; "
                                    "node_events_missed) echo missed ;; esac\n";
    EXPECT_EQ(chmod(config.run[0].c_str(), 0755), 0);
    return config;
  }

  HandlerConfig WithHistory(const std::string& name) {
    HandlerConfig config = Recorder(name);
    config.history = true;
    return config;
  }

  HandlerConfig Alarm() { return Recorder("alarm", {"node_events_missed"}); }

  // User events wait until RunsOf is called.
  void Restart(std::vector<HandlerConfig> handlers, bool is_new_host = false) {
    runner_.reset();
    runner_ = std::make_unique<HandlerRunner>(
        std::move(handlers), HandlerIdentity{"edge", "gw-1", "/run/admin.sock"}, std::vector<Tag>(),
        [this](const LogRecord& record) {
          const std::lock_guard lock(mutex_);
          log_ += record.event + "\n";
        },
        [this](const Event&) { ++reports_; });
    runner_->HoldUserEvents(true);
    runner_->Load(state_, is_new_host, ++boot_number_);
  }

  // The state directory stays as it is now.
  void Crash() {
    const std::string copy = state_ + "+";
    fs::create_directory(copy);
    for (const char* name : {"/handled-events", "/handled-events.queue"}) {
      if (fs::exists(state_ + name)) fs::copy(state_ + name, copy + name);
    }
    runner_.reset();
    state_ = copy;
  }

  void Replay(const std::vector<UserEvent>& events) {
    runner_->OnJoinHistory(events);
    for (const UserEvent& event : events) runner_->OnUserEvent(event);
  }

  // A last event passes through the queue, which proves that no other run follows.
  std::string RunsOf(const std::string& name, bool drains = true) {
    const size_t last = ++last_;
    runner_->HoldUserEvents(false);
    for (size_t i = 0; drains && i < runner_->Stats().size(); ++i) {
      EXPECT_TRUE(Eventually([&] { return runner_->Stats()[i].waiting == 0; }, kWait));
    }
    runner_->OnUserEvent(Live(last, "end-" + name, "gw-9"));
    const std::string end = std::to_string(last) + "\n";
    EXPECT_TRUE(Eventually([&] { return ReadFile(dir_.File(name)).ends_with(end); }, kWait));
    std::string runs;
    const std::string text = ReadFile(dir_.File(name));
    for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
      if (line.size() < 7) runs += std::string(line) + " ";
    }
    return runs;
  }

  std::string Record() const { return ReadFile(state_ + "/handled-events"); }
  std::string PayloadPath() const { return state_ + "/handled-events.queue"; }

  // Runs `change`, and waits for the write in the background.
  void AwaitWrite(const std::function<void()>& change) {
    const std::string before = Record();
    change();
    EXPECT_TRUE(Eventually([&] { return Record() != before; }, kWait));
  }

  std::string Log() {
    const std::lock_guard lock(mutex_);
    return log_;
  }

  TempDir dir_;
  std::string state_ = dir_.File("state");
  uint32_t boot_number_ = 0;
  size_t last_ = 1'000'000;
  std::atomic<int> reports_ = 0;
  std::mutex mutex_;
  std::string log_;
  std::unique_ptr<HandlerRunner> runner_;
};

// ---- the store ----------------------------------------------------------------------------------

TEST_F(HandlerStoreTest, AnEventIsRecordedBeforeItsHandlerStarts) {
  HandlerConfig copier = Recorder("h");
  copier.run = {"/bin/cp", state_ + "/handled-events", dir_.File("copy")};
  Restart({copier});
  runner_->HoldUserEvents(false);
  runner_->OnUserEvent(Live(1));
  ASSERT_TRUE(Eventually([&] { return runner_->Stats()[0].runs == 1; }, kWait));
  EXPECT_THAT(ReadFile(dir_.File("copy")), HasSubstr(" gw-2\n"));
  EXPECT_FALSE(fs::exists(PayloadPath())) << "the event never waited";
}

TEST_F(HandlerStoreTest, HeldEventsWaitForTheNextProcessButMemberEventsDoNot) {
  HandlerConfig handler = Recorder("h", {"user_event:deploy", "member_died"});
  Restart({handler});
  for (size_t i = 1; i <= 3; ++i) runner_->OnUserEvent(Live(i));
  runner_->OnEvent("member_died", Event(), nullptr);
  ASSERT_TRUE(Eventually([&] { return runner_->Stats()[0].runs == 1; }, kWait));
  handler.queue = 2;
  Restart({handler, Recorder("added")});
  EXPECT_EQ(fs::status(PayloadPath()).permissions(),
            fs::perms::owner_read | fs::perms::owner_write);
  EXPECT_TRUE(runner_->OnUserEvent(Live(2))) << "a member sends it again";
  EXPECT_EQ(RunsOf("h"), "1 2 3 ");
  EXPECT_EQ(RunsOf("added"), "");
  EXPECT_FALSE(fs::exists(PayloadPath()));
}

TEST_F(HandlerStoreTest, TheQueueOfARemovedHandlerIsDroppedAndLogged) {
  Restart({Recorder("stays"), Recorder("goes")});
  runner_->OnUserEvent(Live(1));
  runner_->Replace({Recorder("stays")});
  EXPECT_EQ(Log(), "handler_events_dropped\n");
  Restart({Recorder("goes"), Recorder("stays")});
  Replay(Kept(1, 1));
  EXPECT_EQ(RunsOf("stays"), "1 ");
  EXPECT_EQ(RunsOf("goes"), "");
  EXPECT_EQ(reports_, 0);
}

TEST_F(HandlerStoreTest, AnEventThatAReloadDropsDuringItsWriteIsLogged) {
  std::atomic<size_t> bytes = 0;
  std::atomic<int> logged = 0;
  HandlerWorker* reloaded = nullptr;
  HandledEventsFile file(
      [&] {
        EXPECT_EQ(reloaded->Change({}, 0), 0u) << "the event has left the queue";
        return HandledEventsFile::Content{};
      },
      nullptr);
  HandledEventsFile::Content content;
  file.Open(state_, &content);
  HandlerWorker worker(Recorder("h"), 1, &file, &bytes, [&](const LogRecord& record) {
    if (record.event == "handler_events_dropped") ++logged;
  });
  reloaded = &worker;
  worker.Offer(std::make_shared<HandlerJob>(
      HandlerJob{.what = "user_event:deploy", .user_event = std::make_shared<QueuedEvent>()}));
  EXPECT_TRUE(Eventually([&] { return logged == 1; }, kWait));
}

TEST_F(HandlerStoreTest, EachPayloadIsWrittenOnceAndNeverIntoTheRecord) {
  HandlerConfig stuck = Recorder("stuck", {"user_event:slow"});
  stuck.run = {"/bin/sleep", "600"};
  Restart({stuck, stuck, Recorder("h")});
  for (size_t i = 1; i <= 300; ++i) runner_->OnUserEvent(Large(i, "slow"));
  RunsOf("h", /*drains=*/false);
  const std::string payloads = ReadFile(PayloadPath());
  EXPECT_LT(payloads.size(), 300 * 1500u) << "two queues share them";
  fs::create_hard_link(PayloadPath(), dir_.File("link"));
  runner_->OnUserEvent(Large(301, "slow"));
  RunsOf("h", /*drains=*/false);
  EXPECT_TRUE(fs::equivalent(PayloadPath(), dir_.File("link"))) << "it was not replaced";
  EXPECT_TRUE(ReadFile(PayloadPath()).starts_with(payloads));
  EXPECT_LT(fs::file_size(PayloadPath()), payloads.size() + 2000);
  EXPECT_LT(Record().size(), 20'000u);
}

TEST_F(HandlerStoreTest, ObsoletePayloadsDoNotPileUpBehindAWaitingEvent) {
  Restart({Recorder("h")});
  runner_->OnUserEvent(Live(1));
  for (size_t round = 1; round <= 6; ++round) {
    runner_->Replace({Recorder("h"), Recorder("other", {"user_event:other"})});
    for (size_t i = 0; i < 600; ++i) runner_->OnUserEvent(Large(round * 1000 + i, "other"));
    AwaitWrite([&] { runner_->Tick(); });
    runner_->Replace({Recorder("h")});
  }
  EXPECT_LT(fs::file_size(PayloadPath()), 3'000'000u);
  Restart({Recorder("h")});
  EXPECT_EQ(RunsOf("h"), "1 ");
}

TEST_F(HandlerStoreTest, ThreadsThatWaitTogetherShareOneWrite) {
  std::atomic<int> writes = 0;
  HandledEventsFile* shared = nullptr;
  HandledEventsFile file(
      [&] {
        ++writes;
        return HandledEventsFile::Content{shared->last_change()};
      },
      nullptr);
  shared = &file;
  HandledEventsFile::Content content;
  file.Open(state_, &content);
  std::vector<uint64_t> changes(6);
  for (uint64_t& change : changes) change = file.MarkChanged();
  std::vector<std::thread> threads;
  for (const uint64_t change : changes)
    threads.emplace_back([&file, change] { file.Await(change); });
  for (std::thread& thread : threads) thread.join();
  file.MarkChanged();
  file.Await(changes.back());
  EXPECT_EQ(writes, 1) << "a later change is no reason to write";
}

TEST_F(HandlerStoreTest, EventsThatNoHandlerTakesAreStoredOnlyAtAReloadOrAStop) {
  for (int start = 0; start < 2; ++start) Restart({Recorder("h")});
  const std::string before = Record();
  const auto threads = [] { return std::distance(fs::directory_iterator("/proc/self/task"), {}); };
  const auto idle_threads = threads();
  Replay(Kept(1, 3, "other"));
  for (int tick = 0; tick < 3; ++tick) runner_->Tick();
  EXPECT_TRUE(Eventually([&] { return threads() <= idle_threads; })) << "a write has a thread";
  EXPECT_EQ(Record(), before);
  runner_->Replace({});
  Crash();
  Restart({});
  EXPECT_TRUE(runner_->OnUserEvent(Live(3, "other")));
  EXPECT_FALSE(runner_->OnUserEvent(Live(4, "other")));
  Restart({});
  EXPECT_TRUE(runner_->OnUserEvent(Live(4, "other")));
}

TEST_F(HandlerStoreTest, AFailedWriteDelaysNoRunAndIsRetried) {
  fs::remove(state_);
  Restart({Recorder("h")});
  runner_->OnUserEvent(Live(1));
  EXPECT_EQ(RunsOf("h"), "1 ");
  runner_->HoldUserEvents(true);
  runner_->OnUserEvent(Live(2));
  runner_->Replace({Recorder("h"), Alarm()});
  EXPECT_EQ(Log(), "handled_events_not_written\n");
  fs::create_directory(state_);
  AwaitWrite([&] { runner_->Tick(); });
  Crash();
  Restart({Recorder("h")});
  EXPECT_TRUE(runner_->OnUserEvent(Live(1)));
  EXPECT_EQ(RunsOf("h"), "1 2 ");
}

TEST_F(HandlerStoreTest, ADamagedRecordIsReportedAndReplaced) {
  Restart({Alarm()});
  runner_->OnUserEvent(Live(1));
  runner_.reset();
  std::ofstream(state_ + "/handled-events", std::ios::app) << "x";
  Restart({Alarm()});
  EXPECT_FALSE(runner_->OnUserEvent(Live(1)));
  Restart({Alarm()});
  EXPECT_TRUE(runner_->OnUserEvent(Live(1)));
  EXPECT_EQ(Log(), "handled_events_lost\n");
  EXPECT_EQ(RunsOf("alarm"), "missed ");
}

TEST_F(HandlerStoreTest, ADamagedPayloadLosesOnlyItsLineAndIsReported) {
  const HandlerConfig handler = Recorder("h", {"user_event:deploy", "node_events_missed"});
  for (size_t i = 1; i <= 3; ++i) {
    Restart({handler});
    runner_->OnUserEvent(Live(i));
    runner_.reset();
    if (i == 1) std::ofstream(PayloadPath(), std::ios::app) << "sotto-han";  // a torn addition
    if (i == 2) {
      EXPECT_EQ(reports_, 0);
      Restart({handler});
      runner_.reset();
      fs::resize_file(PayloadPath(), fs::file_size(PayloadPath()) - 20);
    }
  }
  Restart({handler});
  EXPECT_EQ(RunsOf("h"), "1 3 missed ");
  EXPECT_EQ(reports_, 1);
}

// ---- other releases -----------------------------------------------------------------------------

handled::Record RecordIn(const std::string& state) {
  const std::string body = StateDirectory(state).Read(StateFile::kHandledEvents).value();
  const std::vector<std::string> lines = absl::StrSplit(body, '\n', absl::SkipEmpty());
  std::string bytes;
  handled::Record record;
  EXPECT_TRUE(absl::Base64Unescape(lines.back(), &bytes) && record.ParseFromString(bytes));
  return record;
}

std::string IdOf(size_t number) {
  return absl::BytesToHexString(std::string(1, static_cast<char>(number)) + std::string(15, '\0'));
}

TEST_F(HandlerStoreTest, TheFileOf0100OpensWithItsQueueAndAllTriggersCountAsConfigured) {
  const HandlerConfig handler = Recorder("h");
  handled::Record record;
  for (size_t i = 1; i <= 3; ++i) {
    handled::SeenEvent& seen = *record.add_seen();
    seen.set_id(IdOf(i));
    seen.set_from("gw-2");
    seen.set_name("deploy");
    seen.set_is_handled(i != 3);
  }
  handled::WaitingEvent& waiting = *record.add_waiting();
  waiting.set_id(IdOf(2));
  waiting.set_name("deploy");
  waiting.set_payload("2");
  handled::Queue& queue = *record.add_queues();
  for (const std::string& trigger : handler.on) queue.add_on(trigger);
  queue.add_run(handler.run[0]);
  queue.add_events(0);
  SOTTO_ASSERT_OK(StateDirectory(state_).Write(
      StateFile::kHandledEvents, absl::Base64Escape(record.SerializeAsString()) + "\n"));
  for (int start = 0; start < 2; ++start) {
    Restart({handler, Recorder("added"), WithHistory("history")});
    Replay(Kept(1, 4));
  }
  EXPECT_EQ(RunsOf("h"), "2 4 ");
  EXPECT_EQ(RunsOf("added"), "4 ");
  EXPECT_EQ(RunsOf("history"), "3 4 ");
}

TEST_F(HandlerStoreTest, OlderReleasesAndBackupsMayRunOnlyTheEventsThatNoHandlerHasStarted) {
  Restart({Recorder("h")});
  runner_->OnUserEvent(Live(1));
  EXPECT_EQ(RunsOf("h"), "1 ");
  runner_->HoldUserEvents(true);
  runner_->OnUserEvent(Live(2));
  runner_->OnUserEvent(Live(3, "other"));
  for (int start = 0; start < 2; ++start) Restart({Recorder("h")});
  std::vector<std::string> runnable;
  const handled::Record record = RecordIn(state_);
  for (const handled::SeenEvent& seen : record.seen()) {
    if (!seen.is_handled() && !seen.is_old()) runnable.push_back(seen.id());
  }
  EXPECT_THAT(runnable, testing::ElementsAre(IdOf(2)));
  EXPECT_THAT(Record(), HasSubstr(IdOf(1) + " gw-2\n"));
  EXPECT_THAT(Record(), Not(HasSubstr(IdOf(2))));
  EXPECT_THAT(Record(), HasSubstr(IdOf(3) + " gw-2\n"));

  // 0.9.0 runs the event, and appends its line.
  runner_.reset();
  const StateDirectory directory(state_);
  const std::string body = directory.Read(StateFile::kHandledEvents).value();
  SOTTO_ASSERT_OK(directory.Write(StateFile::kHandledEvents, body + IdOf(2) + " gw-2\n"));
  Restart({WithHistory("h")});
  Replay(Kept(1, 4));
  EXPECT_EQ(RunsOf("h"), "1 4 ");
}

TEST(HandledEvents, ABusySenderDoesNotDisplaceTheEventsOfOthers) {
  constexpr size_t kLast = HandledEvents::kPerSenderMax + 1;
  HandledEvents before;
  before.Add(Live(0, "deploy", "quiet"));
  for (size_t i = 1; i <= kLast; ++i) before.Add(Live(i));
  StoredHandlers handlers;
  const HandledEvents after = HandledEvents::Decode(before.Encode({}), {}, &handlers);
  EXPECT_TRUE(after.HasSeen(Live(0)));
  EXPECT_FALSE(after.HasSeen(Live(1)));
  EXPECT_TRUE(after.HasSeen(Live(2)));
  EXPECT_TRUE(after.HasSeen(Live(kLast)));
}

TEST(HandledEvents, ConsecutiveEventsOfAQueueTakeNoRoomInTheRecord) {
  QueuedEvents payloads;
  StoredHandlers before{.list = {StoredHandler{}}}, after;
  before.list[0].config.run = {"/bin/true"};
  auto& events = before.list[0].events;
  for (const auto& [first, last] : {std::pair{10u, 9000u}, {1u, 2u}, {4u, 6u}, {9002u, 9002u}}) {
    for (uint64_t number = first; number <= last; ++number) {
      events.push_back(payloads[number] = std::make_shared<QueuedEvent>());
      events.back()->number = number;
    }
  }
  const std::string body = HandledEvents().Encode(before);
  EXPECT_LT(body.size(), 100u);
  std::erase(events, payloads.extract(500).mapped());
  HandledEvents::Decode(body, payloads, &after);
  ASSERT_EQ(after.list.size(), 1u);
  EXPECT_TRUE(after.list[0].events == events);
  EXPECT_EQ(after.list[0].lost, 1u);
}

// ---- old events ---------------------------------------------------------------------------------

TEST_F(HandlerStoreTest, ANewHandlerOrTriggerRunsOnlyForLaterArrivals) {
  Restart({Recorder("edited", {"user_event:other"})});
  runner_->OnUserEvent(Live(1));
  const HandlerConfig edited = Recorder("edited", {"user_event:other", "user_event:dep*"});
  runner_->Replace({edited, Recorder("reloaded")});
  runner_->OnUserEvent(Live(2));
  Restart({edited, Recorder("reloaded"), Recorder("restarted")});
  Replay(Kept(1, 3));
  EXPECT_EQ(RunsOf("edited"), "2 3 ");
  EXPECT_EQ(RunsOf("reloaded"), "2 3 ");
  EXPECT_EQ(RunsOf("restarted"), "3 ");
}

TEST_F(HandlerStoreTest, AfterACrashOnlyStoredTriggersRunReplayedEvents) {
  for (int start = 0; start < 2; ++start) Restart({Recorder("old", {"user_event:other"})});
  runner_->OnUserEvent(Live(1));
  const std::vector handlers = {Recorder("old", {"user_event:other", "user_event:deploy"}),
                                Recorder("new", {"user_event:other", "user_event:deploy"})};
  Crash();
  // Neither a write nor a stop before the replay makes the new triggers count.
  Restart(handlers);
  Restart(handlers);
  AwaitWrite([&] {
    runner_->OnJoinHistory(Kept(1, 1));
    runner_->OnUserEvent(Live(1));  // a member that dials this host does not mark it as replayed
  });
  runner_->OnUserEvent(Kept(2, 2, "other")[0]);
  runner_->OnUserEvent(Live(3));
  AwaitWrite([&] { runner_->Tick(); });
  Crash();
  Restart(handlers);
  Replay(Kept(1, 4));
  EXPECT_EQ(RunsOf("old"), "2 3 4 ");
  EXPECT_EQ(RunsOf("new"), "3 4 ");
}

TEST_F(HandlerStoreTest, AMinuteAfterTheReplayNewTriggersRunADelayedEvent) {
  Restart({Recorder("h", {"user_event:other"})});
  Crash();
  Restart({Recorder("h", {"user_event:other"}), Recorder("new")});
  Replay(Kept(1, 1));
  runner_->Replace({Recorder("h", {"user_event:other", "user_event:deploy"}), Recorder("new")});
  for (int tick = 0; tick < 12; ++tick) runner_->Tick();
  runner_->OnUserEvent(Kept(2, 2)[0]);  // its sender has restarted since
  EXPECT_EQ(RunsOf("h"), "2 ");
  EXPECT_EQ(RunsOf("new"), "2 ");
}

TEST_F(HandlerStoreTest, AfterACrashANewHandlerSkipsTheEventsOfSlowMembersAndLogsItOnce) {
  Restart({Recorder("old")});
  Crash();
  Restart({Recorder("old"), Recorder("new")});
  runner_->OnJoinHistory({});
  for (size_t i = 1; i <= 2; ++i) {
    runner_->OnJoinHistory(Kept(i, i));
    runner_->OnUserEvent(Live(i));
  }
  runner_->OnSyncedEvent(Live(3).id);
  for (size_t i = 3; i <= 4; ++i) runner_->OnUserEvent(Live(i));
  EXPECT_EQ(RunsOf("old"), "1 2 3 4 ");
  EXPECT_EQ(RunsOf("new"), "4 ");
  EXPECT_EQ(Log(), "handler_replay_skipped\n");
}

TEST_F(HandlerStoreTest, OnlyTimeEndsAnEmptyReplay) {
  Restart({});
  Crash();
  for (size_t start = 1; start <= 2; ++start) {
    Restart({Recorder("h")});
    runner_->OnJoinHistory({});
  }
  runner_->OnUserEvent(Kept(1, 1)[0]);
  for (int tick = 0; tick < 2; ++tick) runner_->Tick();
  Restart({Recorder("h")});
  Replay(Kept(1, 2));
  EXPECT_EQ(RunsOf("h"), "2 ");
}

TEST_F(HandlerStoreTest, AHostWithoutHandlersStoresThatItHadNone) {
  Restart({});
  runner_->OnUserEvent(Live(1));
  Crash();
  Restart({Recorder("h")});
  Replay(Kept(1, 1));
  EXPECT_EQ(RunsOf("h"), "");
}

TEST_F(HandlerStoreTest, TheReplayEndsAlthoughTheNodeRefusesOneOfItsEvents) {
  Restart({});
  Crash();
  Restart({Recorder("h")});
  runner_->OnJoinHistory(Kept(1, 1));
  AwaitWrite([&] {
    runner_->Tick();
    runner_->Tick();
  });
  Crash();
  Restart({Recorder("h")});
  Replay(Kept(2, 2));
  EXPECT_EQ(RunsOf("h"), "2 ");
}

TEST_F(HandlerStoreTest, OnlyAHandlerWithHistoryRunsForEventsFromBeforeTheJoin) {
  Restart({}, /*is_new_host=*/true);
  runner_->OnUserEvent(Live(1));
  runner_->OnJoinHistory({});
  for (int start = 0; start < 2; ++start) {
    Restart({Recorder("plain"), WithHistory("history")});
    Replay(Kept(1, 1));
    EXPECT_EQ(RunsOf("plain"), "");
    EXPECT_EQ(RunsOf("history"), "1 ");
  }
}

TEST_F(HandlerStoreTest, HistoryIncludesTheEventsOfOtherHandlersButRepeatsNoRun) {
  Restart({Recorder("plain")});
  runner_->OnUserEvent(Live(1));
  for (const bool has_history : {true, true, false, true}) {
    Restart(has_history ? std::vector{Recorder("plain"), WithHistory("history")}
                        : std::vector{Recorder("plain")});
    Replay(Kept(1, 1));
    EXPECT_EQ(RunsOf("plain"), "1 ");
    if (has_history) {
      EXPECT_EQ(RunsOf("history"), "1 ");
    }
  }
}

TEST_F(HandlerStoreTest, HistoryRunsNoOldEventAfterANewerOne) {
  Restart({});
  runner_->OnUserEvent(Live(1));
  runner_->Replace({WithHistory("h")});
  runner_->OnUserEvent(Live(2));
  Restart({WithHistory("h")});
  Replay(Kept(1, 2));
  EXPECT_EQ(RunsOf("h"), "2 ");
}

TEST_F(HandlerStoreTest, HistoryRunsAWholeReplayOnceWhateverTheOrderOfArrival) {
  Restart({});
  runner_->OnUserEvent(Live(3));
  runner_->OnUserEvent(Live(2));
  for (int start = 0; start < 2; ++start) {
    Restart({WithHistory("h")});
    for (int i = 0; i < 2; ++i) Replay(Kept(1, 3));
    EXPECT_EQ(RunsOf("h"), "1 2 3 ");
  }
}

TEST_F(HandlerStoreTest, TheFirstJoinIsRememberedUntilAndAfterItHappens) {
  Restart({Recorder("h")}, /*is_new_host=*/true);
  Restart({Recorder("h")});
  runner_->OnJoinHistory(Kept(1, 1));
  Restart({Recorder("h")});
  Replay(Kept(1, 2));
  EXPECT_EQ(RunsOf("h"), "2 ");
}

// ---- losses -------------------------------------------------------------------------------------

TEST_F(HandlerStoreTest, AReturningHostReportsALossOnlyIfTheOldestEventAtALimitIsNew) {
  const struct {
    size_t first, last, senders;
    int reports;
  } rows[] = {{1, 64, 1, 0},        // the first join
              {64, 127, 1, 0},      // the oldest is known
              {200, 262, 1, 0},     // below the limit
              {300, 363, 1, 1},     // at the limit for one sender
              {1000, 1254, 5, 0},   // below both limits
              {1254, 1509, 5, 0},   // the oldest is known
              {2000, 2255, 5, 1}};  // at the limit for all senders
  for (const auto& row : rows) {
    Restart({}, /*is_new_host=*/row.first == 1);
    // Two contacts answer.
    for (int i = 0; i < 2; ++i) Replay(Kept(row.first, row.last, "deploy", row.senders));
    runner_->Tick();
    EXPECT_EQ(reports_.exchange(0), row.reports) << row.first;
  }
}

TEST_F(HandlerStoreTest, AFullQueueGetsOneNoticeWhichSurvivesARestart) {
  HandlerConfig handler = Recorder("h", {"user_event:deploy", "node_events_missed"});
  handler.queue = 2;
  Restart({handler, Alarm()});
  for (size_t i = 1; i <= 9; ++i) runner_->OnUserEvent(Live(i));
  Event missed;
  missed.kind = EventKind::kEventsMissed;
  runner_->OnEvent("node_events_missed", missed, nullptr);
  EXPECT_EQ(runner_->Stats()[0].dropped, 7u);
  EXPECT_EQ(reports_, 1);
  for (int tick = 0; tick < 2; ++tick) runner_->Tick();
  EXPECT_EQ(reports_, 2) << "one report follows the last loss";
  for (int start = 0; start < 2; ++start) {
    Restart({handler, Alarm()});
    EXPECT_EQ(RunsOf("h"), "1 2 missed ");
    EXPECT_EQ(RunsOf("alarm"), "missed ");
  }
}

TEST_F(HandlerStoreTest, ByDefaultOnlyBytesLimitUserEventsAndTheLongestQueueLoses) {
  const std::vector handlers = {Recorder("long"), Recorder("short", {"user_event:others"})};
  Restart(handlers);
  const size_t fitting = HandlerQueue::kAllBytesMax / (1000 + 4 + 6 + 128);
  for (size_t i = 1; i <= fitting; ++i) runner_->OnUserEvent(Large(i));
  EXPECT_EQ(reports_, 0);
  for (size_t i = 1; i <= 10; ++i) runner_->OnUserEvent(Large(fitting + i, "others"));
  EXPECT_EQ(reports_, 1);
  EXPECT_EQ(runner_->Stats()[0].dropped, 10u);
  Restart(handlers);
  EXPECT_EQ(runner_->Stats()[0].waiting, fitting - 10);
  EXPECT_EQ(runner_->Stats()[1].waiting, 10u);
}

TEST(HandlerQueue, MemberEventsAndQueriesHaveALimitOfTheirOwn) {
  std::atomic<size_t> bytes = 0;
  HandlerQueue queue(&bytes);
  const HandlerJob member{.what = "member_died"};
  const HandlerJob user{.what = "user_event:a", .user_event = std::make_shared<QueuedEvent>()};
  for (size_t i = 0; i < HandlerQueue::kUnstoredMax; ++i) {
    ASSERT_TRUE(queue.HasRoomFor(member, std::nullopt));
    queue.Push(std::make_shared<HandlerJob>(member));
    queue.Push(std::make_shared<HandlerJob>(user));
  }
  EXPECT_FALSE(queue.HasRoomFor(member, std::nullopt));
  EXPECT_TRUE(queue.HasRoomFor(user, std::nullopt));
  EXPECT_FALSE(queue.HasRoomFor(user, 512));
  EXPECT_TRUE(queue.HasRoomFor(member, 513));
}

}  // namespace
}  // namespace sotto
