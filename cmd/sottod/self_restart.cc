#include "cmd/sottod/self_restart.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <boost/algorithm/hex.hpp>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <span>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/subprocess.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

// Set only across a restart. Its value is empty, or "tags" followed by ",KEY=HEX" for each tag.
constexpr char kHandover[] = "SOTTO_RESTARTED";

std::string EncodeTags(const std::vector<Tag>& tags) {
  std::string text = "tags";
  for (const Tag& tag : tags) {
    absl::StrAppend(&text, ",", tag.key, "=", absl::BytesToHexString(tag.value));
  }
  return text;
}

std::vector<Tag> DecodeTags(const std::string& text) {
  std::vector<Tag> tags;
  for (const absl::string_view item : absl::StrSplit(text, ',')) {
    const size_t equals = item.find('=');
    if (equals == absl::string_view::npos) continue;
    try {
      tags.push_back({std::string(item.substr(0, equals)),
                      boost::algorithm::unhex(std::string(item.substr(equals + 1)))});
    } catch (const boost::algorithm::hex_decode_error&) {
      continue;  // EncodeTags did not write this item
    }
  }
  return tags;
}

// `source` is a setting such as "env:NAME".
void KeepSecret(std::string_view source, std::vector<SecretBytes>* secrets) {
  constexpr std::string_view kPrefix = "env:";
  if (!source.starts_with(kPrefix)) return;
  const std::string start = std::string(source.substr(kPrefix.size())) + "=";
  for (char** entry = environ; *entry != nullptr; ++entry) {
    if (!std::string_view(*entry).starts_with(start)) continue;
    const auto* const bytes = reinterpret_cast<const uint8_t*>(*entry);
    secrets->emplace_back(std::span(bytes, std::strlen(*entry) + 1));
  }
}

}  // namespace

SelfRestart::SelfRestart(char** argv) {
  for (; *argv != nullptr; ++argv) {
    // The operator accepted one rollback, at the first start.
    if (!std::string_view(*argv).starts_with("--accept-rollback")) arguments_.emplace_back(*argv);
  }
  const char* const handover = std::getenv(kHandover);
  was_restarted_ = handover != nullptr;
  if (was_restarted_) handover_ = handover;
  unsetenv(kHandover);
}

ConfigResult SelfRestart::Load(const ConfigSources& sources) {
  sources_ = sources;
  ConfigResult loaded = LoadConfig(sources);
  if (!loaded.ok()) return loaded;
  Config& config = loaded.config;
  const HostView host = LookAtThisHost();
  watch_.emplace(config.gossip, host);
  if (was_restarted_ || !watch_->empty()) {
    KeepSecret(config.encryption.kek, &secrets_);
    KeepSecret(config.store.password, &secrets_);
    KeepSecret(config.tls.key, &secrets_);
    KeepSecret(config.tls.ca_key, &secrets_);
  }
  configured_tags_ = config.node.tags;
  if (!handover_.empty()) config.node.tags = DecodeTags(handover_);
  ChooseAddresses(&loaded, host);
  return loaded;
}

bool SelfRestart::IsDue(const LogSink& log) {
  if (!watch_.has_value() || watch_->empty()) return false;
  const std::string change = watch_->FindChange(LookAtThisHost());
  if (change.empty()) return false;
  const ConfigResult next = LoadConfig(sources_);
  if (next.ok()) {
    log({LogLevel::kInfo, "address_changed", {{"message", change + "; sottod restarts"}}});
  } else if (std::exchange(refused_change_, change) != change) {
    log({LogLevel::kError,
         "address_not_followed",
         {{"code", codes::kConfigInvalid},
          {"message", absl::StrCat(change, ", but sottod cannot restart until the configuration ",
                                   "is corrected: ", next.status().message())}}});
  }
  return next.ok();
}

void SelfRestart::Prepare(const std::vector<Tag>& tags) {
  handover_ = tags == configured_tags_ ? "" : EncodeTags(tags);
  is_prepared_ = true;
}

void SelfRestart::Exec() const {
  const std::vector<char*> argv = ExecArray(arguments_);
  std::string handover = absl::StrCat(kHandover, "=", handover_);
  std::vector<char*> variables = {handover.data()};
  for (char** entry = environ; *entry != nullptr; ++entry) variables.push_back(*entry);
  for (const SecretBytes& secret : secrets_) {
    char* const entry = reinterpret_cast<char*>(const_cast<uint8_t*>(secret.view().data()));
    const std::string name(entry, std::strchr(entry, '='));
    if (std::getenv(name.c_str()) == nullptr) variables.push_back(entry);
  }
  variables.push_back(nullptr);
  // After a shutdown that did not finish, open sockets would keep their ports in the new program.
  if (syscall(SYS_close_range, 3u, ~0u, CLOSE_RANGE_CLOEXEC) != 0) {  // before Linux 5.11
    std::error_code error;
    for (std::filesystem::directory_iterator at("/proc/self/fd", error), end; !error && at != end;
         at.increment(error)) {
      int fd = 0;
      if (absl::SimpleAtoi(at->path().filename().string(), &fd) && fd > 2)
        fcntl(fd, F_SETFD, FD_CLOEXEC);
    }
  }
  RestoreOpenFilesLimit();
  // The original path keeps the process name. /proc serves if that file is gone.
  // NOLINTNEXTLINE(performance-no-int-to-ptr): getauxval returns pointers as integers.
  const auto* const path = reinterpret_cast<const char*>(getauxval(AT_EXECFN));
  if (path != nullptr) execve(path, argv.data(), variables.data());
  execve("/proc/self/exe", argv.data(), variables.data());
}

}  // namespace sotto
