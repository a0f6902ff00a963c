// What the application asks of a node: join, leave, forget, tags, certificates, keys.
#include <algorithm>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/succession.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/stream_channel.h"
#include "gossip/node/contacts.h"
#include "gossip/node/node_core.h"
#include "gossip/node/tls_material.h"

namespace sotto {

namespace asio = boost::asio;
using boost::system::error_code;

namespace {

absl::Status InvalidCommand(std::string_view code, std::string_view message) {
  return CodedError(absl::StatusCode::kInvalidArgument, code, message);
}

}  // namespace

// ---- commands -----------------------------------------------------------------------------------

void NodeCore::Join(const std::vector<std::string>& contacts, std::chrono::milliseconds timeout,
                    std::function<void(absl::StatusOr<int>)> done) {
  if (contacts.empty()) return done(InvalidCommand("ADDRESS_INVALID", "no seed address was given"));
  for (const std::string& contact : contacts) {
    const absl::Status status = SplitHostPort(contact).status();
    if (!status.ok()) return done(status);
  }
  auto wait = std::make_shared<JoinWait>();
  for (const std::string& contact : contacts) {
    const auto known = std::find(contacts_.begin(), contacts_.end(), contact);
    const auto index = static_cast<uint32_t>(known - contacts_.begin());
    if (known == contacts_.end()) {
      if (contacts_.size() >= kContactsMax) {
        return done(CodedError(absl::StatusCode::kResourceExhausted, "CONTACTS_EXHAUSTED",
                               absl::StrCat("this node already has the maximum of ", kContactsMax,
                                            " seed addresses")));
      }
      contacts_.push_back(contact);
      contact_infos_.push_back({.address = contact});
    } else if (const auto it = contact_members_.find(index); it != contact_members_.end()) {
      // Who answers there is among the living: it is joined already.
      const std::optional<MemberInfo> member = protocol_->Find(it->second);
      if (member && member->state <= MemberState::kSuspect) {
        ++wait->answered;
        continue;
      }
    }
    wait->pending.push_back(index);
    protocol_->AddContact(Now(), ContactId{index});
  }
  if (wait->pending.empty()) {
    Pump();
    return done(wait->answered);
  }
  wait->done = std::move(done);
  wait->timer = std::make_shared<asio::steady_timer>(executor_, timeout);
  joins_.push_back(wait);
  wait->timer->async_wait([weak = weak_from_this(), wait](const error_code& ec) {
    const auto self = weak.lock();
    if (ec || !self || !wait->done) return;
    self->joins_.remove(wait);
    auto finish = std::exchange(wait->done, nullptr);
    if (wait->answered > 0) return finish(wait->answered);
    finish(CodedError(absl::StatusCode::kUnavailable, "JOIN_FAILED",
                      absl::StrCat("no seed address answered in time", wait->failures)));
  });
  Pump();
}

KnockAnswer NodeCore::JoinOnce(std::string_view address) {
  const KnockAnswer answer = TryJoinOnce(address);
  if (answer == KnockAnswer::kBegun) Pump();
  return answer;
}

KnockAnswer NodeCore::TryJoinOnce(std::string_view address) {
  const std::string text(address);
  if (!SplitHostPort(text).ok()) return KnockAnswer::kInvalid;
  if (stopped_ || protocol_->standing().left) return KnockAnswer::kSilent;
  if (!one_off_joins_.Begin(Now(), text)) return KnockAnswer::kLater;
  const uint32_t index = next_one_off_++;
  if (next_one_off_ == 0) next_one_off_ = kFirstOneOff;
  if (!protocol_->JoinOnce(Now(), ContactId{index})) {
    one_off_joins_.End(Now(), text, true);
    return KnockAnswer::kSilent;
  }
  one_offs_.emplace(index, text);
  return KnockAnswer::kBegun;
}

void NodeCore::FinishJoins(uint32_t contact, const absl::Status& status) {
  const auto joins = joins_;
  if (!joins.empty()) PublishView();  // whoever waited sees it at once
  for (const auto& wait : joins) {
    if (std::erase(wait->pending, contact) == 0) continue;
    if (status.ok()) {
      ++wait->answered;
    } else {
      absl::StrAppend(&wait->failures, "; ", contacts_[contact], ": ", Describe(status));
    }
    if (!wait->pending.empty()) continue;
    joins_.remove(wait);
    wait->timer->cancel();
    auto finish = std::exchange(wait->done, nullptr);
    if (wait->answered > 0) {
      finish(wait->answered);
    } else {
      finish(CodedError(absl::StatusCode::kUnavailable, "JOIN_FAILED",
                        absl::StrCat("no seed address answered", wait->failures)));
    }
  }
}

void NodeCore::Leave(std::chrono::milliseconds timeout, std::function<void(absl::Status)> done) {
  if (protocol_->standing().left) return done(absl::OkStatus());
  const auto timer = std::make_shared<asio::steady_timer>(executor_, timeout);
  const auto once = std::make_shared<std::function<void(absl::Status)>>(std::move(done));
  const auto finish = [once, timer](absl::Status status) {
    timer->cancel();
    if (auto callback = std::exchange(*once, nullptr)) callback(std::move(status));
  };
  leaves_.push_back(finish);
  timer->async_wait([finish](const error_code& ec) {
    if (ec) return;
    finish(CodedError(absl::StatusCode::kDeadlineExceeded, "LEAVE_TIMEOUT",
                      "the node announced that it is leaving, but timed out while repeating the "
                      "announcement, so some members may have missed it"));
  });
  protocol_->Leave(Now());
  Pump();
}

absl::Status NodeCore::Forget(std::string_view name) {
  if (name == options_.name) {
    return CodedError(absl::StatusCode::kFailedPrecondition, "FORGET_SELF",
                      "a node cannot forget itself (remove itself from its own member list); make "
                      "it leave the cluster instead");
  }
  if (!protocol_->Forget(Now(), name)) {
    return CodedError(absl::StatusCode::kNotFound, "MEMBER_UNKNOWN",
                      absl::StrCat("there is no member named \"", std::string(name), "\""));
  }
  Pump();
  return absl::OkStatus();
}

absl::Status NodeCore::SetTags(std::vector<Tag> tags) {
  std::sort(tags.begin(), tags.end());
  if (!AreValidTags(tags)) {
    return InvalidCommand(
        "TAGS_INVALID",
        "tags must have distinct keys made of [A-Za-z0-9._-], printable values, and at "
        "most 512 bytes in total");
  }
  protocol_->SetTags(Now(), std::move(tags));
  Pump();
  PublishView();
  return absl::OkStatus();
}

// The configured text, unless the cluster record has replaced a CA.
static std::string TrustedPem(const TrustStore& trust, const std::string& configured) {
  const ClusterRecord& record = trust.record();
  if (record.Entries("ca-new").empty() && record.Entries("ca-retired").empty()) return configured;
  std::string pem;
  for (const CertificateRef& ca : trust.authorities()) pem += ToPem(*ca);
  return pem;
}

TlsMaterial NodeCore::TlsInUse() const {
  TlsMaterial used = options_.tls;
  used.ca_pem = TrustedPem(*trust_, options_.tls.ca_pem);
  used.key_pem.clear();
  return used;
}

std::map<std::string, CertificateRef> NodeCore::MemberCertificates() {
  std::map<std::string, CertificateRef> out;
  for (const MemberInfo& member : protocol_->Members(true)) {
    if (member.owner == nullptr) continue;
    const CertificateRef found = cache_->FindCertificate(member.owner->certificate);
    if (found != nullptr) out[member.name] = found;
  }
  return out;
}

absl::Status NodeCore::ReloadTls(const TlsMaterial& material) {
  // The caller may pass back what TlsInUse returned. The node keeps the configured CAs then: they
  // verify the record's path to the current CA, which the next start needs.
  TlsMaterial next = material;
  if (next.ca_pem == TrustedPem(*trust_, options_.tls.ca_pem)) next.ca_pem = options_.tls.ca_pem;
  return InTlsMaterial(ReplaceTls(next), material);
}

absl::Status NodeCore::ReplaceTls(const TlsMaterial& material) {
  SOTTO_ASSIGN_OR_RETURN(CredentialsRef credentials,
                         Credentials::FromPem(material.cert_pem, material.key_pem));
  SOTTO_ASSIGN_OR_RETURN(
      TrustStoreRef trust,
      TrustStore::Create(material.ca_pem, material.crl_pem, options_.cluster, trust_generation_ + 1,
                         trust_->issuers(),
                         absl::StrCat(trust_->record().Text(), material.evicted)));
  const bool renewed =
      credentials->certificate()->sha256() != credentials_->certificate()->sha256();
  // What holds today is not given up for what does not.
  const bool must_hold =
      renewed && trust_
                     ->Verify(*credentials_->certificate(), credentials_->chain(),
                              CertificateRole::kNode, UnixSeconds())
                     .ok();
  SOTTO_ASSIGN_OR_RETURN(
      TlsContextRef tls,
      TlsContext::Create(credentials, trust, kAlpnSync, must_hold ? UnixSeconds() : kAnyTime));
  SOTTO_ASSIGN_OR_RETURN(const CertificateIdentity who, credentials->certificate()->Identity());
  if (who.name != options_.name) {
    return CodedError(absl::StatusCode::kFailedPrecondition, "CERT_WRONG_NAME",
                      absl::StrCat("the certificate was issued to node \"", who.name,
                                   "\", but this node is \"", options_.name, "\""));
  }
  // Everything has passed: nothing below fails.
  const bool has_new_record = trust->record().Digest() != trust_->record().Digest();
  ++trust_generation_;
  credentials_ = std::move(credentials);
  trust_ = std::move(trust);
  tls_ = std::move(tls);
  options_.tls = material;
  options_.tls.evicted = trust_->record().Text();
  if (has_new_record) {
    if (options_.courier) options_.courier->OnRecord(trust_->record());
    if (options_.certificates) record_writer_.OnChanged();
    StoreRecord();
  }
  std::vector<Hash256> untrusted;
  for (const StatementCache::Refused& refused : cache_->SetTrust(trust_, UnixSeconds())) {
    untrusted.push_back(refused.certificate);
    // The cache also holds certificates that their members have replaced.
    const std::optional<MemberInfo> member = protocol_->Find(refused.name);
    if (member && member->owner && member->owner->certificate != refused.certificate) continue;
    Refuse(refused.why, refused.name);
    Log(LogLevel::kWarn, "certificate_refused",
        {{"peer", refused.name}, {"error", Describe(refused.why)}});
  }
  (void)cache_->AddCertificate(credentials_->certificate(), UnixSeconds());
  for (const auto& weak : streams_) {
    const auto stream = weak.lock();
    if (!stream) continue;
    // Its handshake would end by what was trusted when it began.
    if (!stream->peer().certificate) {
      stream->Close();
      continue;
    }
    const auto verdict =
        trust_->Verify(*stream->peer().certificate, {}, CertificateRole::kNode, UnixSeconds());
    if (!verdict.ok()) stream->Close();
  }
  protocol_->HandleUntrusted(Now(), untrusted);
  if (renewed) protocol_->Reannounce(Now(), advertised_);
  Pump();
  PublishView();
  return absl::OkStatus();
}

absl::Status NodeCore::SetKeys(std::vector<ClusterKeyRef> keys, KeyId sealing) {
  Keyring next;
  for (const ClusterKeyRef& key : keys) SOTTO_RETURN_IF_ERROR(next.Install(key));
  SOTTO_RETURN_IF_ERROR(next.Use(sealing));
  std::vector<KeyId> gone;
  for (const ClusterKeyRef& key : keyring_.keys()) {
    if (!next.Find(key->id())) gone.push_back(key->id());
  }
  keyring_ = std::move(next);
  for (const KeyId id : gone) codec_->ForgetKey(id);
  PublishView();
  return absl::OkStatus();
}

absl::Status NodeCore::RefreshKeys() {
  if (!options_.courier) return absl::OkStatus();
  KeySet set = options_.courier->Keys();
  return SetKeys(std::move(set.keys), set.sealing);
}

void NodeCore::SeekKeys(std::string_view from) {
  if (stopped_) return;
  protocol_->SeekSync(Now(), from);
  Pump();
}

std::string NodeCore::OfferKey(KeyId id, const Preamble& theirs) {
  if (!options_.courier) return {};
  std::string wrapped = options_.courier->OfferTo(id, {theirs.sealing_key, theirs.known_keys});
  return wrapped.size() <= kPreambleOfferBytesMax ? wrapped : std::string();
}

bool NodeCore::MayPassKey(KeyId id) { return options_.courier && options_.courier->MayPass(id); }

void NodeCore::DescribeKeys(Preamble* own) {
  if (!options_.courier) return;
  own->known_keys = options_.courier->KnownKeys();
  for (const KeyId id : own->keys) {
    if (options_.courier->IsExposed(id)) own->exposed_keys.push_back(id);
  }
  own->history_digest = options_.courier->HistoryDigest();
  if (own->sealing_key) own->sealing_number = options_.courier->NumberOf(*own->sealing_key);
}

void NodeCore::NoteExposedKey(KeyId id) {
  if (options_.courier) options_.courier->OnExposed(id);
}

std::string NodeCore::KeyHistoryFor(uint64_t digest) {
  return options_.courier ? options_.courier->HistoryFor(digest) : std::string();
}

void NodeCore::MergeKeyHistory(std::string_view history) {
  if (options_.courier) options_.courier->MergeHistory(history);
}

void NodeCore::NoteKeyNumber(const Preamble& theirs) {
  if (!options_.courier || !theirs.sealing_key || theirs.sealing_number == 0) return;
  options_.courier->OnNumber(*theirs.sealing_key, theirs.sealing_number);
}

void NodeCore::TakeKey(const std::string& from, const std::string& wrapped) {
  if (!options_.courier) return;
  absl::Status status = options_.courier->Take(wrapped);
  if (status.ok()) status = RefreshKeys();
  if (!status.ok()) {
    Refuse(status, from);
    return;
  }
  Log(LogLevel::kInfo, "key_taken", {{"peer", from}});
}

void NodeCore::NoteUnknownKey(KeyId id) {
  if (!options_.courier || Now() < unknown_key_after_) return;
  unknown_key_after_ = Now() + Duration::Seconds(1);
  if (options_.courier->OnUnknownKey(id)) SeekKeys();
}

void NodeCore::ConsiderSealing(KeyId id) {
  const ClusterKeyRef& own = keyring_.sealing();
  if (!options_.courier || id == own->id()) return;
  const ClusterKeyRef key = keyring_.Find(id);
  if (!key || key->generation() <= own->generation()) return;
  if (!options_.courier->UseNewer(id)) return;
  const absl::Status status = RefreshKeys();
  if (status.ok()) Log(LogLevel::kInfo, "key_sealing", {{"key", ToString(id)}});
}

std::optional<std::string> NodeCore::AnswerKeysQuery(const ReceivedQuery& query) {
  if (!options_.courier) return std::string();
  // "13"; where stores count by themselves "13 41d0-77be", and "-5c9f-0132" for one that was
  // removed. What is none of these says nothing.
  const std::vector<std::string> words = absl::StrSplit(query.payload, ' ');
  uint64_t generation = 0;
  static_cast<void>(absl::SimpleAtoi(words.front(), &generation));
  bool seeks = options_.courier->OnKeysAsked(generation);
  for (const std::string& word : words) {
    if (const std::optional<KeyId> told = ParseKeyId(word)) {
      seeks = options_.courier->OnKeyTold(*told, query.from) || seeks;
    } else if (const auto removed = ParseKeyId(word.substr(word.starts_with('-') ? 1 : 0))) {
      options_.courier->OnKeyRemoved(*removed, query.from);
    }
  }
  if (seeks) SeekKeys(query.from);
  if (options_.courier->AnswersLater(query)) return std::nullopt;
  return options_.courier->Claim(keyring_.sealing()->id(),
                                 stats_.drops[static_cast<size_t>(DropReason::kUnknownKey)] +
                                     stats_.drops[static_cast<size_t>(DropReason::kBadTag)]);
}

void NodeCore::LearnEvicted(std::string_view lines) {
  ClusterRecord known = trust_->record();
  if (!known.Merge(lines, options_.cluster, trust_->authorities())) return;
  TlsMaterial next = options_.tls;
  next.evicted = known.Text();
  const size_t known_cas = trust_->record().Entries("ca-new").size();
  // This fails if the lines evict this node. The other members enforce that.
  if (const absl::Status status = ReloadTls(next); !status.ok()) {
    Log(LogLevel::kError, "eviction_not_taken", {{"error", Describe(status)}});
    return;
  }
  Log(LogLevel::kInfo, "evictions", {{"known", absl::StrCat(known.evictions().size())}});
  // A CA that these lines have introduced may have signed some of the others.
  if (trust_->record().Entries("ca-new").size() > known_cas) LearnEvicted(lines);
}

std::optional<std::string> NodeCore::AnswerRecordQuery(const ReceivedQuery& query) {
  LearnEvicted(query.payload);
  const ClusterRecord& record = trust_->record();
  const size_t last_line = query.payload.rfind('\n') + 1;  // 0 if there is only one
  const std::string_view last = std::string_view(query.payload).substr(last_line);
  const bool is_same = last == absl::StrCat(std::string(kRecordDigestPrefix), record.Digest());
  const bool is_covered = is_same || record.Covers(query.payload);
  if (!is_same && last.starts_with(kRecordDigestPrefix)) SeekKeys(query.from);
  if (!is_covered) return std::string();
  if (record_writer_.is_durable()) return std::string(kEvictedAnswer);
  record_writer_.Hold(query.id);
  StoreRecord();
  return std::nullopt;
}

void NodeCore::StoreRecord() {
  if (!record_writer_.BeginWrite()) return;
  runner_->PostCall(
      [weak = weak_from_this(), courier = options_.certificates, record = options_.tls.evicted] {
        const absl::Status status = courier->StoreRecord(record);
        const std::shared_ptr<NodeCore> self = weak.lock();
        if (self) asio::post(self->executor_, [self, status] { self->OnRecordStored(status); });
      });
}

void NodeCore::OnRecordStored(const absl::Status& status) {
  if (stopped_) return;
  const bool is_news = status.ok() != record_writer_.status().ok();
  record_writer_.EndWrite(status);
  if (is_news && !status.ok()) {
    Log(LogLevel::kWarn, "evictions_not_kept",
        {{"code", ErrorCode(status)}, {"message", std::string(status.message())}});
  }
  if (is_news) PublishView();
  for (const Hash256& query : record_writer_.TakeHeld()) {
    Answer(query, status.ok() ? kEvictedAnswer : kRecordUnwritableAnswer).IgnoreError();
  }
  // After a failure, Housekeep tries again.
  if (status.ok()) StoreRecord();
}

std::string NodeCore::AnswerCertificateQuery(const ReceivedQuery& query) {
  if (!options_.certificates) return {};
  if (query.name == kCertificateDueQueryName) {
    const Certificate& used = *credentials_->certificate();
    return options_.certificates->Request(used,
                                          IsSuccessor(query.payload, used, trust_->authorities()));
  }
  runner_->PostCall([weak = weak_from_this(), courier = options_.certificates,
                     certificate = query.payload, used = TlsInUse()] {
    std::optional<TlsMaterial> renewed = courier->Take(certificate, used);
    const std::shared_ptr<NodeCore> self = weak.lock();
    if (renewed && self) self->TakeOverTls(*std::move(renewed));
  });
  return {};
}

void NodeCore::TakeOverTls(TlsMaterial renewed) {
  asio::post(executor_, [self = shared_from_this(), renewed = std::move(renewed)] {
    if (self->stopped_) return;
    TlsMaterial next = renewed;
    next.ca_pem = self->options_.tls.ca_pem;  // a renewal does not change the CAs
    const absl::Status status = self->ReloadTls(next);
    if (status.ok()) return;
    self->Log(LogLevel::kError, "certificate_not_renewed", {{"error", Describe(status)}});
  });
}

}  // namespace sotto
