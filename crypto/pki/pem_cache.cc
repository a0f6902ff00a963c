#include "crypto/pki/pem_cache.h"

#include "crypto/sha256.h"
#include "gossip/base/check.h"

namespace sotto {
namespace {

// Null if this thread has no cache.
PemCache*& CurrentPemCache() {
  thread_local PemCache* cache = nullptr;
  return cache;
}

}  // namespace

PemCache::PemCache() {
  SOTTO_CHECK(CurrentPemCache() == nullptr);
  CurrentPemCache() = this;
}

PemCache::~PemCache() {
  SOTTO_CHECK(CurrentPemCache() == this);
  CurrentPemCache() = nullptr;
}

CertificateRef PemCache::Find(std::string_view der) {
  const PemCache* const cache = CurrentPemCache();
  if (cache == nullptr) return nullptr;
  const auto found = cache->certificates_.find(Sha256(der));
  return found == cache->certificates_.end() ? nullptr : found->second;
}

void PemCache::Add(const CertificateRef& certificate) {
  PemCache* const cache = CurrentPemCache();
  if (cache != nullptr) cache->certificates_[certificate->sha256()] = certificate;
}

CredentialsRef PemCache::Find(std::string_view cert_pem, std::string_view key_pem) {
  const PemCache* const cache = CurrentPemCache();
  if (cache == nullptr) return nullptr;
  const auto found = cache->credentials_.find({Sha256(cert_pem), Sha256(key_pem)});
  return found == cache->credentials_.end() ? nullptr : found->second;
}

void PemCache::Add(std::string_view cert_pem, std::string_view key_pem,
                   const CredentialsRef& credentials) {
  PemCache* const cache = CurrentPemCache();
  if (cache != nullptr) cache->credentials_[{Sha256(cert_pem), Sha256(key_pem)}] = credentials;
}

}  // namespace sotto
