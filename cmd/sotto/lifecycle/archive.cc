#include "cmd/sotto/lifecycle/archive.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

constexpr size_t kEntriesMax = 200'000;
constexpr size_t kNameBytesMax = 220;

std::string Header() { return std::string(kArchiveMagic) + "1\n"; }

std::string Trailer(std::string_view bytes) {
  const Hash256 hash = Sha256(bytes);
  return "sha256 " + Hex(hash.bytes) + "\n";
}

bool IsPlainName(const std::string& part) {
  return !part.empty() && part.front() != '.' &&
         std::none_of(part.begin(), part.end(), absl::ascii_iscntrl);
}

bool IsKnownEntry(const std::string& name, std::string_view content) {
  const std::vector<std::string> parts = absl::StrSplit(name, '/');
  if (!std::all_of(parts.begin(), parts.end(), IsPlainName)) return false;
  if (parts.size() == 1) return name == "settings" || name == "sottod.toml";
  const std::string& file = parts[1];
  if (parts[0] == "state" && file == FileNameOf(StateFile::kAuthority)) {
    return parts.size() == 3 || parts.size() == 4;
  }
  if (parts.size() != 2) return false;
  if (parts[0] == "conf.d") {
    return absl::AsciiStrToLower(file).ends_with(".toml") && file != kRestoreDropIn;
  }
  if (parts[0] == "pki") {
    return file == "ca.crt" || file == "ca.crl" || file == "node.crt" || file == "node.key";
  }
  return parts[0] == "state" && (file == FileNameOf(StateFile::kDatabase) ||
                                 KindOfState(file, content) == StateKind::kData);
}

// A release backs up the state files that it does not know. After a rollback, these include the
// caches of a later release.
bool IsTransientEntry(const std::string& name) {
  return std::ranges::any_of(AllStateFiles(), [&](const StateFileInfo& info) {
    return info.kind == StateKind::kTransient && name == EntryOf(info.file);
  });
}

// Moves the first entry of `rest` to `archive`.
absl::Status TakeEntry(std::string_view* rest, Archive* archive) {
  const std::string_view line = rest->substr(0, rest->find('\n'));
  const size_t space = std::min(line.find(' '), line.size());
  size_t size = 0;
  if (!ParseDecimal(line.substr(0, space), &size) || space == line.size() ||
      line.size() - space > kNameBytesMax || line.size() == rest->size()) {
    return InvalidBackup("an entry has a malformed header");
  }
  const std::string name(line.substr(space + 1));
  rest->remove_prefix(line.size() + 1);
  if (size >= rest->size() || (*rest)[size] != '\n') {
    return InvalidBackup("the entry " + name + " has the wrong size");
  }
  const std::string_view content = rest->substr(0, size);
  rest->remove_prefix(size + 1);
  if (IsTransientEntry(name)) return absl::OkStatus();
  if (!IsKnownEntry(name, content)) return InvalidBackup("unexpected entry " + name);
  const bool is_in_order = archive->empty() || archive->rbegin()->first < name;
  if (!is_in_order || archive->contains(name.substr(0, name.rfind('/')))) {
    return InvalidBackup("the entry " + name + " conflicts with an earlier entry");
  }
  archive->emplace(name, content);
  return archive->size() <= kEntriesMax ? absl::OkStatus()
                                        : InvalidBackup("it has too many entries");
}

}  // namespace

absl::Status InvalidBackup(const std::string& why) {
  return CodedError(absl::StatusCode::kDataLoss, codes::kBackupInvalid,
                    "the backup cannot be restored: " + why);
}

std::string EncodeArchive(const Archive& archive) {
  std::string bytes = Header();
  for (const auto& [name, content] : archive) {
    absl::StrAppend(&bytes, content.size(), " ", name, "\n", content, "\n");
  }
  bytes += Trailer(bytes);
  return bytes;
}

absl::StatusOr<Archive> DecodeArchive(std::string_view bytes) {
  if (!bytes.starts_with(kArchiveMagic)) {
    return InvalidBackup("the file was not written by `sotto backup`");
  }
  if (!bytes.starts_with(Header())) {
    return InvalidBackup("its format is damaged or needs a newer version of sotto");
  }
  const size_t body_size = bytes.size() - std::min(bytes.size(), Trailer("").size());
  std::string_view rest = bytes.substr(0, body_size);
  if (body_size < Header().size() || bytes.substr(body_size) != Trailer(rest)) {
    return InvalidBackup("the file is truncated or damaged (wrong checksum)");
  }
  rest.remove_prefix(Header().size());
  Archive archive;
  while (!rest.empty()) SOTTO_RETURN_IF_ERROR(TakeEntry(&rest, &archive));
  for (const std::string name :
       {"settings", "sottod.toml", "pki/ca.crt", "pki/node.crt", "pki/node.key"}) {
    if (!archive.contains(name)) return InvalidBackup("the entry " + name + " is missing");
  }
  return archive;
}

}  // namespace sotto::cli
