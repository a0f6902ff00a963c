#include "cmd/sottod/daemon.h"

#include <malloc.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/sottod/end_guard.h"
#include "cmd/sottod/lookup_servers.h"
#include "cmd/sottod/process.h"
#include "cmd/sottod/start_guard.h"
#include "gossip/agent/agent_admin.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/groups/member_rule_option.h"
#include "gossip/base/error_details.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/system_limits.h"
#include "gossip/server/server_core.h"
#include "gossip/server/server_host.h"
#include "sotto/server.h"
#include "store/files/node_state.h"

namespace sotto {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;

constexpr std::chrono::seconds kLeaveTimeout{5};
// How long subscribers get to acknowledge the accepted topic messages. Publishing clients wait 30 s
// for a restart.
constexpr std::chrono::seconds kRestartFlushTimeout{15};
// For the end, once the goodbye is said: programs get 2 s to end.
constexpr std::chrono::seconds kEndLimit{5};
// A far database adds to that limit: the running steps finish, and the node deletes its address.
// The sum stays below the 20 s that `sotto` waits for a stop.
constexpr int kEndDatabaseTrips = 20;
constexpr std::chrono::milliseconds kEndDatabaseTimeMax{12'000};
// A handler for SIGCHLD would interrupt the system calls of other threads, so PID 1 polls.
constexpr std::chrono::milliseconds kReapInterval{500};
// Ends the process in order and without a goodbye: the others see a restart, not one who left.
constexpr int kRestartSignal = SIGUSR1;

// Topic queues can grow to 128 MiB, and glibc keeps that memory after they have emptied.
void ReleaseFreeMemory() {
#ifdef __GLIBC__
  malloc_trim(0);
#endif
}

// At the thread limit, `work` runs on the calling thread, and signals wait for it.
void RunOnThreadOrNow(std::thread* thread, const std::function<void()>& work) {
  if (!StartThread(thread, work).ok()) work();
}

class Daemon final : private ProcessHooks {
 public:
  Daemon(const ConfigResult& loaded, std::shared_ptr<DaemonLog> log, EndGuard* guard,
         SelfRestart* restart)
      : loaded_(loaded), log_(std::move(log)), guard_(guard), restart_(restart) {}
  ~Daemon() override { lookups_.Stop(); }

  // The signals are taken first: one that comes during the start is not lost.
  absl::Status Start(const ConfigSources& sources, bool secrets_locked, bool accept_rollback);
  DaemonExit Run();

 private:
  ServerCore& core() { return ServerInternals::CoreOf(*server_); }

  // ProcessHooks
  absl::Status BeforeAgentStart() override;
  void AfterAgentStart(Agent& agent) override;
  size_t DescriptorBudget() const override { return open_files_ - lookups_.ReservedDescriptors(); }
  void DescribeListeners(LogRecord* ready) const override { lookups_.Describe(ready); }
  void OnStartFailed() override { lookups_.Stop(); }
  void OnTimer() override;
  void OnMembersChanged() override { lookups_.OnMembersChanged(); }
  void OnSummaryChanged(const std::string& summary) override { NotifyStatus(summary); }
  void OnReload(bool is_running) override { is_running ? NotifyReloading() : NotifyReady(); }
  void AddNotes(std::vector<HealthNote>* notes) override { lookups_.AddNotes(notes); }

  void WaitForSignal();
  void OnSignal(int signal);
  void BeginReload();
  void BeginLeave();
  void EndForRestart();
  void FeedWatchdog(std::chrono::microseconds interval);
  void KeepReaping();
  void FollowAddress();
  [[noreturn]] void EndDuringStart();
  [[noreturn]] void EndAtOnce();

  const ConfigResult& loaded_;
  const std::shared_ptr<DaemonLog> log_;
  EndGuard* const guard_;
  SelfRestart* const restart_;
  const size_t open_files_ = RaiseOpenFilesLimit();
  asio::io_context io_{1};
  asio::signal_set signals_{io_};
  asio::steady_timer watchdog_{io_};
  asio::steady_timer reaper_{io_};
  bool leaving_ = false;
  bool restarting_ = false;

  // Destroyed from the last to the first.
  std::optional<StartGuard> start_guard_;  // while the agent starts
  LookupServers lookups_{loaded_.config, log_.get()};
  std::unique_ptr<Server> server_;
  std::thread leaver_;
  std::thread reloader_;
  std::atomic<bool> reload_wanted_{false};
  std::atomic<bool> reloading_{false};
};

absl::Status Daemon::Start(const ConfigSources& sources, bool secrets_locked,
                           bool accept_rollback) {
  error_code ignored;
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, kRestartSignal}) signals_.add(signal, ignored);

