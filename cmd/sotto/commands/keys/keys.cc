// sotto keys: the tree of its verbs.
#include "cmd/sotto/commands/keys/keys.h"

#include <ostream>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/output/width.h"

namespace sotto::cli {

void PrintWrapped(Context& context, const std::string& head, const std::string& text) {
  const int columns = context.streams().out_is_terminal ? context.streams().columns : 0;
  context.out() << WrapWords(head, Escape(text), static_cast<size_t>(columns));
}

void NoteWrapped(Context& context, const std::string& text) {
  if (context.flags().quiet) return;
  const int columns = context.streams().err_is_terminal ? context.streams().columns : 0;
  context.err() << WrapWords("", Escape(text), static_cast<size_t>(columns)) << std::flush;
}

std::string NamesOrCount(const std::vector<std::string>& names) {
  return names.size() > kHolderNamesMax ? Plural(names.size(), "member") : JoinWords(names);
}

void AddKeys(Verb& root) {
  Verb verb = root.Sub("keys", "List, rotate, import or export the cluster key")
                  .Details(
                      "The cluster key encrypts all gossip between the nodes. Commands show only "
                      "its fingerprint, never the key.");
  verb.Example("sotto keys ls", "List the keys by fingerprint")
      .Example("sotto keys rotate", "Replace the cluster key without downtime")
      .Example("sotto keys status", "Show which members lack the active key, and why")
      .Example("sotto keys generate --to cluster.key", "Write a new key to a file")
      .Example("sotto keys import --from cluster.key",
               "Store the key from a file in this host's database")
      .Example("sotto keys export --to cluster.key",
               "Write the active key to a file, for a host that you set up manually");
  AddKeysLs(verb);
  AddKeysStatus(verb);
  AddKeysRotate(verb);
  AddKeysPrepare(verb);
  AddKeysActivate(verb);
  AddKeysRemove(verb);
  AddKeysVerify(verb);
  AddKeysHistory(verb);
  AddKeysFiles(verb);
}

}  // namespace sotto::cli
