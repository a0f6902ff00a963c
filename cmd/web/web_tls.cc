#include "cmd/web/web_tls.h"

#include <openssl/ssl.h>

#include <boost/asio/buffer.hpp>
#include <boost/asio/ssl/context.hpp>
#include <span>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/file_rules.h"
#include "store/secret_source.h"

namespace sotto {
namespace {

namespace ssl = boost::asio::ssl;

// Mozilla's intermediate configuration, without what lacks forward secrecy.
constexpr char kCiphers[] =
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:"
    "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305";

absl::Status Invalid(const std::string& source, std::string_view what) {
  return CodedError(absl::StatusCode::kInvalidArgument, "WEB_TLS_INVALID",
                    absl::StrCat(source.starts_with("env:") ? source : "the file " + source, " ",
                                 std::string(what)));
}

std::string SourceOf(const std::string& setting) {
  return setting.starts_with('/') ? "file:" + setting : setting;
}

}  // namespace

absl::StatusOr<std::shared_ptr<ssl::context>> MakeWebTls(const std::string& certificate,
                                                         const std::string& key) {
  std::string chain;
  if (certificate.starts_with('/')) {
    SOTTO_ASSIGN_OR_RETURN(chain, ReadPlainFile(certificate));  // everybody may read it
  } else {
    SOTTO_ASSIGN_OR_RETURN(const SecretBytes text,
                           ReadSecretSource(SourceOf(certificate), kSecretFileBytesMax));
    chain.assign(text.view().begin(), text.view().end());
  }
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes secret,
                         ReadSecretSource(SourceOf(key), kSecretFileBytesMax));
  auto context = std::make_shared<ssl::context>(ssl::context::tls_server);
  SSL_CTX* const raw = context->native_handle();
  SSL_CTX_set_min_proto_version(raw, TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(raw, kCiphers);
  SSL_CTX_set_options(raw, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
  boost::system::error_code error;
  context->use_certificate_chain(boost::asio::buffer(chain), error);
  if (error) return Invalid(certificate, "does not contain a certificate: " + error.message());
  const std::span<const uint8_t> view = secret.view();
  context->use_private_key(boost::asio::buffer(view.data(), view.size()), ssl::context::pem, error);
  if (error)
    return Invalid(key, "does not contain the certificate's private key: " + error.message());
  if (SSL_CTX_check_private_key(raw) != 1) {
    return Invalid(key, "does not contain the certificate's private key");
  }
  return context;
}

}  // namespace sotto
