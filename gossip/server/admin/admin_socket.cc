#include "gossip/server/admin/admin_socket.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/retry.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/admin_folder.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/service_user.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr int kBacklog = SOMAXCONN;

absl::Status Failed(std::string_view code, std::string_view what, const std::string& path,
                    int error) {
  return WriteFailure(error, code,
                      absl::StrCat(std::string(what), " ", path, ": ", std::strerror(error)));
}

absl::Status Unusable(std::string_view what, const std::string& path, int error) {
  return Failed(codes::kAdminSocketUnusable, what, path, error);
}

absl::Status FolderUnusable(std::string_view what, const std::string& path, int error) {
  return Failed(codes::kAdminFolderUnusable, what, path, error);
}

absl::Status InUse(const std::string& path) {
  return CodedError(absl::StatusCode::kAlreadyExists, codes::kAdminSocketInUse,
                    absl::StrCat("another process is already listening on ", path));
}

// Whether systemd has made the folder for this service alone (RuntimeDirectory=).
bool IsRuntimeFolder(std::string_view folder) {
  const char* const folders = std::getenv("RUNTIME_DIRECTORY");
  if (folders == nullptr) return false;
  for (const absl::string_view one : absl::StrSplit(folders, ':')) {
    if (folder == std::string_view(one.data(), one.size())) return true;
  }
  return false;
}

absl::StatusOr<gid_t> FindGroup(const std::string& name) {
  if (const std::optional<gid_t> id = FindGroupId(name)) return *id;
  return CodedError(absl::StatusCode::kNotFound, codes::kAdminGroupUnknown,
                    absl::StrCat("this host has no group named \"", name, "\""));
}

std::string NotAMember(const std::string& group) {
  const std::string user = UserName(geteuid());
  return absl::StrCat("the user ", user, " must be a member of the group ", group,
                      " (run `usermod -aG ", group, " ", user, "`). Cannot change the group of");
}

absl::Status GiveToGroup(const std::string& path, gid_t group, mode_t rights) {
  struct stat info {};
  if (lstat(path.c_str(), &info) != 0) return Unusable("cannot stat", path, errno);
  if (S_ISLNK(info.st_mode)) return Unusable("cannot change the group of", path, ELOOP);
  if (info.st_gid != group && lchown(path.c_str(), static_cast<uid_t>(-1), group) != 0) {
    return Unusable("cannot change the group of", path, errno);
  }
  if ((info.st_mode & rights) != rights &&
      chmod(path.c_str(), (info.st_mode & 07777) | rights) != 0) {
    return Unusable("cannot set the mode of", path, errno);
  }
  return absl::OkStatus();
}

}  // namespace

std::string AppSocketOfService(const std::string& group) {
  const bool is_prepared = IsRuntimeFolder(FolderOf(kServiceAppSocket)) && FindGroup(group).ok();
  return is_prepared ? kServiceAppSocket : "";
}

absl::Status RestoreGroup(const SocketGroup& files) {
  SOTTO_RETURN_IF_ERROR(GiveToGroup(files.socket, files.group, 0060));
  if (files.directory.empty()) return absl::OkStatus();
  return GiveToGroup(files.directory, files.group, 0010);
}

absl::StatusOr<std::unique_ptr<AdminSocket>> AdminSocket::Open(const std::string& path,
                                                               const std::string& group) {
  if (path.size() >= sizeof(sockaddr_un::sun_path)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kSocketPathTooLong,
                      absl::StrCat("admin.socket ", path, " is ", path.size(),
                                   " bytes long; the limit for a Unix socket path is ",
                                   sizeof(sockaddr_un::sun_path) - 1));
  }
  std::unique_ptr<AdminSocket> socket(new AdminSocket());
  socket->path_ = path;
  const size_t slash = path.rfind('/');
  socket->folder_ = slash == std::string::npos ? "." : slash == 0 ? "/" : path.substr(0, slash);
  socket->group_name_ = group;
  if (!group.empty()) {
    SOTTO_ASSIGN_OR_RETURN(socket->group_, FindGroup(group));
  }
  SOTTO_RETURN_IF_ERROR(socket->PrepareFolder());
  SOTTO_RETURN_IF_ERROR(socket->TakeLock());
  SOTTO_RETURN_IF_ERROR(socket->ClearStale());
  SOTTO_RETURN_IF_ERROR(socket->Bind());
  return socket;
}

AdminSocket::~AdminSocket() {
  if (bound_) unlink(path_.c_str());
  if (listen_fd_ >= 0) close(listen_fd_);
  ForgetParentOnly(lock_.get());
}

int AdminSocket::TakeListener() { return std::exchange(listen_fd_, -1); }

std::optional<SocketGroup> AdminSocket::group_files() const {
  if (!group_) return std::nullopt;
  return SocketGroup{*group_, path_, manages_folder_ ? folder_ : ""};
}

