#include "tools/bench/crowd/members.h"

#include <algorithm>
#include <future>
#include <thread>
#include <utility>

#include "absl/strings/str_format.h"
#include "crypto/sha256.h"
#include "gossip/base/check.h"
#include "gossip/base/status_macros.h"
#include "sotto/document.h"
#include "sotto/endpoint_text.h"
#include "sotto/service.h"
#include "sotto/version.h"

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

uint64_t DigestPartOf(const EncodedDocument& document) {
  return document.head ? PrefixOf(document.head->hash) | 1 : 0;
}

}  // namespace

absl::Status Members::Enroll(size_t index, Member* member) const {
  member->trust = first_trust_;
  member->ca = first_trust_->authorities()[0];
  StatementContext& signer = member->signer;
  signer.cluster = key_->cluster();
  signer.name = absl::StrFormat("member-%05d", index);
  signer.addresses = {AddressOf(index, port_)};
  signer.software = SOTTO_VERSION;
  IssueRequest request;
  request.identity = {signer.cluster, CertificateRole::kNode, signer.name};
  request.not_before_unix_s = UnixSeconds() - 300;
  request.not_after_unix_s = UnixSeconds() + kValidS;
  SOTTO_ASSIGN_OR_RETURN(const PemPair pair, IssueCertificate(authority_, request));
  SOTTO_ASSIGN_OR_RETURN(signer.credentials,
                         Credentials::FromPem(pair.certificate_pem, pair.key_pem));
  SOTTO_ASSIGN_OR_RETURN(signer.identity, ProcessIdentity::Create(signer.cluster, signer.name));
  return member->ring.Install(key_);
}

StatementRef Sign(const Member& member, const StatementDraft& draft) {
  StatementDraft current = draft;
  // The bits of a daemon with default settings.
  current.capabilities = kCapabilityState | kCapabilityLeases | kCapabilityBus |
                         kCapabilityStreamQueries | kCapabilityHangUp | kCapabilityTopicPrefixes |
                         kCapabilityGroupRules | kCapabilityEndedProcesses |
                         kCapabilityClockTokens | kCapabilityDirectEvents | kCapabilityCalls;
  absl::StatusOr<StatementRef> statement = SignDraft(current, member.signer);
  SOTTO_CHECK(statement.ok());
  return *std::move(statement);
}

absl::StatusOr<std::unique_ptr<Members>> Members::Create(size_t count, const PemPair& authority,
                                                         const ClusterKeyRef& key, uint16_t port) {
  std::unique_ptr<Members> members(new Members(authority, key, port));
  SOTTO_ASSIGN_OR_RETURN(members->first_trust_,
                         TrustStore::Create(authority.certificate_pem, "", key->cluster(), 1));
  members->all_.resize(count);
  const size_t threads = std::max(1u, std::thread::hardware_concurrency());
  const auto enroll_from = [&](size_t first) -> absl::Status {
    for (size_t i = first; i < count; i += threads) {
      SOTTO_RETURN_IF_ERROR(members->Enroll(i, &members->all_[i]));
    }
    return absl::OkStatus();
  };
  std::vector<std::future<absl::Status>> workers;
  for (size_t i = 0; i < threads; ++i) {
    workers.push_back(std::async(std::launch::async, enroll_from, i));
  }
  for (std::future<absl::Status>& worker : workers) SOTTO_RETURN_IF_ERROR(worker.get());
  for (Member& member : members->all_) members->Announce(member);
  return members;
}

absl::StatusOr<Member*> Members::Add() {
  Member& member = all_.emplace_back();
  SOTTO_RETURN_IF_ERROR(Enroll(all_.size() - 1, &member));
  return &member;
}

Member& Members::Random() {
  while (true) {
    Member& member = all_[rng.Below(all_.size())];
    if (member.is_running()) return member;
  }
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

void Members::Announce(Member& member) {
  Unlist(member);
  const CertificateRef& certificate = member.signer.credentials->certificate();
  certificates_[certificate->sha256()] = certificate;
  by_name_[member.signer.name] = &member;
  const uint32_t counter = member.alive ? member.alive->incarnation.counter() + 1 : 0;
  StatementDraft draft;
  draft.subject = member.signer.name;
  draft.incarnation = Incarnation::Of(member.boot, counter);
  draft.tags = {{"revision", std::to_string(counter)}, {"role", "web"}};
  member.alive = Sign(member, draft);
  member.is_listed = true;
  hasher_.Add(member.signer.name, member.alive->hash);
  Publish(member);
}

void Members::Publish(Member& member) {
  const Service service{.name = "web", .id = "web", .port = member.service_port};
  EncodedDocument& document = member.document;
  document.entries = EncodeStateEntries({{ServiceKey(service.id), EncodeServiceRecord(service)}});
  const uint64_t last = document.head ? document.head->state->version : 0;
  StatementDraft draft{StatementKind::kState, member.signer.name, member.alive->incarnation};
  draft.state = std::make_shared<const StateHead>(
      StateHead{member.signer.identity->boot_id(), std::max(last, uint64_t{member.boot} << 32) + 1,
                Sha256(document.entries)});
  document.head = Sign(member, draft);
  PutDocument(document);
}

void Members::PutDocument(const EncodedDocument& document) {
  EncodedDocument& held = documents_[document.head->state->boot_id];
  if (held.head && held.head->state->version >= document.head->state->version) return;
  state_digest_ += DigestPartOf(document) - DigestPartOf(held);
  held = document;
}

void Members::Unlist(Member& member) {
  if (!std::exchange(member.is_listed, false)) return;
  hasher_.Remove(member.signer.name, member.alive->hash);
  state_digest_ -= DigestPartOf(member.document);
  documents_.erase(member.document.head->state->boot_id);
}

void Members::MergeRecord(Member& member, const std::string& lines) {
  if (lines.empty()) return;
  const ClusterRecord& record = member.trust->record();
  TrustStoreRef& merged = merged_[{record.Digest(), lines}];
  if (!merged) {
    merged = TrustStore::Create(authority_.certificate_pem, "", key_->cluster(), 1, nullptr,
                                record.Text() + lines)
                 .value();
  }
  member.trust = merged;
}

StatementRef Members::Read(std::string_view bytes) {
  UnverifiedStatement parsed;
  if (ParseStatement(bytes, &parsed) != DropReason::kNone) return nullptr;
  auto statement = std::make_shared<const Statement>(std::move(parsed.statement));
  if (Find(statement->subject) != nullptr) return statement;
  // The node never asks for its own entries, so the head is enough.
  if (statement->state) PutDocument({statement, ""});
  if (statement->alive && (!node_ || node_->incarnation < statement->incarnation)) {
    if (node_) hasher_.Remove(node_->subject, node_->hash);
    hasher_.Add(statement->subject, statement->hash);
    node_ = statement;
  }
  return statement;
}

std::vector<StatementRef> Members::Table() const {
  std::vector<StatementRef> table;
  for (const Member& member : all_) {
    if (member.is_listed) table.push_back(member.alive);
  }
  if (node_) table.push_back(node_);
  return table;
}

}  // namespace sotto::crowd
