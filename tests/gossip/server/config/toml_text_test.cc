// Configuration files as editors, Windows and people save them.
#include "gossip/server/config/toml_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "gossip/server/config/config.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

constexpr char kFile[] =
    "[node]\n"
    "cluster = \"edge\"  # K\xc3\xb6ln\n"
    "name = 'gw-1'\n"
    "[gossip]\n"
    "bind = [\n  \"127.0.0.1:7950\",\n]\n"
    "[sync.tls]\n"
    "ca = '/ca'\ncert = '/cert'\nkey = '/key'\n";

std::string Replaced(std::string text, const std::string& from, const std::string& to) {
  for (size_t at = 0; (at = text.find(from, at)) != std::string::npos; at += to.size()) {
    text.replace(at, from.size(), to);
  }
  return text;
}

std::string Utf16(const std::string& ascii, bool is_big_endian) {
  std::string out;
  for (const char c : ascii) {
    if (is_big_endian) out += '\0';
    out += c;
    if (!is_big_endian) out += '\0';
  }
  return out;
}

std::vector<std::string> Findings(const std::string& text) {
  std::vector<std::string> lines;
  for (const ConfigFinding& finding : LoadConfigText(text, "f").findings) {
    lines.push_back(ToString(finding));
  }
  return lines;
}

TEST(CleanToml, ReadsWhatEditorsSave) {
  const std::string file = kFile;
  const std::string ascii = Replaced(file, "K\xc3\xb6ln", "Koeln");
  const std::string saved[] = {
      file,
      "\xef\xbb\xbf" + file,
      Replaced(file, "\n", "\r\n"),
      Replaced(file, "\n", "\r"),
      Replaced(file, "\n", "  \n"),
      file.substr(0, file.size() - 1),
      "\xff\xfe" + Utf16(Replaced(ascii, "\n", "\r\n"), /*is_big_endian=*/false),
      "\xfe\xff" + Utf16(ascii, /*is_big_endian=*/true),
  };
  for (const std::string& text : saved) {
    const ConfigResult result = LoadConfigText(text, "f");
    ASSERT_TRUE(result.ok()) << text << '\n' << result.status();
    EXPECT_EQ(result.config.node.cluster, "edge");
    EXPECT_EQ(result.config.gossip.bind, std::vector<std::string>{"127.0.0.1:7950"});
    EXPECT_EQ(result.config.tls.key, "/key");
    EXPECT_EQ(result.OriginOf("sync.tls.key"), "f:11:7") << text;
  }
}

TEST(CleanToml, ReadsUtf16BeyondAscii) {
  // "ö", and a pair of units (U+1F600).
  EXPECT_EQ(CleanToml({"\xff\xfe\xf6\0\x3d\xd8\0\xde", 8}).text, "\xc3\xb6\xf0\x9f\x98\x80");
  EXPECT_EQ(CleanToml({"\xfe\xff\0\xf6\xd8\x3d\xde\0", 8}).text, "\xc3\xb6\xf0\x9f\x98\x80");
}

TEST(CleanToml, NamesTheCauseAndItsPlace) {
  const std::string file = kFile;
  const struct {
    std::string text, finding;
  } rows[] = {
      {Replaced(file, "\"edge\"",
                "\xe2\x80\x9c"
                "edge\xe2\x80\x9d"),
       "f:2:11: \"\xe2\x80\x9c\" is a typographic quote; use \" instead"},
      {Replaced(file, "name =", "name\xc2\xa0="),
       "f:3:5: unsupported whitespace character (U+00A0); use a normal space"},
      {Replaced(file, "name =", "n\xc3\xa4me ="),
       "f:3:2: \"\xc3\xa4\" (U+00E4) is allowed only in strings and comments"},
      {Replaced(file, "name", "\xe2\x80\x8bname"),
       "f:3:1: invisible character (U+200B); delete it"},
      {Replaced(file, "\xc3\xb6", "\xf6"),
       "f:2:22: byte 0xf6 is not valid UTF-8; convert the file from its encoding, such as "
       "Windows-1252, to UTF-8"},
      {Utf16(file.substr(0, 6), /*is_big_endian=*/false),
       "f:1:1: the text is in UTF-16 without a byte-order mark; save it as UTF-8"},
      {Replaced(file, "gw-1",
                std::string("gw\0"
                            "1",
                            4)),
       "f:3:11: NUL byte: the file is corrupt or UTF-16; save it as UTF-8"},
      {Replaced(file, "'gw-1'\n", "'gw-1'\r"),
       "f:3:14: carriage return without a newline; use LF or CRLF line endings"},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(Findings(row.text), std::vector<std::string>{row.finding}) << row.text;
  }
}

