// Any bytes as a backup, with and without a valid checksum. No accepted entry can name a path
// outside the node's directories.
#include <cstdint>
#include <string>

#include "absl/strings/escaping.h"
#include "cmd/sotto/lifecycle/archive.h"
#include "crypto/sha256.h"
#include "gossip/base/check.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

void Check(const std::string& bytes) {
  const Hash256 hash = Sha256(bytes);
  const std::string hex = absl::BytesToHexString(std::string(hash.bytes.begin(), hash.bytes.end()));
  const std::string whole = bytes + "sha256 " + hex + "\n";
  for (const std::string& file : {bytes, whole}) {
    const absl::StatusOr<cli::Archive> archive = cli::DecodeArchive(file);
    if (!archive.ok()) {
      SOTTO_CHECK(ErrorCode(archive.status()) == "BACKUP_INVALID");
      continue;
    }
    for (const auto& [name, content] : *archive) {
      SOTTO_CHECK(!name.starts_with('/') && ("/" + name).find("/.") == std::string::npos);
      SOTTO_CHECK(name.find('\0') == std::string::npos);
    }
    SOTTO_CHECK(cli::DecodeArchive(cli::EncodeArchive(*archive)) == archive);
  }
}

}  // namespace
}  // namespace sotto

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  sotto::Check(std::string(data, data + size));
  return 0;
}
