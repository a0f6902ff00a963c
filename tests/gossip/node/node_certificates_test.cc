// Certificates of real nodes: intermediates, and dates that pass or come.
#include <gtest/gtest.h>
#include <openssl/x509.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

// Two nodes under one intermediate and one under another; the bundle has the root alone. A
// statement names its signer's leaf, and what stands between is learned on the way.
TEST_F(NodeTest, MembersUnderSeveralIntermediatesSeeEachOther) {
  const TestPki pki(kCluster);
  const PemPair root = pki.Make({.organization = "root", .is_ca = true});
  const std::vector<PemPair> between = {
      pki.Make({.issuer = &root, .organization = "one", .is_ca = true}),
      pki.Make({.issuer = &root, .organization = "two", .is_ca = true})};
  const auto options = [&](const std::string& name, const PemPair& issuer) {
    const PemPair leaf = pki.Make({.issuer = &issuer, .uris = {"sotto://unit/node/" + name}});
    NodeOptions made = Options(name);
    made.tls = {root.certificate_pem, leaf.certificate_pem + issuer.certificate_pem, leaf.key_pem,
                ""};
    return made;
  };
  auto a = Start(options("a", between[0]));
  std::vector<std::unique_ptr<Node>> others;
  for (const auto& [name, issuer] : {std::pair{"b", 0}, std::pair{"c", 1}, std::pair{"d", 0}}) {
    NodeOptions next = options(name, between[static_cast<size_t>(issuer)]);
    next.join = {Address(*a)};
    others.push_back(Start(std::move(next)));
  }
  EXPECT_TRUE(Eventually([&] {
    return Alive(*a) == 4 && std::all_of(others.begin(), others.end(),
                                         [](const auto& node) { return Alive(*node) == 4; });
  })) << Alive(*a);
  // A reload judges everybody anew, and loses nobody.
  TlsMaterial same = options("a", between[0]).tls;
  same.ca_pem += authority_.certificate_pem;
  const absl::Status reloaded = a->ReloadTls(same);
  ASSERT_TRUE(reloaded.ok()) << Describe(reloaded);
  EXPECT_EQ(4u, Alive(*a));
}

