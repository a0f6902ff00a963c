// Any bytes as a member's key history, labels, key query or answer. None of them can take the
// active key away, and labels without a valid MAC change nothing.
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/agent/keys/exchange/key_answers.h"
#include "gossip/agent/keys/exchange/key_query.h"
#include "gossip/agent/keys/exchange/passed_key.h"
#include "gossip/agent/keys/exchange/provenance_exchange.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/base/check.h"

namespace sotto {
namespace {

constexpr int64_t kNowMs = 1'800'000'000'000;

void CheckLedger(std::string_view bytes) {
  // The key is fixed, so that the corpus can name its fingerprint.
  static const ClusterKeyRef key =
      ClusterKey::Create(SecretBytes(32), "edge", 1, /*allow_weak=*/true).value();
  NodeKeys ring;
  ring.keys.push_back({key, KeyState::kActive});
  ring.sealing = key->id();
  LocalKeyring agent({"edge", "n1"}, ring);
  KeyLedger ledger(&agent, nullptr);
  SOTTO_CHECK(!ledger.MergeLabels(bytes, kNowMs));
  ledger.Merge(bytes, kNowMs);
  ledger.Merge(ledger.Export(0, kNowMs), kNowMs);
  const SharingWatch sharing({.kind = DatabaseKind::kRemoteServer});
  ProvenanceExchange provenance({agent, sharing});
  provenance.Merge(bytes);
  SOTTO_CHECK(!provenance.Merge(provenance.Export()));
  ledger.ApplyToKeyring();
  SOTTO_CHECK(agent.ring().Find(key->id()) != nullptr);
}

// An answer can confirm only the generation that this node's own table gives the key.
void CheckAnswer(const KeyClaim& claim) {
  ClusterRows rows;
  rows.keys.push_back({.generation = 7, .id = claim.sealing_id, .state = KeyState::kActive});
  rows.members.push_back({.name = "n2"});
  const KeyAnswers answers = {{"n2", {claim, kNowMs}}};
  SOTTO_CHECK(WithAnswers({"n2"}, rows, answers, "n1", 7).front().held.value_or(7) == 7);
  SOTTO_CHECK(RecordsFrom(answers, rows, "n1").empty() == (claim.held_id != claim.sealing_id));
}

void CheckRoundTrips(std::string_view bytes) {
  const KeyLabels labels = DecodeLabels(bytes);
  if (labels.keys.size() <= KeyLabels::kKeysMax) {
    SOTTO_CHECK(DecodeLabels(EncodeLabels(labels)) == labels);
  }
  if (const std::optional<KeyProvenance> made = DecodeProvenance(std::string(bytes))) {
    SOTTO_CHECK(DecodeProvenance(EncodeProvenance(*made)) == made);
  }
  const KeyQuery query = DecodeKeyQuery(bytes);
  SOTTO_CHECK(DecodeKeyQuery(EncodeKeyQuery(query)).hold == query.hold);
  if (const std::optional<KeyClaim> claim = ParseKeyClaim(bytes)) {
    const std::optional<KeyClaim> again = ParseKeyClaim(FormatKeyClaim(*claim));
    SOTTO_CHECK(again && again->held_id == claim->held_id);
    CheckAnswer(*claim);
  }
  if (const absl::StatusOr<PassedKey> key = DecodePassedKey(bytes); key.ok()) {
    SOTTO_CHECK(DecodePassedKey(EncodePassedKey(*key)).value().wrapped == key->wrapped);
  }
}

}  // namespace
}  // namespace sotto

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  sotto::CheckLedger(bytes);
  sotto::CheckRoundTrips(bytes);
  return 0;
}