// toml++ looks up these characters in a table that has gaps. The sanitizers see a gap.
TEST(ReadToml, ReadsAnyLetterAfterAContinuedLine) {
  for (const std::string letter : {"§", "ä", "Ж", "Ⲁ", "あ", "ﺏ"}) {
    const std::string value = "\"\"\"/\\\n  " + letter + "\"\"\"";
    const ConfigResult result = LoadConfigText(Replaced(kFile, "'/key'", value), "f");
    ASSERT_TRUE(result.ok()) << result.status();
    EXPECT_EQ(result.config.tls.key, "/" + letter);
    EXPECT_THAT(Findings(letter + " = 1\n"),
                ElementsAre(HasSubstr("only in strings and comments")));
  }
}

TEST(ReadToml, TellsOfMissingQuotes) {
  const std::string kMissing = "this string must be in quotes: \"…\"";
  const struct {
    std::string text, finding;
  } rows[] = {
      {"[gossip]\nprofile = lan\n", "f:2:11: " + kMissing},
      {"[gossip]\nprofile=lan # one site\n", "f:2:9: " + kMissing},
      {"[gossip]\nprofile = lan", "f:2:11: " + kMissing},
      {"[gossip]\nbind = 10.0.3.11:7950\n", "f:2:8: " + kMissing},
      {"[gossip]\njoin = [\"gw-1\", gw-2:7950]\n", "f:2:17: " + kMissing},
      {"[gossip]\njoin = [\n  gw-2,\n]\n", "f:3:3: " + kMissing},
      {"[node]\ntags = { role = gateway }\n", "f:2:17: " + kMissing},
      {"[node]\nstate_dir = /var/lib/sotto\n", "f:2:13: " + kMissing},
      {"[store]\npoll = 10s\n", "f:2:8: " + kMissing},
      {"[gossip]\nbind = [::1]:7950\n", "f:2:8: " + kMissing},
      // Not repeated: it may hold a password.
      {"[store]\nurl = postgres://u:hunter2@h/d?a=b\n", "f:2:7: " + kMissing},
      {"[store]\ncreate = yes\n", "f:2:10: yes is not a valid TOML value; expected true or false"},
      {"[store]\ncreate = True\n",
       "f:2:10: True is not a valid TOML value; expected true or false"},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(Findings(row.text), std::vector<std::string>{row.finding}) << row.text;
  }
  // Where quotes are not what is missing, they are not asked for.
  for (const char* text : {"[gossip\nprofile = \"lan\"\n", "[gossip]\nprofile lan\n",
                           "[gossip]\nprofile = \n", "[gossip]\nprofile = \"lan\n",
                           "[gossip]\njoin = [\"a\" \"b\"]\n", "[node]\na = 1\na = 2\n"}) {
    ASSERT_EQ(Findings(text).size(), 1u) << text;
    EXPECT_EQ(Findings(text)[0].find("must be in quotes"), std::string::npos) << Findings(text)[0];
  }
}

std::string Repeat(const std::string& text, size_t times) {
  std::string out;
  for (size_t i = 0; i < times; ++i) out += text;
  return out;
}

TEST(CleanToml, BoundsTheDepthBeforeTheParserSeesIt) {
  constexpr size_t kMany = 60'000;
  const std::string dots = Repeat("a.", kMany) + "a";
  const std::string key = "f:1:32: the key has more than 16 dot-separated parts";
  const struct {
    std::string text, finding;
  } rows[] = {
      {dots + " = 1\n", key},
      {"[" + dots + "]\n", "f:1:33: the key has more than 16 dot-separated parts"},
      {"[[" + dots + "]]\n", "f:1:34: the key has more than 16 dot-separated parts"},
      {"x = {" + dots + " = 1}\n", "f:1:37: the key has more than 16 dot-separated parts"},
      {Repeat("'a' . ", kMany) + "a = 1\n", "f:1:95: the key has more than 16 dot-separated parts"},
      {"x = " + Repeat("[", kMany), "f:1:21: brackets are nested more than 16 levels deep"},
      {"x = " + Repeat("{a=", kMany), "f:1:53: brackets are nested more than 16 levels deep"},
      // Quotes that end later than they seem to hide nothing.
      {"x = {y = \"\"\"a\\\"\"\"\"\"\", " + dots + " = 1}\n",
       "f:1:54: the key has more than 16 dot-separated parts"},
      {"x = {y = '''a''''', " + dots + " = 1}\n",
       "f:1:52: the key has more than 16 dot-separated parts"},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(Findings(row.text), std::vector<std::string>{row.finding}) << row.text.substr(0, 40);
  }
  // What only looks deep is none.
  const std::string deep = Repeat("[{a.", 40);
  EXPECT_EQ(CleanToml("x = '" + deep + "'\ny = \"\"\"" + deep + "\n" + deep + "\"\"\"\n# " + deep)
                .fault.has_value(),
            false);
}

}  // namespace
}  // namespace sotto
