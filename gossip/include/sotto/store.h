// From files to NodeOptions: the certificates, the cluster's key and the boot number of one node,
// for programs that embed a node and have no reading of their own to do.
//
// Threads: as plain functions; they block on disk and database.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_STORE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_STORE_H_

#include <chrono>
#include <string>

#include "sotto/abseil.h"
#include "sotto/node.h"

namespace sotto {

// The paths of one node's files. `key` is refused if other users could read or replace it.
struct NodeFiles {
  std::string ca{};     // PEM: who may sign certificates
  std::string cert{};   // PEM: this node's
  std::string key{};    // PEM: its private key
  std::string crl{};    // PEM: revoked certificates; empty: no list
  std::string store{};  // URL of the database that holds the cluster's key: "sqlite:/…"
  // Where the password of a database server's user lies: "file:/…", "credential:NAME", "env:NAME".
  std::string store_password{};
  std::string state{};  // folder of the boot number; made if it is missing
  // The source of the key that encrypts the stored cluster key, as sottod's encryption.kek. Empty:
  // none, and an encrypted key is refused. A variable is removed from the environment.
  std::string kek{};
  // The key changes by schedule, led by the member of the lowest name: as sottod's
  // rotation.interval (0: never) and rotation.retire_after.
  std::chrono::milliseconds rotation_interval = std::chrono::hours(24 * 30);
  std::chrono::milliseconds retire_after = std::chrono::hours(24);
  // As sottod's sync.tls.members. If the certificate has no sotto URI, also set `cluster` and
  // `name` in the options.
  std::string members{};

  // The paths below `folder`: `ca` is pki/ca.crt, `cert` is pki/node.crt, `key` is pki/node.key,
  // `store` is the SQLite file state/sotto.db, and `state` is state/.
  static NodeFiles In(const std::string& folder);
};

// Fills in `tls`, `keys`, as a daemon on that store has them, `boot_number`, `persist_boot`,
// `courier` and `certificates`, by which key and certificate are changed while the node runs;
// `cluster` and `name` too where they are empty: the certificate says both. `log`, set before,
// hears of the certificate as well. A program that changes the keys itself (Node::SetKeys) ends the
// courier by that. The options hold the lock of the state folder until the node that they start is
// gone, so one folder never serves two nodes at a time. After an error the options are as they
// were.
// Errors: those of reading a file, the certificate (CERT_UNREADABLE, CERT_NO_IDENTITY), the KEK,
// the database or the state directory. The message begins with the field.
absl::Status LoadNodeFiles(const NodeFiles& files, NodeOptions* options);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_STORE_H_
