// One table of certificate chains for both TLS libraries. The openssl program makes the files, so
// they do not depend on the library under test.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/chain_rules_internal.h"
#include "crypto/tls_library_internal.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

struct Link {
  // NAME=VALUE pairs, separated by |. They replace the usual extensions; no value removes one.
  std::string extensions;
  std::string key = "P-256";
  std::string options;  // for `openssl x509`
  std::string subject;
};

struct ChainCase {
  std::string name;
  std::vector<Link> links;  // from the root to the leaf
  std::string code;         // OpenSSL's verdict; empty if it accepts the chain
  std::string stricter;     // BoringSSL's refusal, where it differs
  std::string cluster = "prod";
  size_t anchor = 0;  // the link in the CA bundle
  int revoked = -1;   // the link that its issuer revokes
  std::string list_options;
  std::string reason;  // of the revocation
};

constexpr char kUntrusted[] = "CERT_UNTRUSTED";
constexpr char kWeak[] = "CERT_WEAK_KEY";
constexpr char kUsage[] = "CERT_WRONG_USAGE";
constexpr char kOutside[] = "CERT_OTHER_CLUSTER";
constexpr char kRevoked[] = "CERT_REVOKED";
constexpr char kPss[] = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest";
constexpr char kLongSalt[] = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max";

Link PathLength(int length) { return {absl::StrCat("basicConstraints=CA:TRUE,pathlen:", length)}; }
Link Limits(const std::string& subtrees) { return {"nameConstraints=critical," + subtrees}; }
Link Named(const std::string& name) { return {"subjectAltName=URI:sotto://prod/node/a," + name}; }

std::string Repeated(const std::string& item, int count) {
  std::string list = item;
  for (int i = 1; i < count; ++i) absl::StrAppend(&list, ",", item);
  return list;
}

class ChainTableTest : public ::testing::Test {
 protected:
  void Check(const std::vector<ChainCase>& cases) {
    for (const ChainCase& one : cases) {
      const bool differs = internal::kIsBoringSsl && !one.stricter.empty();
      const absl::Status verdict = VerdictOn(one);
      EXPECT_EQ(ErrorCode(verdict), differs ? one.stricter : one.code)
          << one.name << ": " << verdict.message();
    }
  }

  absl::Status VerdictOn(const ChainCase& one) {
    std::vector<std::string> pems;
    for (size_t i = 0; i < one.links.size(); ++i) pems.push_back(Issue(one, i));
    const std::string list = one.revoked < 0 ? "" : Revoke(one);
    std::string shown;
    for (size_t i = pems.size() - 1; i > one.anchor; --i) shown += pems[i];
    return Verify(pems[one.anchor], shown, list, one.cluster);
  }

