#include "gossip/agent/enroll/join_client.h"

#include <algorithm>
#include <optional>
#include <random>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/guest_channel.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/join_exchange_internal.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/no_sigpipe.h"
#include "gossip/base/retry.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

// The pause between two rounds doubles between these bounds, and is drawn from its upper half.
constexpr std::chrono::milliseconds kPauseMin{200}, kPauseMax{3'000};
// Rounds in which a host accepted the connection and gave no answer. A member that is not an issuer
// does that.
constexpr int kUnansweredRoundsMax = 6;
// How many times the caller's time limit a host waits for an issuer that says that it is busy.
constexpr int kBusyFactor = 30;

absl::StatusOr<invite::JoinAnswer> Ask(int fd, const InviteToken& token, const std::string& name,
                                       const std::string& key_pem, const JoinOptions& options,
                                       GuestChannel::Clock::time_point deadline) {
  invite::JoinRequest request;
  request.set_name(name);
  SOTTO_ASSIGN_OR_RETURN(invite::JoinAnswer answer,
                         internal::Exchange(fd, token, request, key_pem, options, deadline));
  if (answer.code().empty() && !answer.keeps_limits()) {
    return AdvisedError(absl::StatusCode::kPermissionDenied, codes::kJoinVersion,
                        "the issuer runs an unsupported release. Upgrade it, and join again with a "
                        "new token");
  }
  if (answer.code().empty()) return answer;
  return CodedError(
      answer.is_temporary() ? absl::StatusCode::kUnavailable : absl::StatusCode::kPermissionDenied,
      answer.code(), answer.message());
}

void Take(invite::JoinAnswer answer, Joined* joined) {
  joined->cluster = answer.cluster();
  joined->certificate_pem = answer.certificate();
  joined->contacts.assign(answer.contacts().begin(), answer.contacts().end());
  joined->contact_names.assign(answer.contact_names().begin(), answer.contact_names().end());
  for (const auto& voter : answer.lock_voters()) joined->lock_voters[voter.name()] = voter.state();
  joined->is_check = answer.is_check();
  joined->uses_kek = answer.uses_kek() || !answer.kek().empty();
  joined->knows_previous_key = answer.knows_previous_key();
  joined->authority_pem = std::move(*answer.mutable_authority());
  joined->revoked_pem = std::move(*answer.mutable_revoked());
  joined->evicted = std::move(*answer.mutable_evicted());
  joined->bundle = {std::move(*answer.mutable_key()), std::move(*answer.mutable_kek()),
                    std::move(*answer.mutable_profile()), std::move(*answer.mutable_store_url())};
  joined->bundle.withheld = answer.withheld();
  joined->bundle.generation = answer.key_generation();
}

absl::Status CheckClock(const invite::JoinAnswer& answer) {
  const int64_t now = UnixSeconds();
  // A check has no certificate. A new certificate is valid for at least this period.
  int64_t begin = answer.unix_s() - kBackdateS, end = answer.unix_s() + kMemberValidS;
  if (!answer.is_check()) {
    SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate,
                           Certificate::FromPem(answer.certificate()));
    begin = certificate->not_before_unix_s();
    end = certificate->not_after_unix_s();
  }
  if (begin <= now && now < end) return absl::OkStatus();
  const int64_t off = now - answer.unix_s();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kClockWrong,
                    absl::StrCat("this host's clock is ", std::abs(off) / 86'400, " days ",
                                 off > 0 ? "ahead of" : "behind", " the cluster's"));
}

// Whether another address of the token would give the same refusal.
bool IsFinal(const InviteToken& token, const absl::Status& status) {
  if (status.code() != absl::StatusCode::kPermissionDenied) return false;
  const std::string code = ErrorCode(status);
  if (token.is_for_group) {
    return code == codes::kTokenEnded || code == codes::kNameTaken || code == codes::kCertRevoked ||
           code == codes::kMemberNameInvalid;
  }
  // One of the token's addresses, such as a private one, may reach a different host from here.
  return !IsRetryable(status, RetryWithin::kCommand);
}

bool IsOnThisHost(const Endpoint& address) {
  return IsLoopback(address) ||
         std::ranges::any_of(
             ListInterfaces().value_or(std::vector<InterfaceEntry>()),
             [&](const InterfaceEntry& one) { return one.ip && one.ip->ip == address.ip; });
}

// The result of trying each address once.
struct Round {
  std::optional<absl::StatusOr<Joined>> outcome;  // set: there is nothing more to try
  std::optional<Endpoint> busy_at;
  bool is_unanswered = false;
  absl::Status refusal;  // by one host, which another host might not repeat
  std::string failures;
  size_t own_addresses = 0;  // those that lead to this host, where no inviting node listens
};

