// sotto completion: scripts for the shells.
#include "cmd/sotto/completion.h"

#include <CLI/CLI.hpp>
#include <memory>
#include <ostream>
#include <string>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/verb.h"

namespace sotto::cli {

void AddCompletion(Verb& root) {
  Context& context = root.context();
  const CLI::App* tree = root.app();
  Verb verb = root.Sub("completion", "Print a shell completion script")
                  .Details("The script completes commands, options, member names and error codes.");
  const auto add = [&](const char* shell, std::string (*make)(const CLI::App&), const char* example,
                       const char* meaning) {
    verb.Example(example, meaning);
    verb.Sub(shell, std::string("Print the completion script for ") + shell)
        .Example(example, meaning)
        .Run([&context, tree, shell, make] {
          const std::string script = make(*tree);
          const boost::json::value envelope =
              LocalEnvelope("sotto.completion/1", {{"shell", shell}, {"script", script}});
          return PrintOne(context, envelope, [&](std::ostream& out) { out << script; });
        });
  };
  add("bash", BashCompletion, "source <(sotto completion bash)",
      "Enable completion in bash (add this line to ~/.bashrc)");
  add("zsh", ZshCompletion, "sotto completion zsh > \"${fpath[1]}/_sotto\"",
      "Install completion for zsh");
  add("fish", FishCompletion, "sotto completion fish | source",
      "Enable completion in fish (add this line to config.fish)");
}

}  // namespace sotto::cli
