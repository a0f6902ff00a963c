#include "gossip/node/node_parts.h"

#include <algorithm>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/node_turn.h"
#include "gossip/node/tls_material.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

absl::StatusOr<std::vector<Endpoint>> ParseEndpointList(const std::vector<std::string>& texts) {
  std::vector<Endpoint> endpoints;
  for (const std::string& text : texts) {
    SOTTO_ASSIGN_OR_RETURN(const Endpoint endpoint, ParseEndpoint(text));
    endpoints.push_back(endpoint);
  }
  return endpoints;
}

absl::StatusOr<std::vector<Endpoint>> AdvertisedEndpoints(std::vector<Endpoint> advertise,
                                                          const std::vector<Endpoint>& bound) {
  if (advertise.empty()) advertise = bound;
  if (advertise.size() > kAddressesMax) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kAddressInvalid,
                      absl::StrCat("a node can advertise at most ", kAddressesMax, " addresses"));
  }
  for (Endpoint& endpoint : advertise) {
    if (endpoint.port == 0) endpoint.port = bound.front().port;
    if (IsUnroutable(endpoint)) {
      return CodedError(absl::StatusCode::kInvalidArgument, codes::kAddressUnroutable,
                        absl::StrCat("other members cannot reach ", ToString(endpoint),
                                     "; set an address to advertise"));
    }
  }
  return advertise;
}

}  // namespace

// What Create prepares, so that the constructors of the parts cannot fail.
struct NodeParts::Resources {
  Turn lock = std::make_shared<std::recursive_mutex>();
  boost::asio::any_io_executor executor;
  std::shared_ptr<CallbackRunner> runner;
  Keyring keyring;
  ProcessIdentityRef identity;
  LoadedTls tls;
  std::unique_ptr<UdpTransport> transport;
  SelfIdentity self;
};

absl::StatusOr<std::shared_ptr<NodeParts>> NodeParts::Create(
    InternalNodeOptions options, boost::asio::io_context& io,
    std::shared_ptr<CallbackRunner> runner) {
  SOTTO_RETURN_IF_ERROR(options.Validate());
  Resources resources;
  resources.executor = TurnExecutor<>(io, resources.lock);
  resources.runner = std::move(runner);
  for (const ClusterKeyRef& key : options.keys) {
    SOTTO_RETURN_IF_ERROR(resources.keyring.Install(key));
  }
  SOTTO_ASSIGN_OR_RETURN(resources.identity,
                         ProcessIdentity::Create(options.cluster, options.name));
  absl::StatusOr<LoadedTls> tls = LoadInitialTls(options);
  if (!tls.ok()) return InTlsMaterial(tls.status(), options.tls);
  resources.tls = *std::move(tls);
  if (options.courier) options.courier->OnRecord(resources.tls.trust->record());

  SOTTO_ASSIGN_OR_RETURN(const std::vector<Endpoint> bind, ParseEndpointList(options.bind));
  SOTTO_ASSIGN_OR_RETURN(const std::vector<Endpoint> advertise,
                         ParseEndpointList(options.advertise));
  SOTTO_ASSIGN_OR_RETURN(resources.transport, UdpTransport::Open(resources.executor, bind));
  SelfIdentity& self = resources.self;
  SOTTO_ASSIGN_OR_RETURN(self.addresses,
                         AdvertisedEndpoints(advertise, resources.transport->bound()));
  self.cluster = options.cluster;
  self.name = options.name;
  self.boot_id = resources.identity->boot_id();
  self.boot_number = options.boot_number;
  // Peers treat a member without these bits as unsupported.
  self.capabilities = kCapabilityStreamQueries | kCapabilityHangUp;
  self.capabilities |= kCapabilityDirectEvents;
  self.tags = options.tags;
  std::sort(self.tags.begin(), self.tags.end());
  if (options.seed == 0) {
    SOTTO_ASSIGN_OR_RETURN(options.seed, RandomSeed64());
  }

  std::shared_ptr<NodeParts> parts(new NodeParts(options, resources));
  parts->context.SetOwner(parts);
  // No action loop is set yet, so the hints are dialed only after the protocol has started.
  for (const std::string& hint : options.hints) static_cast<void>(parts->joiner.AddHint(hint));
  parts->views.Publish();
  return parts;
}

