#include "tests/sim/rotation_node.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/agent/certs/evicted_file.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "tests/sim/rotation_checks.h"
#include "tests/sim/rotation_liar.h"
#include "tests/sim/rotation_network.h"

namespace sotto::rotation_sim {
namespace {

// The protocol's default rate limit for queries.
constexpr int64_t kQueryCostMs = 250, kQueryBurst = 16;
// More steps than this in a row, each less than 10 ms after the last, are a busy loop.
constexpr int kHastyStepsMax = 200;

std::shared_ptr<const AliveClaims> ClaimsOf(bool is_legacy, Role role) {
  static const auto legacy = std::make_shared<const AliveClaims>();
  static const auto unlabelled =
      std::make_shared<const AliveClaims>(AliveClaims{.capabilities = kCapabilityState});
  static const auto current = std::make_shared<const AliveClaims>(
      AliveClaims{.capabilities = kCapabilityState | kCapabilityBus});
  if (is_legacy) return legacy;
  return role == Role::kUnlabelled ? unlabelled : current;
}

Instant InstantAt(int64_t ms) { return Instant::FromNanos((ms - kStartMs) * 1'000'000); }

bool Revokes(const ClusterRecord& record, const Host& host) {
  const RecordEntry* const superseded = record.Find("superseded", host.name);
  return record.evictions().UntilMs(host.name) >= host.admitted_ms ||
         (superseded != nullptr && superseded->version >= host.admitted_ms);
}

}  // namespace

// ---- starting -----------------------------------------------------------------------------------

absl::Status SimNode::Start(World* world, Host* host) {
  const auto node = std::make_shared<SimNode>(world, host);
  ++host->boots;
  SOTTO_RETURN_IF_ERROR(node->Open());
  if (world->extend) node->extension_ = world->extend(node.get());
  node->view_ = nullptr;
  host->node = node;
  node->StepWithin(0);
  StartDialing(*node);
  CheckAfterStart(*node);
  return absl::OkStatus();
}

absl::Status SimNode::Open() {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<NodeState> state,
                         NodeState::Open(host_.directory, kCluster, host_.name));
  SOTTO_RETURN_IF_ERROR(state->Bump().status());
  database_ = AccessDatabase(host_.database, &host_.storage, !world_.shared_database);
  table_ = std::make_shared<KeyTable>(database_, kCluster, [this] { return UnixMs(); });
  const bool accepts_rollback = std::exchange(host_.accepts_rollback, false);
  if (accepts_rollback) SOTTO_RETURN_IF_ERROR(state->AcceptRollbackTo(1));
  KeyPolicy policy = world_.policy;
  policy.generation_seen = state->key_generation();
  const auto agent = std::make_shared<KeyAgent>(
      KeyAgent::Options{kCluster, host_.name, policy, state->removed_keys(),
                        KeyLineage::Load(host_.directory)},
      NodeKeys());
  SOTTO_RETURN_IF_ERROR(table_->Adopt(policy, host_.name));
  const absl::Status status = agent->Look(*table_).status;
  if (agent->ring().keys.empty()) {
    if (world_.shared_database) RecordRefusedStart(*agent, *table_);
    return status;
  }
  if (world_.shared_database && !accepts_rollback) {
    SOTTO_RETURN_IF_ERROR(CheckKeyAtStart(*agent, host_.directory, *table_));
  }
  SOTTO_RETURN_IF_ERROR(table_->Acknowledge(agent->Ack(UnixMs())));
  SOTTO_ASSIGN_OR_RETURN(const ProcessIdentityRef identity,
                         ProcessIdentity::Create(kCluster, host_.name));
  peer_ = {identity->boot_id(), identity->x25519_public()};
  codec_ = std::make_unique<FrameCodec>(identity, &ring_, [this](const BootId& id) {
    const FramePeer* found = nullptr;
    for (const Host& other : world_.hosts) {
      if (other.node && other.node->peer().boot_id == id) found = &other.node->peer();
    }
    return found;
  });
  if (host_.role == Role::kLegacy) return SetKeys({agent->ring().Keys(), agent->ring().sealing});
  reconciler_ = std::make_unique<KeyReconciler>(Options(state), this, agent);
  record_.Merge(ReadEvicted(host_.directory), kCluster, ClusterAuthority().certificates);
  TellRecord();
  is_withholding_keys_ = !reconciler_->context().orders.may_pass_keys();
  return RefreshKeys();
}

