// sotto kek: the key-encryption key, which wraps the cluster's key where it lies. No verb takes a
// key as a word, and none prints one.
#include "crypto/kek/kek.h"

#include <boost/json/object.hpp>
#include <filesystem>
#include <memory>
#include <ostream>
#include <string>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/keys/kek_store.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/status_macros.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct KekFlags {
  std::string to;
};

absl::StatusOr<KekRef> GenerateKekFile(const std::string& file) {
  SOTTO_ASSIGN_OR_RETURN(std::string text, GenerateKeyText(Kek::kKeyBytes));
  absl::StatusOr<KekRef> kek = ParseKekText(text);
  std::string line;
  line.reserve(text.size() + 1);  // no copy of it is left behind by growing
  line.append(text).append("\n");
  const absl::Status written = kek.ok() ? AtomicCreate(file, line, 0600) : kek.status();
  WipeText(&text);
  WipeText(&line);
  SOTTO_RETURN_IF_ERROR(written);
  return kek;
}

int Generate(Context& context, const KekFlags& flags) {
  if (flags.to.empty() || flags.to == "-") {
    Complaint complaint{kExitUsage, codes::kUsage, "\"sotto kek generate\" needs --to FILE", {}};
    complaint.Add("why", "sotto never prints a key. It writes keys only to files.");
    return context.Fail(complaint.Add("do", "sotto kek generate --to /etc/sotto/kek"));
  }
  const auto kek = GenerateKekFile(flags.to);
  if (!kek.ok()) return context.Fail(kek.status());
  const std::string id = ToString((*kek)->id());
  const json::value envelope = LocalEnvelope("sotto.kek/1", {{"id", id}, {"file", flags.to}});
  const int exit = PrintOne(context, envelope, [&](std::ostream& out) { out << id << '\n'; });
  context.Note("Wrote a key-encryption key to " + flags.to +
               " (mode 0600). Copy it to every node. Back it up separately from the database. Then "
               "set encryption.kek = \"file:" +
               std::filesystem::absolute(flags.to).string() + "\"");
  return exit;
}

}  // namespace

void AddKek(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<KekFlags>();
  Verb verb = root.Sub("kek", "Manage the key-encryption key (KEK)")
                  .Details(
                      "The KEK encrypts the cluster key in the database. Without a KEK, the "
                      "cluster key is stored in plaintext.");
  verb.Example("sotto kek generate --to /etc/sotto/kek", "Create a KEK file to copy to every node");
  verb.Sub("generate", "Write a new key-encryption key to a file and print its ID")
      .Text("--to", &flags->to, "FILE", "File to create, with mode 0600 (required)")
      .Example("sotto kek generate --to /etc/sotto/kek",
               "Create a KEK and print its ID, such as LSfGgNInMfs")
      .Run([&context, flags] { return Generate(context, *flags); });
  AddKekStoreVerbs(verb);
}

}  // namespace sotto::cli
