// PEM as people save it: the blocks of a text, each read whole or refused with its line.
//
// Taken as they are: a byte order mark, UTF-16 (PowerShell's `>`), CRLF, blank and indented lines,
// other text around the blocks, a block that begins on the line where the last one ends, and a file
// that is one object in DER. Threads: immutable after construction.
#ifndef SOTTO_CRYPTO_PKI_PEM_TEXT_H_
#define SOTTO_CRYPTO_PKI_PEM_TEXT_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto::internal {

struct PemBlock {
  std::string_view label;  // "CERTIFICATE"; empty: the whole text is DER
  std::string_view body;   // what stands between the two markers
  size_t line = 0;         // of its beginning, from 1

  bool IsPrivateKey() const { return label.empty() || label.ends_with("PRIVATE KEY"); }
  bool IsCertificate() const {
    return label.empty() || label == "CERTIFICATE" || label == "X509 CERTIFICATE";
  }
  bool IsRevocationList() const { return label.empty() || label == "X509 CRL"; }
  // Under a passphrase, in either of the two forms.
  bool IsSealed() const;
};

class PemText {
 public:
  // `text` must outlive it.
  explicit PemText(std::string_view text);
  ~PemText();
  PemText(const PemText&) = delete;
  PemText& operator=(const PemText&) = delete;

  // INVALID_ARGUMENT PEM_DAMAGED: a block without its beginning or its end, or of an unknown kind;
  // with the line.
  const absl::Status& status() const { return status_; }
  const std::vector<PemBlock>& blocks() const { return blocks_; }
  // "nothing in PEM form", or which kinds of block there are: for who misses another kind.
  std::string Contents() const;

 private:
  void Split(std::string_view text);

  std::string text_;  // the blocks point into it, unless the file is DER
  std::vector<PemBlock> blocks_;
  absl::Status status_;
};

inline constexpr uint8_t kDerInteger = 0x02, kDerOctetString = 0x04, kDerOid = 0x06,
                         kDerUtcTime = 0x17, kDerGeneralizedTime = 0x18, kDerSequence = 0x30;

struct DerValue {
  uint8_t tag = 0;  // the value's first byte; 0: there is no complete value
  std::string_view content;
};

// Removes the first value from `bytes`, and copies nothing.
DerValue TakeDerValue(std::string_view* bytes);

// "PKCS7" or "PKCS12" if `der` starts like such a file, which sotto does not read. Otherwise empty.
std::string_view ContainerLabel(std::string_view der);

// The DER of a block; the caller wipes that of a key. PEM_DAMAGED: it is no base64, or a container.
absl::StatusOr<std::string> DecodePemBlock(const PemBlock& block);

// Its message, for an error under another code.
inline std::string MessageOf(const absl::Status& status) { return std::string(status.message()); }

// The same error under `code`. It keeps its own advice.
absl::Status WithCode(const absl::Status& status, std::string_view code);

// PEM_DAMAGED for what lies in `block`, whose DER makes no sense.
absl::Status DamagedPemBlock(const PemBlock& block, std::string_view why);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_PEM_TEXT_H_
