#include "store/files/secret_text.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "sotto/certificate.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using testing::Eq;

constexpr std::string_view kMark = "\xef\xbb\xbf";

std::span<const uint8_t> Bytes(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

absl::StatusOr<std::string> Meant(std::string_view typed, SecretForm form) {
  const auto meant = MeantSecret(Bytes(typed), form);
  if (!meant.ok()) return meant.status();
  return std::string(meant->view().begin(), meant->view().end());
}

// ASCII, and "é" for what stands outside of it.
std::string Utf16(std::string_view text, bool big, bool mark = true) {
  std::string out;
  const auto put = [&](char high, char low) {
    out += big ? high : low;
    out += big ? low : high;
  };
  if (mark) put('\xfe', '\xff');
  for (size_t i = 0; i < text.size(); ++i) {
    if (text.substr(i, 2) == "é") ++i;
    put('\0', static_cast<uint8_t>(text[i]) < 0x80 ? text[i] : '\xe9');
  }
  return out;
}

std::string Replaced(std::string text, std::string_view from, std::string_view to) {
  for (size_t at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size())) {
    text.replace(at, from.size(), to);
  }
  return text;
}

TEST(MeantSecret, TakesAPasswordOutOfWhatWasSaved) {
  const std::string mark(kMark);
  for (const std::string& typed :
       {std::string("two wörds"), std::string("two wörds\n"), std::string("two wörds\r\n"),
        std::string("two wörds\r"), std::string("two wörds\n\n"), std::string("two wörds\r\n\r\n"),
        std::string("\ntwo wörds\n  \n"), mark + "two wörds", mark + "two wörds\r\n"}) {
    EXPECT_THAT(Meant(typed, SecretForm::kPassword), IsOkAndHolds(Eq("two wörds"))) << typed;
  }
  for (const bool big : {false, true}) {
    EXPECT_THAT(Meant(Utf16("café 1\r\n", big), SecretForm::kPassword), IsOkAndHolds(Eq("café 1")));
    EXPECT_THAT(Meant(Utf16("cafe 1\r\n", big, /*mark=*/false), SecretForm::kPassword),
                HasCode("SECRET_ENCODING"));
  }
  EXPECT_THAT(Meant(std::string_view("\xff\xfe\x3d\xd8\x00\xde", 6), SecretForm::kPassword),
              IsOkAndHolds(Eq("\xf0\x9f\x98\x80")));
  // Half a pair, UTF-32, and a copy that lost a byte.
  EXPECT_THAT(Meant("\xff\xfe\x3d\xd8", SecretForm::kPassword), HasCode("SECRET_ENCODING"));
  EXPECT_THAT(Meant(std::string_view("\xff\xfe\0\0a\0\0\0", 8), SecretForm::kPassword),
              HasCode("SECRET_ENCODING"));
  EXPECT_THAT(Meant(std::string_view("\xff\xfe"
                                     "a\0b",
                                     5),
                    SecretForm::kPassword),
              HasCode("SECRET_ENCODING"));
}

TEST(MeantSecret, LeavesToAPasswordWhatMayBelongToIt) {
  const struct {
    const char* password;
    const char* doubt;
  } rows[] = {
      {"hunter2", ""},
      {"hünter2", ""},
      {"two words", ""},
      {"hunter2 ", "it ends with whitespace"},
      {"hunter2\t", "it ends with whitespace"},
      {"hunter2\xc2\xa0", "it ends with whitespace"},
      {" hunter2", "it begins with whitespace"},
      {"\"hunter2\"", "it is enclosed in quotes"},
      {"“hunter2”", "it is enclosed in quotes"},
      {"\"", ""},
      {"one\ntwo", "it has several lines"},
      {"h\xfcnter2", "it is not valid UTF-8, so an editor may have saved it in another encoding"},
  };
  for (const auto& row : rows) {
    EXPECT_THAT(Meant(std::string(row.password) + "\n", SecretForm::kPassword),
                IsOkAndHolds(Eq(row.password)));
    EXPECT_EQ(PasswordDoubt(Bytes(row.password)), row.doubt) << row.password;
  }
  EXPECT_THAT(Meant("   \n", SecretForm::kPassword), IsOkAndHolds(Eq("")));
}