KeyOptions SimNode::Options(std::shared_ptr<NodeState> state) const {
  KeyOptions options;
  options.cluster = kCluster;
  options.node = host_.name;
  options.poll = std::chrono::milliseconds(kPollMs);
  options.rotation = world_.rotation;
  options.state = std::move(state);
  options.sharing.one_machine = !world_.shared_database;
  options.sharing.state_dir = options.roster.state_dir = host_.directory;
  options.sharing.poll = options.poll;
  options.sharing.known.assign(host_.peers.begin(), host_.peers.end());
  for (const std::string& name : host_.peers) options.roster.peers[name] = UnixMs();
  return options;
}

// ---- steps --------------------------------------------------------------------------------------

void SimNode::After(int64_t delay_ms, std::function<void(SimNode&)> event) {
  world_.After(delay_ms, [weak = weak_from_this(), event = std::move(event)] {
    if (const std::shared_ptr<SimNode> self = weak.lock()) event(*self);
  });
}

void SimNode::StepWithin(int64_t pause_ms) {
  const int64_t due_ms = std::max(stepped_ms_ + pause_ms, world_.now_ms + 2);
  if (!reconciler_ || (step_due_ms_ && *step_due_ms_ <= due_ms)) return;
  step_due_ms_ = due_ms;
  After(due_ms - world_.now_ms, [due_ms](SimNode& self) {
    if (self.step_due_ms_ == due_ms) self.Step();
  });
}

void SimNode::Step() {
  hasty_steps_ = world_.now_ms - stepped_ms_ < 10 ? hasty_steps_ + 1 : 0;
  if (hasty_steps_ > kHastyStepsMax) world_.Fail(host_.name + " steps in a busy loop");
  stepped_ms_ = world_.now_ms;
  step_due_ms_.reset();
  world_.Count("step");
  {
    const StorageScope scope(&host_.storage);
    reconciler_->Step();
  }
  if (reconciler_->context().orders.may_pass_keys()) is_withholding_keys_ = false;
  if (!host_.storage.is_database_away) read_ms_ = world_.now_ms;
  StepWithin(kPollMs);
  CheckAfterStep(*this);
  if (host_.is_losing_power && host_.storage.writes_left == 0) {
    world_.Note("lost_power", host_.name);
    host_.node = nullptr;
  }
}

void SimNode::Log(const LogRecord& record) {
  const std::string line = FormatRecord(record).substr(record.event.size());
  world_.Note(record.event, host_.name + absl::StrReplaceAll(line, {{world_.directory, ""}}));
  if (record.event == "leaked_keys_destroyed") ExcuseUnknownHosts(*this);
}

absl::StatusOr<KeyRows> SimNode::Rows() const {
  SOTTO_ASSIGN_OR_RETURN(KeyRows rows, table_->Read());
  reconciler_->context().DropUncounted(&rows);
  return rows;
}

// ---- the member table ---------------------------------------------------------------------------

bool SimNode::SeesAlive(const Host& other) const {
  const auto member = members_.find(other.index);
  return member != members_.end() && member->second.state == MemberState::kAlive;
}

void SimNode::SetMember(size_t index, Member member) {
  const bool is_new = members_.insert_or_assign(index, member).second;
  view_ = nullptr;
  if (extension_) extension_->OnMember(world_.hosts[index], member.state);
  if (is_new && member.state == MemberState::kAlive && !world_.shared_database) {
    Wake(KeyWake::kHint);
  }
}

void SimNode::SeeAlive(const Host& other) {
  if (SeesAlive(other) && members_[other.index].boot == other.boots) {
    members_[other.index].heard_ms = world_.now_ms;
    return;
  }
  host_.peers.insert(other.name);
  SetMember(other.index, {MemberState::kAlive, other.boots, other.role == Role::kLegacy,
                          world_.now_ms, world_.now_ms});
}

std::shared_ptr<const NodeView> SimNode::View() const {
  if (view_ == nullptr) {
    view_ = std::make_shared<NodeView>();
    std::map<std::string, Member> by_name{
        {host_.name, {.boot = host_.boots, .since_ms = kStartMs}}};
    for (const auto& [index, member] : members_) by_name[world_.hosts[index].name] = member;
    for (const auto& [name, member] : by_name) {
      MemberInfo& info = view_->members.emplace_back();
      info.name = name;
      info.state = member.state;
      info.incarnation = Incarnation::Of(member.boot, 0);
      info.since = InstantAt(member.since_ms);
      info.claims = ClaimsOf(member.is_legacy, world_.Find(name)->role);
      info.is_self = name == host_.name;
    }
    view_->leader = LeaderOf(view_->members);
    view_->contacts.push_back({.address = "seed"});
    view_->contacts.back().configured = true;
    view_->sealing_key = sealing();
    if (extension_) extension_->CompleteView(view_.get());
  }
  if (extension_) view_->record_status = writer_.status();
  view_->now = InstantAt(world_.now_ms);
  return view_;
}

