#include "gossip/protocol/events/query_tables.h"

#include <algorithm>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/base/rate_limit.h"
#include "gossip/protocol/events/event_store.h"

namespace sotto {
namespace {

constexpr int kSilent = 0;
constexpr int kAcked = 1;
constexpr int kAnswered = 2;
constexpr int kUnhandled = 3;  // also counts as answered

}  // namespace

// ---- own ----------------------------------------------------------------------------------------

bool OwnQueries::IsFull(SendBudget budget) const {
  size_t count = 0;
  for (const auto& [key, open] : open_) count += BudgetOf(*open.query->said) == budget;
  return count >= kOpenMax;
}

void OwnQueries::Open(Instant now, const StatementRef& query, std::vector<std::string> expected,
                      Instant ends_at, Duration again_after) {
  Query entry{query, ends_at, now + again_after, again_after, {}, {}, 0, 0};
  for (std::string& name : expected) entry.members.emplace(std::move(name), kSilent);
  open_.insert_or_assign(KeyOfQuery(query->hash), std::move(entry));
}

OwnQueries::Heard OwnQueries::Hear(const QueryKey& query, std::string_view from, bool is_ack,
                                   Hash256* id, bool unhandled) {
  const auto it = open_.find(query);
  if (it == open_.end()) return Heard::kLate;
  const auto member = it->second.members.find(from);
  if (member == it->second.members.end()) return Heard::kUnasked;
  const int state = is_ack ? kAcked : kAnswered;
  if (member->second >= state) return Heard::kDuplicate;
  if (member->second == kSilent) ++it->second.acked;
  if (!is_ack) ++it->second.answered;
  member->second = unhandled ? kUnhandled : state;
  *id = it->second.query->hash;
  return is_ack ? Heard::kAck : Heard::kAnswer;
}

QuerySummary OwnQueries::SummaryOf(const Query& query) {
  QuerySummary summary;
  summary.expected = query.members.size();
  summary.acked = query.acked;
  summary.answered = query.answered;
  for (const auto& [name, state] : query.members) {
    if (state == kSilent) summary.silent.push_back(name);
    if (state == kUnhandled) summary.unhandled.push_back(name);
  }
  summary.timed_out = query.answered < query.members.size();
  return summary;
}

std::vector<std::string> OwnQueries::Silent(const Hash256& query) const {
  return SummaryOf(open_.at(KeyOfQuery(query))).silent;
}

bool OwnQueries::AwaitsAnswer(const Hash256& query, std::string_view member) const {
  const auto open = open_.find(KeyOfQuery(query));
  if (open == open_.end()) return false;
  const auto asked = open->second.members.find(member);
  return asked != open->second.members.end() && asked->second < kAnswered;
}

std::vector<OwnQueries::Ended> OwnQueries::TakeEnded(Instant now) {
  std::vector<Ended> ended;
  std::erase_if(open_, [&](const auto& entry) {
    const Query& query = entry.second;
    if (query.answered < query.members.size() && now < query.ends_at) return false;
    ended.push_back({query.query->hash, SummaryOf(query)});
    return true;
  });
  return ended;
}

std::vector<OwnQueries::Again> OwnQueries::TakeAgain(Instant now) {
  std::vector<Again> all;
  for (auto& [key, query] : open_) {
    if (now < query.again_at || now >= query.ends_at) continue;
    query.again_after = query.again_after * 2;
    query.again_at = now + query.again_after;
    Again again{query.query, {}};
    auto next = query.members.upper_bound(query.asked_last);
    for (size_t i = 0; i < query.members.size() && again.silent.size() < kAskedAgainMax; ++i) {
      if (next == query.members.end()) next = query.members.begin();
      if (next->second == kSilent) again.silent.push_back(next->first);
      ++next;
    }
    if (again.silent.empty()) continue;
    query.asked_last = again.silent.back();
    all.push_back(std::move(again));
  }
  return all;
}

Instant OwnQueries::NextDue() const {
  Instant next = Instant::Never();
  for (const auto& [key, query] : open_) next = std::min({next, query.ends_at, query.again_at});
  return next;
}

// ---- heard --------------------------------------------------------------------------------------

bool HeardQueries::Admit(const Statement& query) {
  SOTTO_CHECK(query.said && std::holds_alternative<SaidQuery>(*query.said));
  const uint64_t lamport = std::get<SaidQuery>(*query.said).lamport;
  const uint32_t boot_number = query.incarnation.boot_number();
  auto it = origins_.find(query.signer);
  if (it == origins_.end()) {
    if (origins_.size() >= kOriginsMax) {
      origins_.erase(
          std::ranges::min_element(origins_, {}, [](auto& one) { return one.second.used; }));
    }
    it = origins_.emplace(query.signer, Record{boot_number, 0, {}, 0, query.certificate}).first;
  }
  Record& record = it->second;
  record.used = next_use_++;
  // A host that replaces another counts its boots from 1 again, and has a new certificate.
  if (boot_number < record.boot_number && query.certificate == record.certificate) return false;
  if (boot_number != record.boot_number) record = {boot_number, 0, {}, record.used, {}};
  if (lamport <= record.floor || !record.recent.insert(lamport).second) return false;
  record.certificate = query.certificate;
  if (record.recent.size() > kRecentMax) {
    record.floor = *record.recent.begin();
    record.recent.erase(record.recent.begin());
  }
  return true;
}

void HeardQueries::DropEnded(Instant now) {
  std::erase_if(open_, [now](const auto& entry) { return entry.second.deadline <= now; });
}

bool HeardQueries::Keep(Instant now, const StatementRef& query, Instant deadline) {
  DropEnded(now);
  const SendBudget budget = BudgetOf(*query->said);
  size_t of_budget = 0, of_origin = 0;
  for (const auto& [key, open] : open_) {
    if (BudgetOf(*open.query->said) != budget) continue;
    ++of_budget;
    of_origin += open.query->signer == query->signer;
  }
  if (of_budget >= kOpenMax || of_origin >= kOpenPerOriginMax) return false;
  open_.insert_or_assign(KeyOfQuery(query->hash), Open{query, deadline, false});
  return true;
}

void HeardQueries::Close(const QueryKey& query) { open_.erase(query); }

HeardQueries::Open* HeardQueries::Find(Instant now, const QueryKey& query) {
  DropEnded(now);
  const auto it = open_.find(query);
  return it == open_.end() ? nullptr : &it->second;
}

// ---- outbox -------------------------------------------------------------------------------------

void AnswerOutbox::Add(Instant due, StatementRef answer, int relays, Instant deadline,
                       Duration interval) {
  const auto& said = std::get<SaidAnswer>(*answer->said);
  const auto ack = entries_.find({said.query, true});
  if (!said.is_ack && ack != entries_.end()) entries_.erase(ack);
  const auto of_origin = std::count_if(entries_.begin(), entries_.end(), [&](const auto& entry) {
    return std::get<SaidAnswer>(*entry.second.answer->said).origin == said.origin;
  });
  if (entries_.size() >= kEntriesMax || of_origin >= static_cast<std::ptrdiff_t>(kPerOriginMax)) {
    return;
  }
  entries_.insert_or_assign({said.query, said.is_ack},
                            Entry{std::move(answer), relays, deadline, due, interval, 0});
}

void AnswerOutbox::DropOf(std::string_view origin) {
  std::erase_if(entries_, [&](const auto& entry) {
    return std::get<SaidAnswer>(*entry.second.answer->said).origin == origin;
  });
}

void AnswerOutbox::Confirm(uint64_t prefix, std::string_view origin) {
  std::erase_if(entries_, [&](const auto& entry) {
    const Statement& answer = *entry.second.answer;
    return PrefixOf(answer.hash) == prefix && std::get<SaidAnswer>(*answer.said).origin == origin;
  });
}

StatementRef AnswerOutbox::Find(const QueryKey& query) const {
  const auto it = entries_.find({query, false});
  return it == entries_.end() ? nullptr : it->second.answer;
}

std::vector<AnswerOutbox::Due> AnswerOutbox::TakeDue(Instant now) {
  std::vector<Due> due;
  for (auto next = entries_.begin(); next != entries_.end();) {
    const auto it = next++;
    Entry& entry = it->second;
    if (entry.due > now) continue;
    if (now >= entry.deadline && entry.sends > 0) {
      entries_.erase(it);
    } else {
      const auto& said = std::get<SaidAnswer>(*entry.answer->said);
      ++entry.sends;
      const int relays = entry.sends <= kRelayedSendsMax ? entry.relays : 0;
      due.push_back({entry.answer, said.origin, relays, entry.sends});
      const Duration pause =
          DoublingPause(entry.interval, entry.interval * kSlowestIntervals, entry.sends - 1);
      entry.due = std::min(now + pause, std::max(entry.deadline, now));
      // What is due at its deadline is only taken out.
      if (entry.due <= now || entry.sends >= kSendsMax) entries_.erase(it);
    }
  }
  return due;
}

Instant AnswerOutbox::NextDue() const {
  Instant next = Instant::Never();
  for (const auto& [key, entry] : entries_) next = std::min(next, entry.due);
  return next;
}

}  // namespace sotto