TEST(MeantSecret, TakesAKeyOutOfWhatWasSaved) {
  const std::string key = "AAECAwQFBgcICQoLDA0ODw==", mark(kMark);
  for (const std::string& typed :
       {key, key + "\n", key + "\r\n", key + " ", key + "\n\n", "  " + key + "\t\n", mark + key,
        "\"" + key + "\"\n", "“" + key + "”", key + "\xc2\xa0\n", Utf16(key + "\r\n", false),
        Utf16(key, true), key + "\r\n\x1a"}) {
    EXPECT_THAT(Meant(typed, SecretForm::kBase64), IsOkAndHolds(Eq(key))) << typed;
  }
  EXPECT_THAT(Meant("\r\n", SecretForm::kBase64), IsOkAndHolds(Eq("")));
  // A guess would be needed: the reader of the key refuses it.
  EXPECT_THAT(Meant("AAEC AwQF", SecretForm::kBase64), IsOkAndHolds(Eq("AAEC AwQF")));
}

TEST(MeantSecret, ConvertsDerToPem) {
  const TestPki pki;
  const PemPair node = pki.Issue("gw-1");
  for (const std::string& pem :
       {node.certificate_pem, std::string(node.key_pem), pki.Revoke({"0a"}, 1'800'000'000, 60)}) {
    const size_t body = pem.find('\n');
    std::string der;
    ASSERT_TRUE(absl::Base64Unescape(pem.substr(body, pem.find("-----END") - body), &der));
    EXPECT_THAT(Meant(der, SecretForm::kPem), IsOkAndHolds(Eq(pem)));
  }
}

TEST(MeantSecret, TakesPemOutOfWhatWasSaved) {
  const TestPki pki;
  const PemPair node = pki.Issue("gw-1");
  const std::string pem = node.certificate_pem + pki.ca_pem(), mark(kMark);
  for (const std::string& typed :
       {pem, Replaced(pem, "\n", "\r\n"), Replaced(pem, "\n", "\r"), Replaced(pem, "\n", " \n"),
        Replaced(pem, "\n", "\n\n"), Replaced(pem, "\n", "\n    "), Replaced(pem, "\n", "\\n"),
        "\"" + Replaced(pem, "\n", "\\r\\n") + "\"",
        mark + node.certificate_pem + mark + pki.ca_pem(),
        Utf16(Replaced(pem, "\n", "\r\n"), false), Utf16(pem, true),
        pem.substr(0, pem.size() - 1)}) {
    EXPECT_THAT(Meant(typed, SecretForm::kPem), IsOkAndHolds(Eq(pem))) << typed.substr(0, 80);
  }
  // The line between headers and body counts.
  const std::string locked = "-----BEGIN X-----\nDEK-Info: A,1\n\nAAEC\n-----END X-----\n";
  EXPECT_THAT(Meant(Replaced(locked, "\n", "\r\n"), SecretForm::kPem), IsOkAndHolds(Eq(locked)));
}

TEST(ReadSecretText, NamesTheFile) {
  const TempDir dir;
  const std::string path = dir.File("key");
  std::ofstream(path) << "\xff\xfe!";
  ASSERT_EQ(chmod(path.c_str(), 0600), 0);
  const auto read = ReadSecretText(path, SecretForm::kBase64);
  EXPECT_THAT(read, HasCode("SECRET_ENCODING"));
  EXPECT_EQ(std::string(read.status().message()).find(path), 0u);
  std::ofstream(path) << kMark << "AAEC\r\n";
  SOTTO_EXPECT_OK(ReadSecretText(path, SecretForm::kBase64));
  ASSERT_EQ(chmod(path.c_str(), 0644), 0);
  EXPECT_THAT(ReadSecretText(path, SecretForm::kBase64), HasCode("SECRET_READABLE"));
  EXPECT_THAT(ReadPemFile(path), IsOkAndHolds(Eq("AAEC\n")));
}

}  // namespace
}  // namespace sotto
