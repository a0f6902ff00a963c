// The certificates, CAs and cluster record of a node: reload, renewal, eviction and storage.
//
// After each change it closes the streams of peers that are no longer trusted.
// Ownership: refers to the parts that it is given; shares the courier. Threads: the node's strand.
// Errors: a reload that fails changes nothing.
#ifndef SOTTO_GOSSIP_NODE_TRUST_MANAGER_H_
#define SOTTO_GOSSIP_NODE_TRUST_MANAGER_H_

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/tls_context.h"
#include "gossip/node/record_writer.h"
#include "sotto/certificate.h"
#include "sotto/certificate_courier.h"
#include "sotto/node.h"

namespace sotto {

class AppEvents;
class KeyExchange;
class NodeContext;
class StatementSigner;
class StreamChannel;
class ViewPublisher;

// TlsMaterial, parsed and checked.
struct LoadedTls {
  CredentialsRef credentials;
  TrustStoreRef trust;
  TlsContextRef context;
};
// Loads `options.tls` for a node's start. An expired certificate is accepted, because it can be
// renewed while the node runs.
absl::StatusOr<LoadedTls> LoadInitialTls(const NodeOptions& options);

class TrustManager {
 public:
  // `loaded` comes from LoadInitialTls(options).
  TrustManager(NodeContext& context, StatementSigner& signer, KeyExchange& keys, AppEvents& events,
               ViewPublisher& views, const NodeOptions& options, const LoadedTls& loaded);

  const TrustStoreRef& store() const { return store_; }
  const TlsContextRef& tls() const { return tls_; }
  // Without the private key.
  TlsMaterial TlsInUse() const;
  std::map<std::string, CertificateRef> CertificatesOf(
      const std::vector<MemberInfo>& members) const;
  absl::Status ReloadTls(const TlsMaterial& material);

  // `listener` is called after the protocol has received changed group rules.
  void SetRulesListener(std::function<void()> listener) { on_rules_ = std::move(listener); }
  // Adds signed lines to the cluster record and applies them.
  void MergeRecord(std::string_view lines);
  // Starts to write the record if it has changed. Call it periodically, to retry a failed write.
  void StoreRecord();
  const absl::Status& record_status() const { return record_writer_.status(); }

  // The answer to a `_sotto/evicted` query. Nothing if it follows after the record is stored.
  std::optional<std::string> AnswerRecordQuery(const ReceivedQuery& query);
  // The answer to an issuer's query for a certificate request, or with a new certificate.
  std::string AnswerCertificateQuery(const ReceivedQuery& query);

  // Every stream is registered here, so that it can be closed.
  void TrackStream(std::weak_ptr<StreamChannel> stream);
  void ForgetFinishedStreams();
  void CloseStreams();

 private:
  absl::StatusOr<LoadedTls> LoadReplacement(const TlsMaterial& material) const;
  void Apply(const TlsMaterial& material, const LoadedTls& loaded);
  void CloseUntrustedStreams(bool has_same_trust);
  void UpdateGroupRules();
  void OnRecordStored(const absl::Status& status);
  void ReportRecordStatus(bool has_changed);
  void UseRenewed(TlsMaterial renewed);

  NodeContext& context_;
  StatementSigner& signer_;
  KeyExchange& keys_;
  AppEvents& events_;
  ViewPublisher& views_;
  const std::shared_ptr<CertificateCourier> courier_;  // may be null
  TlsMaterial material_;
  TrustStoreRef store_;
  TlsContextRef tls_;
  uint64_t generation_;  // of store_
  RecordWriter record_writer_;
  std::function<void()> on_rules_;
  std::list<std::weak_ptr<StreamChannel>> streams_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_TRUST_MANAGER_H_
