// The cluster record: the CA-signed facts that every member must act on.
//
// The record holds the evictions (eviction.h) and entries. An entry is identified by its kind and
// its subject, and the higher version replaces the lower one. Records therefore merge in any order.
// Each fact is one line of text.
// Threads: plain values.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_RECORD_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "sotto/eviction.h"

namespace sotto {

struct RecordEntry {
  static constexpr size_t kKindBytesMax = 16;
  static constexpr size_t kSubjectBytesMax = 300;
  static constexpr size_t kValueBytesMax = 1'400;

  std::string kind;     // lower-case letters and '-'
  std::string subject;  // printable ASCII without spaces
  int64_t version = 0;  // 1 or more
  std::string value;    // any bytes; the code that owns the kind defines them
  friend bool operator==(const RecordEntry&, const RecordEntry&) = default;
};

// The signed line for `entry`. INVALID_ARGUMENT RECORD_INVALID: a field breaks its limit.
absl::StatusOr<std::string> SignRecordEntry(const Credentials& authority, std::string_view cluster,
                                            const RecordEntry& entry);

class ClusterRecord {
 public:
  // The kind that describes what an eviction requires. It has room for every eviction.
  static constexpr std::string_view kRemovalKind = "removal";
  // The limit for every other kind. A full kind keeps the entries with the highest versions.
  static constexpr size_t kEntriesPerKindMax = 256;
  // Kinds of later versions are kept and forwarded, up to this number of kinds.
  static constexpr size_t kKindsMax = 12;

  // Adds the lines of `text` that are newer than this record and that one of `authorities` signed
  // for `cluster`. Skips all other lines. Returns whether the record changed.
  bool Merge(std::string_view text, std::string_view cluster,
             std::span<const std::shared_ptr<const Certificate>> authorities);
  // Whether `text` has at least one line of a record, and this record is as new as each of them.
  bool Covers(std::string_view text) const;

  const Evictions& evictions() const { return evictions_; }
  // Null if there is no such entry.
  const RecordEntry* Find(std::string_view kind, std::string_view subject) const;
  // Sorted by subject.
  std::vector<RecordEntry> Entries(std::string_view kind) const;
  // The signed line of an entry; empty if there is no such entry.
  std::string LineOf(std::string_view kind, std::string_view subject) const;

  // All lines: the evictions, then the entries.
  std::string Text() const;
  // A hash of the entries and the evictions, without their signatures. Never 0.
  uint64_t Digest() const { return digest_; }

 private:
  struct Signed {
    RecordEntry entry;
    std::string signature;  // base64
  };
  using Subjects = std::map<std::string, Signed, std::less<>>;

  bool IsNews(const RecordEntry& entry) const;
  bool Insert(Signed added);
  uint64_t ComputeDigest() const;

  Evictions evictions_;
  std::map<std::string, Subjects, std::less<>> kinds_;
  uint64_t digest_ = ComputeDigest();
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_RECORD_H_
