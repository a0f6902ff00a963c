// What sotto needs beyond Debian 13's old BoringSSL. boringssl.py appends this to a copy of ssl.h.
#ifndef SOTTO_TESTS_COMPATIBILITY_OLD_BORINGSSL_H_
#define SOTTO_TESTS_COMPATIBILITY_OLD_BORINGSSL_H_

#include <openssl/x509v3.h>

#define EVP_PKEY_eq EVP_PKEY_cmp
#define RSA_PSS_SALTLEN_DIGEST -1
#define SSL_CTX_set_compliance_policy(context, policy) ((void)(context), 1)

inline EVP_PKEY* X509_get0_pubkey(const X509* x509) {
  EVP_PKEY* key = X509_get_pubkey(const_cast<X509*>(x509));
  EVP_PKEY_free(key);  // the certificate keeps a reference
  return key;
}

inline int EncodeConstX509(const X509* x509, uint8_t** out) {
  return i2d_X509(const_cast<X509*>(x509), out);
}
#define i2d_X509 EncodeConstX509

inline int EncodeConstName(const X509_NAME* name, uint8_t** out) {
  return i2d_X509_NAME(const_cast<X509_NAME*>(name), out);
}
#define i2d_X509_NAME EncodeConstName

inline int FindConstSerial(X509_CRL* list, X509_REVOKED** out, const ASN1_INTEGER* serial) {
  return X509_CRL_get0_by_serial(list, out, const_cast<ASN1_INTEGER*>(serial));
}
#define X509_CRL_get0_by_serial FindConstSerial

// The copy of the list only borrows its objects.
inline void KeepX509Object(X509_OBJECT*) {}
#define X509_STORE_get1_objects(store) sk_X509_OBJECT_dup(X509_STORE_get0_objects(store))
#define X509_OBJECT_free KeepX509Object

#endif  // SOTTO_TESTS_COMPATIBILITY_OLD_BORINGSSL_H_
