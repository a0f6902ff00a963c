#include "store/agent/discovery/peer_keeper.h"

#include <algorithm>
#include <random>
#include <utility>

#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/node/contacts.h"
#include "gossip/protocol/event.h"

namespace sotto {
PeerKeeper::PeerKeeper(std::unique_ptr<PeerBook> book, LogSink log, std::chrono::milliseconds pause)
    : log_(std::move(log)), pause_(pause), book_(std::move(book)) {}

PeerKeeper::~PeerKeeper() {
  {
    std::lock_guard lock(mutex_);
    stop_ = true;
    changed_.notify_all();
  }
  writer_.Join();
  const std::lock_guard book(book_mutex_);
  ApplyNews();
  Save();
}

void PeerKeeper::Note(std::shared_ptr<const NodeView> view) {
  std::lock_guard lock(mutex_);
  view_ = std::move(view);
  WriteSoon();
}

void PeerKeeper::BeginLeave() {
  std::lock_guard lock(mutex_);
  if (!leaving_ && view_) last_view_ = std::exchange(view_, nullptr);
  leaving_ = true;
  WriteSoon();
}

void PeerKeeper::MarkLeft(bool left) {
  std::lock_guard book(book_mutex_);
  ApplyNews();
  {
    std::lock_guard lock(mutex_);
    leaving_ = left;
  }
  book_->set_left(left);
  Save();
}

void PeerKeeper::WriteSoon() {
  const bool is_news = view_ != nullptr || last_view_ != nullptr;
  if (is_news && !writing_) writing_ = writer_.Post([this] { Write(); });
}

void PeerKeeper::Write() {
  std::unique_lock lock(mutex_);
  while (!stop_ && (view_ != nullptr || last_view_ != nullptr)) {
    lock.unlock();
    {
      // The disk may hang here; only MarkLeft waits for it.
      std::lock_guard book(book_mutex_);
      ApplyNews();
      Save();
    }
    lock.lock();
    // A burst of changes is written once.
    changed_.wait_for(lock, pause_, [this] { return stop_; });
  }
  writing_ = false;
}

void PeerKeeper::ApplyNews() {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const NodeView> last = std::exchange(last_view_, nullptr);
  const std::shared_ptr<const NodeView> view = std::exchange(view_, nullptr);
  const bool leaving = leaving_;
  lock.unlock();
  if (last) Apply(*last, /*leaving=*/false);
  if (view) Apply(*view, leaving);
}

void PeerKeeper::Apply(const NodeView& view, bool leaving) {
  const int64_t now_s = UnixSeconds();
  bool has_company = false;
  auto living_left = static_cast<size_t>(std::ranges::count_if(
      view.members, [](const MemberInfo& one) { return !one.is_self && IsLiving(one.state); }));
  for (const MemberInfo& member : view.members) {
    if (member.is_self) continue;
    const bool is_gone =
        member.state == MemberState::kLeft || member.state == MemberState::kForgotten;
    const bool is_living = IsLiving(member.state);
    has_company = has_company || is_living;
    // The later live members would displace this one, and each displacement searches the book.
    if (is_living && living_left-- > PeerBook::kPeersMax) continue;
    if (is_living || (member.state == MemberState::kDead && !book_->Contains(member.name))) {
      const int64_t ago_s = is_living ? 0 : (view.now - member.since).nanos() / 1'000'000'000;
      book_->Set({member.name, member.claims->addresses, now_s - ago_s});
    } else if (is_gone && !leaving) {
      book_->Remove(member.name);
    }
  }
  // Taken out once, and back among the others since.
  if (has_company && !leaving && view.standing.announced) book_->set_left(false);
}

void PeerKeeper::Save() {
  const absl::Status saved = book_->Save();
  if (saved.ok() || !log_) return;
  log_({LogLevel::kWarn,
        "peers_not_kept",
        {{"code", ErrorCode(saved)}, {"message", std::string(saved.message())}}});
}

std::vector<std::string> ChooseContacts(const PeerBook& book, bool rejoin_after_leave, size_t count,
                                        uint64_t seed) {
  if (book.left() && !rejoin_after_leave) return {};
  std::vector<KnownPeer> peers = book.Peers();
  std::mt19937_64 random(seed);
  const size_t fresh = std::min(count / 2, peers.size());
  std::shuffle(peers.begin() + static_cast<ptrdiff_t>(fresh), peers.end(), random);
  if (peers.size() > count) peers.resize(count);
  std::vector<std::string> contacts;
  for (const KnownPeer& peer : peers) contacts.push_back(ToString(peer.addresses.front()));
  return contacts;
}

std::vector<std::string> AddKnownContacts(std::vector<std::string> configured, const PeerBook& book,
                                          bool rejoin_after_leave, uint64_t seed) {
  const size_t room = kContactsMax - std::min(kContactsMax, configured.size());
  std::vector<std::string> known =
      ChooseContacts(book, rejoin_after_leave, std::min(kKnownContactsMax, room), seed);
  std::erase_if(known, [&](const std::string& contact) {
    return std::find(configured.begin(), configured.end(), contact) != configured.end();
  });
  configured.insert(configured.end(), known.begin(), known.end());
  return configured;
}

}  // namespace sotto
