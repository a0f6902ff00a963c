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

namespace sotto {

RecoverableFile::RecoverableFile(std::string path, std::string header, std::string content)
    : path_(std::move(path)), header_(std::move(header)), content_(std::move(content)) {}

void RecoverableFile::Load(const std::function<bool(const std::string&)>& parse,
                           const LogSink& log) {
  const std::string copy = path_ + ".corrupt";
  const absl::StatusOr<std::string> body = ReadCheckedFile(path_, header_);
  if (body.ok() && parse(*body)) {
    body_ = *body;
  } else if (ErrorCode(body.status()) != "FILE_MISSING") {
    const std::string cause =
        body.ok() ? path_ + ": the content is invalid" : std::string(body.status().message());
    if (std::rename(path_.c_str(), copy.c_str()) != 0) {
      stuck_ = CodedError(absl::StatusCode::kFailedPrecondition, "STATE_UNWRITABLE",
                          absl::StrCat(cause, "; it cannot be renamed: ", std::strerror(errno),
                                       ". Remove it and restart the node"));
    }
    log({LogLevel::kWarn,
         "state_file_damaged",
         {{"code", "STATE_FILE_DAMAGED"},
          {"message", absl::StrCat(cause, "; the node starts without ", content_)}}});
  }
  has_copy_ = access(copy.c_str(), F_OK) == 0;
}

absl::Status RecoverableFile::Save(const std::string& body) {
  if (!stuck_.ok()) return stuck_;
  if (body == body_ && !is_dirty_) return absl::OkStatus();
  absl::Status written = WriteCheckedFile(path_, header_, body, 0600);
  // A failed write that has left the old file in place needs no repair.
  is_dirty_ = !written.ok() && ReadCheckedFile(path_, header_).value_or("") != body_;
  if (written.ok()) body_ = body;
  return written;
}

void RecoverableFile::AddNotes(std::vector<HealthNote>* notes) const {
  const std::string copy = path_ + ".corrupt";
  if (!stuck_.ok()) {
    notes->push_back({"STATE_FILE_DAMAGED", NoteLevel::kYellow, std::string(stuck_.message())});
  } else if (has_copy_ && access(copy.c_str(), F_OK) == 0) {
    notes->push_back({"STATE_FILE_DAMAGED", NoteLevel::kYellow,
                      absl::StrCat(path_, " could not be read, so the node started without ",
                                   content_, ". Set them again, then delete ", copy)});
  }
}

}  // namespace sotto
