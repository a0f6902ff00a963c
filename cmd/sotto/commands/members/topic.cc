// sotto topic: publishes messages to a topic and prints those of a topic, one per line.
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/follow.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/escape.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "gossip/server/api/topics/frames.h"
#include "sotto/coded_error.h"
#include "sotto/topics.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

// No argument can contain a NUL byte, so this differs from an empty message.
constexpr std::string_view kNoMessage("\0", 1);
// A batch waits while a subscribing member is slow.
constexpr double kPublishTimeoutS = 60;

struct TopicFlags {
  std::string name;
  std::string message{kNoMessage};
  std::string file;
  int64_t count = 0;
  bool prefix = false;
  bool end_with_daemon = false;
};

// Returns what is available, so that a line is published without waiting for the next one. An
// empty result is the end of the input.
absl::StatusOr<std::string> ReadAvailableInput(std::istream& in) {
  // Even if every byte is a newline, this makes no more messages than a batch may have.
  std::string bytes(kPublishMessagesMax, '\0');
  ssize_t count = 0;
  if (&in == &std::cin) {  // which cannot tell what is available
    do {
      count = read(STDIN_FILENO, bytes.data(), bytes.size());
    } while (count < 0 && errno == EINTR);
  } else {
    count = in.read(bytes.data(), static_cast<std::streamsize>(bytes.size())).gcount();
  }
  if (count < 0) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kFileUnreadable,
                      absl::StrCat("cannot read standard input: ", std::strerror(errno)));
  }
  bytes.resize(static_cast<size_t>(count));
  return bytes;
}

// Has sottod report a gap if this process ends without Close(). Publishing also works unwatched.
class PipelineWatch {
 public:
  PipelineWatch(ApiClient client, std::string topic)
      : client_(std::move(client)), topic_(std::move(topic)) {
    client_.set_timeout_s(std::min(client_.timeout_s(), kTimeoutS));
  }

  void KeepOpen() {
    if (opened_) {
      pollfd connection{opened_->connection.get(), POLLRDHUP, 0};
      if (poll(&connection, 1, 0) <= 0) return;
      opened_.reset();
    }
    if (std::chrono::steady_clock::now() < due_) return;
    absl::StatusOr<ApiClient::OpenedPublisher> opened = client_.OpenPublisher({topic_});
    if (opened.ok()) {
      opened_ = *std::move(opened);
    } else if (ErrorCode(opened.status()) != codes::kDaemonUnreachable) {
      due_ = std::chrono::steady_clock::now() + kCheckInterval;
    }
  }

  // Opens the watch again if sottod restarts while standard input is idle.
  void AwaitStandardInput() {
    pollfd input{STDIN_FILENO, POLLIN, 0};
    while (poll(&input, 1, static_cast<int>(kCheckInterval.count())) == 0) KeepOpen();
  }

  // After a failure, subscribers get a needless gap.
  void Close() {
    if (opened_) client_.Call(api::kPostPublisherClose, opened_->id).IgnoreError();
  }

 private:
  static constexpr double kTimeoutS = 5;
  static constexpr std::chrono::milliseconds kCheckInterval{1000};

  ApiClient client_;
  const std::string topic_;
  std::optional<ApiClient::OpenedPublisher> opened_;
  std::chrono::steady_clock::time_point due_;  // of the next attempt after a refusal
};

class TopicPublisher {
 public:
  TopicPublisher(Context& context, const ApiClient& client, std::string topic)
      : context_(context), client_(client), topic_(std::move(topic)) {}

  absl::Status PublishOne(std::string_view message) {
    SOTTO_RETURN_IF_ERROR(Add(message));
    return Send();
  }

  absl::Status PublishLines(std::istream& in) {
    // An empty batch checks that sottod runs. The first line may come only during a restart.
    SOTTO_RETURN_IF_ERROR(Send());
    survives_restarts_ = true;
    watch_.emplace(client_, topic_).KeepOpen();
    std::string line;
    while (true) {
      if (&in == &std::cin) watch_->AwaitStandardInput();
      SOTTO_ASSIGN_OR_RETURN(const std::string bytes, ReadAvailableInput(in));
      if (bytes.empty()) {
        if (!line.empty()) SOTTO_RETURN_IF_ERROR(PublishOne(line));
        if (unconfirmed_.ok()) watch_->Close();
        return unconfirmed_;
      }
      std::string_view rest = bytes;
      for (size_t end = 0; (end = rest.find('\n')) != std::string_view::npos;) {
        SOTTO_RETURN_IF_ERROR(Add(line.append(rest.substr(0, end))));
        line.clear();
        rest.remove_prefix(end + 1);
      }
      if (!batch_.empty()) SOTTO_RETURN_IF_ERROR(Send());
      SOTTO_RETURN_IF_ERROR(api::CheckMessageSize(line.append(rest).size()));
    }
  }

  const api::Published& total() const { return total_; }

 private:
  absl::Status Add(std::string_view message) {
    SOTTO_RETURN_IF_ERROR(api::CheckMessageSize(message.size()));
    api::AppendBatchRecord(message, &batch_);
    return absl::OkStatus();
  }

