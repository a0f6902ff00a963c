// The findings about the files of [http.tls].
#include "gossip/server/monitor_tls.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "gossip/base/clock.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class MonitorTlsTest : public testing::Test {
 protected:
  // A self-signed CA certificate for 90 days, as `openssl req -x509` makes it.
  void Issue(int age_days) {
    const TestPki pki("web", UnixSeconds() - age_days * int64_t{86'400});
    const PemPair pair = pki.Make({.is_ca = true, .days = 90});
    Write("web.crt", pair.certificate_pem);
    Write("web.key", pair.key_pem);
  }
  // The padding changes the stamp even within one clock tick.
  void Write(const std::string& name, const std::string& text) {
    std::ofstream(dir_.File(name)) << text << std::string(padding_ += 20, '\n');
    chmod(dir_.File(name).c_str(), 0600);
  }

  std::string NotesAfter(int duration_s) {
    for (int i = 0; i < duration_s; i += 5) {
      now_ = now_ + Duration::Seconds(5);
      tls_.Refresh(now_, *log_, /*is_requested=*/false);
    }
    std::vector<HealthNote> notes;
    tls_.AddNotes(&notes);
    std::string text;
    for (const HealthNote& note : notes) {
      text += (note.level == NoteLevel::kNote ? "note " : "warning ") + note.code + " " + note.text;
    }
    return text;
  }

  TempDir dir_;
  size_t padding_ = 0;
  Instant now_;
  std::unique_ptr<DaemonLog> log_ = *DaemonLog::Open({.may_use_stderr = false});
  MonitorTls tls_{dir_.File("web.crt"), dir_.File("web.key")};
};

TEST_F(MonitorTlsTest, TheNoteFollowsTheServedCertificate) {
  Issue(100);
  SOTTO_ASSERT_OK(tls_.Load());
  EXPECT_THAT(NotesAfter(0), testing::ContainsRegex("^note HTTPS_CERT_EXPIRES .* expired at"));
  Issue(80);
  EXPECT_THAT(NotesAfter(10), testing::ContainsRegex("^note HTTPS_CERT_EXPIRES .* expires at"));
  Issue(60);  // when ACME clients renew
  EXPECT_EQ(NotesAfter(10), "");
  Issue(100);  // not loaded, but a restart would accept it
  EXPECT_EQ(NotesAfter(120), "");
}

TEST_F(MonitorTlsTest, FilesThatWouldFailARestartWarnAfterAMinute) {
  Issue(1);
  SOTTO_ASSERT_OK(tls_.Load());
  Write("web.crt", "damaged");
  EXPECT_EQ(NotesAfter(60), "");
  EXPECT_THAT(NotesAfter(10), testing::ContainsRegex("^warning TLS_FILES_UNUSABLE .*web.crt"));
  Issue(1);
  EXPECT_EQ(NotesAfter(10), "");
}

}  // namespace
}  // namespace sotto
