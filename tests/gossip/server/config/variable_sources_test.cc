// Settings that come from variables, and secrets that are put into the wrong setting.
#include <gtest/gtest.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/settings.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/schema.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/open_store.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using testing::HasSubstr;
using testing::Not;

class VariableSourcesTest : public ::testing::Test {
 protected:
  ~VariableSourcesTest() override {
    for (const std::string& name : names_) unsetenv(name.c_str());
  }
  void SetVariable(const std::string& name, const std::string& value) {
    names_.push_back(name);
    ASSERT_EQ(setenv(name.c_str(), value.c_str(), 1), 0);
  }
  ConfigResult LoadWith(Environment env, const std::string& working_directory = "") {
    SetVariable("TEST_CA", pki_.ca_pem());
    env.insert({{"SOTTO_NODE__CLUSTER", "shop"},
                {"SOTTO_NODE__NAME", "pod-1"},
                {"SOTTO_NODE__STATE_DIR", dir_.File("scratch")},
                {"SOTTO_GOSSIP__BIND", "127.0.0.1:0"},
                {"SOTTO_STORE__URL", "postgres://sotto@/app?host=" + dir_.File("none")},
                {"SOTTO_SYNC__TLS__CA", "env:TEST_CA"},
                {"SOTTO_SYNC__TLS__CA_KEY", "env:TEST_CA_KEY"}});
    ConfigSources sources{"", env, {}};
    sources.working_directory = working_directory;
    return LoadConfig(sources);
  }
  // What `config show` and `config check` print.
  static std::string Output(const ConfigResult& loaded) {
    std::string text;
    for (const ConfigValue& value : loaded.values) text += value.value + value.chosen + "\n";
    for (const ConfigFinding& finding : loaded.ok() ? CheckConfig(loaded, {}) : loaded.findings) {
      text += ToString(finding) + finding.fix + "\n";
    }
    return text;
  }

  TempDir dir_;
  TestPki pki_{"shop"};
  const std::string key_ = pki_.authority().key_pem;
  std::vector<std::string> names_;
};

TEST_F(VariableSourcesTest, APemVariableHasSeveralForms) {
  const std::string escaped = absl::StrReplaceAll(key_, {{"\n", "\\n"}});
  const std::string encoded = absl::Base64Escape(key_);
  for (const std::string& form : {key_, escaped, "\"" + escaped + "\"\n", encoded,
                                  encoded.substr(0, 76) + "\n" + encoded.substr(76) + "\n"}) {
    SetVariable("TEST_PEM", form);
    EXPECT_EQ(ReadPemSource("env:TEST_PEM").value_or(""), key_) << form;
  }
  SetVariable("TEST_PEM", "/run/secrets/ca.key");
  EXPECT_THAT(ReadPemSource("env:TEST_PEM"), HasCode("SECRET_SOURCE_INVALID"));
  SetVariable("TEST_PEM", "");
  EXPECT_THAT(ReadPemSource("env:TEST_PEM"), HasCode("SECRET_EMPTY"));
  EXPECT_THAT(ReadPemSource("env:TEST_UNSET"), HasCode("SECRET_MISSING"));
}

TEST_F(VariableSourcesTest, OnlyAStartErasesAVariableAndOnlyThatOfTheKey) {
  SetVariable("TEST_CA_KEY", key_);
  const ConfigResult loaded = LoadWith({}, "/elsewhere");
  SOTTO_ASSERT_OK(loaded.status());
  EXPECT_THAT(Output(loaded), Not(HasSubstr("sync.tls")));
  EXPECT_NE(getenv("TEST_CA_KEY"), nullptr);
  SOTTO_EXPECT_OK(PrepareIdentity(loaded.config));
  EXPECT_EQ(getenv("TEST_CA_KEY"), nullptr);
  EXPECT_NE(getenv("TEST_CA"), nullptr);
  SOTTO_EXPECT_OK(PrepareIdentity(loaded.config));
}

TEST_F(VariableSourcesTest, AVariableWithCertificateAndKeyStays) {
  SetVariable("TEST_BOTH", pki_.ca_pem() + key_);
  Config config;
  config.node.state_dir = dir_.File("scratch");
  config.tls = {"env:TEST_CA", "env:TEST_BOTH", "env:TEST_BOTH", ""};
  SOTTO_EXPECT_OK(PrepareIdentity(config));
  EXPECT_NE(getenv("TEST_BOTH"), nullptr);
}

