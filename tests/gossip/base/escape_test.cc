// Text of others where it is shown, logged, and read by programs.
#include "gossip/base/escape.h"

#include <gtest/gtest.h>

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <string>
#include <string_view>

namespace sotto {
namespace {

void AppendUtf8(uint32_t code, std::string* out) {
  const auto add = [&](uint32_t byte) { *out += static_cast<char>(byte); };
  if (code < 0x80) return add(code);
  if (code < 0x800) {
    add(0xc0 | code >> 6);
  } else {
    if (code < 0x10000) {
      add(0xe0 | code >> 12);
    } else {
      add(0xf0 | code >> 18);
      add(0x80 | (code >> 12 & 0x3f));
    }
    add(0x80 | (code >> 6 & 0x3f));
  }
  add(0x80 | (code & 0x3f));
}

// What a program does with a field, by the words of the header.
std::string ReadTsv(std::string_view field) {
  std::string out;
  for (size_t i = 0; i < field.size(); ++i) {
    if (field[i] != '\\') {
      out += field[i];
      continue;
    }
    const char letter = field[++i];
    const size_t digits = letter == 'x' ? 2 : letter == 'u' ? 4 : letter == 'U' ? 8 : 0;
    if (digits > 0) {
      const auto code =
          static_cast<uint32_t>(std::stoul(std::string(field.substr(i + 1, digits)), nullptr, 16));
      i += digits;
      if (letter == 'x') {
        out += static_cast<char>(code);
      } else {
        AppendUtf8(code, &out);
      }
    } else {
      out += letter == 'n' ? '\n' : letter == 't' ? '\t' : letter == 'r' ? '\r' : letter;
    }
  }
  return out;
}

TEST(Escape, DecodesOnlyThePrintablePartOfACertificateName) {
  EXPECT_EQ(ReadableName(R"(CN=M\C3\BCller\, \E6\97\A5)"), "CN=M\xc3\xbcller\\, \xe6\x97\xa5");
  EXPECT_EQ(ReadableName(R"(\E2\80\AE \C2\9B \C3)"), R"(\u202e \u009b \xc3)");
  for (const char* same : {R"(\1B[2J\0A)", R"(\\C3\\BC)", R"(a\)", R"(\C)", R"(\u202e)"}) {
    EXPECT_EQ(ReadableName(same), same);
  }
}

TEST(Escape, ShowsWhatActsOrHides) {
  const std::string_view plain = "plain \xc3\xa4 \xe2\x82\xac \xf0\x9f\x90\xa7 c:\\new e\xcc\x81";
  EXPECT_EQ(Escape(plain), plain);
  const std::pair<std::string, const char*> rows[] = {
      {"\x1b[31m", "\\x1b[31m"},           {"a\tb\nc\rd\x7f", "a\\tb\\nc\\rd\\x7f"},
      {std::string("a\0b", 3), "a\\x00b"}, {"\xc2\x9b", "\\u009b"},  // the 8-bit CSI
      {"\xe2\x80\xae", "\\u202e"},                                   // writes backwards
      {"\xe2\x80\xa8", "\\u2028"},                                   // a line separator
      {"gw\xe2\x80\x8b-1", "gw\\u200b-1"},                           // no width
      {"gw\xc2\xad-1", "gw\\u00ad-1"},                               // a soft hyphen
      {"a\xc2\xa0z", "a\\u00a0z"},                                   // a space that is none
      {"\xe3\x85\xa4", "\\u3164"},                                   // a letter without a shape
      {"\xf3\xa0\x80\x81", "\\U000e0001"},                           // a language tag
      {"\xff\xc3", "\\xff\\xc3"},                                    // not UTF-8
      {"\xc0\xaf", "\\xc0\\xaf"},                                    // overlong
      {"\xed\xa0\x80", "\\xed\\xa0\\x80"},                           // a surrogate
  };
  for (const auto& [text, shown] : rows) EXPECT_EQ(Escape(text), shown);
  EXPECT_EQ(EscapeToAscii("K\xc3\xb6ln\t\xf0\x9f\x90\xa7\\"), "K\\u00f6ln\\t\\U0001f427\\");
}

TEST(EscapeTsv, GivesEveryValueBackAndNoFormula) {
  const std::pair<std::string, const char*> rows[] = {
      {"a\\b\tc", "a\\\\b\\tc"},
      {"=1+1", "\\=1+1"},
      {" @SUM(A1)", "\\ @SUM(A1)"},
      {"-2+cmd|' /C calc'!A0", "\\-2+cmd|' /C calc'!A0"},
      {"\xef\xbc\x9d"
       "1",
       "\\\xef\xbc\x9d"
       "1"},  // the wide equals sign
      {"\"open", "\\\"open"},
      {"\"gw-1\"", "\"gw-1\""},  // a setting, as TOML has it
      {"\"=1+1\"", "\\\"=1+1\""},
      {"-12.5", "-12.5"},
      {"+3e-05", "+3e-05"},
      {"-", "-"},
      {"-inf", "\\-inf"},
      {"a=1", "a=1"},
      {"", ""},
      {"  ", "  "},
      {"\\u202e\xe2\x80\xae", "\\\\u202e\\u202e"},
      {"\xff\xf3\xa0\x80\x81", "\\xff\\U000e0001"},
  };
  for (const auto& [text, field] : rows) {
    EXPECT_EQ(EscapeTsv(text), field);
    EXPECT_EQ(ReadTsv(EscapeTsv(text)), text);
  }
}

TEST(EscapeJson, KeepsTheValueAndHidesNothing) {
  const boost::json::value value{
      {"k\xe2\x80\xae", "a\x1b\x7f\xc2\x9b\xe2\x80\xa8\xf3\xa0\x80\x81\xc3\xa4\n\"\\"}};
  const std::string json = EscapeJson(boost::json::serialize(value));
  EXPECT_EQ(json,
            "{\"k\\u202e\":\"a\\u001b\\u007f\\u009b\\u2028\\udb40\\udc01\xc3\xa4\\n\\\"\\\\\"}");
  EXPECT_EQ(boost::json::parse(json), value);
  EXPECT_EQ(EscapeJson("[\n  \"\xff\"\n]"), "[\n  \"\\ufffd\"\n]");
}

TEST(ValidUtf8, ReplacesStrayBytes) {
  EXPECT_EQ(ValidUtf8("a\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80"),
            "a\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80");
  EXPECT_EQ(ValidUtf8("\xc0\x80"), "\xEF\xBF\xBD\xEF\xBF\xBD");  // overlong
  EXPECT_EQ(ValidUtf8("\xe2\x82"), "\xEF\xBF\xBD\xEF\xBF\xBD");  // cut short
}

}  // namespace
}  // namespace sotto
