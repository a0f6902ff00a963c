#include "gossip/server/api/responses.h"

#include "absl/strings/escaping.h"
#include "gossip/base/escape.h"
#include "gossip/server/api/describe_internal.h"

namespace sotto::api {
namespace {

constexpr Rules kTime{.pattern = kTimePattern};
constexpr Rules kKeyId{.pattern = "^[0-9a-f]{4}-[0-9a-f]{4}$"};
constexpr Rules kAlgorithm{.values = "AES-128-GCM AES-192-GCM AES-256-GCM"};
constexpr Rules kEventNames{
    .values =
        "joined returned suspected refuted died left forgotten updated reaped announced accused "
        "isolated minority reconnected paused name_conflict sends_refused key_trouble "
        "clock_suspect events_missed user_event query lock_acquired lock_released lock_expired "
        "cluster_changed "
        "service_passing service_failing service_draining service_removed"};

}  // namespace

SOTTO_MESSAGE(Envelope, "", SOTTO_FIELD(schema), SOTTO_FIELD(observer),
              SOTTO_FIELD(as_of, 0, kTime), SOTTO_FIELD(complete), SOTTO_FIELD(next, kOmitIfEmpty),
              SOTTO_FIELD(changed, kOmitIfEmpty));

SOTTO_MESSAGE(Warning, "warning", SOTTO_FIELD(code),
              SOTTO_FIELD(level, 0, {.values = "yellow red"}), SOTTO_FIELD(text),
              SOTTO_FIELD(members));

SOTTO_MESSAGE(Problem, "problem", SOTTO_FIELD(status, 0, {.minimum = 400}), SOTTO_FIELD(code),
              SOTTO_FIELD(title), SOTTO_FIELD(detail), SOTTO_FIELD(fix, kNullIfEmpty),
              SOTTO_FIELD(detail_has_fix, kOmitIfEmpty));

SOTTO_MESSAGE(Version, "", SOTTO_FIELD(version), SOTTO_FIELD(api), SOTTO_FIELD(frame_version),
              SOTTO_FIELD(commit, kNullIfEmpty | kOptional));

SOTTO_MESSAGE(Incarnation, "incarnation", SOTTO_FIELD(boot_number), SOTTO_FIELD(counter));

SOTTO_MESSAGE(Evidence, "", SOTTO_FIELD(direct_failed), SOTTO_FIELD(relays_asked),
              SOTTO_FIELD(relays_nacked), SOTTO_FIELD(stream, 0, {.values = "not_tried failed"}),
              SOTTO_FIELD(silent_s), SOTTO_FIELD(health_score));

SOTTO_MESSAGE(Accuser, "", SOTTO_FIELD(name), SOTTO_FIELD(said, 0, {.values = "suspect dead"}),
              SOTTO_FIELD(heard, 0, kTime), SOTTO_FIELD(evidence), SOTTO_FIELD(text));

SOTTO_MESSAGE(Suspicion, "case", SOTTO_FIELD(began, 0, kTime),
              SOTTO_FIELD(ended, kNullIfEmpty, kTime), SOTTO_FIELD(incarnation),
              SOTTO_FIELD(end, 0, {.values = "open refuted died left moot"}),
              SOTTO_FIELD(answered_with), SOTTO_FIELD(accusers));

SOTTO_MESSAGE(Member, "member", SOTTO_FIELD(name), SOTTO_FIELD(self),
              SOTTO_FIELD(state, 0, {.values = "alive suspect dead forgotten left"}),
              SOTTO_FIELD(since_s), SOTTO_FIELD(addresses), SOTTO_FIELD(tags),
              SOTTO_FIELD(incarnation), SOTTO_FIELD(boot_id), SOTTO_FIELD(rtt_s),
              SOTTO_FIELD(suspected_by), SOTTO_FIELD(dies_in_s),
              SOTTO_FIELD(certificate_sha256, kNullIfEmpty),
              SOTTO_FIELD(certificate_not_after, kNullIfEmpty),
              SOTTO_FIELD(version, kNullIfEmpty | kOptional), SOTTO_FIELD(cases, kOmitIfEmpty),
              SOTTO_FIELD(group, kOmitIfEmpty), SOTTO_FIELD(allow, kOmitIfEmpty));

SOTTO_MESSAGE(Note, "note", SOTTO_FIELD(code), SOTTO_FIELD(level, 0, {.values = "note yellow red"}),
              SOTTO_FIELD(text), SOTTO_FIELD(members, kOmitIfEmpty));

SOTTO_MESSAGE(Finding, "finding", SOTTO_FIELD(code),
              SOTTO_FIELD(level, 0, {.values = "note yellow red"}), SOTTO_FIELD(text),
              SOTTO_FIELD(members), SOTTO_FIELD(local), SOTTO_FIELD(subject, kOmitIfEmpty),
              SOTTO_FIELD(layer), SOTTO_FIELD(cause, kOmitIfEmpty),
              SOTTO_FIELD(remedy, kOmitIfEmpty), SOTTO_FIELD(command, kOmitIfEmpty));

SOTTO_MESSAGE(MemberCounts, "", SOTTO_FIELD(alive), SOTTO_FIELD(suspect), SOTTO_FIELD(dead),
              SOTTO_FIELD(left), SOTTO_FIELD(forgotten));

SOTTO_MESSAGE(Views, "", SOTTO_FIELD(agree), SOTTO_FIELD(known),
              SOTTO_FIELD(set_hash, 0, {.pattern = "^[0-9a-f]{16}$"}));

SOTTO_MESSAGE(Standing, "", SOTTO_FIELD(announced), SOTTO_FIELD(isolated), SOTTO_FIELD(minority),
              SOTTO_FIELD(name_conflict), SOTTO_FIELD(leaving), SOTTO_FIELD(left),
              SOTTO_FIELD(health_score), SOTTO_FIELD(broadcasts_queued));

SOTTO_MESSAGE(KeyInUse, "", SOTTO_FIELD(id, 0, kKeyId), SOTTO_FIELD(algorithm, 0, kAlgorithm),
              SOTTO_FIELD(generation), SOTTO_FIELD(frames_sealed), SOTTO_FIELD(held));

SOTTO_MESSAGE(FrameCounts, "", SOTTO_FIELD(sent), SOTTO_FIELD(received), SOTTO_FIELD(hellos_sent),
              SOTTO_FIELD(hellos_received), SOTTO_FIELD(bytes_sent), SOTTO_FIELD(bytes_received),
              SOTTO_FIELD(send_errors), SOTTO_FIELD(dropped));

SOTTO_MESSAGE(SyncCounts, "", SOTTO_FIELD(equal), SOTTO_FIELD(merged), SOTTO_FIELD(failed),
              SOTTO_FIELD(busy), SOTTO_FIELD(bytes_sent), SOTTO_FIELD(bytes_received),
              SOTTO_FIELD(tls_accepted), SOTTO_FIELD(tls_dialed), SOTTO_FIELD(refused));

SOTTO_MESSAGE(Store, "", SOTTO_FIELD(url), SOTTO_FIELD(ok), SOTTO_FIELD(code, kNullIfEmpty),
              SOTTO_FIELD(message, kNullIfEmpty));

SOTTO_MESSAGE(StoreStatus, "", SOTTO_BASE(Store), SOTTO_FIELD(last_read_s_ago),
              SOTTO_FIELD(read_ms));

SOTTO_MESSAGE(NodeCertificate, "", SOTTO_FIELD(subject), SOTTO_FIELD(not_after, 0, kTime),
              SOTTO_FIELD(valid_s));

SOTTO_MESSAGE(Refusal, "refusal", SOTTO_FIELD(at, 0, kTime), SOTTO_FIELD(code), SOTTO_FIELD(peer),
              SOTTO_FIELD(message));

SOTTO_MESSAGE(Handler, "", SOTTO_FIELD(on), SOTTO_FIELD(program), SOTTO_FIELD(runs),
              SOTTO_FIELD(failed), SOTTO_FIELD(dropped), SOTTO_FIELD(waiting),
              SOTTO_FIELD(last_error, kNullIfEmpty));

SOTTO_MESSAGE(Status, "", SOTTO_FIELD(cluster), SOTTO_FIELD(node), SOTTO_FIELD(version),
              SOTTO_FIELD(pid), SOTTO_FIELD(up_s),
              SOTTO_FIELD(health, 0, {.values = "healthy warning critical"}), SOTTO_FIELD(notes),
              SOTTO_FIELD(members), SOTTO_FIELD(views), SOTTO_FIELD(standing),
              SOTTO_FIELD(incarnation), SOTTO_FIELD(boot_id), SOTTO_FIELD(bound),
              SOTTO_FIELD(advertised), SOTTO_FIELD(key), SOTTO_FIELD(frames), SOTTO_FIELD(sync),
              SOTTO_FIELD(store), SOTTO_FIELD(certificate), SOTTO_FIELD(refusals),
              SOTTO_FIELD(handlers), SOTTO_FIELD(ready, kOmitIfEmpty),
              SOTTO_FIELD(not_ready_reason, kOmitIfEmpty), SOTTO_FIELD(findings, kOmitIfEmpty),
              SOTTO_FIELD(embedded, kOmitIfEmpty));

SOTTO_MESSAGE(Payload, "", SOTTO_FIELD(payload), SOTTO_FIELD(payload_base64));

SOTTO_MESSAGE(UserMessage, "", SOTTO_FIELD(name), SOTTO_FIELD(content, kInline),
              SOTTO_FIELD(lamport), SOTTO_FIELD(replayed));

SOTTO_MESSAGE(Event, "event", SOTTO_FIELD(seq, 0, {.minimum = 1}), SOTTO_FIELD(t, 0, kTime),
              SOTTO_FIELD(event, 0, kEventNames), SOTTO_FIELD(member), SOTTO_FIELD(by),
              SOTTO_FIELD(incarnation), SOTTO_FIELD(detail),
              SOTTO_FIELD(message, kInline | kOmitIfEmpty));

SOTTO_MESSAGE(Resync, "resync", SOTTO_FIELD(since));

SOTTO_MESSAGE(EventSent, "", SOTTO_FIELD(name), SOTTO_FIELD(payload_bytes));

SOTTO_MESSAGE(QueryReply, "reply", SOTTO_FIELD(from), SOTTO_FIELD(ack),
              SOTTO_FIELD(content, kInline), SOTTO_FIELD(unhandled, kOptional));

SOTTO_MESSAGE(QuerySummary, "", SOTTO_FIELD(name), SOTTO_FIELD(expected), SOTTO_FIELD(acked),
              SOTTO_FIELD(answered), SOTTO_FIELD(silent), SOTTO_FIELD(timed_out),
              SOTTO_FIELD(unhandled, kOptional));

SOTTO_MESSAGE(Ping, "", SOTTO_FIELD(member), SOTTO_FIELD(udp_s), SOTTO_FIELD(tcp_s),
              SOTTO_FIELD(tls_group, kOmitIfEmpty));

SOTTO_MESSAGE(Rtt, "", SOTTO_FIELD(a), SOTTO_FIELD(b), SOTTO_FIELD(rtt_s, 0, {.minimum = 0}));

SOTTO_MESSAGE(ReachFinding, "", SOTTO_FIELD(from), SOTTO_FIELD(to),
              SOTTO_FIELD(what, 0, {.values = "nothing tcp_only"}), SOTTO_FIELD(text),
              SOTTO_FIELD(fix));

SOTTO_MESSAGE(Reach, "", SOTTO_FIELD(members),
              SOTTO_FIELD(rows, 0, {.values = "not_asked udp tcp nothing"}), SOTTO_FIELD(silent),
              SOTTO_FIELD(differs), SOTTO_FIELD(findings));

SOTTO_MESSAGE(Joined, "", SOTTO_FIELD(answered));

SOTTO_MESSAGE(Left, "", SOTTO_FIELD(heard), SOTTO_FIELD(forgotten, kOmitIfEmpty),
              SOTTO_FIELD(keeps_row, kOmitIfEmpty), SOTTO_FIELD(warnings, kOmitIfEmpty),
              SOTTO_FIELD(answered, kOptional));

SOTTO_MESSAGE(Forgotten, "", SOTTO_FIELD(name), SOTTO_FIELD(announced, kOptional));

SOTTO_MESSAGE(Reloaded, "", SOTTO_FIELD(applied), SOTTO_FIELD(unchanged),
              SOTTO_FIELD(needs_restart));

SOTTO_MESSAGE(Eviction, "", SOTTO_FIELD(name), SOTTO_FIELD(refused_by), SOTTO_FIELD(unheard),
              SOTTO_FIELD(ended_invitations), SOTTO_FIELD(still_knows),
              SOTTO_FIELD(unwritable, kOptional), SOTTO_FIELD(down, kOptional),
              SOTTO_FIELD(earlier_release, kOptional), SOTTO_FIELD(was_issuer, kOptional),
              SOTTO_FIELD(has_store_access, kOptional), SOTTO_FIELD(admitted_hosts, kOptional),
              SOTTO_FIELD(admitted_hosts_truncated, kOptional),
              SOTTO_FIELD(issuers_pending, kOptional), SOTTO_FIELD(issuers_down, kOmitIfEmpty),
              SOTTO_FIELD(uncovered_unix_ms, kOmitIfEmpty), SOTTO_FIELD(warnings, kOmitIfEmpty));

SOTTO_MESSAGE(KeyName, "", SOTTO_FIELD(generation), SOTTO_FIELD(id, 0, kKeyId));

SOTTO_MESSAGE(MissingHolder, "", SOTTO_FIELD(name), SOTTO_FIELD(state, kNullIfEmpty),
              SOTTO_FIELD(trouble, kNullIfEmpty), SOTTO_FIELD(heard, kOptional));

SOTTO_MESSAGE(Key, "key", SOTTO_FIELD(id, 0, kKeyId),
              SOTTO_FIELD(state, 0, {.values = "prepared active retired removed"}),
              SOTTO_FIELD(algorithm, kNullIfEmpty, kAlgorithm), SOTTO_FIELD(generation),
              SOTTO_FIELD(kek, kNullIfEmpty, {.pattern = "^[A-Za-z0-9_-]{11}$"}),
              SOTTO_FIELD(frames_sealed), SOTTO_FIELD(created_at, kNullIfEmpty, kTime),
              SOTTO_FIELD(activated_at, kNullIfEmpty, kTime),
              SOTTO_FIELD(retire_at, kNullIfEmpty, kTime), SOTTO_FIELD(actor, kNullIfEmpty),
              SOTTO_FIELD(automatic), SOTTO_FIELD(held_here), SOTTO_FIELD(seals_here),
              SOTTO_FIELD(held_by), SOTTO_FIELD(seals_for), SOTTO_FIELD(known),
              SOTTO_FIELD(other_stores, kOptional), SOTTO_FIELD(missing));

SOTTO_MESSAGE(ActiveKey, "", SOTTO_BASE(KeyName), SOTTO_FIELD(activated_at, kNullIfEmpty, kTime));

SOTTO_MESSAGE(NextKey, "", SOTTO_BASE(KeyName), SOTTO_FIELD(automatic),
              SOTTO_FIELD(actor, kNullIfEmpty), SOTTO_FIELD(created_at, kNullIfEmpty, kTime),
              SOTTO_FIELD(kek, kNullIfEmpty));

SOTTO_MESSAGE(RetiringKey, "", SOTTO_FIELD(key, kInline),
              SOTTO_FIELD(retire_at, kNullIfEmpty, kTime));

SOTTO_MESSAGE(KeyHolder, "", SOTTO_FIELD(name), SOTTO_FIELD(state, kNullIfEmpty),
              SOTTO_FIELD(living), SOTTO_FIELD(held), SOTTO_FIELD(sealing),
              SOTTO_FIELD(held_id, kNullIfEmpty | kOptional, kKeyId),
              SOTTO_FIELD(sealing_id, kNullIfEmpty | kOptional, kKeyId),
              SOTTO_FIELD(trouble, kNullIfEmpty), SOTTO_FIELD(seen_s), SOTTO_FIELD(in_store),
              SOTTO_FIELD(answered), SOTTO_FIELD(key_drops), SOTTO_FIELD(keks),
              SOTTO_FIELD(has_schedule, kOptional));

SOTTO_MESSAGE(Error, "", SOTTO_FIELD(code), SOTTO_FIELD(message));

SOTTO_MESSAGE(Requirement, "", SOTTO_BASE(Error), SOTTO_FIELD(members));

SOTTO_MESSAGE(KeySecurity, "", SOTTO_FIELD(unmet), SOTTO_FIELD(exposed),
              SOTTO_FIELD(has_leaked_keys), SOTTO_FIELD(needing), SOTTO_FIELD(unconfirmed),
              SOTTO_FIELD(cannot_confirm));

SOTTO_MESSAGE(KeyStatus, "", SOTTO_FIELD(cluster), SOTTO_FIELD(store),
              SOTTO_FIELD(leader, kNullIfEmpty), SOTTO_FIELD(active, kNullIfEmpty),
              SOTTO_FIELD(next, kNullIfEmpty), SOTTO_FIELD(retiring), SOTTO_FIELD(members),
              SOTTO_FIELD(next_rotation_at, kNullIfEmpty, kTime),
              SOTTO_FIELD(retire_after_s, 0, {.minimum = 0}), SOTTO_FIELD(blocked, kNullIfEmpty),
              SOTTO_FIELD(remark, kNullIfEmpty | kOptional), SOTTO_FIELD(key_agreed),
              SOTTO_FIELD(security, kOmitIfEmpty), SOTTO_FIELD(notes, kOmitIfEmpty),
              SOTTO_FIELD(obstacle, kOmitIfEmpty), SOTTO_FIELD(would_lock_out, kOmitIfEmpty));

SOTTO_MESSAGE(PreparedKey, "", SOTTO_FIELD(key, kInline), SOTTO_FIELD(active),
              SOTTO_FIELD(kek, kNullIfEmpty), SOTTO_FIELD(resumed),
              SOTTO_FIELD(removed_early, kOmitIfEmpty, kKeyId));

SOTTO_MESSAGE(KeyStep, "", SOTTO_FIELD(generation));

SOTTO_MESSAGE(KeyOrigin, "", SOTTO_FIELD(reason), SOTTO_FIELD(at, kNullIfEmpty, kTime),
              SOTTO_FIELD(host, kNullIfEmpty), SOTTO_FIELD(user, kNullIfEmpty),
              SOTTO_FIELD(lock_out), SOTTO_FIELD(lock_out_omitted));

SOTTO_MESSAGE(KeyChange, "", SOTTO_FIELD(at, kNullIfEmpty, kTime), SOTTO_FIELD(actor, kNullIfEmpty),
              SOTTO_FIELD(action), SOTTO_FIELD(generation), SOTTO_FIELD(id, 0, kKeyId),
              SOTTO_FIELD(detail, kNullIfEmpty), SOTTO_FIELD(origin, kOptional));

SOTTO_MESSAGE(KeyCheck, "", SOTTO_FIELD(name), SOTTO_FIELD(ok), SOTTO_FIELD(code, kNullIfEmpty),
              SOTTO_FIELD(message, kNullIfEmpty), SOTTO_FIELD(repaired));

SOTTO_MESSAGE(Certificate, "certificate", SOTTO_FIELD(use, 0, {.values = "node ca crl"}),
              SOTTO_FIELD(subject), SOTTO_FIELD(issuer), SOTTO_FIELD(serial), SOTTO_FIELD(key),
              SOTTO_FIELD(not_before, 0, kTime), SOTTO_FIELD(not_after, 0, kTime),
              SOTTO_FIELD(valid_s), SOTTO_FIELD(sha256),
              SOTTO_FIELD(expiry, kOmitIfEmpty, {.values = "ok soon expired"}));

SOTTO_MESSAGE(MemberCertificate, "", SOTTO_BASE(Certificate),
              SOTTO_FIELD(use, 0, {.values = "node"}), SOTTO_FIELD(member), SOTTO_FIELD(self),
              SOTTO_FIELD(state, 0, {.values = "alive suspect dead left"}),
              SOTTO_FIELD(renewal, 0, kTime),
              SOTTO_FIELD(ca_key, kOptional, {.values = "yes pending no"}),
              SOTTO_FIELD(group, kOmitIfEmpty), SOTTO_FIELD(reads_ca_key, kOmitIfEmpty));

SOTTO_MESSAGE(IssuerAdded, "", SOTTO_FIELD(name), SOTTO_FIELD(waiting_for, kNullIfEmpty),
              SOTTO_FIELD(changed, kOptional));

SOTTO_MESSAGE(IssuerRemoved, "", SOTTO_FIELD(changed), SOTTO_FIELD(warnings, kOmitIfEmpty));

SOTTO_MESSAGE(TrustedCa, "", SOTTO_FIELD(fingerprint), SOTTO_FIELD(not_after, 0, kTime));

SOTTO_MESSAGE(
    CaHost, "", SOTTO_FIELD(name), SOTTO_FIELD(ca, kNullIfEmpty),
    SOTTO_FIELD(
        step, 0,
        {.values = "done renewing storing needs_key earlier_release down locked_out must_rejoin"}));

SOTTO_MESSAGE(CaStatus, "", SOTTO_FIELD(cluster),
              SOTTO_FIELD(phase, 0, {.values = "stable rotating retiring resetting rejoining"}),
              SOTTO_FIELD(cas), SOTTO_FIELD(hosts), SOTTO_FIELD(has_key), SOTTO_FIELD(shared_store),
              SOTTO_FIELD(kek), SOTTO_FIELD(problem, kNullIfEmpty));

SOTTO_MESSAGE(CaRecovery, "", SOTTO_FIELD(fingerprint), SOTTO_FIELD(recovery));

SOTTO_MESSAGE(Invitation, "", SOTTO_FIELD(token), SOTTO_FIELD(uses), SOTTO_FIELD(valid_s),
              SOTTO_FIELD(name), SOTTO_FIELD(group, kNullIfEmpty | kOptional),
              SOTTO_FIELD(ephemeral_s, kNullIfEmpty | kOptional), SOTTO_FIELD(id, kOmitIfEmpty),
              SOTTO_FIELD(allow, kOmitIfEmpty), SOTTO_FIELD(warnings, kOmitIfEmpty));

SOTTO_MESSAGE(Token, "", SOTTO_FIELD(id),
              SOTTO_FIELD(state, 0, {.values = "valid used_up expired revoked"}),
              SOTTO_FIELD(group, kNullIfEmpty), SOTTO_FIELD(name, kNullIfEmpty), SOTTO_FIELD(hosts),
              SOTTO_FIELD(uses), SOTTO_FIELD(ephemeral_s), SOTTO_FIELD(address, kNullIfEmpty),
              SOTTO_FIELD(created_by), SOTTO_FIELD(created, 0, kTime),
              SOTTO_FIELD(expires, 0, kTime));

SOTTO_MESSAGE(Group, "", SOTTO_FIELD(group), SOTTO_FIELD(allow, kNullIfEmpty),
              SOTTO_FIELD(changed_by), SOTTO_FIELD(changed_at, 0, kTime));

SOTTO_MESSAGE(GroupRuleSet, "", SOTTO_FIELD(group), SOTTO_FIELD(allow, kNullIfEmpty),
              SOTTO_FIELD(changed), SOTTO_FIELD(unconfirmed), SOTTO_FIELD(not_enforcing),
              SOTTO_FIELD(warnings, kOmitIfEmpty));

SOTTO_MESSAGE(TokenRevoked, "", SOTTO_FIELD(id), SOTTO_FIELD(unconfirmed));

SOTTO_MESSAGE(InvitationsEnded, "", SOTTO_FIELD(ended), SOTTO_FIELD(unconfirmed, kOptional));

Payload EncodePayload(const std::string& bytes) {
  Payload content{.payload_base64 = absl::Base64Escape(bytes)};
  if (ValidUtf8(bytes) == bytes) content.payload = bytes;
  return content;
}

std::string DecodePayload(const Payload& content) {
  std::string bytes;
  if (absl::Base64Unescape(content.payload_base64, &bytes) && !bytes.empty()) return bytes;
  return content.payload.value_or("");
}

}  // namespace sotto::api