  // Repeats the request only if sottod has not received it.
  absl::StatusOr<api::Response<api::Published>> Post(const std::string& batch) {
    const std::chrono::duration<double> patience(context_.TimeoutOr(FollowOptions::kAwaySeconds));
    const Poller poller(patience, std::chrono::milliseconds(100));
    while (true) {
      if (watch_) watch_->KeepOpen();
      auto response = client_.Publish({topic_, /*batch=*/true}, batch);
      // The socket's directory gets its group only while sottod starts.
      const std::string code = ErrorCode(response.status());
      const bool is_away = code == codes::kDaemonUnreachable || code == codes::kDaemonForbidden;
      if (!survives_restarts_ || !is_away || !poller.Wait()) return response;
    }
  }

  absl::Status Send() {
    const auto response = Post(std::exchange(batch_, {}));
    if (survives_restarts_ && ErrorCode(response.status()) == codes::kDaemonGone) {
      context_.err()
          << "warning: the node exited before it confirmed some messages; they may be lost\n";
      unconfirmed_ = response.status();
      return absl::OkStatus();
    }
    SOTTO_RETURN_IF_ERROR(response.status());
    total_ = {total_.published + response->data.published, response->data.subscribers};
    return absl::OkStatus();
  }

  Context& context_;
  const ApiClient& client_;
  const std::string topic_;
  std::string batch_;
  api::Published total_;
  bool survives_restarts_ = false;
  std::optional<PipelineWatch> watch_;  // while it reads lines
  absl::Status unconfirmed_;
};

absl::Status PublishInput(Context& context, const TopicFlags& flags, TopicPublisher& publisher) {
  const bool has_message = flags.message != kNoMessage;
  if (flags.file.empty()) {
    return has_message && flags.message != "-" ? publisher.PublishOne(flags.message)
                                               : publisher.PublishLines(context.in());
  }
  if (has_message) {
    return UsageStatus("pass the message either as an argument or with --file, not both");
  }
  const absl::StatusOr<std::string> bytes =
      ReadFileOrInput(context, flags.file, kTopicMessageBytesMax);
  if (ErrorCode(bytes.status()) == codes::kFileTooLong) return api::CheckMessageSize(UINT64_MAX);
  return bytes.ok() ? publisher.PublishOne(*bytes) : bytes.status();
}

absl::StatusOr<int> RunTopicPublish(Context& context, const TopicFlags& flags) {
  SOTTO_RETURN_IF_ERROR(ValidateTopic(flags.name));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kPublishTimeoutS));
  TopicPublisher publisher(context, client, flags.name);
  const absl::Status status = api::ExplainOldDaemon(PublishInput(context, flags, publisher));
  const api::Published& total = publisher.total();
  const std::string messages = Plural(total.published, "message");
  if (!status.ok()) {
    return context.Fail(total.published == 0 ? status : WithContext(status, "after " + messages));
  }
  return PrintDone(
      context, LocalEnvelope(api::kPostTopic.schema, api::ToJson(total)),
      absl::StrCat("Published ", messages, " to ", flags.name, ", which has subscribers on ",
                   Plural(total.subscribers, "member")));
}

class TopicPrinter {
 public:
  using Kind = api::TopicFrame::Kind;

  TopicPrinter(Context& context, const TopicFlags& flags) : context_(context), flags_(flags) {}

  void Print(const api::TopicFrame& frame) {
    if (IsDone()) return;
    messages_ += frame.kind == Kind::kMessage ? 1 : 0;
    const char* const kind = frame.kind == Kind::kMessage ? "message"
                             : frame.kind == Kind::kGap   ? "gap"
                                                          : "ready";
    if (context_.prints_json()) {
      boost::json::object line{{"kind", kind}, {"from", nullptr}};
      if (!frame.from.empty()) line["from"] = frame.from;
      if (!frame.topic.empty()) line["topic"] = frame.topic;
      if (frame.kind == Kind::kGap) line["reason"] = frame.text;
      if (frame.kind == Kind::kMessage) {
        const boost::json::value payload = api::ToJson(api::EncodePayload(std::string(frame.text)));
        line.insert(payload.get_object().begin(), payload.get_object().end());
      }
      context_.out() << JsonLine(line) << '\n';
    } else if (context_.format() == Format::kTsv) {
      context_.out() << kind << '\t' << EscapeTsv(frame.from) << '\t' << EscapeTsv(frame.text);
      if (flags_.prefix) context_.out() << '\t' << frame.topic;
      context_.out() << '\n';
    } else {
      PrintPlain(frame);
    }
  }

  bool IsDone() const { return flags_.count > 0 && messages_ >= flags_.count; }

  absl::Status StatusAtTimeout() const {
    if (messages_ >= flags_.count) return absl::OkStatus();
    return CodedError(
        absl::StatusCode::kDeadlineExceeded, codes::kWaitDeadline,
        absl::StrCat("timed out after ", messages_, " of ",
                     Plural(static_cast<size_t>(flags_.count), "message"), " on ", flags_.name));
  }

