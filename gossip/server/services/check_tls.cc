#include "gossip/server/services/check_tls.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>

#include <map>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/chain_rules_internal.h"
#include "crypto/pki/pem_text.h"
#include "crypto/pki/tls_handshake_internal.h"
#include "crypto/tls_library_internal.h"
#include "gossip/base/mutex.h"
#include "gossip/base/no_sigpipe.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"
#include "store/sql/store_url.h"

namespace sotto {
namespace {

using CheckContext = std::shared_ptr<SSL_CTX>;

CheckContext NewCheckContext() {
  CheckContext context(SSL_CTX_new(TLS_client_method()), &SSL_CTX_free);
  if (context == nullptr) return context;
  internal::AdjustTlsDefaults(context.get());
  internal::AddChainRules(context.get());
  // A post-quantum key share splits the hello into two segments, which some servers and paths
  // cannot handle. A server can still ask for that group. Older OpenSSL versions reject this list,
  // and keep their default.
  std::string groups =
      "*X25519:P-256:X448:P-521:P-384:ffdhe2048:ffdhe3072:ffdhe4096:ffdhe6144:ffdhe8192:"
      "X25519MLKEM768";
  if (internal::kIsBoringSsl) groups = "X25519:P-256:P-384:P-521";
  SSL_CTX_set1_groups_list(context.get(), groups.data());
  ERR_clear_error();
  return context;
}

bool TrustCertificates(const std::string& pem, X509_STORE* store) {
  bool has_one = false;
  const auto trust = [&](X509* certificate) {
    has_one |= certificate != nullptr && X509_STORE_add_cert(store, certificate) == 1;
    X509_free(certificate);
  };
  const internal::PemText text(pem);
  for (const internal::PemBlock& block : text.blocks()) {
    if (!text.status().ok() || !block.IsCertificate()) continue;
    const std::string der = internal::DecodePemBlock(block).value_or("");
    const auto* next = reinterpret_cast<const unsigned char*>(der.data());
    trust(d2i_X509(nullptr, &next, static_cast<int>(der.size())));
  }
  if (!text.status().ok()) {  // a host's bundle can have OpenSSL's own TRUSTED CERTIFICATE blocks
    const std::unique_ptr<BIO, decltype(&BIO_free)> input(
        BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), &BIO_free);
    if (input == nullptr) return false;
    const auto no_password = [](char*, int, int, void*) { return -1; };
    while (X509* certificate = PEM_read_bio_X509_AUX(input.get(), nullptr, no_password, nullptr)) {
      trust(certificate);
    }
  }
  ERR_clear_error();
  // The file may hold an intermediate CA or the server's own certificate.
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  return has_one;
}

// A context that trusts the certificates in the file, or null if the file never had any. The last
// good context outlives a read error, so that a disk fault withdraws no healthy backend. Parsing a
// host's CA bundle is slow, so the checks share the results.
CheckContext ContextTrusting(const std::string& path) {
  struct Loaded {
    std::string pem;
    CheckContext context;
  };
  static Mutex mutex;
  static auto* const files = new std::map<std::string, Loaded>();
  const std::string pem = ReadPlainFile(path).value_or("");
  const MutexLock lock(mutex);
  const auto last = files->find(path);
  if (last != files->end() && last->second.pem == pem) return last->second.context;
  CheckContext context = NewCheckContext();
  if (context == nullptr || !TrustCertificates(pem, SSL_CTX_get_cert_store(context.get()))) {
    return last == files->end() ? nullptr : last->second.context;
  }
  if (last == files->end() && files->size() >= kServicesMax) files->clear();
  (*files)[path] = {pem, context};
  return context;
}

// The host name or IP address that the certificate must have.
std::string ExpectedServer(const ServiceCheck& check, const Endpoint& target) {
  if (!check.tls_server_name.empty()) return check.tls_server_name;
  for (const auto& [name, value] : check.headers) {
    if (!absl::EqualsIgnoreCase(name, "Host") || value.starts_with('[')) continue;
    std::string host = value.substr(0, value.find(':'));
    if (!host.empty()) return host;
  }
  return IpText(target);
}

bool ExpectServer(SSL* ssl, std::string server) {
  if (ParseIp(server))
    return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), server.c_str()) == 1;
  return SSL_set_tlsext_host_name(ssl, server.data()) == 1 &&
         X509_VERIFY_PARAM_set1_host(SSL_get0_param(ssl), server.data(), server.size()) == 1;
}

