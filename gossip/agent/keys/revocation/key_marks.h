// Orders that name single keys by fingerprint: `sotto keys remove`, and the keys of a leak, whose
// digest confirms their destruction. A mark can condemn a key but never clear one.
//
// Any member may raise a mark, and no mark ever falls. Marks therefore merge in any order.
// Threads: a plain value.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_MARKS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_MARKS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "crypto/sha256.h"
#include "sotto/keyring.h"

namespace sotto {

enum class KeyMark : uint8_t {
  kNone = 0,
  kExposed = 1,    // an evicted host may have the key: replace it
  kLeaked = 2,     // replace it, and destroy it once every known member uses a newer key
  kDestroyed = 3,  // accept it neither for frames nor in exchange for a newer key
};

class KeyMarks {
 public:
  static constexpr size_t kMax = 256;

  struct Entry {
    KeyId id;
    KeyMark mark = KeyMark::kNone;
    uint64_t number = 0;  // the key's number (key_lineage.h); decides which marks Trim drops
    friend bool operator==(const Entry&, const Entry&) = default;
  };
  // "mark FINGERPRINT NUMBER LEVEL". Nothing if the line has another form.
  static std::optional<Entry> ParseLine(std::string_view line);

  KeyMark Of(KeyId id) const;
  // Returns whether the mark rose.
  bool Raise(const Entry& entry);
  // Drops the marks with the lowest numbers down to kMax, but none for a key in `held`.
  void Trim(const std::set<KeyId>& held);

  std::set<KeyId> With(KeyMark mark) const;
  // One line for each mark.
  std::string Text() const;
  // A hash of the marks kLeaked and kDestroyed. Never 0.
  uint64_t LeakDigest() const;

  friend bool operator==(const KeyMarks&, const KeyMarks&) = default;

 private:
  std::map<KeyId, Entry> entries_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_KEY_MARKS_H_