Round TryAddresses(const std::vector<Endpoint>& addresses, const InviteToken& token,
                   const std::string& name, const std::string& key_pem, const JoinOptions& options,
                   GuestChannel::Clock::time_point end) {
  Round round;
  for (size_t i = 0; i < addresses.size() && !round.outcome && !round.busy_at; ++i) {
    const auto now = GuestChannel::Clock::now();
    // Each address gets its part of the time that is left. One that accepts gets at least a third.
    const size_t left = addresses.size() - i;
    Joined joined;
    joined.found_at = addresses[i];
    std::string why;
    const int fd =
        internal::Dial(addresses[i], now + (end - now) / static_cast<int>(left), &joined.own, &why);
    bool is_inviter_absent = fd < 0;
    if (fd >= 0) {
      const auto deadline =
          now + (end - now) / static_cast<int>(std::min(left, kTokenAddressesMax));
      absl::StatusOr<invite::JoinAnswer> answer = Ask(fd, token, name, key_pem, options, deadline);
      const absl::Status status = answer.ok() ? CheckClock(*answer) : answer.status();
      const bool is_not_synced = ErrorCode(status) == codes::kIssuerNotSynced;
      const bool is_refusal = is_not_synced || status.code() == absl::StatusCode::kPermissionDenied;
      if (status.ok()) {
        Take(*std::move(answer), &joined);
        round.outcome = std::move(joined);
      } else if (answer.ok() || IsFinal(token, status)) {
        round.outcome = status;
      } else if (ErrorCode(status) == codes::kJoinBusy) {
        round.busy_at = addresses[i];
      } else {
        if (is_refusal) round.refusal = status;
        round.is_unanswered |= !is_refusal || is_not_synced;
      }
      is_inviter_absent = ErrorCode(status) == codes::kGuestWrongHost;
      why = std::string(status.message());
      if (ErrorCode(status) == codes::kGuestCut) {
        why += " (that host is not an issuer, does not know the token, or is busy)";
      }
    }
    if (is_inviter_absent && IsOnThisHost(addresses[i])) {
      ++round.own_addresses;
      why += " (this host's own address)";
    }
    absl::StrAppend(&round.failures, round.failures.empty() ? "" : "; ", ToString(addresses[i]),
                    ": ", why);
  }
  return round;
}

}  // namespace

void WipeJoinBundle(Joined* joined) {
  WipeText(&joined->bundle.key);
  WipeText(&joined->bundle.kek);
}

absl::StatusOr<Joined> AskToJoin(const InviteToken& token, const std::string& name,
                                 const std::string& key_pem, std::chrono::milliseconds within,
                                 const JoinOptions& options) {
  const NoSigpipe no_sigpipe;
  std::mt19937 random(std::random_device{}());
  std::string unresolved;
  std::vector<Endpoint> addresses = internal::AddressesOf(token, random, &unresolved);
  auto end = GuestChannel::Clock::now() + within;
  const auto latest_start = GuestChannel::Clock::now() + within * kBusyFactor;
  Round round;
  int unanswered = 0;
  for (auto pause = kPauseMin;; pause = std::min(pause * 2, kPauseMax)) {
    round = TryAddresses(addresses, token, name, key_pem, options, end);
    if (round.outcome) return *std::move(round.outcome);
    const std::chrono::milliseconds drawn(
        std::uniform_int_distribution<int64_t>(pause.count() / 2, pause.count())(random));
    const auto next = GuestChannel::Clock::now() + drawn;
    if (round.busy_at && next < latest_start) {
      // That issuer may already have reserved the name for this host.
      std::iter_swap(addresses.begin(), std::ranges::find(addresses, *round.busy_at));
      end = next + within;
      unanswered = 0;
    } else if (!round.is_unanswered || ++unanswered >= kUnansweredRoundsMax || next >= end) {
      break;
    }
    std::this_thread::sleep_for(drawn);
  }
  if (round.busy_at) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kJoinBusy,
                      absl::StrCat("too many hosts are joining at ", ToString(*round.busy_at)));
  }
  if (!round.refusal.ok()) return round.refusal;
  const bool has_both = !unresolved.empty() && !round.failures.empty();
  std::string message = absl::StrCat("cannot reach the inviting host at ", unresolved,
                                     has_both ? "; " : "", round.failures);
  if (round.own_addresses > 0) {
    message +=
        ". If the inviting node runs on another host, set gossip.bind there to an address that "
        "only that host has, restart it, and create a new token";
  }
  // The usual advice is about the firewall, which no dial has passed then.
  const bool has_only_own = unresolved.empty() && round.own_addresses == addresses.size();
  const auto make = has_only_own ? AdvisedError : CodedError;
  if (has_only_own) message += ". If it runs on this host, start it";
  return make(absl::StatusCode::kUnavailable, codes::kJoinUnreachable, message);
}

}  // namespace sotto
