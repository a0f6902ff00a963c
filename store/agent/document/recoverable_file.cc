#include "store/agent/document/recoverable_file.h"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"

namespace sotto {

RecoverableFile::RecoverableFile(std::string path, std::string header, std::string content)
    : path_(std::move(path)), header_(std::move(header)), content_(std::move(content)) {}

void RecoverableFile::Load(const std::function<bool(const std::string&)>& parse,
                           const LogSink& log) {
  const std::string copy = path_ + ".corrupt";
  has_copy_ = access(copy.c_str(), F_OK) == 0;
  const absl::StatusOr<std::string> text = ReadPlainFile(path_);
  if (ErrorCode(text.status()) == "FILE_MISSING") return;
  const absl::StatusOr<std::string> body = text.ok() ? CheckedBody(header_, *text) : text;
  if (body.ok() && parse(*body)) {
    body_ = *body;
    return;
  }
  // A file that cannot be read may be intact, so it stays where it is.
  std::string cause = text.ok() ? path_ + " is damaged" : std::string(text.status().message());
  if (text.ok() && std::rename(path_.c_str(), copy.c_str()) == 0) {
    has_copy_ = true;
  } else {
    if (text.ok()) absl::StrAppend(&cause, " and cannot be renamed: ", std::strerror(errno));
    stuck_ =
        CodedError(absl::StatusCode::kFailedPrecondition, "STATE_UNWRITABLE",
                   absl::StrCat(cause, ". The node runs without ", content_,
                                ". Repair the file or its permissions, then restart the node"));
  }
  log({LogLevel::kWarn,
       "state_file_damaged",
       {{"code", "STATE_FILE_DAMAGED"},
        {"message", absl::StrCat(cause, "; the node starts without ", content_)}}});
}

absl::Status RecoverableFile::Save(const std::string& body) {
  if (!stuck_.ok()) return stuck_;
  if (body == body_ && !is_dirty_) return absl::OkStatus();
  absl::Status written = WriteCheckedFile(path_, header_, body, 0600);
  // A write can also fail after it has replaced the file. The old body is then written back.
  is_dirty_ = !written.ok() && ReadCheckedFile(path_, header_).value_or("") != body_ &&
              !WriteCheckedFile(path_, header_, body_, 0600).ok();
  if (written.ok()) body_ = body;
  return written;
}

void RecoverableFile::AddNotes(std::vector<HealthNote>* notes) const {
  const std::string copy = path_ + ".corrupt";
  if (!stuck_.ok()) {
    notes->push_back({"STATE_FILE_DAMAGED", NoteLevel::kYellow, std::string(stuck_.message())});
  } else if (has_copy_ && access(copy.c_str(), F_OK) == 0) {
    notes->push_back({"STATE_FILE_DAMAGED", NoteLevel::kYellow,
                      absl::StrCat(path_, " was damaged, so the node started without ", content_,
                                   ". Set them again, then delete ", copy)});
  }
}

}  // namespace sotto
