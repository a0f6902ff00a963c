// `sotto demo`: see cmd/demo.
#include "cmd/demo/demo.h"

#include <unistd.h>

#include <filesystem>
#include <memory>
#include <string>
#include <system_error>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/interrupt.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto::cli {

namespace {

struct DemoFlags {
  bool once = false;
  bool keep = false;
  std::string sottod;
};

absl::StatusOr<int> Demo(Context& context, const DemoFlags& flags) {
  DemoOptions options;
  options.sottod = flags.sottod;
  if (options.sottod.empty()) {
    SOTTO_RETURN_IF_ERROR(FindSottod(&options.sottod));
  } else if (std::error_code error; !std::filesystem::is_regular_file(options.sottod, error) ||
                                    access(options.sottod.c_str(), X_OK) != 0) {
    return context.Fail(CodedError(absl::StatusCode::kNotFound, codes::kDemoNoSottod,
                                   options.sottod + " is not an executable file"));
  }
  options.interactive =
      !flags.once && context.streams().in_is_terminal && context.streams().out_is_terminal;
  options.keep = flags.keep;
  options.color = context.color_out();
  options.out = &context.out();
  const Interrupt stop({SIGINT, SIGTERM, SIGHUP}, /*flags=*/0, /*catches_ignored=*/true);
  options.interrupted = [&stop] { return stop.raised(); };
  const absl::Status told = RunDemo(options);
  if (told.ok()) return kExitOk;
  if (absl::IsCancelled(told)) {
    context.Note("The demo was interrupted.");
    return kExitFailed;
  }
  return context.Fail(told);
}

}  // namespace

void AddDemo(Verb& root) {
  auto flags = std::make_shared<DemoFlags>();
  Verb demo = root.Sub("demo", "Run a five-node demo cluster on this machine");
  demo.Details(
          "The demo shows how the cluster handles a crash and a network partition, and how a "
          "service keeps answering when one of its three web servers is killed. It is "
          "interactive when run in a terminal.")
      .Switch("--once", &flags->once, "Run all steps without interaction, then exit")
      .Switch("--keep", &flags->keep,
              "Keep the demo's directory with its logs and configuration files")
      .Text("--sottod", &flags->sottod, "PATH",
            "Path of the sottod binary (default: the one next to sotto)")
      .Example("sotto demo", "Start the cluster and trigger failures from the keyboard")
      .Example("sotto demo --once", "Run all steps automatically, then clean up")
      .RunWith(Demo, flags);
  AddDemoRelay(demo);
}

}  // namespace sotto::cli