 private:
  void PrintPlain(const api::TopicFrame& frame) {
    if (frame.kind == Kind::kReady) return context_.Note("note: subscribed to " + flags_.name);
    if (!frame.topic.empty()) context_.out() << frame.topic << ' ';
    if (frame.kind == Kind::kGap) {
      context_.out().flush();
      context_.err() << "warning: messages" << (frame.from.empty() ? "" : " from ")
                     << Escape(frame.from) << " may be missing (" << Escape(frame.text) << ")\n";
    } else if (context_.streams().out_is_terminal || frame.text.find('\n') != std::string::npos) {
      context_.out() << Escape(frame.text) << '\n';
    } else {
      context_.out() << frame.text << '\n';
    }
  }

  Context& context_;
  const TopicFlags& flags_;
  int64_t messages_ = 0;
};

absl::StatusOr<int> FollowTopic(Context& context, const TopicFlags& flags) {
  SOTTO_RETURN_IF_ERROR(ValidateTopic(flags.name));
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  const std::chrono::duration<double> patience(context.TimeoutOr(FollowOptions::kAwaySeconds));
  const auto deadline = std::chrono::steady_clock::now() + patience;
  const auto has_timed_out = [&] {
    return context.flags().timeout_s > 0 && std::chrono::steady_clock::now() >= deadline;
  };
  TopicPrinter printer(context, flags);
  std::optional<std::chrono::steady_clock::time_point> lost;
  while (!context.ReaderGone()) {
    api::TopicFrameReader reader;
    absl::Status parsed;
    bool is_open = false;
    ApiClient::StreamHandler handler;
    handler.on_tick = [&] { return !context.ReaderGone() && !has_timed_out(); };
    handler.on_bytes = [&](std::string_view bytes) {
      if (!std::exchange(is_open, true) && lost) {
        printer.Print({TopicPrinter::Kind::kGap, "", "reconnected"});
      }
      parsed = reader.Feed(bytes, [&printer](const auto& frame) { printer.Print(frame); });
      return context.out().flush() && parsed.ok() && !printer.IsDone() && !has_timed_out();
    };
    const absl::Status status = client.Watch(api::kGetTopic, {flags.name, flags.prefix}, handler);
    SOTTO_RETURN_IF_ERROR(parsed);
    if (status.ok() && has_timed_out()) SOTTO_RETURN_IF_ERROR(printer.StatusAtTimeout());
    if (status.ok()) return kExitOk;
    if (flags.end_with_daemon || !MayPass(status)) return api::ExplainOldDaemon(status);
    if (is_open) {
      lost = std::chrono::steady_clock::now();
      printer.Print({TopicPrinter::Kind::kGap, "", "disconnected"});
      context.out().flush();
    }
    if (!lost || has_timed_out() || std::chrono::steady_clock::now() - *lost > patience) {
      return status;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
  }
  return kExitOk;
}

}  // namespace

void AddTopic(Verb& root) {
  const auto flags = std::make_shared<TopicFlags>();
  Verb verb = root.Sub("topic", "Publish messages to a topic, or subscribe to one");
  verb.Details(
          "A subscriber gets each sender's messages in order and once, or a notice that it may "
          "have missed some. Messages are not stored.")
      .Example("sotto topic subscribe cache", "Print the messages of the topic cache")
      .Example("sotto topic publish cache user/17", "Publish one message");
  verb.Sub("publish", "Publish a message, or each line of standard input")
      .Details(
          "While it reads lines, it waits up to 30 s (or --timeout) for a node that restarts. If "
          "it ends before its input does, subscribers get a gap.")
      .Word("TOPIC", &flags->name, true, "Name of the topic, such as cache or app/sessions")
      .Word("MESSAGE", &flags->message, false, "The message (default: each line of standard input)")
      .Text("--file", &flags->file, "FILE",
            "Publish this file (- for standard input) as one message of up to 1 MiB")
      .Example("sotto topic publish cache user/17", "Publish one message")
      .Example("tail -F app.log | sotto topic publish logs", "Publish each new line of a log")
      .RunWith(RunTopicPublish, flags);
  Verb subscribe = verb.Sub("subscribe", "Print the messages of a topic, one per line");
  subscribe
      .Details(
          "Gaps are reported on standard error. A message that contains a newline is escaped. "
          "With -o jsonl or -o tsv, each line has the kind, the sender and the exact bytes. "
          "--timeout ends the subscription, with status 6 if --count messages have not arrived.")
      .Word("TOPIC", &flags->name, true, "Name of the topic")
      .Switch("--prefix", &flags->prefix,
              "Subscribe to every topic that starts with TOPIC, and print each message's topic")
      .Number("-c,--count", &flags->count, 0, 1'000'000'000, "N",
              "Exit after N messages (default: no limit)")
      .Example("sotto topic subscribe cache -o jsonl", "Print messages and gaps as JSON lines")
      .Example("sotto topic subscribe --prefix rooms/", "Print the messages of all rooms")
      .RunWith(FollowTopic, flags);
  AddEndWithDaemon(subscribe, &flags->end_with_daemon);
}

}  // namespace sotto::cli
