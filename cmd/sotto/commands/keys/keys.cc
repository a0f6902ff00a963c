// sotto keys: the tree of its verbs.
#include "cmd/sotto/commands/keys/keys.h"

#include "cmd/sotto/commands/commands.h"

namespace sotto::cli {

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