TEST_F(NodeTest, ARevocationListIsParsedOnceAndDoesNotBlockTheProtocol) {
  const TestPki pki(kCluster);
  const auto material = [&pki](const std::string& name, const std::string& list) {
    const PemPair pair = pki.Issue(name);
    return TlsMaterial{pki.ca_pem(), pair.certificate_pem, pair.key_pem, list};
  };
  const std::string first = pki.Revoke({"01"}, pki.now(), 3'600);
  const std::string second = pki.Revoke({"01", "02"}, pki.now(), 3'600);
  NodeOptions options = Options("a");
  options.tls = material("a", first);
  const auto node = Start(std::move(options));

  // OpenSSL calls this method for each list that it parses.
  static std::function<void()> on_parse;
  static X509_CRL_METHOD* const method =
      X509_CRL_METHOD_new([](X509_CRL*) { return on_parse(), 1; }, nullptr, nullptr,
                          [](X509_CRL*, EVP_PKEY*) { return 1; });
  int parses = 0;
  on_parse = [&] {
    ++parses;
    EXPECT_TRUE(node->IsResponsive(seconds(10)));
  };
  X509_CRL_set_default_method(method);
  const absl::Cleanup restore = [] { X509_CRL_set_default_method(nullptr); };

  EXPECT_TRUE(node->ReloadTls(material("a", first)).ok());
  EXPECT_FALSE(node->ReloadTls(material("b", first)).ok());
  EXPECT_EQ(parses, 0);
  EXPECT_FALSE(node->ReloadTls(material("b", second)).ok());
  EXPECT_EQ(parses, 1);
  EXPECT_TRUE(node->ReloadTls(material("a", second)).ok());
  EXPECT_EQ(parses, 2) << "the refused list must not have stayed in memory";
  EXPECT_EQ(node->Trust()->RevocationLists().front().revoked, 2u);
}

TEST_F(NodeTest, OneWhoseCertificateHasEndedStartsAndReturnsWithANewOne) {
  auto a = Start(Options("a"));
  NodeOptions options = Options("b");
  options.join = {Address(*a)};
  const TlsMaterial good = options.tls;
  IssueRequest request;
  request.identity = {kCluster, CertificateRole::kNode, "b"};
  request.not_before_unix_s = now_ - 10 * 86'400;
  request.not_after_unix_s = now_ - 86'400;
  const auto ended = IssueCertificate(authority_, request);
  ASSERT_TRUE(ended.ok());
  options.tls.cert_pem = ended->certificate_pem;
  options.tls.key_pem = ended->key_pem;
  auto b = Start(std::move(options));
  ASSERT_NE(b, nullptr);
  EXPECT_TRUE(Eventually([&] {
    const auto refusals = a->Refusals();
    return !refusals.empty() && refusals.back().code == "CERT_EXPIRED";
  }));
  EXPECT_EQ(1u, Alive(*a));
  const absl::Status reloaded = b->ReloadTls(good);
  ASSERT_TRUE(reloaded.ok()) << Describe(reloaded);
  EXPECT_TRUE(Eventually([&] { return Alive(*a) == 2 && Alive(*b) == 2; }));
  // What holds is not given up for what has ended.
  TlsMaterial back = good;
  back.cert_pem = ended->certificate_pem;
  back.key_pem = ended->key_pem;
  EXPECT_EQ("CERT_EXPIRED", ErrorCode(b->ReloadTls(back)));
  EXPECT_EQ(2u, Alive(*a));
}

// A change of authority whose last step one node takes too early: the others declare it dead, under
// certificates that it refuses. It answers once it hears them under new ones, whether the others
// still hold the former or not.
TEST_F(NodeTest, ADeathThatWasSignedUnderRefusedCertificatesIsRefuted) {
  const auto next = CreateAuthority(kCluster, SigningKeyKind::kP256, now_ - 3'600);
  ASSERT_TRUE(next.ok()) << Describe(next.status());
  const std::string both = authority_.certificate_pem + next->certificate_pem;
  const auto material = [this](const std::string& name, const PemPair& issuer, std::string ca) {
    TlsMaterial made = Certificate(name, issuer);
    made.ca_pem = std::move(ca);
    return made;
  };
  for (const std::string& last : {both, next->certificate_pem}) {
    const TlsMaterial early = material("a", *next, both);
    std::vector<std::unique_ptr<Node>> nodes;
    for (const std::string name : {"a", "b", "c"}) {
      NodeOptions options = Options(name);
      options.protocol.probe_interval = milliseconds(200);
      options.protocol.probe_timeout = milliseconds(100);
      options.tls = name == "a" ? early : material(name, authority_, both);
      if (!nodes.empty()) options.join = {Address(*nodes.front())};
      nodes.push_back(Start(std::move(options)));
    }
    const auto all_see = [&nodes](size_t alive) {
      return std::all_of(nodes.begin(), nodes.end(),
                         [alive](const auto& node) { return Alive(*node) == alive; });
    };
    ASSERT_TRUE(Eventually([&] { return all_see(3); }));
    TlsMaterial alone = early;
    alone.ca_pem = next->certificate_pem;
    ASSERT_TRUE(nodes[0]->ReloadTls(alone).ok());
    ASSERT_TRUE(Eventually([&] {
      return StateOf(*nodes[1], "a") == MemberState::kDead &&
             StateOf(*nodes[2], "a") == MemberState::kDead;
    }));
    ASSERT_TRUE(nodes[1]->ReloadTls(material("b", *next, last)).ok());
    ASSERT_TRUE(nodes[2]->ReloadTls(material("c", *next, last)).ok());
    EXPECT_TRUE(Eventually([&] { return all_see(3); }))
        << Alive(*nodes[0]) << Alive(*nodes[1]) << Alive(*nodes[2]);
  }
}

TEST_F(NodeTest, WhatIsWrongWithACertificateNamesTheFieldAndTheFile) {
  const TlsMaterial good = Options("a").tls;
  const TlsMaterial other = Certificate("b", authority_);
  const auto outsiders = CreateAuthority(kCluster, SigningKeyKind::kP256, now_ - 3'600);
  ASSERT_TRUE(outsiders.ok());
  struct Case {
    std::string TlsMaterial::* field;
    std::string text;
    std::string code, begins;
  };
  const Case cases[] = {
      {&TlsMaterial::ca_pem, "x", "CA_UNREADABLE", "tls.ca_pem: /pki/ca.crt: "},
      {&TlsMaterial::ca_pem, outsiders->certificate_pem, "CERT_UNTRUSTED",
       "tls.cert_pem: /pki/node.crt: "},
      {&TlsMaterial::cert_pem, "x", "CERT_UNREADABLE", "tls.cert_pem: /pki/node.crt: "},
      {&TlsMaterial::key_pem, "x", "KEY_FILE_UNREADABLE", "tls.key_pem: /pki/node.key: "},
      {&TlsMaterial::key_pem, other.key_pem, "CERT_KEY_MISMATCH", "tls.key_pem: /pki/node.key: "},
      {&TlsMaterial::crl_pem, "x", "CRL_UNREADABLE", "tls.crl_pem: /pki/crl.pem: "},
  };
  auto running = Start(Options("a"));
  for (const Case& one : cases) {
    NodeOptions options = Options("a");
    options.tls = good;
    options.tls.*one.field = one.text;
    const absl::Status unnamed = Node::Start(options).status();
    EXPECT_EQ(one.code, ErrorCode(unnamed));
    EXPECT_TRUE(
        std::string(unnamed.message()).starts_with(one.begins.substr(0, one.begins.find(' ') + 1)))
        << unnamed.message();
    options.tls.ca_file = "/pki/ca.crt";
    options.tls.cert_file = "/pki/node.crt";
    options.tls.key_file = "/pki/node.key";
    options.tls.crl_file = "/pki/crl.pem";
    for (const absl::Status& status :
         {Node::Start(options).status(), running->ReloadTls(options.tls)}) {
      EXPECT_EQ(one.code, ErrorCode(status));
      EXPECT_TRUE(std::string(status.message()).starts_with(one.begins)) << status.message();
    }
  }
}

}  // namespace
}  // namespace sotto
