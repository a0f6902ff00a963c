#include "gossip/node/boot_number_writer.h"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/post.hpp>
#include <utility>

#include "gossip/base/start_thread.h"
#include "gossip/node/node_context.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

absl::Status CallPersist(const std::function<absl::Status(uint32_t)>& persist, uint32_t number) {
  try {
    return persist(number);
  } catch (...) {
    return absl::UnknownError("the persist_boot callback threw an exception");
  }
}

}  // namespace

BootNumberWriter::BootNumberWriter(NodeContext& context, Persist persist)
    : context_(context), persist_(std::move(persist)) {}

void BootNumberWriter::Perform(const PersistBoot& action) {
  const uint32_t number = action.boot_number;
  if (!persist_) return context_.protocol().HandleBootPersisted(SteadyNow(), number);
  const auto report =
      context_.IfRunning([this, number](const absl::Status& status) { OnWritten(number, status); });
  // The thread never holds the parts: if it were their last owner, it would have to join itself.
  const auto finish = [report, executor = context_.executor()](const absl::Status& status) {
    boost::asio::post(executor, [report, status] { report(status); });
  };
  const auto write = [persist = persist_, number, finish] { finish(CallPersist(persist, number)); };
  if (!thread_.Post(write)) finish(ThreadLimitError());
}

void BootNumberWriter::OnWritten(uint32_t number, const absl::Status& status) {
  if (status.ok()) {
    context_.protocol().HandleBootPersisted(SteadyNow(), number);
  } else {
    context_.reporter().Log(LogLevel::kError, "boot_number_not_written",
                            {{"error", Describe(status)}});
    context_.protocol().HandleBootPersistFailed(SteadyNow(), number);
  }
  context_.RunActions();
}

void BootNumberWriter::Stop() { thread_.Join(); }

}  // namespace sotto
