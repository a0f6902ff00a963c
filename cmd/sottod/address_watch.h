// Decides when a running node must move to another address of its host.
//
// It watches the entries of gossip.bind and gossip.advertise that are "auto" or an interface name.
// A node keeps an address that is still good, so an added virtual IP does not move it.
// Threads: one at a time.
#ifndef SOTTO_CMD_SOTTOD_ADDRESS_WATCH_H_
#define SOTTO_CMD_SOTTOD_ADDRESS_WATCH_H_

#include <optional>
#include <string>
#include <vector>

#include "gossip/server/config/own_address.h"

namespace sotto {

class AddressWatch {
 public:
  // `written` still has its names. `host` is the view in which the node resolves them.
  AddressWatch(const Config::Gossip& written, const HostView& host);

  bool empty() const { return entries_.empty(); }

  // Describes the change that requires a restart. Empty if there is none.
  std::string FindChange(const HostView& host) const;

 private:
  struct Entry {
    OwnAddress name;
    std::optional<HostView::Address> used;  // none: the unused IPv6 half of a dual-stack pair
    bool is_dual_stack = false;
    bool had_default_route = false;
  };

  static bool MustMove(const Entry& entry, const HostView& host,
                       const std::optional<Endpoint>& next);

  std::vector<Entry> entries_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_ADDRESS_WATCH_H_
