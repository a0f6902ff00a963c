// Carries out the operator's key commands (key_admin.h). Threads: as KeyAdmin.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_OPERATIONS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_OPERATIONS_H_

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/keys/exchange/key_answers.h"
#include "gossip/agent/keys/key_admin.h"
#include "gossip/agent/keys/key_reconciler.h"
#include "gossip/base/mutex.h"
#include "sotto/node.h"

namespace sotto {

class KeyOperations final : public KeyAdmin {
 public:
  // The reconciler is borrowed.
  explicit KeyOperations(KeyReconciler* reconciler)
      : reconciler_(*reconciler), parts_(reconciler->parts()) {}

  absl::StatusOr<KeyOverview> Keys(bool ask, bool removed) override;
  absl::Status CheckRotation(bool is_leaked, const std::vector<std::string>& skip) override;
  absl::StatusOr<PrepareOutcome> PrepareKey(const PrepareOrder& order) override;
  absl::StatusOr<PrepareOutcome> ReplaceKey(const ReplaceOrder& order) override;
  absl::Status ActivateKey(const ActivateOrder& order) override;
  absl::Status RemoveKey(const RemoveOrder& order) override;
  absl::StatusOr<std::vector<KeyEvent>> KeyHistory(uint64_t limit) override;
  absl::StatusOr<std::vector<KeyCheck>> VerifyKeys(bool repair, const std::string& actor) override;

 private:
  // Gets the members' answers, and tells them what `rows` hold. With `is_news` false, answers of
  // the last second are good enough. All queries of one request share its `deadline`.
  // Returns whether it waited for a query.
  bool Ask(const KeyRows& rows, bool is_news, Instant deadline);
  // Ask for the table's current rows. It also writes the answers into the member rows, for a step
  // that checks those.
  void AskAndRecord(KeyTable& table, bool is_news, Instant deadline);
  // Call it after Ask. Gives read-only members their rows, and then reads `rows` again. Returns
  // whether there was such a member.
  bool AdmitReaders(KeyTable& table, Instant deadline, ClusterRows* rows);
  // Whether a rotation without a leak may start. It can read `rows` again.
  absl::Status CheckPlannedRotation(KeyTable& table, const std::vector<std::string>& skip,
                                    Instant deadline, ClusterRows* rows);
  absl::StatusOr<PrepareOutcome> Describe(const KeyTable::Prepared& prepared, const KeyRows& before,
                                          KeyTable& table, Instant deadline);
  void AddUnmet(const ClusterRows& rows, KeyOverview* out) const;
  void AddObstacles(const ClusterRows& rows, const KeyReport& report, KeyOverview* out) const;
  void AddKeys(const ClusterRows& rows, bool removed, KeyOverview* out) const;
  void AddHeldKeys(KeyOverview* out) const;
  absl::StatusOr<ClusterRows> ReadShared(KeyTable& table) const;
  KeyAnswers Heard(const NodeView& view);
  void AddMembers(const ClusterRows& rows, KeyOverview* out);
  void DescribeDownHosts(const ClusterRows& rows, KeyOverview* out) const;
  absl::Status CheckUnsharedNeed(const ClusterRows& rows, const RemoveOrder& order) const;
  absl::Status TryRemove(KeyTable& table, const RemoveOrder& order);
  absl::Status CheckNotSplit() const;
  // Fails quickly if this node is evicted or the database is known to be down.
  absl::StatusOr<std::shared_ptr<KeyTable>> UsableTable() const;

  KeyReconciler& reconciler_;
  KeyParts& parts_;
  Mutex ask_mutex_;  // one question at a time
  Instant asked_ ABSL_GUARDED_BY(ask_mutex_);
  std::pair<uint64_t, uint64_t> asked_about_
      ABSL_GUARDED_BY(ask_mutex_);  // the active and the newest generation
  Mutex heard_mutex_;
  KeyAnswers heard_ ABSL_GUARDED_BY(
      heard_mutex_);  // what each member said last, also of those who went away since
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_OPERATIONS_H_