  ServerHost host{.sources = sources,
                  .loaded = loaded_,
                  .log = log_,
                  .process = this,
                  .io = &io_,
                  .member_allow = std::getenv(MemberRuleOption::kVariable)};
  if (!secrets_locked) host.start_notes.push_back(findings::kNoSecureHeap.Note());
  if (restart_->has_inherited_tags()) host.configured_tags = restart_->configured_tags();
  auto server = ServerInternals::Start(
      {.accept_rollback = accept_rollback, .on_left = [this] { io_.stop(); }}, std::move(host));
  start_guard_.reset();
  SOTTO_ASSIGN_OR_RETURN(server_, std::move(server));
  NotifyReady();
  return absl::OkStatus();
}

absl::Status Daemon::BeforeAgentStart() {
  SOTTO_RETURN_IF_ERROR(lookups_.Open());
  const std::string failure = LinkServiceSocket(loaded_.config.admin.socket);
  if (!failure.empty()) {
    log_->Write({LogLevel::kWarn,
                 "socket_not_linked",
                 {{"message", failure + ". `systemctl reload sottod` will fail"}}});
  }
  start_guard_.emplace({SIGTERM, SIGINT, kRestartSignal}, [this] { EndDuringStart(); });
  return absl::OkStatus();
}

void Daemon::AfterAgentStart(Agent& agent) {
  start_guard_.reset();
  lookups_.Start(&agent);
  asio::post(io_, [this] { lookups_.Retry(); });  // reports a missing address
}

void Daemon::OnTimer() {
  FollowAddress();
  ReleaseFreeMemory();
  lookups_.Retry();
}

DaemonExit Daemon::Run() {
  WaitForSignal();
  if (const auto timeout = WatchdogTimeout()) FeedWatchdog(*timeout / 6);
  if (getpid() == 1) KeepReaping();
  io_.run();

  const DaemonExit exit = restart_->is_prepared() ? kExitTryAgain : kExitOk;
  if (!restart_->is_prepared()) NotifyStopping();
  const auto database_time = core().admin().DatabaseRoundTrip() * kEndDatabaseTrips;
  guard_->Arm(kEndLimit + std::min(database_time, kEndDatabaseTimeMax), exit);
  // From here on a second SIGTERM ends the process by itself, and the others mean nothing.
  error_code ignored;
  signals_.clear(ignored);
  for (const int signal : {SIGHUP, kRestartSignal}) std::signal(signal, SIG_IGN);
  const bool all_done = core().StopApi(ServerCore::kAnswerGrace);
  if (leaver_.joinable()) leaver_.join();
  if (reloader_.joinable()) reloader_.join();
  core().Finish(/*for_restart=*/restarting_);
  // A command that still waits for its timeout holds a pool thread; the process does not wait for
  // it.
  if (!all_done && restart_->is_prepared()) restart_->Exec();
  if (!all_done) std::_Exit(exit);
  return exit;
}

void Daemon::WaitForSignal() {
  signals_.async_wait([this](error_code error, int signal) {
    if (error) return;
    OnSignal(signal);
    WaitForSignal();
  });
}

void Daemon::OnSignal(int signal) {
  if (signal == SIGHUP) {
    if (!leaving_) BeginReload();
  } else if (leaving_) {
    if (!restarting_ || signal != kRestartSignal) EndAtOnce();
  } else if (signal == kRestartSignal) {
    EndForRestart();
  } else {
    BeginLeave();
  }
}

// Off this thread, which has to hear the next signal. One reload at a time; a signal during one
// asks for another, because the file may have changed since.
void Daemon::BeginReload() {
  reload_wanted_ = true;
  if (reloading_.exchange(true)) return;
  if (reloader_.joinable()) reloader_.join();  // it is at its end
  RunOnThreadOrNow(&reloader_, [this] {
    do {
      while (reload_wanted_.exchange(false)) server_->Reload().IgnoreError();  // logged
      reloading_ = false;
      // A signal between the two lines above has found a reload under way.
    } while (reload_wanted_ && !reloading_.exchange(true));
  });
}

