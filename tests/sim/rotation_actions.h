// The faults and the operator's commands of the rotation simulator.
//
// Each function picks its hosts at random, and does nothing if no host fits. Threads: none.
#ifndef SOTTO_TESTS_SIM_ROTATION_ACTIONS_H_
#define SOTTO_TESTS_SIM_ROTATION_ACTIONS_H_

#include <cstddef>

#include "tests/sim/rotation_node.h"

namespace sotto::rotation_sim {

// Creates the hosts with one key, and starts them. The last one has `last_role`.
void Found(World& world, size_t hosts, bool has_shared_store, Role last_role);
// Starts a host that is down.
void StartHost(World& world, Host& host);
// The host stops and never returns.
void Remove(World& world, Host& host);
// `sotto forget`, on every running node.
void Forget(World& world, const Host& host);
// `sotto evict`. The command may end before it has told the members or replaced the key.
void EvictHost(World& world, Host& victim);

// ---- commands -----------------------------------------------------------------------------------
void Rotate(World& world);
void RotateNow(World& world);
void Evict(World& world);
// A new host gets the current key and the record from a member.
void Join(World& world);

// ---- faults -------------------------------------------------------------------------------------
void Partition(World& world);
void Restart(World& world);
void LosePower(World& world);
void FillDisk(World& world);
void CutDatabase(World& world);
void RestoreSnapshot(World& world);
void DamageFile(World& world);
void JumpClock(World& world);
void Vanish(World& world);
// The member of an earlier release stays down until the cluster heals.
void CrashLegacy(World& world);
// A new host joins and the oldest one vanishes.
void ReplaceOldest(World& world);

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_ROTATION_ACTIONS_H_