// Without the closing alert, servers log an error for each check.
void EndCheckSession(SSL* ssl) {
  const NoSigpipe no_sigpipe;
  if (SSL_is_init_finished(ssl) == 1) SSL_shutdown(ssl);
  SSL_free(ssl);
  ERR_clear_error();
}

}  // namespace

CheckTls::CheckTls(int fd, const ServiceCheck& check, const Endpoint& target)
    : ssl_(nullptr, &EndCheckSession) {
  const bool verifies = !check.tls_skip_verify;
  const std::string path = check.tls_ca.empty() ? SystemCaBundle() : check.tls_ca;
  const CheckContext context = verifies ? ContextTrusting(path) : NewCheckContext();
  if (verifies && context == nullptr) {
    // An application can name any path, so the message does not say what is there.
    setup_error_ = absl::StrCat(
        "cannot load CA certificates from ", path,
        "; set tls_ca to a PEM file that the node can read and that is not world-writable");
    return;
  }
  if (context != nullptr) ssl_.reset(SSL_new(context.get()));
  if (ssl_ == nullptr || SSL_set_fd(ssl_.get(), fd) != 1 ||
      !ExpectServer(ssl_.get(), ExpectedServer(check, target))) {
    setup_error_ = "OpenSSL cannot create a session";
    return;
  }
  SSL_set_verify(ssl_.get(), verifies ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
}

CheckTls::Step CheckTls::Handshake() {
  if (!setup_error_.empty()) return {.error = setup_error_};
  ERR_clear_error();
  const NoSigpipe no_sigpipe;
  return Finish(SSL_connect(ssl_.get()), 0);
}

CheckTls::Step CheckTls::Write(std::string_view bytes) {
  size_t count = 0;
  const NoSigpipe no_sigpipe;
  const int result = internal::WriteTls(ssl_.get(), bytes.data(), bytes.size(), &count);
  return Finish(result, count);
}

CheckTls::Step CheckTls::Read(std::span<char> buffer) {
  size_t count = 0;
  const NoSigpipe no_sigpipe;
  const int result = internal::ReadTls(ssl_.get(), buffer.data(), buffer.size(), &count);
  return Finish(result, count);
}

CheckTls::Step CheckTls::Finish(int result, size_t bytes) const {
  if (result == 1) return {.bytes = bytes};
  const int kind = SSL_get_error(ssl_.get(), result);
  if (kind == SSL_ERROR_WANT_READ) return {.wait = POLLIN};
  if (kind == SSL_ERROR_WANT_WRITE) return {.wait = POLLOUT};
  const auto error = ERR_get_error();
  const char* reason = error == 0 ? nullptr : ERR_reason_error_string(error);
  ERR_clear_error();
  const auto verdict = SSL_get_verify_result(ssl_.get());
  // BoringSSL returns X509_V_ERR_INVALID_CALL until it has verified a certificate.
  const bool is_refused = verdict != X509_V_OK && verdict != X509_V_ERR_INVALID_CALL;
  if (is_refused && SSL_get_verify_mode(ssl_.get()) != SSL_VERIFY_NONE) {
    return {.error = absl::StrCat(
                X509_verify_cert_error_string(verdict),
                "; check the certificate, or set tls_ca, tls_server_name or tls_skip_verify")};
  }
  return {.error = reason == nullptr ? "the connection was closed" : reason};
}

}  // namespace sotto