absl::Status AdminSocket::PrepareFolder() {
  const bool made = mkdir(folder_.c_str(), 0700) == 0;
  if (!made && errno != EEXIST) {
    return FolderUnusable("cannot create the directory", folder_, errno);
  }
  const Descriptor fd(open(folder_.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!fd.ok()) return FolderUnusable("cannot open the directory", folder_, errno);
  struct stat info {};
  if (fstat(fd.get(), &info) != 0) {
    return FolderUnusable("cannot stat the directory", folder_, errno);
  }
  SOTTO_RETURN_IF_ERROR(JudgeAdminFolder(folder_, info, geteuid()));
  return group_ ? OpenToGroup(fd.get(), info.st_mode, info.st_gid, made) : absl::OkStatus();
}

absl::Status AdminSocket::OpenToGroup(int folder_fd, mode_t mode, gid_t owner, bool made) {
  if ((mode & 0001) != 0) return absl::OkStatus();
  manages_folder_ = made || IsRuntimeFolder(folder_);
  if (owner == *group_ && (mode & 0010) != 0) return absl::OkStatus();
  if (!manages_folder_) {
    group_note_ =
        absl::StrCat("the group ", group_name_, " has no access because it cannot enter ", folder_,
                     ". Run: chgrp ", group_name_, " ", folder_, " && chmod g+x ", folder_);
    return absl::OkStatus();
  }
  if (fchown(folder_fd, static_cast<uid_t>(-1), *group_) == 0 && fchmod(folder_fd, 0750) == 0) {
    return absl::OkStatus();
  }
  const int error = errno;
  return FolderUnusable(NotAMember(group_name_), folder_, error);
}

absl::Status AdminSocket::TakeLock() {
  const std::string lock = path_ + ".lock";
  lock_ = Descriptor(open(lock.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!lock_.ok()) return Unusable("cannot open", lock, errno);
  MarkParentOnly(lock_.get());
  if (flock(lock_.get(), LOCK_EX | LOCK_NB) == 0) return absl::OkStatus();
  if (errno == EWOULDBLOCK) return InUse(path_);
  return Unusable("cannot lock", lock, errno);
}

absl::Status AdminSocket::ClearStale() {
  struct stat info {};
  if (lstat(path_.c_str(), &info) != 0) {
    return errno == ENOENT ? absl::OkStatus() : Unusable("cannot stat", path_, errno);
  }
  if (!S_ISSOCK(info.st_mode)) {
    return Unusable("a file that is not a socket already exists at", path_, EEXIST);
  }
  const Descriptor fd(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!fd.ok()) return Unusable("cannot create a socket for", path_, errno);
  const int error = ConnectSocket(fd.get(), path_) == 0 ? 0 : errno;
  // A full backlog (EAGAIN) is somebody, too.
  if (error == 0 || error == EAGAIN || error == EINPROGRESS) return InUse(path_);
  if (error != ECONNREFUSED) {
    return Unusable("cannot check whether another process is listening on", path_, error);
  }
  if (unlink(path_.c_str()) != 0) return Unusable("cannot remove the stale socket", path_, errno);
  return absl::OkStatus();
}

absl::Status AdminSocket::Bind() {
  listen_fd_ = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (listen_fd_ < 0) return Unusable("cannot create a socket for", path_, errno);
  MarkParentOnly(listen_fd_);
  if (BindSocket(listen_fd_, path_) != 0) {
    return Unusable("cannot bind", path_, errno);
  }
  bound_ = true;
  // Nobody can connect before listen(), so the mode is right from the first connection on.
  if (group_ && chown(path_.c_str(), static_cast<uid_t>(-1), *group_) != 0) {
    const int error = errno;
    return Unusable(NotAMember(group_name_), path_, error);
  }
  if (chmod(path_.c_str(), group_ ? 0660 : 0600) != 0) {
    return Unusable("cannot set the mode of", path_, errno);
  }
  if (listen(listen_fd_, kBacklog) != 0) return Unusable("cannot listen on", path_, errno);
  return absl::OkStatus();
}

absl::StatusOr<PeerCredentials> ReadPeerCredentials(int fd) {
  ucred credentials{};
  socklen_t size = sizeof credentials;
  if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &credentials, &size) != 0) {
    return absl::InternalError(absl::StrCat("SO_PEERCRED: ", std::strerror(errno)));
  }
  PeerCredentials peer{credentials.uid, credentials.gid, credentials.pid, {}};
  // The groups of the process as it connected: the user database may say otherwise by now.
  peer.groups.resize(256);
  size = static_cast<socklen_t>(peer.groups.size() * sizeof(gid_t));
  if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, peer.groups.data(), &size) != 0) {
    if (errno != ERANGE) {
      peer.groups.clear();
      return peer;
    }
    peer.groups.resize(size / sizeof(gid_t));
    if (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, peer.groups.data(), &size) != 0) size = 0;
  }
  peer.groups.resize(size / sizeof(gid_t));
  return peer;
}

bool MayAdminister(const PeerCredentials& peer, uid_t own_uid, std::optional<gid_t> group) {
  if (peer.uid == 0 || peer.uid == own_uid) return true;
  if (!group) return false;
  return peer.gid == *group ||
         std::find(peer.groups.begin(), peer.groups.end(), *group) != peer.groups.end();
}

}  // namespace sotto
