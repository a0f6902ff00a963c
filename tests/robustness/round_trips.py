"""With sites, each of these time limits grows by so many round trips of the longest link."""

API_CALL = 4  # a lock, or a query to all members
LOCK_WAIT = 3  # a grant takes two
LOCK_HANDOVER = 6  # a release, a lost race and a grant
VIP_TTL = 12  # as docs/locks.md advises; a handover can take the longest TTL in use
DETECTION = 6  # a direct probe, an indirect probe, a TCP probe and gossip
RECONNECT = 8  # a probe, the TCP and TLS handshakes, and a sync
BACKEND_CHECK = 2
BACKEND_PROBE = 2
DATABASE_POLL = 20  # a login, and the transactions of a key change
DAEMON_START = 30  # a login, the schema and the keys
COMMAND = 40
COMMAND_UNDER_FAULTS = 15  # such a command may fail
