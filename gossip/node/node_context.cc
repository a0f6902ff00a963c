#include "gossip/node/node_context.h"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/post.hpp>

#include "crypto/pki/authority.h"
#include "crypto/sha256.h"

namespace sotto {

NodeContext::NodeContext(const InternalNodeOptions& options,
                         const boost::asio::any_io_executor& executor,
                         std::shared_ptr<std::recursive_mutex> lock,
                         std::shared_ptr<CallbackRunner> runner, TrustStoreRef trust,
                         SelfIdentity self)
    : cluster_(options.cluster),
      name_(options.name),
      options_(options.protocol),
      lock_(std::move(lock)),
      executor_(std::make_unique<boost::asio::any_io_executor>(executor)),
      runner_(std::move(runner)),
      disk_runner_(options.post_disk_work ? std::make_shared<CallbackRunner>(options.post_disk_work)
                                          : runner_),
      reporter_(options.log),
      on_sync_(options.on_sync),
      cache_(std::move(trust), StatementCacheOptions(), options.shared_cache),
      protocol_(options_, std::move(self), static_cast<uint32_t>(options.join.size()), options.seed,
                SteadyNow()) {
  protocol_.SetEphemeralCheck([this](const Statement& alive) {
    const CertificateRef certificate = cache_.FindCertificate(alive.certificate);
    return certificate != nullptr && GroupMarkOf(*certificate).ephemeral_s > 0;
  });
  protocol_.EnableBus();
  if (options.on_lease_datagram) protocol_.EnableLeases(options.has_database_locks);
  // NodeOptions::Validate has checked the first document.
  protocol_.EnableState(Sha256,
                        ApplyStateUpdate({}, {.set = options.state, .offer = options.services})
                            .value_or(StateEntries()),
                        options.expected_members, options.was_only_member);
}

NodeContext::~NodeContext() = default;

void NodeContext::Release(const std::vector<StatementRef>& statements) {
  statements_released_ += statements.size();
  for (const StatementRef& statement : statements) {
    protocol_.HandleStatement(SteadyNow(), statement);
  }
  if (!statements.empty()) RunActions();
}

void NodeContext::RunAsDiskWork(Work work) const {
  ++*disk_queue_size_;
  RunOn(*disk_runner_, [size = disk_queue_size_, queued = std::move(work)] {
    --*size;
    return queued();
  });
}

void NodeContext::RunOn(CallbackRunner& target, Work work) const {
  target.PostCall([this, owner = owner_, work = std::move(work)] {
    // `work` may block or destroy the node, so the owner is locked only afterwards.
    std::function<void()> then = work();
    std::shared_ptr<void> held = owner.lock();
    if (!then || !held) return;
    boost::asio::post(executor(), [this, held, then = std::move(then)] {
      if (!stopped_) then();
    });
  });
}

}  // namespace sotto