TEST_F(VariableSourcesTest, TheUrlInAVariableMayHaveAPassword) {
  const std::string place = "/app?host=" + dir_.File("none");
  SetVariable("TEST_URL", "postgres://me:hunter%402@" + place + "\n");
  const ConfigResult loaded = LoadWith({{"SOTTO_STORE__URL", "env:TEST_URL"}});
  SOTTO_ASSERT_OK(loaded.status());
  EXPECT_EQ(loaded.config.store.url, "postgres://me@" + place);
  const auto password = ReadStorePassword(StoreOptionsOf(loaded.config));
  SOTTO_ASSERT_OK(password);
  EXPECT_EQ(std::string(password->view().begin(), password->view().end()), "hunter@2");
  EXPECT_THAT(Output(loaded), HasSubstr("env:TEST_URL"));
  EXPECT_THAT(Output(loaded), Not(HasSubstr("hunter")));
  EXPECT_NE(getenv("TEST_URL"), nullptr);

  const auto code_with = [this](const Environment& env) {
    const ConfigResult result = LoadWith(env);
    return result.findings.size() == 1 ? result.findings[0].code : Output(result);
  };
  EXPECT_EQ(code_with({{"SOTTO_STORE__URL", "env:TEST_URL"}, {"SOTTO_STORE__PASSWORD", "env:P"}}),
            "CONFIG_CONTRADICTION");
  EXPECT_EQ(code_with({{"SOTTO_STORE__URL", "env:TEST_UNSET"}}), "SECRET_MISSING");
  EXPECT_EQ(code_with({{"SOTTO_STORE__URL", "postgres://me:pw@" + place}}), "STORE_URL_INVALID");
}

TEST_F(VariableSourcesTest, NoSettingQuotesAKey) {
  const std::string part = key_.substr(key_.find('\n') + 50, 12);
  const std::string encoded = absl::Base64Escape(key_);
  const std::string kek = "q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83vEjRWeJA=";
  const struct {
    std::string text, part;
  } secrets[] = {{absl::StrReplaceAll(key_, {{"\n", "\\n"}}), part},
                 {absl::StrReplaceAll(key_, {{"\n", " "}}), part},
                 {key_.substr(key_.find('\n') + 1, 64), part},
                 {encoded, encoded.substr(100, 20)},
                 {"/" + kek.substr(1), kek.substr(9, 20)},
                 {"file:" + kek, kek.substr(9, 20)},
                 {"env:" + encoded, encoded.substr(100, 20)},
                 {"postgres://me:hunter2@db/app ", "hunter2"}};
  for (const KeySpec& spec : ConfigSchema()) {
    if (spec.type == ValueType::kTags) continue;  // a tag may hold a public key
    for (const auto& secret : secrets) {
      const ConfigResult loaded = LoadWith({{EnvironmentName(spec.key), secret.text}});
      ASSERT_FALSE(loaded.ok()) << spec.key << " = " << secret.text;
      EXPECT_THAT(Output(loaded), Not(HasSubstr(secret.part))) << spec.key;
    }
  }
  EXPECT_THAT(Output(LoadConfig({encoded, {}, {}})), Not(HasSubstr(encoded.substr(100, 20))));
}

TEST_F(VariableSourcesTest, APasswordIsHiddenAndAMistypedPathIsQuoted) {
  for (const char* name : {"SOTTO_STORE__PASSWORD_FILE", "SOTTO_SYNC__TLS__CA",
                           "SOTTO_SYNC__TLS__CA_KEY", "SOTTO_SYNC__TLS__CRL"}) {
    for (const std::string base : {"", "/srv/app"}) {
      for (const char* password : {"hunter2", "P@ss.w0rd#1", "abc/Xy7+q", "/Xy7Qp9zR2mK4vB8n"}) {
        const std::string text = Output(LoadWith({{name, password}}, base));
        EXPECT_THAT(text, HasSubstr("no such file")) << name;
        EXPECT_THAT(text, Not(HasSubstr(password))) << name;
      }
      for (const std::string path : {"/run/Secrets/DB", "sql.pas", "secrets/db", "My CA.pem"}) {
        EXPECT_THAT(Output(LoadWith({{name, path}}, base)), HasSubstr(path + ": no such file"));
      }
    }
  }
  const Environment https = {{"SOTTO_HTTP__BIND", "127.0.0.1:0"},
                             {"SOTTO_HTTP__TLS__CERT", "hunter2"},
                             {"SOTTO_HTTP__TLS__KEY", "hunter2"}};
  EXPECT_THAT(Output(LoadWith(https)), Not(HasSubstr("hunter2")));
  SOTTO_ASSERT_OK(AtomicWrite(dir_.File("PW"), "x", 0600));
  EXPECT_EQ(
      LoadWith({{"SOTTO_STORE__PASSWORD_FILE", "PW"}}, dir_.File("")).config.store.password_file,
      dir_.File("PW"));
}

TEST_F(VariableSourcesTest, AKeyOfAnyFormIsHiddenAfterAPrefix) {
  for (const std::string key : {"q83vEjRWeJCrze8SNFZ4kKvN7xI0VniQq83vEjRWeJA",
                                "00112233445566778899aabbccddeeff", "Hunter2!x"}) {
    for (const char* name : {"SOTTO_ENCRYPTION__KEK", "SOTTO_STORE__PASSWORD"}) {
      EXPECT_THAT(Output(LoadWith({{name, "file:" + key}}, "/srv")), Not(HasSubstr(key))) << name;
    }
  }
  EXPECT_THAT(ReadPemSource("env:Hunter2").status().ToString(), Not(HasSubstr("Hunter2")));
}

