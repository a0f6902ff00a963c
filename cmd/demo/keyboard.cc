#include "cmd/demo/keyboard.h"

#include <signal.h>
#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"

namespace sotto {

namespace {
constexpr std::chrono::milliseconds kKeyPoll{150};
}  // namespace

void Keyboard::Help() {
  say_.Plain("");
  say_.Plain("[p] partition network  [k] kill a node    [f] freeze a node  [h] heal and unfreeze");
  say_.Plain("[l] graceful leave     [r] restart nodes  [m] list members   [x] unauthorized joins");
  say_.Plain("[t] run the full demo  [q] quit and clean up");
  say_.Plain(absl::StrCat("In another terminal: sotto --target unix:", lab_.File(0, "admin.sock"),
                          " members"));
}

int Keyboard::Victim() {
  const std::vector<int> running = story_.Running();
  for (size_t i = running.size(); i-- > 1;) {
    if (!frozen_.contains(running[i])) return running[i];
  }
  say_.Say("Only one node is running. Press [r] to restart the others.");
  return -1;
}

void Keyboard::Report(const absl::Status& status) {
  if (!status.ok()) say_.Say(Describe(status));
}

void Keyboard::Kill() {
  const int victim = Victim();
  if (victim < 0) return;
  say_.Step(absl::StrCat("Killing ", lab_.name(victim), " with SIGKILL."));
  lab_.Kill(victim);
}

void Keyboard::Freeze() {
  const int victim = Victim();
  if (victim < 0) return;
  say_.Step(
      absl::StrCat("Freezing ", lab_.name(victim), " with SIGSTOP. Press [h] to unfreeze it."));
  lab_.process(victim)->Signal(SIGSTOP);
  frozen_.insert(victim);
}

void Keyboard::Leave() {
  const int node = Victim();
  if (node < 0) return;
  say_.Step(absl::StrCat(lab_.name(node), " is leaving the cluster gracefully."));
  Report(lab_.CommandClient(node).Call(api::kPostLeave, {.timeout_s = 5}).status());
}

void Keyboard::Restart() {
  for (int node = 0; node < Story::kNodes; node++) {
    if (lab_.process(node)->Running()) continue;
    say_.Step(absl::StrCat("Starting ", lab_.name(node), "."));
    next_event_.erase(node);
    Report(lab_.Start(node));
  }
}

void Keyboard::HealAll() {
  say_.Step("Healing the network and unfreezing all nodes.");
  for (const int node : frozen_) lab_.process(node)->Signal(SIGCONT);
  frozen_.clear();
  lab_.relay()->Heal();
}

bool Keyboard::Act(char key) {
  switch (key) {
    case 'q':
      return false;
    case 'p':
      story_.Partition();
      break;
    case 'k':
      Kill();
      break;
    case 'f':
      Freeze();
      break;
    case 'h':
      HealAll();
      break;
    case 'l':
      Leave();
      break;
    case 'r':
      Restart();
      break;
    case 'm':
      for (const int node : story_.Running()) {
        if (!frozen_.contains(node)) return story_.ShowMembers(node), true;
      }
      break;
    case 'x':
      Report(story_.Foreigners());
      break;
    case 't':
      HealAll();
      Restart();
      Report(story_.Tell());
      next_event_.clear();
      Help();
      break;
    default:
      Help();
  }
  return true;
}

// What each daemon reports since we last asked. A frozen one is not asked: it would not answer.
void Keyboard::PrintNews() {
  for (const int node : story_.Running()) {
    if (frozen_.contains(node)) continue;
    const auto since = static_cast<uint64_t>(next_event_[node]);
    api::EventsRequest request{.limit = 200};
    if (since != 0) request.since = since;  // otherwise the page ends at the latest event
    const auto answer = lab_.Client(node).Call(api::kGetEvents, request);
    if (!answer.ok() || !answer->next) continue;
    next_event_[node] = static_cast<int64_t>(*answer->next);
    if (since == 0) continue;  // the story has already shown the earlier events
    for (const api::Event& event : answer->data) {
      say_.Say(absl::StrCat(lab_.name(node), ": ", event.member, " ", event.event));
    }
  }
}

void Keyboard::Run() {
  Help();
  RawTerminal terminal;
  PrintNews();
  while (!lab_.interrupted || !lab_.interrupted()) {
    const char key = terminal.Key(kKeyPoll);
    if (key != 0 && !Act(key)) return;
    PrintNews();
  }
}

}  // namespace sotto
