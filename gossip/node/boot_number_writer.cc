#include "gossip/node/boot_number_writer.h"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <utility>

#include "gossip/base/coded_error.h"
#include "gossip/base/thread_name.h"
#include "gossip/node/node_context.h"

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

BootNumberWriter::~BootNumberWriter() = default;

void BootNumberWriter::Perform(const PersistBoot& action) {
  const uint32_t number = action.boot_number;
  if (!persist_) return context_.protocol().HandleBootPersisted(SteadyNow(), number);
  if (!thread_) thread_ = std::make_unique<boost::asio::thread_pool>(1);
  const auto report =
      context_.IfRunning([this, number](const absl::Status& status) { OnWritten(number, status); });
  // The thread never holds the parts: if it were their last owner, it would have to join itself.
  boost::asio::post(*thread_, [persist = persist_, number, report, executor = context_.executor()] {
    NameThread("sotto-disk");
    boost::asio::post(executor,
                      [report, status = CallPersist(persist, number)] { report(status); });
  });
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

void BootNumberWriter::Stop() {
  if (thread_) thread_->join();
}

}  // namespace sotto