  // Verifies two days from now, when a certificate with `-days 1` has expired.
  static absl::Status Verify(const std::string& bundle, const std::string& shown,
                             const std::string& list = "", const std::string& cluster = "prod") {
    const auto trust = TrustStore::Create(bundle, list, cluster, 1);
    if (!trust.ok()) return trust.status();
    const auto chain = Certificate::AllFromPem(shown);
    if (!chain.ok()) return chain.status();
    return (*trust)
        ->Verify(*chain->front(), std::span(*chain).subspan(1), CertificateRole::kNode,
                 std::time(nullptr) + 2 * 86'400)
        .status();
  }

  // Writes the certificate `i`.crt, which `i - 1`.crt signs.
  std::string Issue(const ChainCase& one, size_t i) {
    const Link& link = one.links[i];
    std::map<std::string, std::string> values = {{"basicConstraints", "critical,CA:TRUE"},
                                                 {"keyUsage", "keyCertSign,cRLSign"}};
    if (i + 1 == one.links.size()) {
      values = {{"basicConstraints", "CA:FALSE"},
                {"keyUsage", "digitalSignature"},
                {"extendedKeyUsage", "serverAuth,clientAuth"},
                {"subjectAltName", "URI:sotto://" + one.cluster + "/node/a"}};
    }
    for (const absl::string_view pair : absl::StrSplit(link.extensions, '|', absl::SkipEmpty())) {
      values[std::string(pair.substr(0, pair.find('=')))] =
          std::string(pair.substr(pair.find('=') + 1));
    }
    std::string text;
    for (const auto& [name, value] : values) text += value.empty() ? "" : name + "=" + value + "\n";
    std::ofstream(dir_.File("ext")) << text << "[shop]\nO=shop\n";
    const std::string signer = i == 0 ? "-key " + Key(one, 0)
                                      : absl::StrCat("-force_pubkey ", Key(one, i), ".pub -CA ",
                                                     i - 1, ".crt -CAkey ", Key(one, i - 1));
    const std::string subject = link.subject.empty() ? absl::StrCat("/CN=link", i) : link.subject;
    return Output(absl::StrCat("x509 -new -days 9 -set_serial ", 16 + i, " -subj '", subject, "' ",
                               text.empty() ? "" : "-extfile ext ", signer, " ", link.options),
                  absl::StrCat(i, ".crt"));
  }

  // The root of `signer`, which was issued last, certifies the name and key of the other root.
  std::string CrossSign(const ChainCase& signer, const ChainCase& other) {
    std::ofstream(dir_.File("ext")) << "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign\n";
    return Output(
        absl::StrCat("x509 -new -days 9 -extfile ext -subj '", other.links[0].subject,
                     "' -force_pubkey ", Key(other, 0), ".pub -CA 0.crt -CAkey ", Key(signer, 0)),
        "cross.crt");
  }

  // The verdict of a TLS client that is set up like an HTTPS check. The server has `one`'s key.
  int HttpsVerdict(const ChainCase& one, const std::string& trusted, const std::string& shown) {
    std::ofstream(dir_.File("trusted")) << trusted;
    std::ofstream(dir_.File("shown")) << shown;
    const std::string key = dir_.File(Key(one, one.links.size() - 1));
    const internal::SslCtxPtr serving(SSL_CTX_new(TLS_server_method()));
    EXPECT_EQ(SSL_CTX_use_certificate_chain_file(serving.get(), dir_.File("shown").c_str()), 1);
    EXPECT_EQ(SSL_CTX_use_PrivateKey_file(serving.get(), key.c_str(), SSL_FILETYPE_PEM), 1);
    const internal::SslCtxPtr checking(SSL_CTX_new(TLS_client_method()));
    internal::AddChainRules(checking.get());
    EXPECT_EQ(SSL_CTX_load_verify_locations(checking.get(), dir_.File("trusted").c_str(), nullptr),
              1);
    X509_STORE_set_flags(SSL_CTX_get_cert_store(checking.get()), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_verify(checking.get(), SSL_VERIFY_PEER, nullptr);
    const internal::SslPtr server(SSL_new(serving.get())), client(SSL_new(checking.get()));
    BIO *server_end = nullptr, *client_end = nullptr;
    EXPECT_EQ(BIO_new_bio_pair(&server_end, 0, &client_end, 0), 1);
    SSL_set_bio(server.get(), server_end, server_end);
    SSL_set_bio(client.get(), client_end, client_end);
    SSL_connect(client.get());
    SSL_accept(server.get());
    const bool is_connected = SSL_connect(client.get()) == 1;
    ERR_clear_error();
    const int verdict = static_cast<int>(SSL_get_verify_result(client.get()));
    EXPECT_EQ(is_connected, verdict == X509_V_OK) << one.name;
    return verdict;
  }

  std::string Key(const ChainCase& one, size_t i) {
    static const std::map<std::string, std::string> kOptions = {
        {"Ed25519", "ED25519"},
        {"Ed448", "ED448"},
        {"RSA-1024", "RSA -pkeyopt rsa_keygen_bits:1024"},
        {"RSA", "RSA -pkeyopt rsa_keygen_bits:2048"},
        {"explicit", "EC -pkeyopt group:P-256 -pkeyopt ec_param_enc:explicit"}};
    const std::string& kind = one.links[i].key;
    const std::string file = absl::StrCat(kind, "-", i);
    if (std::filesystem::exists(dir_.File(file))) return file;
    const bool is_curve = !kOptions.contains(kind);
    Output("genpkey -algorithm " + (is_curve ? "EC -pkeyopt group:" + kind : kOptions.at(kind)),
           file);
    Output("pkey -pubout -in " + file, file + ".pub");
    return file;
  }

  std::string Revoke(const ChainCase& one) {
    std::ofstream(dir_.File("index"))
        << "R\t491231235959Z\t200101000000Z" << (one.reason.empty() ? "" : ",") << one.reason
        << "\t1" << one.revoked << "\tunknown\t/CN=x\n";
    std::ofstream(dir_.File("ca.cnf")) << "[ca]\ndatabase=index\ndefault_md=default\n"
                                          "[with_id]\nauthorityKeyIdentifier=keyid\n";
    return Output(
        absl::StrCat("ca -config ca.cnf -name ca -gencrl -crldays 9 -cert ", one.revoked - 1,
                     ".crt -keyfile ", Key(one, one.revoked - 1), " ", one.list_options),
        "list");
  }

 private:
  std::string Output(const std::string& arguments, const std::string& file) {
    const std::string command =
        absl::StrCat("cd ", dir_.path(), " && openssl ", arguments, " -out ", file, " 2>errors");
    EXPECT_EQ(std::system(command.c_str()), 0) << command << "\n"
                                               << std::ifstream(dir_.File("errors")).rdbuf();
    return (std::ostringstream() << std::ifstream(dir_.File(file)).rdbuf()).str();
  }

  const TempDir dir_;
};

TEST_F(ChainTableTest, KeysAndSignatures) {
  const Link rsa{.key = "RSA"};
  Check({
      {"P-256", {{}, {}}},
      {"Ed25519", {{.key = "Ed25519"}, {.key = "Ed25519"}, {.key = "Ed25519"}}},
      {"larger curves", {{.key = "P-521"}, {.key = "P-384", .options = "-sha512"}, {}}},
      {"P-224 CA", {{.key = "P-224"}, {}}},
      {"RSA CA", {rsa, {}}},
      {"PSS", {rsa, {.options = kPss}}},
      {"PSS on the root", {{.key = "RSA", .options = kPss}, {}}},
      {"PSS with a long salt", {rsa, {.options = kLongSalt}}, "", kUntrusted},
      {"PSS with SHA-1", {rsa, {.options = absl::StrCat(kPss, " -sha1")}}, kWeak, kUntrusted},
      {"SHA-3", {rsa, {.options = "-sha3-256"}}, "", kUntrusted},
      {"SHA-1", {{}, {.options = "-sha1"}}, kWeak},
      {"SHA-1 on an intermediate", {{}, {.options = "-sha1"}, {}}, kWeak},
      {"SHA-1 on the root", {{.options = "-sha1"}, {}}},
      {"MD5", {rsa, {.options = "-md5"}}, kWeak},
      {"small root", {{.key = "RSA-1024"}, {}}, kWeak},
      {"small intermediate", {{}, {.key = "RSA-1024"}, {}}, kWeak},
      {"small leaf", {{}, {.key = "RSA-1024"}}, kWeak},
      {"RSA leaf without a voucher", {{}, rsa}, "CERT_KEY_KIND"},
      {"P-192 CA", {{.key = "P-192"}, {}}, kWeak, "CA_UNREADABLE"},
      {"Ed448 CA", {{.key = "Ed448"}, {}}, "", "CA_UNREADABLE"},
      {"brainpool CA", {{.key = "brainpoolP256r1"}, {}}, "", "CA_UNREADABLE"},
      {"explicit curve", {{}, {.key = "explicit"}}, kUntrusted, "CERT_UNREADABLE"},
  });
}

TEST_F(ChainTableTest, PathLengthsAndAnchors) {
  const Link same_name{.subject = "/CN=link0"};
  Check({
      {"root allows no CA", {PathLength(0), {}, {}}, kUntrusted},
      {"root allows one CA", {PathLength(1), {}, {}}},
      {"root allows one CA of two", {PathLength(1), {}, {}, {}}, kUntrusted},
      {"intermediate allows no CA", {{}, PathLength(0), {}, {}}, kUntrusted},
      {"self-issued CA is not counted", {PathLength(0), same_name, {}}},
      {.name = "intermediate as anchor", .links = {{}, {}, {}}, .anchor = 1},
      {.name = "its path length",
       .links = {{}, PathLength(0), {}, {}},
       .code = kUntrusted,
       .anchor = 1},
      {"intermediate is no CA", {{}, {"basicConstraints=CA:FALSE"}, {}}, kUntrusted},
      {"intermediate has only key usage", {{}, {"basicConstraints="}, {}}, kUntrusted},
      {"root without extensions", {{"basicConstraints=|keyUsage="}, {}}, "CA_UNREADABLE"},
      {"leaf looks self-signed",
       {{}, {.extensions = "authorityKeyIdentifier=none", .subject = "/CN=link0"}},
       kUntrusted},
      {.name = "anchor only looks self-signed",
       .links = {{.key = "Ed25519"},
                 {.extensions = "authorityKeyIdentifier=none", .subject = "/CN=link0"},
                 {}},
       .code = kUntrusted,
       .anchor = 1},
      {"expired root", {{.options = "-days 1"}, {}}, "CERT_EXPIRED"},
      {"expired intermediate", {{}, {.options = "-days 1"}, {}}, "CERT_EXPIRED"},
      {"bad signature under a constraint",
       {Limits("permitted;IP:10.0.0.0/255.0.0.0"),
        {.extensions = Named("IP:10.1.1.1").extensions, .options = "-badsig"}},
       kUntrusted},
  });
}

TEST_F(ChainTableTest, Depth) {
  Check({
      {"four intermediates", {{}, {}, {}, {}, {}, {}}},
      {"five intermediates", {{}, {}, {}, {}, {}, {}, {}}, kUntrusted},
  });
}

TEST_F(ChainTableTest, AValidCaIsPreferredToItsExpiredCopy) {
  const ChainCase old{"old", {{.options = "-days 1"}, {.options = "-days 1"}, {}}};
  const ChainCase renewed{"renewed", {{}, {}, {}}};
  const std::string old_root = Issue(old, 0), old_ca = Issue(old, 1);
  const std::string root = Issue(renewed, 0), ca = Issue(renewed, 1), leaf = Issue(renewed, 2);
  EXPECT_EQ(Verify(old_root + root, leaf + old_ca + ca), absl::OkStatus());
  EXPECT_EQ(Verify(root + old_root, leaf + ca + old_ca), absl::OkStatus());
}

TEST_F(ChainTableTest, HttpsChecksPreferAValidCa) {
  const ChainCase old{"old", {{.options = "-days -1"}, {.options = "-days -1"}, {}}};
  const ChainCase renewed{"renewed", {{}, {}, {}}};
  const std::string old_root = Issue(old, 0), old_ca = Issue(old, 1);
  const std::string root = Issue(renewed, 0), ca = Issue(renewed, 1), leaf = Issue(renewed, 2);
  EXPECT_EQ(HttpsVerdict(renewed, old_root + root, leaf + ca), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(renewed, root, leaf + old_ca + ca), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(renewed, old_ca + ca, leaf), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(renewed, old_root + ca, leaf), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(renewed, old_root, leaf + ca), X509_V_ERR_CERT_HAS_EXPIRED);
  EXPECT_EQ(HttpsVerdict(renewed, root, leaf + old_ca), X509_V_ERR_CERT_HAS_EXPIRED);
}

TEST_F(ChainTableTest, RootsThatSignedEachOtherWorkInAnyOrder) {
  for (const char* const new_name : {"/CN=root", "/CN=new root"}) {
    const Link old_root{.subject = "/CN=root"}, new_root{.key = "P-384", .subject = new_name};
    const ChainCase under_old{"old", {old_root, {}}}, under_new{"new", {new_root, {}}};
    std::vector<std::string> bundle = {Issue(under_old, 0)};
    const std::string old_leaf = Issue(under_old, 1);
    bundle.push_back(CrossSign(under_old, under_new));
    bundle.push_back(Issue(under_new, 0));
    const std::string new_leaf = Issue(under_new, 1);
    bundle.push_back(CrossSign(under_new, under_old));
    std::ranges::sort(bundle);
    do {
      EXPECT_EQ(Verify(absl::StrJoin(bundle, ""), old_leaf), absl::OkStatus());
      EXPECT_EQ(Verify(absl::StrJoin(bundle, ""), new_leaf), absl::OkStatus());
    } while (std::ranges::next_permutation(bundle).found);
  }
}

TEST_F(ChainTableTest, TheFirstValidCopyOfAnIntermediateMustBeAbleToSign) {
  const ChainCase good{"good", {{}, {}, {}}};
  const std::string root = Issue(good, 0);
  const std::string bad = Issue({"bad", {{}, {"keyUsage=cRLSign"}, {}}}, 1);
  const std::string expired =
      Issue({"expired", {{}, {"keyUsage=cRLSign", "P-256", "-days 1"}, {}}}, 1);
  const std::string other_key = Issue({"other key", {{}, {"keyUsage=cRLSign", "P-384"}, {}}}, 1);
  const std::string ca = Issue(good, 1), leaf = Issue(good, 2);
  EXPECT_EQ(ErrorCode(Verify(root, leaf + bad + ca)), kUntrusted);
  EXPECT_NE(HttpsVerdict(good, root, leaf + bad + ca), X509_V_OK);
  EXPECT_EQ(Verify(root, leaf + ca + bad), absl::OkStatus());
  EXPECT_EQ(HttpsVerdict(good, root, leaf + ca + bad), X509_V_OK);
  EXPECT_EQ(Verify(root, leaf + expired + ca), absl::OkStatus());
  EXPECT_EQ(Verify(root, leaf + other_key + ca), absl::OkStatus());
  EXPECT_EQ(Verify(root + ca, leaf + bad + ca), absl::OkStatus());
}

TEST_F(ChainTableTest, HttpsChecksNeedAChainForServers) {
  const Link clients{"extendedKeyUsage=clientAuth"};
  const std::vector<ChainCase> cases = {
      {"usual", {{}, {}, {}}},
      {"root for servers", {{"extendedKeyUsage=serverAuth"}, {}}},
      {"root for clients", {clients, {}}, kUsage},
      {"pinned", {{}}},
      {"pinned CA", {{"basicConstraints=CA:TRUE|keyUsage=|extendedKeyUsage="}}},
      {"pinned for clients", {clients}, kUsage},
      {.name = "pinned with its chain", .links = {{}, {}, {}}, .anchor = 2},
      {.name = "the same for clients", .links = {{}, {}, clients}, .code = kUsage, .anchor = 2},
      {"Netscape server", {{}, {"nsCertType=client,server"}}},
      {"Netscape client", {{}, {"nsCertType=client"}}, kUsage},
  };
  for (const ChainCase& one : cases) {
    std::vector<std::string> pems;
    for (size_t i = 0; i < one.links.size(); ++i) pems.push_back(Issue(one, i));
    const std::string shown = pems.back() + (pems.size() > 2 ? pems[1] : "");
    EXPECT_EQ(HttpsVerdict(one, pems[one.anchor], shown),
              one.code.empty() ? X509_V_OK : X509_V_ERR_INVALID_PURPOSE)
        << one.name;
  }
}

TEST_F(ChainTableTest, HttpsChecksVerifyTheCasAboveAPinnedLeaf) {
  const ChainCase good{"good", {{}, {}, {}}};
  const auto copy_of_ca = [this](const Link& link) { return Issue({"copy", {{}, link, {}}}, 1); };
  const std::string root = Issue(good, 0);
  const std::string expired = copy_of_ca({.options = "-days -1"});
  const std::string for_clients = copy_of_ca({"extendedKeyUsage=clientAuth"});
  const std::string limited = copy_of_ca(Limits("permitted;URI:test"));
  const std::string ca = Issue(good, 1);
  const std::string other_leaf = Issue({"other", {{}, {}, {.subject = "/CN=other"}}}, 2);
  const std::string leaf = Issue(good, 2);
  EXPECT_EQ(HttpsVerdict(good, leaf, leaf), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(good, leaf, leaf + ca + root), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(good, leaf + ca, leaf), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(good, leaf + root, leaf + expired + ca), X509_V_OK);
  EXPECT_EQ(HttpsVerdict(good, leaf, leaf + expired), X509_V_ERR_CERT_HAS_EXPIRED);
  EXPECT_EQ(HttpsVerdict(good, leaf + root, leaf + for_clients), X509_V_ERR_INVALID_PURPOSE);
  EXPECT_EQ(HttpsVerdict(good, leaf + limited, leaf), X509_V_ERR_PERMITTED_VIOLATION);
  EXPECT_EQ(HttpsVerdict(good, other_leaf, leaf + ca),
            X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY);
}

// The subject and the URI count as names too. A CA bundle cannot hold such a large certificate.
TEST_F(ChainTableTest, NamesTimesConstraintsAreLimited) {
  const Link limits = Limits(Repeated("permitted;DNS:a", 1024));
  for (const int count : {1022, 1023}) {
    const ChainCase one{"many names", {limits, Named(Repeated("DNS:a", count))}};
    const std::string root = Issue(one, 0), leaf = Issue(one, 1);
    EXPECT_EQ(HttpsVerdict(one, root, leaf), count == 1022 ? X509_V_OK : X509_V_ERR_UNSPECIFIED);
  }
}

// A check of the leaf's names would fail first, and so hide the weak key above it.
TEST_F(ChainTableTest, TheNamesOfAForgedChainAreNotChecked) {
  Check({{"forged",
          {Limits("permitted;URI:test"), {.key = "RSA-1024"}, {.options = "-badsig"}},
          kWeak}});
}

TEST_F(ChainTableTest, UsagesAndExtensions) {
  const Link unknown{"1.2.3.4=critical,DER:05:00"};
  Check({
      {"only serverAuth", {{}, {"extendedKeyUsage=serverAuth"}}, kUsage},
      {"any usage", {{}, {"extendedKeyUsage=anyExtendedKeyUsage"}}, kUsage},
      {"no extended usage", {{}, {"extendedKeyUsage="}}, "CERT_NO_USAGE"},
      {"may not sign", {{}, {"keyUsage=keyAgreement"}}, kUsage},
      {"root for servers", {{"extendedKeyUsage=serverAuth"}, {}}, kUsage},
      {"intermediate for clients", {{}, {"extendedKeyUsage=clientAuth"}, {}}, kUsage},
      {"intermediate may not sign", {{}, {"keyUsage=cRLSign"}, {}}, kUntrusted},
      {"leaf is a CA", {{}, {"basicConstraints=CA:TRUE|keyUsage="}}, kUsage},
      {"CA by key usage",
       {{}, {"basicConstraints=|keyUsage=digitalSignature,keyCertSign"}},
       kUsage},
      {"CA by Netscape type", {{}, {"basicConstraints=|keyUsage=|nsCertType=sslCA"}}, kUsage},
      {"harmless Netscape type", {{}, {"basicConstraints=|keyUsage=|nsCertType=server"}}},
      {"malformed Netscape type", {{}, {"nsCertType=DER:05:00"}}, kUntrusted},
      {"critical on the root", {unknown, {}}, kUntrusted},
      {"critical on an intermediate", {{}, unknown, {}}, kUntrusted},
      {"critical on the leaf", {{}, unknown}, kUntrusted},
      {"distribution point", {{}, {"crlDistributionPoints=URI:http://ca.example/crl"}}},
      {"critical point",
       {{}, {"crlDistributionPoints=critical,URI:http://ca.example/crl"}},
       "",
       kUntrusted},
      {"empty distribution point", {{}, {"crlDistributionPoints=DER:30:02:30:00"}}, kUntrusted},
      {"proxy certificate", {{}, {"proxyCertInfo=language:id-ppl-anyLanguage"}}, kUntrusted},
      {"addresses that the CA lacks", {{}, {"sbgp-ipAddrBlock=IPv4:10.0.0.0/8"}}, kUntrusted},
      {"policy", {{}, {"certificatePolicies=1.2.3"}, {"certificatePolicies=1.2.3"}}},
      {"repeated policy", {{}, {"certificatePolicies=1.2.3,1.2.3"}}, "", kUntrusted},
      {"malformed policy", {{}, {"certificatePolicies=DER:05:00"}}, "", kUntrusted},
      {"leaf with a path length", {{}, {"basicConstraints=CA:FALSE,pathlen:0"}}, "", kUntrusted},
      {"required policy", {{}, {"policyConstraints=requireExplicitPolicy:0"}, {}}, "", kUntrusted},
  });
}

TEST_F(ChainTableTest, NameConstraints) {
  const Link dns = Limits("permitted;DNS:corp.example");
  const Link addresses = Limits("permitted;IP:10.0.0.0/255.0.0.0");
  const Link subjects = Limits("permitted;dirName:shop");
  const Link mail = Limits("permitted;email:corp.example");
  const Link uris = Limits("permitted;URI:prod,permitted;URI:.corp.example");
  for (const std::string cluster : {"prod", "edge_prod", "2027", "10.0.0.1", "a-", "a..b", "a."}) {
    Check({{cluster, {Limits("permitted;URI:" + cluster), {}}, "", "", cluster}});
  }
  Check({
      {"other cluster", {Limits("permitted;URI:test"), {}}, kOutside},
      {"suffix of the cluster", {Limits("permitted;URI:rod"), {}}, kOutside},
      {"trailing dot", {Limits("permitted;URI:prod"), {}}, kOutside, "", "prod."},
      {"excluded cluster", {{}, Limits("excluded;URI:PROD"), {}}, kOutside},
      {"excluded odd cluster", {Limits("excluded;URI:a_b"), {}, {}}, kOutside, "", "a_b"},
      {"URI below a domain", {uris, Named("URI:spiffe://a.corp.example:1/b")}},
      {"URI of the domain", {uris, Named("URI:spiffe://corp.example/b")}, kOutside},
      {"URI without a host", {uris, Named("URI:urn:a")}, kUntrusted},
      {"DNS inside", {dns, Named("DNS:corp.example,DNS:A.Corp.Example")}},
      {"DNS outside", {dns, Named("DNS:xcorp.example")}, kOutside},
      {"DNS with a trailing dot", {dns, Named("DNS:a.corp.example.")}, kOutside},
      {"DNS excluded", {Limits("excluded;DNS:.example"), Named("DNS:a.example")}, kOutside},
      {"DNS of an intermediate", {dns, {"subjectAltName=DNS:other.example"}, {}}, kOutside},
      {"common name inside", {dns, {.subject = "/CN=a.corp.example"}}},
      {"common name outside", {dns, {.subject = "/CN=other.example"}}, kOutside},
      {"common name is no host", {dns, {.subject = "/CN=alice@x.example"}}, "", kOutside},
      {"common name beside DNS",
       {dns, {.extensions = Named("DNS:corp.example").extensions, .subject = "/CN=other.example"}}},
      {"address inside", {addresses, Named("IP:10.1.2.3")}},
      {"address outside", {addresses, Named("IP:11.1.2.3")}, kOutside},
      {"other address family", {addresses, Named("IP:::1")}, kOutside},
      {"subject inside", {subjects, {.subject = "/O=shop/CN=a"}}},
      {"subject outside", {subjects, {.subject = "/O=other/CN=a"}}, kOutside},
      {"email inside", {mail, Named("email:a@corp.example,otherName:msUPN;UTF8:a@other")}},
      {"email outside", {mail, Named("email:a@other.example")}, kOutside},
      {"UTF-8 email outside",
       {mail, Named("otherName:1.3.6.1.5.5.7.8.9;UTF8:a@other.example")},
       kOutside,
       kUntrusted},
      {"unknown type", {Limits("permitted;RID:1.2.3"), Named("RID:1.2.3")}, kUntrusted},
  });
}

TEST_F(ChainTableTest, Revocation) {
  const Link rsa{.key = "RSA"};
  const std::vector<Link> links = {rsa, rsa, {}};
  const std::string with_id = " -crlexts with_id";
  Check({
      {.name = "leaf", .links = {{}, {}}, .code = kRevoked, .revoked = 1},
      {.name = "Ed25519", .links = {{.key = "Ed25519"}, {}}, .code = kRevoked, .revoked = 1},
      {.name = "intermediate", .links = links, .code = kRevoked, .revoked = 1},
      {.name = "by an intermediate", .links = links, .code = kRevoked, .revoked = 2},
      {.name = "MD5", .links = links, .code = kRevoked, .revoked = 2, .list_options = "-md md5"},
      {.name = "SHA-3",
       .links = links,
       .code = kRevoked,
       .revoked = 2,
       .list_options = "-md sha3-256"},
      {.name = "long salt",
       .links = links,
       .code = kRevoked,
       .revoked = 2,
       .list_options = kLongSalt},
      {.name = "long salt of the root",
       .links = links,
       .code = kRevoked,
       .stricter = "CRL_UNREADABLE",
       .revoked = 1,
       .list_options = kLongSalt + with_id},
  });
}

TEST_F(ChainTableTest, RefusalsOfNewerBoringSsl) {
  Check({
      {"email with an underscore",
       {Limits("permitted;email:.example"), Named("email:a@b_c.example")},
       "",
       kUntrusted},
      {.name = "removed from the list",
       .links = {{}, {}},
       .stricter = kRevoked,
       .revoked = 1,
       .reason = "removeFromCRL"},
  });
}

// A reload compares the signers, to notice that a CA's list has disappeared.
TEST_F(ChainTableTest, TwoCasOfOneNameEachSignTheirOwnList) {
  const Link ca{.key = "RSA", .subject = "/CN=ca"};
  ChainCase one{.links = {{}, ca, {}, ca, {}},
                .list_options = absl::StrCat(kLongSalt, " -crlexts with_id")};
  std::vector<std::string> pems;
  for (size_t i = 0; i < one.links.size(); ++i) pems.push_back(Issue(one, i));
  one.revoked = 2;
  const std::string first = Revoke(one);
  one.revoked = 4;
  const std::string second = Revoke(one);
  const auto issuers = MakeIssuerPool();
  const auto before = TrustStore::Create(pems[0], "", "prod", 1, issuers);
  ASSERT_TRUE(before.ok()) << before.status();
  const auto chain = *Certificate::AllFromPem(pems[4] + pems[3] + pems[2] + pems[1]);
  ASSERT_TRUE((*before)
                  ->Verify(*chain[0], std::span(chain).subspan(1), CertificateRole::kNode, kAnyTime)
                  .ok());
  const auto trust = TrustStore::Create(pems[0], first + second, "prod", 2, issuers);
  ASSERT_TRUE(trust.ok()) << trust.status();
  const std::vector<RevocationListInfo> lists = (*trust)->RevocationLists();
  ASSERT_EQ(lists.size(), 2u);
  EXPECT_EQ(lists[0].signer, chain[3]->sha256());
  EXPECT_EQ(lists[1].signer, chain[1]->sha256());
}

}  // namespace
}  // namespace sotto
