#include "gossip/server/http/web_tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <boost/asio/ssl/context.hpp>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/pem_text.h"
#include "crypto/pki/tls_handshake_internal.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/files/secret_text.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

namespace ssl = boost::asio::ssl;

// Mozilla's intermediate configuration, limited to ECDHE for forward secrecy.
constexpr char kCiphers[] =
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:"
    "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305";

absl::Status InvalidTls(const std::string& source, std::string_view what) {
  ERR_clear_error();
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kWebTlsInvalid,
                    absl::StrCat(source, ": ", std::string(what)));
}

// Empty if the source is a variable or a credential.
std::string PathOf(const std::string& source) {
  if (source.starts_with("file:")) return source.substr(5);
  return source.starts_with('/') ? source : "";
}

absl::StatusOr<SecretBytes> ReadSecretPem(const std::string& source) {
  if (const std::string path = PathOf(source); !path.empty()) {
    SOTTO_RETURN_IF_ERROR(CheckTypedPath(path));
    return ReadSecretText(path, SecretForm::kPem);
  }
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes text, ReadSecretSource(source, kSecretFileBytesMax));
  return MeantSecret(text.view(), SecretForm::kPem);
}

// Everybody may read a certificate file.
absl::StatusOr<std::string> ReadPublicPem(const std::string& source) {
  if (const std::string path = PathOf(source); !path.empty()) {
    SOTTO_RETURN_IF_ERROR(CheckTypedPath(path));
    return ReadPemFile(path);
  }
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes text, ReadSecretPem(source));
  return std::string(text.view().begin(), text.view().end());
}

// Not Certificate::AllFromPem: a web certificate with many names can exceed its size limit.
absl::StatusOr<std::vector<internal::X509Ptr>> ReadCertificates(const std::string& source) {
  SOTTO_ASSIGN_OR_RETURN(const std::string pem, ReadPublicPem(source));
  const internal::PemText text(pem);
  if (!text.status().ok()) return InvalidTls(source, internal::MessageOf(text.status()));
  std::vector<internal::X509Ptr> all;
  for (const internal::PemBlock& block : text.blocks()) {
    if (!block.IsCertificate()) continue;
    const absl::StatusOr<std::string> der = internal::DecodePemBlock(block);
    if (!der.ok()) return InvalidTls(source, internal::MessageOf(der.status()));
    const auto* at = reinterpret_cast<const uint8_t*>(der->data());
    all.emplace_back(d2i_X509(nullptr, &at, static_cast<long>(der->size())));
    if (all.back() == nullptr) {
      return InvalidTls(source,
                        absl::StrCat("the certificate in line ", block.line, " is damaged"));
    }
  }
  if (all.empty())
    return InvalidTls(source, "expected a certificate, but found " + text.Contents());
  return all;
}

absl::StatusOr<internal::EvpPkeyPtr> ReadKey(const std::string& source) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes pem, ReadSecretPem(source));
  absl::StatusOr<internal::EvpPkeyPtr> key =
      internal::PrivateKeyFromPem({reinterpret_cast<const char*>(pem.view().data()), pem.size()});
  if (key.ok()) return key;
  return WithDetail(InvalidTls(source, internal::MessageOf(key.status())), ErrorDetail::kTlsSetting,
                    "key");
}

std::string LastOpenSslReason() {
  const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
  return reason == nullptr ? "unknown reason" : reason;
}

}  // namespace

absl::StatusOr<std::shared_ptr<ssl::context>> MakeWebTls(const std::string& certificate,
                                                         const std::string& key) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<internal::X509Ptr> chain, ReadCertificates(certificate));
  SOTTO_ASSIGN_OR_RETURN(const internal::EvpPkeyPtr secret, ReadKey(key));
  // The chain may be in any order.
  const auto leaf = std::ranges::find_if(chain, [&secret](const internal::X509Ptr& one) {
    return X509_check_private_key(one.get(), secret.get()) == 1;
  });
  if (leaf == chain.end()) return InvalidTls(key, "the private key does not match " + certificate);
  ERR_clear_error();
  auto context = std::make_shared<ssl::context>(ssl::context::tls_server);
  SSL_CTX* const raw = context->native_handle();
  SSL_CTX_set_min_proto_version(raw, TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(raw, kCiphers);
  SSL_CTX_set_options(raw, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
  internal::AdjustTlsDefaults(raw);
  bool is_accepted = SSL_CTX_use_certificate(raw, leaf->get()) == 1 &&
                     SSL_CTX_use_PrivateKey(raw, secret.get()) == 1;
  for (const internal::X509Ptr& one : chain) {
    if (is_accepted && one != *leaf) is_accepted = SSL_CTX_add1_chain_cert(raw, one.get()) == 1;
  }
  if (!is_accepted) return InvalidTls(certificate, "OpenSSL rejected it: " + LastOpenSslReason());
  return context;
}

WebTlsDates ServedDates(ssl::context& context) {
  const X509* const leaf = SSL_CTX_get0_certificate(context.native_handle());
  return {internal::UnixTime(X509_get0_notBefore(leaf)).value_or(0),
          internal::UnixTime(X509_get0_notAfter(leaf)).value_or(0)};
}

}  // namespace sotto
