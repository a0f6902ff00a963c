// sotto mkpasswd: prints account lines for web.toml. They contain only hashes.
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <istream>
#include <memory>
#include <ostream>
#include <string>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/verb.h"
#include "cmd/web/accounts.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/secret_text.h"

namespace sotto::cli {
namespace {

constexpr size_t kPipedBytesMax = 4096;
constexpr size_t kPasswordLetters = 20;
constexpr size_t kTokenLetters = 43;  // over 240 bits of entropy

struct MkpasswdFlags {
  std::string name;
  bool generate = false;
  bool token = false;
};

// Disables terminal echo for its lifetime.
class HiddenInput {
 public:
  HiddenInput() {
    is_changed_ = tcgetattr(STDIN_FILENO, &before_) == 0;
    termios hidden = before_;
    hidden.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    if (is_changed_) tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden);
  }
  ~HiddenInput() {
    if (is_changed_) tcsetattr(STDIN_FILENO, TCSAFLUSH, &before_);
  }
  HiddenInput(const HiddenInput&) = delete;
  HiddenInput& operator=(const HiddenInput&) = delete;

 private:
  termios before_{};
  bool is_changed_ = false;
};

// The first line of piped input, in any encoding that a password file may have.
absl::StatusOr<std::string> ReadPipedPassword(std::istream& in) {
  SecretBytes typed(kPipedBytesMax);
  size_t size = 0;
  bool is_utf16 = false, has_text = false;
  // In UTF-16, the byte of a newline can be part of another character.
  for (char c = 0; size < typed.size() && in.get(c);) {
    const auto byte = static_cast<uint8_t>(c);
    typed.mutable_view()[size++] = byte;
    is_utf16 = is_utf16 || (size <= 2 && (byte == 0 || byte == 0xff));
    has_text = has_text || (byte > ' ' && byte < 0x80);
    if (c == '\n' && has_text && !is_utf16) break;
  }
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes meant,
                         MeantSecret(typed.view().first(size), SecretForm::kPassword));
  const auto end =
      std::ranges::find_if(meant.view(), [](uint8_t c) { return c == '\r' || c == '\n'; });
  return std::string(meant.view().begin(), end);
}

// Prompts twice on a terminal. Otherwise reads the first line of the input.
absl::StatusOr<std::string> AskPassword(Context& context, const std::string& name) {
  SOTTO_RETURN_IF_ERROR(CheckBcryptIsBuilt());
  if (!context.streams().in_is_terminal) return ReadPipedPassword(context.in());
  std::string password;
  std::string again;
  {
    const HiddenInput hidden;
    context.err() << "Password for " << name << ": " << std::flush;
    std::getline(context.in(), password);
    context.err() << "\nRepeat the password: " << std::flush;
    std::getline(context.in(), again);
    context.err() << "\n";
  }
  const bool is_same = again == password;
  WipeText(&again);
  if (is_same) return password;
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kPasswordInvalid,
                    "the two passwords do not match");
}

int Make(Context& context, const MkpasswdFlags& flags) {
  const size_t letters = flags.token ? kTokenLetters : kPasswordLetters;
  const bool is_drawn = flags.generate || flags.token;
  absl::StatusOr<std::string> secret =
      is_drawn ? DrawPassword(letters) : AskPassword(context, flags.name);
  if (!secret.ok()) return context.Fail(secret.status());
  const absl::StatusOr<std::string> hash =
      flags.token ? absl::StatusOr<std::string>(HashToken(*secret)) : HashPassword(*secret);
  if (!hash.ok()) return context.Fail(hash.status());
  constexpr size_t kShort = 10;
  if (secret->size() < kShort)
    context.Note(
        "Warning: this password is short and easy to guess. Use --generate for a random one.");
  const std::string doubt =
      PasswordDoubt({reinterpret_cast<const uint8_t*>(secret->data()), secret->size()});
  if (!doubt.empty()) context.Note("Warning: check the password, because " + doubt + ".");
  boost::json::object data{{"name", flags.name}, {"hash", *hash}};
  if (is_drawn) data[flags.token ? "token" : "password"] = *secret;
  const int printed =
      PrintOne(context, LocalEnvelope("sotto.account/1", std::move(data)), [&](std::ostream& out) {
        // JSON quoting makes the name a valid TOML key.
        out << JsonLine(boost::json::value(flags.name)) << " = \"" << *hash << "\"\n";
      });
  if (is_drawn && context.format() == Format::kTable) {
    context.err() << (flags.token ? "token     " : "password  ") << *secret
                  << "   (shown only once)\n";
  }
  context.Note(std::string("Add the line under ") + (flags.token ? "[tokens]" : "[users]") +
               " in /etc/sotto-web/web.toml. Then run: systemctl reload sotto-web");
  WipeText(&*secret);
  return printed;
}

}  // namespace

void AddMkpasswd(Verb& root) {
  const auto flags = std::make_shared<MkpasswdFlags>();
  Verb verb = root.Sub("mkpasswd", "Hash a password or create an API token for sotto-web")
                  .Details(
                      "Prints a line to add to sotto-web's configuration file. If standard input "
                      "is a pipe, its first line is the password.");
  verb.Word("NAME", &flags->name, true,
            "Name of the user, or of the program that will use the token")
      .Switch("--generate", &flags->generate,
              "Generate a random password instead of prompting for one")
      .Switch("--token", &flags->token,
              "Generate a bearer token for a program instead of a password")
      .Example("sotto mkpasswd alice", "Prompt for alice's password and print its hash")
      .Example("sotto mkpasswd --token grafana",
               "Create a token for Grafana; the token is shown only once")
      .RunWith(Make, flags);
}

}  // namespace sotto::cli