TEST_F(VariableSourcesTest, AnErrorNamesWhatAnEnvFileLeftInAValue) {
  for (const char* name : {"SOTTO_HTTP__SERVICE_DISCOVERY", "SOTTO_ROTATION__FRAMES_MAX",
                           "SOTTO_STORE__POLL", "SOTTO_LOG__LEVEL", "SOTTO_NODE__CLUSTER"}) {
    for (const char* value : {"\"1\"", "'1'"}) {
      EXPECT_THAT(LoadWith({{name, value}}).status().ToString(), HasSubstr("quotes")) << name;
    }
    EXPECT_THAT(LoadWith({{name, "x\r"}}).status().ToString(), HasSubstr("carriage")) << name;
  }
  for (const char* name : {"SOTTO_STORE__URL", "SOTTO_STORE__PASSWORD", "SOTTO_ENCRYPTION__KEK",
                           "SOTTO_STORE__PASSWORD_FILE", "SOTTO_SYNC__TLS__CA"}) {
    for (const char* value : {"\"Hunter2\"", "\"postgres://me:Hunter2@localhost/app\""}) {
      const std::string output = Output(LoadWith({{name, value}}));
      EXPECT_THAT(output, HasSubstr("quotes")) << name;
      EXPECT_THAT(output, Not(HasSubstr("Hunter2"))) << name;
    }
  }
  EXPECT_THAT(ReadPemSource("\"/run/ca.crt\"").status().ToString(), HasSubstr("quotes"));
}

TEST_F(VariableSourcesTest, AValueThatWorksIsNotRefused) {
  const ConfigResult quoted = LoadWith({{"SOTTO_LOG__FILE", "\"sotto.log\""}});
  SOTTO_EXPECT_OK(quoted.status());
  EXPECT_EQ(CountFindings(quoted.findings, FindingLevel::kWarning), 1u);
  EXPECT_TRUE(LoadWith({{"SOTTO_NODE__TAGS", "a=\"b\"\r"}}).findings.empty());
}

TEST_F(VariableSourcesTest, ANameInLowerCaseOrAfterAByteOrderMarkGetsAWarning) {
  SetVariable("sotto_store__password", "Hunter2");
  SetVariable("\xEF\xBB\xBFSOTTO_LOG__LEVEL", "debug");
  SetVariable("sotto_other__program", "1");
  const ConfigResult loaded = LoadWith(SottoEnvironment());
  SOTTO_EXPECT_OK(loaded.status());
  EXPECT_EQ(loaded.OriginOf("log.level"), "default");
  EXPECT_EQ(SottoEnvironment()["sotto_store__password"], "");
  ASSERT_EQ(loaded.findings.size(), 2u);
  EXPECT_THAT(loaded.findings[0].fix, HasSubstr("SOTTO_STORE__PASSWORD"));
  EXPECT_THAT(loaded.findings[1].message, HasSubstr("byte-order mark"));
}

TEST_F(VariableSourcesTest, ALongPathWithCapitalsIsNoKey) {
  const std::string tail =
      "/Users/JohnSmith/Library/CloudStorage/OneDrive/Projects/ShopService/Deploy/Staging/State";
  for (const std::string& path : {tail, tail.substr(1), "/tmp/MUPw7EKvdXMUPw7EKvdXQQRRSS" + tail}) {
    SOTTO_EXPECT_OK(LoadWith({{"SOTTO_LOG__FILE", path}}).status());
  }
}

TEST_F(VariableSourcesTest, AServerResolvesRelativePathsOnce) {
  const Environment env = {{"SOTTO_NODE__STATE_DIR", "r1"},
                           {"SOTTO_SYNC__TLS__CA", "ca/ca.crt"},
                           {"SOTTO_STORE__PASSWORD", "file:sql.pass"},
                           {"SOTTO_ENCRYPTION__KEK", "file:kek"}};
  const Config config = LoadWith(env, "/srv").config;
  EXPECT_EQ(config.tls.ca, "/srv/ca/ca.crt");
  EXPECT_EQ(config.tls.key, "/srv/r1/pki/node.key");
  EXPECT_EQ(config.admin.socket, "/srv/r1/admin.sock");
  EXPECT_EQ(config.store.password, "file:/srv/sql.pass");
  EXPECT_EQ(config.encryption.kek, "file:/srv/kek");
  const ConfigResult deep = LoadWith(env, "/" + std::string(120, 'd'));
  SOTTO_EXPECT_OK(deep.status());
  EXPECT_EQ(deep.config.admin.socket, "r1/admin.sock");
}

}  // namespace
}  // namespace sotto