void Daemon::EndForRestart() {
  leaving_ = restarting_ = true;
  guard_->Arm(kRestartFlushTimeout + VipMonitor::kHandoverTimeout + kEndLimit,
              restart_->is_prepared() ? kExitTryAgain : kExitFailed);
  const auto end = [this] {
    server_->PrepareRestart(kRestartFlushTimeout).IgnoreError();  // logged
    io_.stop();
  };
  if (core().CanRestartAtOnce()) return end();
  RunOnThreadOrNow(&leaver_, end);
}

void Daemon::BeginLeave() {
  leaving_ = true;
  guard_->Arm(
      VipMonitor::kHandoverTimeout + ServerCore::kLeaveFlushTimeout + kLeaveTimeout + kEndLimit,
      kExitFailed);
  NotifyStopping();
  RunOnThreadOrNow(&leaver_, [this] {
    server_->Leave(kLeaveTimeout).IgnoreError();  // logged
    io_.stop();
  });
}

// On the guard's thread, while the start hangs: nothing that it has made can be taken down.
void Daemon::EndDuringStart() {
  log_->Write({LogLevel::kInfo,
               "stopped",
               {{"node", loaded_.config.node.name},
                {"message", "sottod received a stop signal during startup"}}});
  log_->Finish();
  unlink(loaded_.config.admin.socket.c_str());
  std::_Exit(kExitOk);
}

void Daemon::EndAtOnce() {
  log_->Write({LogLevel::kWarn, "ended_at_once", {{"node", loaded_.config.node.name}}});
  core().StopApi(std::chrono::milliseconds(0));
  log_->Finish();
  std::_Exit(kExitFailed);
}

// The service manager hears nothing while this thread or the protocol loop is stuck.
void Daemon::FeedWatchdog(std::chrono::microseconds interval) {
  const auto patience = std::min<std::chrono::microseconds>(interval, ServerCore::kTickInterval);
  if (server_->agent().node().IsResponsive(
          std::chrono::ceil<std::chrono::milliseconds>(patience))) {
    NotifyAlive();
  }
  watchdog_.expires_after(interval);
  watchdog_.async_wait([this, interval](error_code error) {
    if (!error) FeedWatchdog(interval);
  });
}

void Daemon::KeepReaping() {
  ReapOrphans();
  reaper_.expires_after(kReapInterval);
  reaper_.async_wait([this](error_code error) {
    if (!error) KeepReaping();
  });
}

void Daemon::FollowAddress() {
  const Standing standing = server_->agent().node().View()->standing;
  if (leaving_ || standing.leaving || standing.left) return;
  if (!restart_->IsDue([this](const LogRecord& record) { log_->Write(record); })) return;
  restart_->Prepare(core().backend().Tags());
  EndForRestart();
}

}  // namespace

DaemonExit RunDaemon(const ConfigSources& sources, const ConfigResult& loaded,
                     const std::shared_ptr<DaemonLog>& log, bool secrets_locked,
                     bool accept_rollback, SelfRestart* restart) {
  EndGuard guard([log, restart] {
    log->Write({LogLevel::kWarn,
                "end_hung",
                {{"message", "the shutdown did not finish in time; sottod exits anyway"}}});
    log->Flush();
    if (restart->is_prepared()) restart->Exec();
  });
  std::optional<Daemon> daemon;
  const absl::Status status = CatchSystemLimits([&] {
    return daemon.emplace(loaded, log, &guard, restart)
        .Start(sources, secrets_locked, accept_rollback);
  });
  if (!status.ok()) {
    LogRecord record = FailureRecord("start_failed", status);
    const auto& node = loaded.config.node;
    const auto stored = NodeState::Read(node.state_dir, node.cluster, node.name);
    const DaemonExit code = ExitCodeOf(status, stored.ok() && stored->boot_number > 0);
    record.fields.emplace_back("exit", absl::StrCat(static_cast<int>(code)));
    // Without a hint, the log adds the general advice for the code.
    if (HasOwnAdvice(status)) record.fields.emplace_back("hint", "Follow the message's advice.");
    log->Write(record);
    log->Finish();
    return code;
  }
  return daemon->Run();
}

}  // namespace sotto
