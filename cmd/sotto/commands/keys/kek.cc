// sotto kek: the key-encryption key, which wraps the cluster's key where it lies. No verb takes a
// key as a word, and none prints one.
#include "crypto/kek/kek.h"

#include <boost/json/object.hpp>
#include <filesystem>
#include <memory>
#include <ostream>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/status_macros.h"
#include "sotto/error_codes.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

absl::StatusOr<KekRef> GenerateKekFile(const std::string& file) {
  SOTTO_ASSIGN_OR_RETURN(std::string text, GenerateKeyText(Kek::kKeyBytes));
  const absl::Cleanup wipe = [&text] { WipeText(&text); };
  SOTTO_ASSIGN_OR_RETURN(KekRef kek, ParseKekText(text));
  SOTTO_RETURN_IF_ERROR(WriteKeyFile(file, text));
  return kek;
}

absl::StatusOr<int> Generate(Context& context, const std::string& file) {
  if (file.empty() || file == "-")
    return FailWithoutFile(context, "sotto kek generate", "/etc/sotto/kek");
  SOTTO_ASSIGN_OR_RETURN(const auto kek, GenerateKekFile(file));
  const std::string id = ToString(kek->id());
  const json::value envelope = LocalEnvelope("sotto.kek/1", {{"id", id}, {"file", file}});
  const int exit = PrintOne(context, envelope, [&](std::ostream& out) { out << id << '\n'; });
  context.Note("Wrote a key-encryption key to " + file +
               " (mode 0600). Copy it to every node. Back it up separately from the database. Then "
               "set encryption.kek = \"file:" +
               std::filesystem::absolute(file).string() + "\"");
  return exit;
}

}  // namespace

void AddKek(Verb& root) {
  const auto file = std::make_shared<std::string>();
  Verb verb = root.Sub("kek", "Manage the key-encryption key (KEK)")
                  .Details(
                      "The KEK encrypts the cluster key in the database. Without a KEK, the "
                      "cluster key is stored in plaintext.");
  verb.Example("sotto kek generate --to /etc/sotto/kek", "Create a KEK file to copy to every node");
  verb.Sub("generate", "Write a new key-encryption key to a file and print its ID")
      .Text("--to", file.get(), "FILE", "File to create, with mode 0600 (required)")
      .Example("sotto kek generate --to /etc/sotto/kek",
               "Create a KEK and print its ID, such as LSfGgNInMfs")
      .RunWith(Generate, file);
  AddKekStoreVerbs(verb);
}

}  // namespace sotto::cli
