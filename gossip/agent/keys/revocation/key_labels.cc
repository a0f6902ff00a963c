#include "gossip/agent/keys/revocation/key_labels.h"

#include <algorithm>
#include <span>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/hkdf.h"
#include "crypto/sha256.h"
#include "gossip/agent/keys/revocation/key_labels.pb.h"
#include "gossip/base/bytes.h"

namespace sotto {
namespace {

constexpr size_t kLabelMacBytes = 16;
constexpr size_t kEnvelopeBytesMax = 8 * 1024;
// The limit moves with the clock, so a member cannot use up the serials. It allows for any clock
// that is merely wrong.
constexpr int64_t kSerialAheadMaxMs = int64_t{100} * 365 * 86'400'000;

// Empty if the key's secret is not known.
SecretBytes LabelMac(KeyId id, const Hash256& body, const LabelSecrets& secrets) {
  const auto secret = secrets.find(id);
  if (secret == secrets.end() || secret->second == nullptr) return {};
  SecretBytes mac(kLabelMacBytes);
  const std::string info = absl::StrCat("sotto/1 label ", id.value, " ",
                                        std::string(body.bytes.begin(), body.bytes.end()));
  if (!HkdfSha256(secret->second->secret().view(), {}, internal::BytesOf(info), mac.mutable_view())
           .ok())
    return {};
  return mac;
}

// Drops the oldest leak orders. It always keeps the newest closed order.
void TrimLeaks(KeyLabels* labels) {
  const auto is_closed = [](const auto& leak) { return leak.second; };
  while (labels->leaks.size() > KeyLabels::kLeaksMax) {
    auto oldest = labels->leaks.begin();
    if (is_closed(*oldest) && std::ranges::count_if(labels->leaks, is_closed) == 1) ++oldest;
    labels->leaks.erase(oldest);
  }
  for (auto& [id, label] : labels->keys) {
    std::erase_if(label.leaks, [&](const LeakId& leak) { return !labels->leaks.contains(leak); });
  }
}

// `secrets` null: every label counts.
KeyLabels ReadEnvelope(std::string_view bytes, const LabelSecrets* secrets) {
  labels::Envelope envelope;
  labels::Body body;
  if (bytes.size() > kEnvelopeBytesMax ||
      !envelope.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      !body.ParseFromString(envelope.body()) || body.labels_size() != envelope.macs_size() ||
      std::cmp_greater(body.leaks_size(), KeyLabels::kLeaksMax)) {
    return {};
  }
  KeyLabels out;
  out.evictions = body.evictions();
  out.generation = body.generation();
  for (const labels::Leak& leak : body.leaks())
    out.leaks[{leak.serial(), leak.random()}] = leak.is_closed();
  const Hash256 hash = Sha256(envelope.body());
  bool is_authentic = secrets == nullptr;
  for (int i = 0; i < body.labels_size(); ++i) {
    const labels::Label& read = body.labels(i);
    const auto [entry, is_first] = out.keys.try_emplace(KeyId{read.key()});
    if (!is_first) return {};
    if (secrets != nullptr) {
      const SecretBytes mac = LabelMac(entry->first, hash, *secrets);
      if (mac.view().empty() || mac != SecretBytes(internal::BytesOf(envelope.macs(i)))) continue;
    }
    is_authentic = true;
    entry->second.covers_evictions = read.covers_evictions();
    for (int bit = 0; bit < body.leaks_size(); ++bit) {
      if ((read.leaks() >> bit & 1U) == 0) continue;
      entry->second.leaks.insert({body.leaks(bit).serial(), body.leaks(bit).random()});
    }
  }
  return is_authentic ? out : KeyLabels();
}

}  // namespace

KeyMark KeyLabels::Judge(KeyId id) const {
  const KeyLabel none;
  const auto found = keys.find(id);
  const KeyLabel& label = found == keys.end() ? none : found->second;
  KeyMark verdict = evictions == 0 || label.covers_evictions ? KeyMark::kNone : KeyMark::kExposed;
  for (const auto& [leak, is_closed] : leaks) {
    if (label.leaks.contains(leak)) continue;
    verdict = std::max(verdict, is_closed ? KeyMark::kDestroyed : KeyMark::kLeaked);
  }
  return verdict;
}

KeyLabel KeyLabels::FreshLabel() const {
  KeyLabel label{evictions != 0, {}};
  for (const auto& [leak, is_closed] : leaks) label.leaks.insert(leak);
  return label;
}

std::set<LeakId> KeyLabels::OpenLeaks() const {
  std::set<LeakId> open;
  for (const auto& [leak, is_closed] : leaks) {
    if (!is_closed) open.insert(leak);
  }
  return open;
}

uint64_t KeyLabels::LeakDigest() const {
  std::string text;
  for (const auto& [leak, is_closed] : leaks) {
    absl::StrAppend(&text, leak.serial, " ", leak.random, is_closed ? " closed\n" : "\n");
  }
  return ShortDigest(text);
}

void KeyLabels::SetEvictions(uint64_t digest) {
  if (std::exchange(evictions, digest) == digest) return;
  for (auto& [id, label] : keys) label.covers_evictions = false;
}

LeakId KeyLabels::AddLeak(int64_t now_ms, uint64_t random) {
  LeakId leak{static_cast<uint64_t>(std::max<int64_t>(now_ms, 0)), random};
  if (!leaks.empty()) leak.serial = std::max(leak.serial, leaks.rbegin()->first.serial + 1);
  leaks[leak] = false;
  TrimLeaks(this);
  return leak;
}

bool KeyLabels::Merge(const KeyLabels& other, int64_t now_ms) {
  if (!other.has_orders()) return false;
  const KeyLabels before = *this;
  for (const auto& [leak, is_closed] : other.leaks) {
    if (std::cmp_less(leak.serial, now_ms + kSerialAheadMaxMs)) leaks[leak] |= is_closed;
  }
  for (auto [id, label] : other.keys) {
    label.covers_evictions &= evictions != 0 && evictions == other.evictions;
    if (label == KeyLabel()) continue;
    keys[id].covers_evictions |= label.covers_evictions;
    keys[id].leaks.merge(label.leaks);
  }
  TrimLeaks(this);
  return *this != before;
}

KeyLabels KeyLabels::For(const std::set<KeyId>& ids) const {
  KeyLabels part{evictions, leaks, {}, generation};
  if (!has_orders()) return part;
  for (const KeyId id : ids) part.keys[id] = keys.contains(id) ? keys.at(id) : KeyLabel();
  return part;
}

std::string EncodeLabels(const KeyLabels& labels, const LabelSecrets& secrets) {
  labels::Body body;
  body.set_evictions(labels.evictions);
  body.set_generation(labels.generation);
  std::map<LeakId, uint32_t> bits;
  for (const auto& [id, is_closed] : labels.leaks) {
    bits[id] = 1U << body.leaks_size();
    labels::Leak& leak = *body.add_leaks();
    leak.set_serial(id.serial);
    leak.set_random(id.random);
    leak.set_is_closed(is_closed);
  }
  for (const auto& [id, label] : labels.keys) {
    labels::Label& out = *body.add_labels();
    out.set_key(id.value);
    out.set_covers_evictions(label.covers_evictions);
    for (const LeakId& leak : label.leaks) out.set_leaks(out.leaks() | bits[leak]);
  }
  labels::Envelope envelope;
  envelope.set_version(1);
  envelope.set_body(body.SerializeAsString());
  const Hash256 hash = secrets.empty() ? Hash256() : Sha256(envelope.body());
  for (const auto& [id, label] : labels.keys) {
    const SecretBytes mac = LabelMac(id, hash, secrets);
    envelope.add_macs()->assign(mac.view().begin(), mac.view().end());
  }
  return envelope.SerializeAsString();
}

KeyLabels DecodeLabels(std::string_view bytes) { return ReadEnvelope(bytes, nullptr); }

KeyLabels VerifyLabels(std::string_view bytes, const LabelSecrets& secrets) {
  return ReadEnvelope(bytes, &secrets);
}

}  // namespace sotto
