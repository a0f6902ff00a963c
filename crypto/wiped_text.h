// A string for a secret that must pass through text, such as a private key in PEM.
//
// Its bytes are overwritten when it is destroyed or assigned. The methods of std::string, such as
// clear and append, wipe nothing. Neither does a plain std::string that it is copied or moved into.
// Threads: as std::string.
#ifndef SOTTO_CRYPTO_WIPED_TEXT_H_
#define SOTTO_CRYPTO_WIPED_TEXT_H_

#include <string>
#include <utility>

#include "crypto/wipe.h"

namespace sotto {

class WipedText : public std::string {
 public:
  using std::string::string;
  WipedText() = default;
  WipedText(std::string text) : std::string(std::move(text)) {}
  WipedText(const WipedText&) = default;
  WipedText(WipedText&&) = default;
  ~WipedText() { Wipe(data(), size()); }

  // The destructor of `next` wipes the former text.
  WipedText& operator=(WipedText next) noexcept {
    swap(next);
    return *this;
  }
};

}  // namespace sotto

#endif  // SOTTO_CRYPTO_WIPED_TEXT_H_
