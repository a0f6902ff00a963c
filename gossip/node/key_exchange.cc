#include "gossip/node/key_exchange.h"

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/node_cipher.h"
#include "gossip/node/node_context.h"
#include "gossip/node/view_publisher.h"
#include "gossip/wire/wire.h"
#include "sotto/said.h"

namespace sotto {

KeyExchange::KeyExchange(NodeContext& context, NodeCipher& cipher, ViewPublisher& views,
                         std::shared_ptr<KeyCourier> courier)
    : context_(context), cipher_(cipher), views_(views), courier_(std::move(courier)) {
  LogKeyInUse(nullptr);
}

void KeyExchange::LogKeyInUse(const ClusterKeyRef& previous) const {
  const ClusterKeyRef& key = cipher_.keyring().sealing();
  if (!key || (previous && previous->id() == key->id())) return;
  LogFields fields = {{"key", ToString(key->id())}};
  if (previous) fields.emplace_back("previous", ToString(previous->id()));
  context_.reporter().Log(LogLevel::kInfo, "key_in_use", std::move(fields));
}

absl::Status KeyExchange::SetKeys(const std::vector<ClusterKeyRef>& keys, KeyId sealing) {
  Keyring next;
  for (const ClusterKeyRef& key : keys) SOTTO_RETURN_IF_ERROR(next.Install(key));
  SOTTO_RETURN_IF_ERROR(next.Use(sealing));
  const ClusterKeyRef before = cipher_.keyring().sealing();
  if (before) context_.reporter().NoteKeySwitch(*before, next);
  cipher_.ReplaceKeyring(std::move(next));
  LogKeyInUse(before);
  views_.Publish();
  return absl::OkStatus();
}

absl::Status KeyExchange::RefreshKeys() {
  if (!courier_) return absl::OkStatus();
  const KeySet set = courier_->Keys();
  return SetKeys(set.keys, set.sealing);
}

void KeyExchange::SeekKeys(std::string_view from) {
  if (context_.stopped()) return;
  context_.protocol().SeekSync(SteadyNow(), from);
  context_.RunActions();
}

void KeyExchange::DescribeKeys(Preamble* own) const {
  for (const ClusterKeyRef& key : cipher_.keyring().keys()) {
    own->keys.push_back(key->id());
    if (courier_ && courier_->MayPass(key->id())) own->can_offer.push_back(key->id());
  }
  if (!courier_) return;
  own->known_keys = courier_->KnownKeys();
  for (const KeyId id : own->keys) {
    if (courier_->IsExposed(id)) own->exposed_keys.push_back(id);
  }
  own->history_digest = courier_->HistoryDigest();
  own->key_labels = courier_->Labels();
  if (own->sealing_key) own->sealing_number = courier_->NumberOf(*own->sealing_key);
}

void KeyExchange::NoteKeyNumber(const Preamble& theirs) {
  if (!courier_ || !theirs.sealing_key || theirs.sealing_number == 0) return;
  courier_->OnNumber(*theirs.sealing_key, theirs.sealing_number);
}

void KeyExchange::NoteLabels(const Preamble& theirs) {
  if (courier_) courier_->OnLabels(theirs.key_labels);
}

std::string KeyExchange::OfferKey(KeyId id, const Preamble& theirs) const {
  if (!courier_) return {};
  std::string wrapped = courier_->OfferTo(id, {theirs.sealing_key, theirs.known_keys});
  return wrapped.size() <= kPreambleOfferBytesMax ? wrapped : std::string();
}

std::vector<std::string> KeyExchange::OffersTo(const Preamble& theirs) const {
  std::vector<std::string> offers;
  for (const ClusterKeyRef& key : cipher_.keyring().keys()) {
    if (absl::c_linear_search(theirs.keys, key->id()) || offers.size() == kPreambleOffersMax) {
      continue;
    }
    std::string wrapped = OfferKey(key->id(), theirs);
    if (!wrapped.empty()) offers.push_back(std::move(wrapped));
  }
  return offers;
}

void KeyExchange::TakeOffers(const std::string& peer, const Preamble& theirs) {
  if (!courier_) return;
  // The "exposed" mark comes with the key, in case the stream breaks before the history. It counts
  // only for a key that the peer hands over, because a certificate alone must not mark keys.
  std::vector<KeyId> exposed = theirs.exposed_keys;
  std::erase_if(exposed, [this](KeyId id) { return cipher_.keyring().Find(id) != nullptr; });
  for (const std::string& wrapped : theirs.offers) TakeKey(peer, wrapped, theirs.key_labels);
  for (const KeyId id : exposed) {
    if (cipher_.keyring().Find(id) != nullptr) courier_->OnExposed(id);
  }
}

void KeyExchange::TakeKey(const std::string& peer, const std::string& wrapped,
                          std::string_view labels) {
  absl::Status status = courier_->TakeLabelled(wrapped, labels);
  if (status.ok()) status = RefreshKeys();
  if (!status.ok()) return context_.reporter().Refuse(status, peer);
  context_.reporter().Log(LogLevel::kInfo, "key_taken", {{"peer", peer}});
}

std::string KeyExchange::HistoryFor(uint64_t digest) const {
  return courier_ ? courier_->HistoryFor(digest) : std::string();
}

void KeyExchange::MergeHistory(std::string_view history, const Certificate& sender) {
  if (!courier_) return;
  if (IsLimitedHost(context_.cache().trust()->record(), sender))
    return courier_->MergeHistory(history);
  courier_->MergeUnlimitedHistory(history);
}

void KeyExchange::NoteUnknownKey(KeyId id) {
  if (!courier_ || SteadyNow() < next_unknown_key_report_) return;
  next_unknown_key_report_ = SteadyNow() + Duration::Seconds(1);
  if (courier_->OnUnknownKey(id)) SeekKeys();
}

void KeyExchange::ConsiderSealing(KeyId id) {
  const ClusterKeyRef& own = cipher_.keyring().sealing();
  if (!courier_ || id == own->id()) return;
  const ClusterKeyRef key = cipher_.keyring().Find(id);
  if (!key || key->generation() <= own->generation()) return;
  if (courier_->UseNewer(id)) RefreshKeys().IgnoreError();  // the next frame tries again
}

void KeyExchange::OnRecordChanged(const ClusterRecord& record) {
  if (courier_) courier_->OnRecord(record);
}

std::optional<std::string> KeyExchange::AnswerQuery(const ReceivedQuery& query) {
  if (!courier_) return std::string();
  // The payload is a generation ("13"). With a database per node, key ids follow: "41d0-77be" for
  // a key that the sender has, and "-5c9f-0132" for a removed one. Other words are ignored.
  const std::vector<std::string> words = absl::StrSplit(query.payload, ' ');
  uint64_t generation = 0;
  static_cast<void>(absl::SimpleAtoi(words.front(), &generation));
  bool seeks = courier_->OnKeysAsked(generation);
  for (const std::string& word : words) {
    if (const std::optional<KeyId> held = ParseKeyId(word)) {
      seeks = courier_->OnKeyTold(*held, query.from) || seeks;
    } else if (const auto removed = ParseKeyId(word.substr(word.starts_with('-') ? 1 : 0))) {
      courier_->OnKeyRemoved(*removed, query.from);
    }
  }
  if (seeks) SeekKeys(query.from);
  if (courier_->AnswersLater(query)) return std::nullopt;
  const auto& drops = context_.stats().drops;
  return courier_->Claim(cipher_.keyring().sealing()->id(),
                         drops[static_cast<size_t>(DropReason::kUnknownKey)] +
                             drops[static_cast<size_t>(DropReason::kBadTag)]);
}

}  // namespace sotto
