#include "cmd/demo/demo.h"

#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <ostream>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "cmd/demo/keyboard.h"
#include "cmd/demo/lab.h"
#include "cmd/demo/process.h"
#include "cmd/demo/story.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {

namespace {

// The page of all five nodes, by a program of its own: this one may have no threads. Null where it
// does not come about, for the story goes on without it.
std::unique_ptr<ChildProcess> ShowPage(Lab& lab, Narrator& say) {
  const std::string said = lab.folder() + "/dashboard";
  ChildProcess::Options options;
  options.argv = {lab.options().sotto, "dashboard", "--no-open", "--output", "json"};
  for (int i = 0; i < lab.size(); ++i) options.argv.push_back(lab.File(i, "admin.sock"));
  options.output = said;
  absl::StatusOr<std::unique_ptr<ChildProcess>> page = ChildProcess::Start(options);
  if (!page.ok()) return nullptr;
  std::string link;
  lab.WaitUntil(std::chrono::seconds(3), [&] {
    const std::string text = ReadPlainFile(said).value_or("");
    const size_t begin = text.find("http://");
    const size_t end = text.find('"', begin);
    if (begin == std::string::npos || end == std::string::npos) return false;
    link = text.substr(begin, end - begin);
    return true;
  });
  if (link.empty()) return nullptr;
  say.Say(absl::StrCat("Open the web UI in a browser on this host: ", link));
  return *std::move(page);
}

absl::Status TellAll(const DemoOptions& options, Lab& lab, Narrator& say) {
  Story story(lab, say);
  SOTTO_RETURN_IF_ERROR(story.Begin());
  const std::unique_ptr<ChildProcess> page = ShowPage(lab, say);
  SOTTO_RETURN_IF_ERROR(story.ShowCipher());
  if (!options.interactive) return story.Tell();
  Keyboard(lab, story, say).Run();
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::string> MakeDemoDirectory(const std::string& parent) {
  std::string path = parent + "/sotto-demo.XXXXXX";
  if (mkdtemp(path.data()) == nullptr) {
    return CodedError(absl::StatusCode::kInternal, codes::kLabFile,
                      absl::StrCat("cannot create ", path, ": ", std::strerror(errno)));
  }
  return path;
}

absl::Status FindSottod(std::string* path) {
  std::error_code error;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", error).parent_path();
  for (const auto& candidate : {self / "sottod", self.parent_path() / "sottod" / "sottod"}) {
    if (std::filesystem::is_regular_file(candidate, error) &&
        access(candidate.c_str(), X_OK) == 0) {
      *path = candidate.string();
      return absl::OkStatus();
    }
  }
  return CodedError(
      absl::StatusCode::kNotFound, codes::kDemoNoSottod,
      absl::StrCat("cannot find sottod next to ", self.string(), "; give its path with --sottod"));
}

absl::Status RunDemo(const DemoOptions& options) {
  SOTTO_ASSIGN_OR_RETURN(const std::string folder, MakeDemoDirectory("/tmp"));
  FolderGuard guard(folder);
  LabOptions lab_options;
  lab_options.folder = folder;
  lab_options.sottod = options.sottod;
  std::error_code error;
  lab_options.sotto = std::filesystem::read_symlink("/proc/self/exe", error).string();
  Narrator say(*options.out, options.color);
  absl::Status told;
  {
    SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<Lab> lab, Lab::Create(lab_options));
    lab->interrupted = options.interrupted;
    told = TellAll(options, *lab, say);
    say.Step(told.ok() ? "Done. Stopping the daemons." : "Stopping the daemons.");
  }
  if (options.keep) {
    guard.Release();
    say.Say(absl::StrCat("The demo's files are kept in ", folder));
  } else {
    say.Say(absl::StrCat("Stopped all daemons and removed ", folder, "."));
  }
  if (options.interrupted()) return absl::CancelledError("stopped");
  return told;
}

}  // namespace sotto
