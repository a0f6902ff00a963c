// Lets root temporarily run as the service's user, so that a check sees the same file permissions
// as the service will at startup.
//
// Threads: the change affects the whole process. Nothing that needs root may run concurrently.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_SERVICE_USER_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_SERVICE_USER_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace sotto {

// Returns the user's name, or the numeric ID if there is no such user.
std::string UserName(uid_t user);
// Returns nothing if this host has no such group.
std::optional<gid_t> FindGroupId(const std::string& name);

class ServiceUser {
 public:
  // Switches to the owner of `state_dir` until destruction. Does nothing if the process is not
  // root, the directory is missing or owned by root, or the system refuses the switch.
  explicit ServiceUser(const std::string& state_dir);
  ~ServiceUser();
  ServiceUser(const ServiceUser&) = delete;
  ServiceUser& operator=(const ServiceUser&) = delete;

  bool is_active() const { return is_active_; }

 private:
  void BecomeRoot() const;

  bool is_active_ = false;
  gid_t root_group_ = 0;
  std::vector<gid_t> root_groups_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_SERVICE_USER_H_
