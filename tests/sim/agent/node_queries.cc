// node.h: queries and their answers.
#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/succession.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/liar.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

absl::Status SimNode::SendEvent(std::string_view name, std::string_view /*payload*/) {
  world_.Count(std::string(name));
  return absl::OkStatus();
}

absl::Status SimNode::TakeQueryToken() {
  const ProtocolOptions limits;
  const int64_t cost_ms = 1'000 / limits.events_per_s;
  const int64_t paid_ms = std::max(queries_paid_ms_, world_.now_ms) + cost_ms;
  if (paid_ms > world_.now_ms + limits.event_burst * cost_ms) {
    world_.Count("rate_limited");
    return CodedError(absl::StatusCode::kResourceExhausted, "EVENT_RATE_LIMITED", "too many");
  }
  queries_paid_ms_ = paid_ms;
  return absl::OkStatus();
}

absl::Status SimNode::StartQuery(const QueryParams& params, const QueryReplyCallback& on_reply,
                                 const QueryEndCallback& on_end) {
  // A key step is no task, so it gets the refusal at once.
  SOTTO_RETURN_IF_ERROR(SendWithinBudget(
      [this] { return TakeQueryToken(); },
      [this](std::chrono::milliseconds pause) { return Task::IsInside() && Sleep(pause); }));
  world_.Note("query", absl::StrCat(host_.name, " ",
                                    params.name == kKeysQueryName ? params.payload : params.name));
  const uint64_t number = ++world_.queries;
  OpenQuery& open = open_[number] = {{}, on_reply, on_end};
  const auto is_asked = [&names = params.filter.names](const std::string& name) {
    return names.empty() || std::ranges::count(names, name) > 0;
  };
  for (Host& other : world_.hosts) {
    if ((&other != &host_ && !SeesAlive(other)) || !is_asked(other.name)) continue;
    open.silent.insert(other.name);
    SendQuery(*this, other,
              [&from = host_, number, name = params.name, payload = params.payload](SimNode& to) {
                to.OnQuery(from, number, name, payload);
              });
  }
  std::vector<std::string> crowd;  // an answer can change crowd_
  for (const auto& member : crowd_) {
    if (is_asked(member.first)) crowd.push_back(member.first);
  }
  for (const std::string& name : crowd) {
    open.silent.insert(name);
    if (world_.rng.Chance(world_.loss_percent, 100)) continue;
    const std::string answer = world_.answer_for_crowd(name, params);
    if (world_.rng.Chance(world_.loss_percent, 100)) continue;
    After(0, [name, number, answer](SimNode& self) { self.OnAnswer(name, number, answer); });
  }
  After(open.silent.empty() ? 1 : params.timeout.count(),
        [number](SimNode& self) { self.EndQuery(number); });
  return absl::OkStatus();
}

absl::StatusOr<AgentEnv::Answers> SimNode::Ask(QueryParams params) {
  params.timeout = ExtendedTimeout(*View(), params);
  const auto answers = std::make_shared<Answers>();
  SOTTO_RETURN_IF_ERROR(StartQuery(
      params, [answers](const QueryReply& reply) { (*answers)[reply.from] = reply.payload; },
      nullptr));
  Await(params.timeout.count(),
        [this, number = world_.queries] { return !open_.contains(number); });
  return *answers;
}

void SimNode::OnQuery(const Host& from, uint64_t number, std::string_view name,
                      const std::string& payload) {
  ReceivedQuery query{from.name, std::string(name), payload};
  ++received_count_;
  std::memcpy(query.id.bytes.data(), &received_count_, sizeof(received_count_));
  received_[query.id] = {from.node, number, name == kKeysQueryName};
  if (name == kKeysQueryName) return AnswerKeysQuery(query);
  if (name == kEvictedQueryName) return AnswerRecordQuery(query);
  Spawn(0, [this, query] { Answer(query.id, AnswerAgentQuery(query)); });
}

void SimNode::AnswerKeysQuery(const ReceivedQuery& query) {
  const std::vector<std::string> words = absl::StrSplit(query.payload, ' ');
  uint64_t generation = 0;
  if (!absl::SimpleAtoi(words.front(), &generation)) generation = 0;
  bool seeks = courier()->OnKeysAsked(generation);
  for (const std::string& word : words) {
    if (const std::optional<KeyId> told = ParseKeyId(word)) {
      seeks = courier()->OnKeyTold(*told, query.from) || seeks;
    } else if (const auto removed = ParseKeyId(word.substr(word.starts_with('-') ? 1 : 0))) {
      courier()->OnKeyRemoved(*removed, query.from);
    }
  }
  if (seeks) SyncSoon(query.from);
  if (!courier()->AnswersLater(query)) Answer(query.id, courier()->Claim(sealing(), 0));
}

std::string SimNode::AnswerAgentQuery(const ReceivedQuery& query) {
  if (query.name == kAgentQueryName) return agent_->queries->Answer(query);
  CertificateKeeper& keeper = *agent_->tls->keeper();
  if (query.name == kCertificateDueQueryName) {
    return keeper.Request(*certificate_, WantsEarlyRenewal(query.payload, *certificate_, *trust_));
  }
  if (query.name != kCertificateQueryName) world_.Fail("the model lacks the query " + query.name);
  keeper.Take(query.payload, Tls());
  return "";
}

void SimNode::Answer(const QueryId& query, std::string_view payload) {
  const auto received = received_.extract(query);
  const std::shared_ptr<SimNode> asker = received ? received.mapped().from.lock() : nullptr;
  if (asker == nullptr) return;
  std::string text(payload);
  if (received.mapped().is_about_keys) {
    NoteClaim(*this, payload);
    if (host_.role == Role::kLiar) text = FalseClaim(*this, *asker, payload);
  }
  SendAnswer(*this, asker->host(),
             [&from = host_, number = received.mapped().number, text](SimNode& to) {
               to.OnAnswer(from.name, number, text);
             });
}

void SimNode::OnAnswer(const std::string& from, uint64_t number, const std::string& payload) {
  const auto open = open_.find(number);
  if (open == open_.end() || open->second.silent.erase(from) == 0) return;
  if (open->second.on_reply) open->second.on_reply({from, false, payload});
  if (open->second.silent.empty()) EndQuery(number);
}

void SimNode::EndQuery(uint64_t number) {
  const auto open = open_.extract(number);
  if (!open) return;
  if (open.mapped().on_end) open.mapped().on_end({});
  if (!tasks_.empty()) After(0, &SimNode::ResumeTasks);
}

}  // namespace sotto::agent_sim