// ---- keys ---------------------------------------------------------------------------------------

absl::Status SimNode::RefreshKeys() { return SetKeys(courier()->Keys()); }

absl::Status SimNode::SetKeys(const KeySet& set) {
  Keyring next;
  for (const ClusterKeyRef& key : set.keys) SOTTO_RETURN_IF_ERROR(next.Install(key));
  SOTTO_RETURN_IF_ERROR(next.Use(set.sealing));
  for (const ClusterKeyRef& key : ring_.keys()) {
    if (next.Find(key->id()) != nullptr) continue;
    codec_->ForgetKey(key->id());
    held_since_ms_.erase(key->id());
  }
  ring_ = std::move(next);
  view_ = nullptr;
  for (const ClusterKeyRef& key : set.keys) {
    held_since_ms_.try_emplace(key->id(), world_.now_ms);
    host_.had.insert(key->id());
    world_.keys.try_emplace(key->id(), World::Key{key});
  }
  int64_t& first_used_ms = world_.keys[set.sealing].first_used_ms;
  if (first_used_ms == 0) first_used_ms = world_.now_ms;
  return absl::OkStatus();
}

void SimNode::TakeKey(const std::string& wrapped, const std::string& labels) {
  if (!reconciler_) return;
  const absl::Status status = courier()->TakeLabelled(wrapped, labels);
  if (status.ok()) world_.Require(RefreshKeys(), host_.name + " cannot use its ring");
  world_.Note(status.ok() ? "key_taken" : "key_refused", host_.name + " " + ErrorCode(status));
}

void SimNode::NoteUnknownKey(KeyId id) {
  if (!reconciler_ || world_.now_ms < unknown_key_after_ms_) return;
  unknown_key_after_ms_ = world_.now_ms + 1'000;
  if (courier()->OnUnknownKey(id)) SeekKeys({});
}

void SimNode::ConsiderSealing(KeyId id) {
  const ClusterKeyRef key = ring_.Find(id);
  if (!reconciler_ || !key || key->generation() <= ring_.sealing()->generation()) return;
  if (courier()->UseNewer(id)) world_.Require(RefreshKeys(), host_.name + " cannot use its ring");
}

