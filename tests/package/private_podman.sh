#!/bin/sh
# Runs a command as a user whose Podman keeps its files in DIRECTORY. Needs root.
# Run one command at a time: root's Podman takes each new /run for a reboot.
#
#   unshare --mount tests/package/private_podman.sh DIRECTORY USER COMMAND...
set -e
home=$1/$2 user=$2 group=$(id -g "$2")
shift 2
install -d -o "$user" -g "$group" "$home" "$home/storage"

for directory in /run /dev/shm; do
  mount -t tmpfs none $directory
done
mkdir -p /var/lib/containers
mount --bind "$home/storage" /var/lib/containers
install -d -o "$user" -m 700 /run/user "$home/run"
mount --bind "$home/run" /run/user
echo "$user:200000:65536" >/run/subordinate
mount --bind /run/subordinate /etc/subuid
mount --bind /run/subordinate /etc/subgid
# crun needs cgroup v2 alone, whatever this machine has mounted.
mount -t tmpfs none /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
mount -o remount,bind,ro /sys/fs/cgroup

cat >/run/containers.conf <<END
[containers]
cgroups = "disabled"
# Podman's default under cgroup v1. In a private namespace, Java fails on hidden v1 mounts.
cgroupns = "host"
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
pull_policy = "never"
runtime = "crun"
END
unset XDG_CACHE_HOME XDG_CONFIG_HOME XDG_DATA_HOME TMPDIR
export HOME="$home" USER="$user" XDG_RUNTIME_DIR=/run/user CONTAINERS_CONF=/run/containers.conf
export STORAGE_DRIVER=overlay BUILDAH_ISOLATION=chroot
exec setpriv --reuid "$user" --regid "$group" --clear-groups "$@"
