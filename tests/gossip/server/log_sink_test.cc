// ServerOptions::log in a program that is compiled without RTTI.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "sotto/server.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using testing::HasSubstr;

// A server on the loopback address always logs this event.
constexpr char kEvent[] = "config_note";

class LogSinkTest : public DaemonTest {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(MakeLab({.relay = false}));
    SOTTO_ASSERT_OK(lab_->AddNode({.name = "app"}));
  }

  // Starts and stops a server, and returns its standard error. The sink's last copy must end here,
  // because it waits for the queued lines.
  std::string RunServer(LogSink sink, const std::string& setting) {
    testing::internal::CaptureStderr();
    const absl::Status status = Server::Start({.config_file = lab_->File(0, "sottod.toml"),
                                               .overrides = {setting},
                                               .log = std::exchange(sink, nullptr)})
                                    .status();
    std::string output = testing::internal::GetCapturedStderr();
    SOTTO_EXPECT_OK(status);
    return output;
  }

  std::string FileSetting() const { return "log.file=" + lab_->File(0, "log"); }

  std::vector<std::string> FileLines() const {
    std::ifstream file(lab_->File(0, "log"));
    std::vector<std::string> lines;
    for (std::string line; std::getline(file, line);) lines.push_back(line);
    return lines;
  }

  void ExpectTheFileHasExactly(const std::vector<std::string>& events) const {
    EXPECT_THAT(events, testing::Contains(kEvent));
    const std::vector<std::string> lines = FileLines();
    ASSERT_EQ(lines.size(), events.size());
    for (size_t i = 0; i < lines.size(); ++i) EXPECT_THAT(lines[i], HasSubstr(events[i]));
  }
};

TEST_F(LogSinkTest, TheLogFileReplacesAStoredStderrLog) {
  const LogSink stored = StderrLog();
  std::function<void(const LogRecord&)> copied;
  copied = stored;
  EXPECT_EQ(RunServer(std::move(copied), FileSetting()), "");
  EXPECT_THAT(FileLines(), testing::Contains(HasSubstr(kEvent)));
}

TEST_F(LogSinkTest, TheLogFormatAppliesToStderrLog) {
  EXPECT_THAT(RunServer(StderrLog(), "log.format=json"), HasSubstr(R"("event":"config_note")"));
}

TEST_F(LogSinkTest, AWrapperOfStderrLogGetsEveryRecordAndPrintsIt) {
  std::vector<std::string> events;
  LogSink wrapper = [&events, inner = StderrLog()](const LogRecord& record) {
    events.push_back(record.event);
    inner(record);
  };
  EXPECT_THAT(RunServer(std::move(wrapper), FileSetting()), HasSubstr(kEvent));
  ExpectTheFileHasExactly(events);
}

TEST_F(LogSinkTest, TheProgramsOwnSinkGetsOnlyTheServersRecords) {
  std::vector<std::string> events;
  const auto own = [&events](const LogRecord& record) { events.push_back(record.event); };
  EXPECT_EQ(RunServer(own, FileSetting()), "");
  ExpectTheFileHasExactly(events);
}

TEST_F(LogSinkTest, WithoutASinkTheServerPrintsNothing) {
  EXPECT_EQ(RunServer(nullptr, "log.format=json"), "");
}

}  // namespace
}  // namespace sotto
