#include "gossip/agent/state_loss.h"

#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/host.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/first_start.h"

namespace sotto {
namespace {

void LogLoss(const LogSink& log, const std::string& message) {
  log({LogLevel::kWarn,
       "state_file_damaged",
       {{"code", codes::kStateFileDamaged}, {"message", message}}});
}

std::string LossText(const StateDirectory& directory, StateFile file) {
  return absl::StrCat(directory.PathOf(file), " was damaged or missing. ", InfoOf(file).effect);
}

bool IsDamaged(const StateDirectory& directory, StateFile file) {
  return InfoOf(file).header != nullptr && absl::IsDataLoss(directory.Read(file).status());
}

}  // namespace

void RecoverableFile::Load(const std::function<bool(const std::string&)>& parse,
                           const LogSink& log) {
  absl::Status problem;
  if (directory_.HasLost(file_)) {
    problem = directory_.SetAside(file_);
  } else if (InfoOf(file_).header != nullptr && directory_.Has(file_)) {
    const absl::StatusOr<std::string> body = directory_.Read(file_);
    if (body.ok() && parse(*body)) {
      body_ = *body;
    } else {
      // A file that cannot be read may be intact, so it stays where it is.
      problem = ReadPlainFile(directory_.PathOf(file_)).status();
      if (problem.ok()) problem = directory_.SetAside(file_);
    }
  }
  if (!problem.ok()) {
    stuck_ = CodedError(absl::StatusCode::kFailedPrecondition, codes::kStateUnwritable,
                        absl::StrCat(problem.message(),
                                     ". The node runs without this file. Repair it or its "
                                     "permissions, then restart the node"));
  }
  Step();
  std::vector<HealthNote> notes;
  AddNotes(&notes);
  for (const HealthNote& note : notes) LogLoss(log, note.text);
}

absl::Status RecoverableFile::Save(const std::string& body) {
  if (!stuck_.ok()) return stuck_;
  if (body == body_ && !is_dirty_) return absl::OkStatus();
  absl::Status written = directory_.Write(file_, body);
  // A write can also fail after it has replaced the file. The old body is then written back.
  is_dirty_ = !written.ok() && directory_.Read(file_).value_or("") != body_ &&
              !directory_.Write(file_, body_).ok();
  if (written.ok()) body_ = body;
  return written;
}

bool RecoverableFile::Step() {
  has_copy_ = FileExists(directory_.CorruptPathOf(file_));
  return false;
}

void RecoverableFile::AddNotes(std::vector<HealthNote>* notes) const {
  const std::string copy = directory_.CorruptPathOf(file_);
  if (!stuck_.ok()) {
    notes->push_back(findings::kStateFileUnreadable.Note(stuck_.message()));
  } else if (has_copy_) {
    notes->push_back(findings::kStateFileDamaged.Note(LossText(directory_, file_), copy));
  }
}

absl::StatusOr<std::list<RecoverableFile>> CheckStateFiles(const NodeState& state,
                                                           const LogSink& log) {
  using Loss = StateFileInfo::Loss;
  const StateDirectory directory(state.folder());
  if (IsDamaged(directory, StateFile::kInventory)) {
    LogLoss(log, LossText(directory, StateFile::kInventory));
  }
  if (!FirstStart::IsRunning()) SOTTO_RETURN_IF_ERROR(directory.TakeInventory(state.boot_number()));
  for (const StateFileInfo& info : AllStateFiles()) {
    if (info.loss == Loss::kRefuse && directory.HasLost(info.file)) {
      return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                        absl::StrCat(LossText(directory, info.file),
                                     ". If you removed it on purpose, also delete ",
                                     directory.PathOf(StateFile::kInventory)));
    }
  }
  std::list<RecoverableFile> files;
  for (const StateFileInfo& info : AllStateFiles()) {
    if (info.loss == Loss::kWarn) {
      files.emplace_back(state.folder(), info.file).Load([](auto&) { return true; }, log);
    } else if (info.loss == Loss::kLog && directory.HasLost(info.file)) {
      LogLoss(log, LossText(directory, info.file));
      SOTTO_RETURN_IF_ERROR(directory.Remove(info.file));
    } else if (info.loss == Loss::kLog && IsDamaged(directory, info.file)) {
      LogLoss(log, LossText(directory, info.file));
    }
  }
  return files;
}

}  // namespace sotto
