// One verb in the tree, as the commands declare it. A thin layer over CLI11, so that its header,
// which costs seconds a file, is compiled in few places, and so that every error has one form.
//
// Ownership: the targets of flags must outlive the parse; commands keep them in a shared struct
// that the run function holds.
#ifndef SOTTO_CMD_SOTTO_VERB_H_
#define SOTTO_CMD_SOTTO_VERB_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "cmd/sotto/context.h"

namespace sotto::cli {

class Verb {
 public:
  Verb(CLI::App* app, Context* context) : app_(app), context_(context) {}

  // A verb below this one.
  Verb Sub(const std::string& name, const std::string& summary);

  // A paragraph that `--help` and the man page show below the summary.
  Verb& Details(const std::string& text);

  // `names` as "-f,--follow". Flags take one value each; option_variables.cc lists those that
  // an environment variable can set.
  Verb& Switch(const std::string& names, bool* target, const std::string& help);
  Verb& Text(const std::string& names, std::string* target, const std::string& value,
             const std::string& help);
  Verb& List(const std::string& names, std::vector<std::string>* target, const std::string& value,
             const std::string& help);  // may be repeated
  // … whose variable in the environment means something else: SOTTO_NODE, which handlers are given.
  Verb& ListOfWords(const std::string& names, std::vector<std::string>* target,
                    const std::string& value, const std::string& help);
  // As Text, for a flag whose environment variable belongs to another command.
  Verb& TextWithoutVariable(const std::string& names, std::string* target, const std::string& value,
                            const std::string& help);
  Verb& Number(const std::string& names, int64_t* target, int64_t min, int64_t max,
               const std::string& value, const std::string& help);
  Verb& Seconds(const std::string& names, double* target, const std::string& help);
  Verb& Choice(const std::string& names, std::string* target,
               const std::vector<std::string>& choices, const std::string& help);

  // Words without a flag, at least `min` and at most `max` of them (0: any number).
  Verb& Words(const std::string& name, std::vector<std::string>* target, int min, int max,
              const std::string& help);
  // One word; empty if it is not given and not `required`.
  Verb& Word(const std::string& name, std::string* target, bool required, const std::string& help);

  Verb& Example(const std::string& command, const std::string& meaning);
  // What the verb does. The result is the exit code, or an error for Context::Fail.
  Verb& Run(std::function<absl::StatusOr<int>()> run);
  // The same for `run(context, *flags...)`. The verb keeps the flags alive.
  template <typename Function, typename... Flags>
  Verb& RunWith(Function run, std::shared_ptr<Flags>... flags) {
    return Run([run, context = context_, flags...] { return run(*context, *flags...); });
  }

  CLI::App* app() const { return app_; }
  Context& context() const { return *context_; }

 private:
  CLI::App* app_;
  Context* context_;
};

// Whether a placeholder in the help, such as "DIR", stands for a path in the file system.
bool IsFilePlaceholder(const std::string& type);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VERB_H_