NodeParts::NodeParts(const InternalNodeOptions& options, Resources& resources)
    : context(options, resources.executor, resources.lock, resources.runner, resources.tls.trust,
              resources.self),
      transport(std::move(resources.transport)),
      cipher(context, std::move(resources.keyring), resources.identity),
      signer(context, cipher, resources.tls.credentials, resources.self.addresses,
             options.software),
      views(context, [this](NodeView* view) { DescribeNode(view); }),
      state(resources.runner, context.protocol().own_state()),
      state_writer(context, options.persist_state),
      events(context, signer),
      keys(context, cipher, views, options.courier),
      trust(context, signer, keys, events, views, options, resources.tls),
      responder(context, events, keys, trust, views, options),
      joiner(context, views, options),
      commands(context, views),
      rtt(context, options.seed),
      boot_number(context, options.persist_boot),
      sessions{context, cipher, keys, trust, small_paths, joiner},
      dialer(sessions, *transport),
      syncs(sessions, dialer, joiner, transport->bound(), signer.advertised()),
      bus(sessions, dialer, joiner, events, options, resources.lock),
      listener(sessions, bus, query_streams, options),
      datagrams(context, *transport, cipher, signer, keys, rtt, dialer),
      messaging(context, dialer, bus, options),
      timers(context, resources.lock) {
  trust.SetRulesListener([this] { bus.driver().OnRulesChanged(); });
  context.reached().SetListener([this] { views.MarkOutdated(); });
}

void NodeParts::Stop() {
  views.Flush();
  context.MarkStopped();
  views.Stop();
  transport->Close();
  trust.CloseStreams();
  syncs.Stop();
  const absl::Status cancelled = absl::CancelledError("the node has stopped");
  joiner.Stop(cancelled);
  commands.FinishLeaves(cancelled);
  bus.Stop();
  messaging.Stop(cancelled);
  timers.Stop();
  boot_number.Stop();
}

NodeStats NodeParts::Stats() {
  NodeStats stats = context.reporter().Snapshot();
  stats.frames_sealed = cipher.FramesSealed();
  stats.certificates_cached = context.cache().certificates();
  stats.statements_cached = context.cache().statements();
  stats.callback_exceptions = context.runner()->exceptions();
  stats.callback_times = context.runner()->times();
  stats.callback_running_for = context.runner()->RunningFor();
  bus.driver().AddCallStats(&stats);
  stats.protocol = context.protocol().counters();
  return stats;
}

void NodeParts::DescribeNode(NodeView* view) const {
  const Keyring& keyring = cipher.keyring();
  view->boot_id = cipher.identity()->boot_id();
  for (const ClusterKeyRef& key : keyring.keys()) view->keys.push_back(key->id());
  view->sealing_key = keyring.sealing()->id();
  view->algorithm = keyring.sealing()->algorithm();
  view->bound = transport->bound();
  view->advertised = signer.advertised();
  view->certificate_not_after_unix_s = signer.certificate().not_after_unix_s();
  view->certificate_subject =
      ToUri(CertificateIdentity{context.cluster(), CertificateRole::kNode, context.name()});
  view->clock_skew_s = datagrams.ClockSkewS(view->members);
  for (MemberInfo& member : view->members) {
    member.reached_at = context.reached().AddressOf(member.name);
  }
  view->contacts = joiner.contacts();
  view->record_status = trust.record_status();
  view->unreachable_for_topics = bus.driver().UnreachableMembers();
}

}  // namespace sotto
