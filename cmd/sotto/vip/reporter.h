// Reports the state of `sotto vip` to sottod, and keeps sottod's latest notice.
//
// Threads: one. Ownership: it borrows the client. Errors: none; a failed report changes no address.
#ifndef SOTTO_CMD_SOTTO_VIP_REPORTER_H_
#define SOTTO_CMD_SOTTO_VIP_REPORTER_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sotto/lock/candidate.h"
#include "cmd/sotto/vip/address.h"
#include "cmd/sotto/vip/address_selector.h"

namespace sotto::cli {

class VipReporter {
 public:
  VipReporter(const ApiClient& client, const CandidateFlags& flags,
              const std::vector<VirtualAddress>& addresses);
  // Withdraws the report.
  ~VipReporter();
  VipReporter(const VipReporter&) = delete;
  VipReporter& operator=(const VipReporter&) = delete;

  // Each report tells sottod that the caller has acted on the previous notice.
  // This one blocks until `limit` at most. It returns true if a shutdown has just been announced.
  bool ReportHolding(const AddressSelection& selection, Instant limit);
  void ReportRefusal(const absl::Status& refusal);
  // Gets the first notice, without publishing a state.
  void FetchNotice();

  const api::VipNotice& notice() const { return notice_; }
  // Not OK if sottod cannot serve a virtual IP address at all.
  const absl::Status& support() const { return support_; }

 private:
  void Send(Duration timeout);

  const ApiClient& client_;
  api::VipReport report_;
  api::VipNotice notice_;
  absl::Status support_;
  std::string app_socket_;  // it takes no reports
  Instant repeat_at_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_REPORTER_H_
