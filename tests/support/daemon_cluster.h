// A test with real daemons: a Lab in a folder of its own, whose logs are shown when the test fails.
#ifndef SOTTO_TESTS_SUPPORT_DAEMON_CLUSTER_H_
#define SOTTO_TESTS_SUPPORT_DAEMON_CLUSTER_H_

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <numeric>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/demo/lab.h"
#include "tests/support/json_path.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {

// The sottod that the test names as data.
inline std::string TestSottod() {
  char folder[4096];
  const char* cwd = getcwd(folder, sizeof(folder));
  return absl::StrCat(cwd == nullptr ? "." : cwd, "/cmd/sottod/sottod");
}

class DaemonTest : public ::testing::Test {
 protected:
  using Millis = Lab::Millis;
  // Sanitized daemons are slower; a bound is a bound all the same.
#ifdef SOTTO_SANITIZER
  static constexpr int kSlow = 3;
#else
  static constexpr int kSlow = 1;
#endif

  static Millis Seconds(double count) { return Millis(static_cast<int64_t>(count * 1000 * kSlow)); }

  // A lab without nodes.
  void MakeLab(LabOptions options = {}) {
    options.folder = folder_.path();
    options.sottod = TestSottod();
    auto lab = Lab::Create(options);
    ASSERT_TRUE(lab.ok()) << lab.status();
    lab_ = std::move(*lab);
  }

  // Adds, starts, and waits until all see all.
  void StartNodes(int count) {
    for (int i = 0; i < count; i++) {
      const auto node = lab_->AddNode({});
      ASSERT_TRUE(node.ok()) << node.status();
      ASSERT_TRUE(lab_->Start(*node).ok());
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(15))) << Views();
  }

  std::vector<int> All() const {
    std::vector<int> all(static_cast<size_t>(lab_->size()));
    std::iota(all.begin(), all.end(), 0);
    return all;
  }

  // Everybody's table, for messages.
  std::string Views() const {
    std::string out;
    for (const int node : All()) {
      absl::StrAppend(&out, "\n", lab_->name(node), ":");
      for (const auto& [name, state] : lab_->StatesAt(node)) {
        absl::StrAppend(&out, " ", name, "=", state);
      }
    }
    return out;
  }

  // The value at `path` in the node's status. Null if there is none.
  boost::json::value StatusValue(int node, std::string_view path) const {
    const auto answer = lab_->Get(node, "/v1/status");
    const boost::json::value* at = answer.ok() ? At(*answer, "data." + std::string(path)) : nullptr;
    return at == nullptr ? boost::json::value() : *at;
  }
  // A number of the status, such as "frames.dropped.bad_tag". It is 0 if it is missing.
  int64_t StatusNumber(int node, std::string_view path) const {
    boost::system::error_code error;
    const int64_t number = StatusValue(node, path).to_number<int64_t>(error);
    return error ? 0 : number;
  }
  // A string of the status, such as "key.id". It is empty if it is missing.
  std::string StatusText(int node, std::string_view path) const {
    const boost::json::value value = StatusValue(node, path);
    return value.is_string() ? value.get_string().c_str() : "";
  }

  // The number that the next event of `node` will have.
  int64_t NextEvent(int node) const {
    const auto answer = lab_->Get(node, "/v1/events?since=0&limit=1000000");
    if (!answer.ok()) return 0;
    const auto* next = answer->as_object().if_contains("next");
    return next == nullptr ? 0 : next->to_number<int64_t>();
  }
  std::vector<int64_t> NextEvents() const {
    std::vector<int64_t> out;
    for (const int node : All()) out.push_back(NextEvent(node));
    return out;
  }

  // Members of whom a node said `word` ("died") since `since` (one number a node), as "n1:n3".
  std::vector<std::string> Said(const std::string& word, const std::vector<int64_t>& since) const {
    std::vector<std::string> out;
    for (const int node : All()) {
      const int64_t from = since.empty() ? 0 : since[static_cast<size_t>(node)];
      const auto answer =
          lab_->Get(node, absl::StrCat("/v1/events?since=", from, "&limit=1000000"));
      if (!answer.ok()) continue;
      const auto* data = answer->as_object().if_contains("data");
      if (data == nullptr || !data->is_array()) continue;
      for (const auto& event : data->as_array()) {
        const auto& object = event.as_object();
        if (object.at("event").as_string() != word) continue;
        if (object.at("seq").to_number<int64_t>() < from) continue;
        out.push_back(absl::StrCat(lab_->name(node), ":", object.at("member").as_string().c_str()));
      }
    }
    return out;
  }

  // A separate thread writes the log, so a line can appear after the API shows its effect.
  bool WaitLogged(int node, const std::string& text) const {
    return Eventually([&] { return lab_->LogOf(node).find(text) != std::string::npos; },
                      Seconds(60));
  }

  // All of `observers` call `victim` dead and have said so: the event comes after the state.
  // `since` is from before the fault.
  bool WaitDead(const std::vector<int>& observers, int victim, const std::vector<int64_t>& since,
                Millis limit) const {
    return Eventually(
        [&] {
          const std::vector<std::string> said = Said("died", since);
          return std::all_of(observers.begin(), observers.end(), [&](int observer) {
            const std::string event = absl::StrCat(lab_->name(observer), ":", lab_->name(victim));
            return lab_->StatesAt(observer)[lab_->name(victim)] == "dead" &&
                   std::find(said.begin(), said.end(), event) != said.end();
          });
        },
        limit);
  }

  // Holds for all of `duration`, or fails at once.
  bool Holds(Millis duration, const std::function<bool()>& condition) const {
    return !Eventually([&] { return !condition(); }, duration);
  }

  // After a fault has ended: for a while nobody is called dead, and then all see all. A suspicion
  // is no fault: a probe round that began before the end may still close with one, to be refuted.
  void ExpectCalm(Millis duration, const std::vector<int64_t>& since) const {
    EXPECT_TRUE(Holds(duration, [&] { return Said("died", since).empty(); }))
        << ::testing::PrintToString(Said("died", since));
    EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(8))) << Views();
  }

  void TearDown() override {
    if (lab_ == nullptr || !HasFailure()) return;
    for (const int node : All()) {
      const std::string log = lab_->LogOf(node);
      const size_t from = log.size() > 4000 ? log.size() - 4000 : 0;
      std::cerr << "---- log of " << lab_->name(node) << " ----\n" << log.substr(from) << "\n";
    }
    std::cerr << "---- views ----" << Views() << "\n";
  }

  TempDir folder_;
  std::unique_ptr<Lab> lab_;
};

}  // namespace sotto

#endif  // SOTTO_TESTS_SUPPORT_DAEMON_CLUSTER_H_
