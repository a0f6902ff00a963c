// The parts of key management, in dependency order.
//
// Ownership: KeyReconciler owns this struct, and the references are borrowed.
// Threads and errors: each part states its own rules.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_PARTS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_PARTS_H_

#include "gossip/agent/keys/database/key_row_watch.h"
#include "gossip/agent/keys/database/key_store.h"
#include "gossip/agent/keys/database/member_sampler.h"
#include "gossip/agent/keys/database/store_probe.h"
#include "gossip/agent/keys/database/table_repair.h"
#include "gossip/agent/keys/exchange/key_gossip.h"
#include "gossip/agent/keys/exchange/key_removals.h"
#include "gossip/agent/keys/exchange/key_survey.h"
#include "gossip/agent/keys/key_hosts.h"
#include "gossip/agent/keys/key_options.h"
#include "gossip/agent/keys/revocation/leak_cleanup.h"
#include "gossip/agent/keys/rotation/rotation_driver.h"

namespace sotto {

struct KeyParts {
  const KeyOptions& options;
  AgentEnv& env;
  Roster& roster;
  KeyScheduler& scheduler;
  Database& database = *options.database;
  LocalKeyring& keyring = *options.keyring;

  // Each part locks its own state, and borrows only parts that precede it.
  KeyLedger ledger{&keyring, options.state};
  SharingWatch sharing{options.sharing};
  // An SQLite file has no logins.
  AccessRemovals access{options.cluster, sharing.is_file() ? "" : options.sharing.state_dir};
  TableOrders orders{&env, options.node, &database, &keyring, &ledger, &access};
  EvictedRows evicted_rows{&ledger};
  KeyHosts hosts{{options, env, roster, ledger, sharing}};
  KeyStore store{{options, env, options.database, keyring, ledger}};
  KeyRemovals removals{{options, env, scheduler, roster, keyring, ledger, sharing}};
  SharedRowReports shared_rows{{options, env, roster, ledger, sharing}};
  ProvenanceExchange provenance{{keyring, sharing}};
  KeyGossip gossip{{options, env, scheduler, roster, keyring, ledger, access, orders, evicted_rows,
                    sharing, hosts, store, removals, shared_rows, provenance}};
  KeySurvey survey{{options, env, scheduler, roster, keyring, ledger, sharing, shared_rows}};
  RotationDriver driver{{options, env, scheduler, keyring, ledger, orders, sharing, hosts, store,
                         gossip, survey, shared_rows, removals, provenance}};
  LeakCleanup cleanup{{options, env, scheduler, roster, ledger, sharing, hosts, survey}};
  TableRepair repair{{options, env, scheduler, roster, keyring, ledger, access, orders, sharing,
                      hosts, store, survey}};
  StoreProbe probe{{options, env, scheduler, database, roster, sharing, hosts, survey}};

  // These have no lock. Their headers mark the calls that need the key thread.
  MemberSampler sampler{{options, env, evicted_rows, sharing, probe}};
  KeyRowWatch row_watch{{options, env, database, keyring, ledger}};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_PARTS_H_