void SimNode::SeekKeys(std::string_view member) {
  if (world_.now_ms < seek_after_ms_) return;
  seek_after_ms_ = world_.now_ms + (member.empty() ? 1'000 : 150);
  Host* other = world_.Find(std::string(member));
  if (other == nullptr || !SeesAlive(*other)) {
    other = world_.Pick([this](const Host& one) { return SeesAlive(one); });
  }
  if (other != nullptr) Dial(*this, *other);
}

// ---- the cluster record -------------------------------------------------------------------------

bool SimNode::Refuses(const Host& other) const { return Revokes(record_, other); }

void SimNode::LearnRecord(std::string_view lines) {
  ClusterRecord next = record_;
  if (!reconciler_ || !next.Merge(lines, kCluster, ClusterAuthority().certificates)) return;
  // A node cannot load a record that evicts it.
  if (Revokes(next, host_)) return;
  record_ = std::move(next);
  view_ = nullptr;
  world_.Note("record_learned", absl::StrCat(host_.name, " ", record_.evictions().size()));
  TellRecord();
  if (!extension_) CheckNewRecord(*this);  // it assumes that no name is ever reused
  writer_.OnChanged();
  StoreRecord();
}

void SimNode::TellRecord() {
  if (knows_labels()) return courier()->OnRecord(record_);
  ClusterRecord without_orders;
  without_orders.Merge(record_.evictions().Text(), kCluster, ClusterAuthority().certificates);
  courier()->OnRecord(without_orders);
  for (const ClusterKeyRef& key : ring_.keys()) courier()->OnExposed(key->id());
}

absl::Status SimNode::MergeRecord(std::string_view lines) {
  if (absl::StrCat("\n", std::string(lines)).find("\n" + host_.name + " ") != std::string::npos) {
    return CodedError(absl::StatusCode::kPermissionDenied, "EVICTED", "this node is evicted");
  }
  LearnRecord(lines);
  return record_.Covers(lines) ? absl::OkStatus() : absl::InvalidArgumentError("not signed");
}

void SimNode::StoreRecord() {
  if (!writer_.BeginWrite(Instant() + Duration::Millis(world_.now_ms))) return;
  // The write runs on another thread, so the process can end before it.
  After(world_.Between(1, 80), [text = record_.Text()](SimNode& self) {
    const StorageScope scope(&self.host_.storage);
    self.writer_.EndWrite(WriteEvicted(self.host_.directory, text));
    if (self.writer_.is_durable()) self.host_.confirmed.record = self.record_.Text();
    self.After(self.writer_.status().ok() ? 0 : 1'000, &SimNode::StoreRecord);
  });
}

// ---- queries ------------------------------------------------------------------------------------

absl::Status SimNode::Ask(uint64_t number, std::string payload, std::vector<std::string> names) {
  queries_paid_ms_ = std::max(queries_paid_ms_, world_.now_ms);
  if (queries_paid_ms_ - world_.now_ms >= kQueryBurst * kQueryCostMs) {
    return absl::ResourceExhaustedError("too many queries");
  }
  queries_paid_ms_ += kQueryCostMs;
  world_.Note("query", absl::StrCat(host_.name, " ", payload));
  std::set<size_t>& silent = silent_[number];
  for (Host& other : world_.hosts) {
    if (&other != &host_ && !SeesAlive(other)) continue;
    if (!names.empty() && std::find(names.begin(), names.end(), other.name) == names.end())
      continue;
    silent.insert(other.index);
    Gossip(*this, other, [&from = host_, number, payload](SimNode& to) {
      to.OnKeysQuery(from, number, payload);
    });
  }
  After(silent.empty() ? 1 : kAskTimeoutMs, [number](SimNode& self) { self.EndQuery(number); });
  return absl::OkStatus();
}

void SimNode::OnKeysQuery(const Host& from, uint64_t number, const std::string& payload) {
  ReceivedQuery query{from.name, std::string(kKeysQueryName), payload};
  if (!knows_labels()) query.payload = absl::StrReplaceAll(payload, {{" orders=", " ?"}});
  ++received_count_;
  std::memcpy(query.id.bytes.data(), &received_count_, sizeof(received_count_));
  received_[query.id] = {from.node, number};
  if (!reconciler_) {
    return Answer(query.id, EncodeKeyClaim({1, 1, sealing(), sealing()}));
  }
  const std::vector<std::string> words = absl::StrSplit(payload, ' ');
  uint64_t generation = 0;
  if (!absl::SimpleAtoi(words.front(), &generation)) generation = 0;
  bool seeks = courier()->OnKeysAsked(generation);
  for (const std::string& word : words) {
    if (const std::optional<KeyId> told = ParseKeyId(word)) {
      seeks = courier()->OnKeyTold(*told, from.name) || seeks;
    } else if (const auto removed = ParseKeyId(word.substr(word.starts_with('-') ? 1 : 0))) {
      courier()->OnKeyRemoved(*removed, from.name);
    }
  }
  if (seeks) SeekKeys(from.name);
  if (!courier()->AnswersLater(query)) Answer(query.id, courier()->Claim(sealing(), 0));
}

void SimNode::Answer(const QueryId& query, std::string_view payload) {
  const auto received = received_.extract(query);
  const std::shared_ptr<SimNode> asker = received ? received.mapped().from.lock() : nullptr;
  if (asker == nullptr) return;
  NoteClaim(*this, payload);
  std::string text =
      host_.role == Role::kLiar ? FalseClaim(*this, *asker, payload) : std::string(payload);
  if (!knows_labels()) text = absl::StrReplaceAll(text, {{" orders=", " ?"}});
  SendDirectly(*this, asker->host(),
               [&from = host_, number = received.mapped().number, text](SimNode& to) {
                 to.OnAnswer(from, number, text);
               });
}

void SimNode::OnAnswer(const Host& from, uint64_t number, const std::string& payload) {
  const auto silent = silent_.find(number);
  if (silent == silent_.end() || silent->second.erase(from.index) == 0) return;
  reconciler_->survey().OnAnswer(number, from.name, payload);
  if (silent->second.empty()) EndQuery(number);
}

void SimNode::EndQuery(uint64_t number) {
  if (silent_.erase(number) != 0) reconciler_->survey().OnEnd(number);
}

}  // namespace sotto::rotation_sim
