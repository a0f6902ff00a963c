// The faults and the operator's commands of the agent simulation.
//
// A function without a host parameter picks its hosts at random, and does nothing if no host fits.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_ACTIONS_H_
#define SOTTO_TESTS_SIM_AGENT_ACTIONS_H_

#include <cstddef>

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

// Creates a host with these files, without starting it.
Host& AddHost(World& world, const ClusterKeyRef& key, const PemPair& identity,
              const std::string& ca_pem, const std::string& record);
// Creates the hosts with one key, and starts them.
void Found(World& world, const Layout& layout);
// Starts a host that is down. The start is retried while the shared table is behind.
void StartHost(World& world, Host& host);
// The host stops and never returns.
void Remove(World& world, Host& host);
// `sotto reset` on a running host. Returns whether the members confirmed it.
bool ResetHost(World& world, Host& host);
// `sotto forget`, on every running node.
void Forget(World& world, const Host& host);
// `sotto evict`. The command may end before it has told the members or replaced the key.
void EvictHost(World& world, Host& victim);
// For a host that is evicted already, this is `--access-removed`.
void EvictOn(World& world, Host& host, Host& victim, bool keeps_access = false);
void RotateOn(World& world, Host& host);
// Starts `sotto keys activate` for the next key in the host's table, if there is one.
void ActivateOn(Host& host);
void RotateNowOn(World& world, Host& host, const std::set<std::string>& lock_out);
// The random duration of a fault that begins now.
int64_t FaultMs(World& world);

// ---- the database -------------------------------------------------------------------------------

// Returns the backup's name.
std::string BackUpTable(World& world);
// An empty name empties the tables.
void RestoreTable(World& world, const std::string& backup);
// After a while, the shared table returns to its present state or is lost.
void FailOver(World& world);
// Evicts a host. After a while, the shared table and the logins return to their present state.
void UndoEviction(World& world);
// Writes a bare key of 16, 24 or 32 bytes into Systems.
KeyId UpdateRowOn(World& world, const Host& host);
void UpdateRow(World& world);
// Another program begins or ceases to use the host's Systems table.
void SetRowShared(World& world, const Host& host, bool is_shared);
// An intruder on the host copies every key from its database.
void ReadAllKeys(World& world, Host& host);

// ---- commands -----------------------------------------------------------------------------------
void Rotate(World& world);
// Prepares a key and tries to activate it. For an automatic key, the command races the daemons.
void RotateInSteps(World& world);
// The operator activates the keys that an interrupted RotateInSteps has left.
void FinishManualRotations(World& world);
void RotateNow(World& world);
void Evict(World& world);
// The evicted host can use the shared database for a while.
void EvictWithAccess(World& world);
// The daemon that took the command crashes before the command ends.
void RestartDuringRotateNow(World& world);
// A new host with a ready certificate gets the current key and the record from a member.
void Join(World& world);

// ---- faults -------------------------------------------------------------------------------------
void Partition(World& world);
// Two hosts reach each other only through a third.
void BreakLink(World& world);
void Restart(World& world);
void LosePower(World& world);
void FillDisk(World& world);
void CutDatabase(World& world);
void RestoreSnapshot(World& world);
void DamageFile(World& world);
void JumpClock(World& world);
void Vanish(World& world);
void Reset(World& world);
// A new host joins and the oldest one vanishes.
void ReplaceOldest(World& world);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_ACTIONS_H_
