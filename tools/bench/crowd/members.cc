#include "tools/bench/crowd/members.h"

#include <algorithm>
#include <future>
#include <thread>
#include <utility>

#include "absl/strings/str_format.h"
#include "gossip/base/check.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/base/status_macros.h"
#include "gossip/version.h"

namespace sotto::crowd {
namespace {

constexpr int64_t kValidS = 365 * 86'400LL;

Endpoint AddressOf(size_t index, uint16_t port) {
  Endpoint address = *ParseIp("127.1.0.0");
  address.ip[14] = static_cast<uint8_t>((index + 1) >> 8);
  address.ip[15] = static_cast<uint8_t>(index + 1);
  address.port = port;
  return address;
}

absl::Status Enroll(size_t index, const PemPair& authority, const ClusterKeyRef& key, uint16_t port,
                    Member* member) {
  StatementContext& signer = member->signer;
  signer.cluster = key->cluster();
  signer.name = absl::StrFormat("member-%05d", index);
  signer.addresses = {AddressOf(index, port)};
  signer.software = SOTTO_VERSION;
  IssueRequest request;
  request.identity = {signer.cluster, CertificateRole::kNode, signer.name};
  request.not_before_unix_s = UnixSeconds() - 300;
  request.not_after_unix_s = UnixSeconds() + kValidS;
  SOTTO_ASSIGN_OR_RETURN(const PemPair pair, IssueCertificate(authority, request));
  SOTTO_ASSIGN_OR_RETURN(signer.credentials,
                         Credentials::FromPem(pair.certificate_pem, pair.key_pem));
  SOTTO_ASSIGN_OR_RETURN(signer.identity, ProcessIdentity::Create(signer.cluster, signer.name));
  return member->ring.Install(key);
}

}  // namespace

StatementRef Sign(const Member& member, const StatementDraft& draft) {
  StatementDraft current = draft;
  // Without a capability, a member counts as an old release. These members serve no state.
  current.capabilities = kCapabilityLeases;
  absl::StatusOr<StatementRef> statement = SignDraft(current, member.signer);
  SOTTO_CHECK(statement.ok());
  return *std::move(statement);
}

absl::StatusOr<std::unique_ptr<Members>> Members::Create(size_t count, const PemPair& authority,
                                                         const ClusterKeyRef& key, uint16_t port) {
  std::unique_ptr<Members> members(new Members(key->cluster()));
  SOTTO_ASSIGN_OR_RETURN(members->trust_,
                         TrustStore::Create(authority.certificate_pem, "", key->cluster(), 1));
  members->all_.resize(count);
  const size_t threads = std::max(1u, std::thread::hardware_concurrency());
  const auto enroll_from = [&](size_t first) -> absl::Status {
    for (size_t i = first; i < count; i += threads) {
      SOTTO_RETURN_IF_ERROR(Enroll(i, authority, key, port, &members->all_[i]));
    }
    return absl::OkStatus();
  };
  std::vector<std::future<absl::Status>> workers;
  for (size_t i = 0; i < threads; ++i) {
    workers.push_back(std::async(std::launch::async, enroll_from, i));
  }
  for (std::future<absl::Status>& worker : workers) SOTTO_RETURN_IF_ERROR(worker.get());
  for (Member& member : members->all_) {
    const CertificateRef& certificate = member.signer.credentials->certificate();
    members->certificates_[certificate->sha256()] = certificate;
    members->by_name_[member.signer.name] = &member;
    members->Announce(member);
  }
  return members;
}

Member* Members::Find(std::string_view name) {
  const auto found = by_name_.find(name);
  return found == by_name_.end() ? nullptr : found->second;
}

Member* Members::At(const Endpoint& address) {
  const size_t index = (size_t{address.ip[14]} << 8 | address.ip[15]) - 1;
  const bool is_member = index < all_.size() && all_[index].signer.addresses[0].ip == address.ip;
  return is_member ? &all_[index] : nullptr;
}

CertificateRef Members::FindCertificate(const Hash256& hash) const {
  const auto found = certificates_.find(hash);
  return found == certificates_.end() ? nullptr : found->second;
}

void Members::Replace(StatementRef* alive, StatementRef newer) {
  if (*alive) hasher_.Remove((*alive)->subject, (*alive)->hash);
  hasher_.Add(newer->subject, newer->hash);
  *alive = std::move(newer);
}

void Members::Announce(Member& member) {
  const uint32_t counter = member.alive ? member.alive->incarnation.counter() + 1 : 0;
  StatementDraft draft;
  draft.subject = member.signer.name;
  draft.incarnation = Incarnation::Of(1, counter);
  draft.tags = {{"revision", std::to_string(counter)}, {"role", "web"}};
  Replace(&member.alive, Sign(member, draft));
}

StatementRef Members::Read(std::string_view bytes) {
  UnverifiedStatement parsed;
  if (ParseStatement(bytes, &parsed) != DropReason::kNone) return nullptr;
  auto statement = std::make_shared<const Statement>(std::move(parsed.statement));
  const bool is_from_node = statement->alive && Find(statement->subject) == nullptr;
  if (is_from_node && (!node_ || node_->incarnation < statement->incarnation)) {
    Replace(&node_, statement);
  }
  return statement;
}

std::vector<StatementRef> Members::Table() const {
  std::vector<StatementRef> table;
  for (const Member& member : all_) table.push_back(member.alive);
  if (node_) table.push_back(node_);
  return table;
}

}  // namespace sotto::crowd
