#include "cmd/sotto/rotation/rotation_view.h"

#include <algorithm>
#include <boost/json/object.hpp>
#include <cmath>
#include <map>
#include <ostream>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/output/width.h"
#include "cmd/sotto/progress.h"
#include "cmd/sotto/rotation/rotation_text.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;
using Kind = NodeProgress::Kind;

constexpr size_t kBarCells = 20;
// The block must not be higher than the terminal, or it could not be drawn over.
constexpr size_t kWaitingLinesMax = 10;
constexpr double kSlowMemberS = 5;
const char* const kIndent = "       ";

std::string BarOf(size_t part, size_t whole) {
  const size_t full = whole == 0 ? 0 : part * kBarCells / whole;
  return "[" + std::string(full, '#') + std::string(kBarCells - full, '.') + "] ";
}

// The members that delay the step because they are slow or failing.
std::vector<const NodeProgress*> DelayingMembers(const RotationProgress& progress) {
  std::vector<const NodeProgress*> nodes = progress.Of(Kind::kWaiting);
  std::erase_if(nodes, [](const NodeProgress* node) {
    return node->seconds < kSlowMemberS && node->member.trouble.empty() &&
           node->member.state != "suspect";
  });
  return nodes;
}

// What the terminal and the plain view have in common.
class TextView : public RotationView {
 public:
  void Begin(const RotationRecord& record) override { Print("", BeginText(record)); }

  // After a success, the command prints these after the result.
  void End(const RotationRecord& record) override {
    if (record.end == RotationEnd::kDone) return;
    if (const std::string down = DownHostsText(record); !down.empty()) Print("", down);
    if (record.to.generation != 0 && !record.remark.empty()) Print("Warning: ", record.remark);
  }

 protected:
  explicit TextView(Context& context) : context_(context) {}

  Context& context() const { return context_; }

  size_t Columns() const {
    return static_cast<size_t>(std::max(context_.streams().columns - 1, 20));
  }

  // A terminal gets the text wrapped between words.
  void Print(const std::string& head, const std::string& text) {
    const size_t columns = context_.streams().err_is_terminal ? Columns() : 0;
    context_.err() << WrapWords(head, Escape(text), columns) << std::flush;
  }

 private:
  Context& context_;
};

class TerminalView final : public TextView {
 public:
  explicit TerminalView(Context& context) : TextView(context) {}

  void Begin(const RotationRecord& record) override {
    Erase();
    TextView::Begin(record);
  }

  void Look(const RotationRecord& record) override {
    Erase();
    std::vector<std::string> lines = {BarLine(record)};
    for (const NodeProgress* node : DelayingMembers(record.progress)) {
      lines.push_back(kIndent + WaitingText(node->member, record.progress.step));
    }
    if (lines.size() > kWaitingLinesMax + 1) {
      const size_t rest = lines.size() - kWaitingLinesMax;
      lines.resize(kWaitingLinesMax);
      lines.push_back(kIndent + std::string("and ") + std::to_string(rest) + " more");
    }
    for (size_t i = 0; i < lines.size(); ++i) {
      std::string line = CutToWidth(Escape(lines[i]), Columns());
      if (i > 0 && context().color_err()) line = "\x1b[33m" + line + "\x1b[0m";
      context().err() << line << '\n';
    }
    lines_ = lines.size();
    context().err().flush();
  }

  void StepDone(Step step, double, const RotationRecord& record) override {
    Erase();
    Print(HeadOf(step), StepText(step, record));
  }

  // What stays of a block is its bar: the complaint that follows has the members.
  void End(const RotationRecord& record) override {
    if (lines_ > 0) {
      Erase();
      context().err() << Escape(BarLine(record)) << '\n' << std::flush;
    }
    TextView::End(record);
  }

 private:
  void Erase() {
    if (lines_ > 0) context().err() << "\x1b[" << lines_ << "A\r\x1b[J";
    lines_ = 0;
  }

  static std::string BarLine(const RotationRecord& record) {
    const RotationProgress& progress = record.progress;
    return HeadOf(progress.step) + BarOf(progress.reached, progress.nodes.size()) +
           ReachedText(progress);
  }

  size_t lines_ = 0;  // of the block that stands
};

const char* KindWord(Kind kind) {
  switch (kind) {
    case Kind::kOk:
      return "ok";
    case Kind::kWaiting:
      return "waiting";
    case Kind::kSkipped:
      return "skipped";
    case Kind::kAbsent:
      return "absent";
  }
  return "";
}

class LinesView final : public TextView {
 public:
  explicit LinesView(Context& context) : TextView(context) {}

  void Look(const RotationRecord& record) override {
    const Step step = record.progress.step;
    for (const NodeProgress* node : DelayingMembers(record.progress)) {
      if (named_.insert(node->member.name).second) PrintStep(step, WaitingText(node->member, step));
    }
  }
  void StepDone(Step step, double, const RotationRecord& record) override {
    PrintStep(step, StepText(step, record));
  }

 private:
  void PrintStep(Step step, const std::string& text) {
    Print(NumberText(step) + " " + std::string(NameOf(step)) + ": ", text);
  }

  std::set<std::string> named_;
};

json::value TextOrNull(const std::string& text) {
  return text.empty() ? json::value(nullptr) : json::value(text);
}

double Millis(double seconds) { return std::round(seconds * 1000) / 1000; }

class JsonView final : public RotationView {
 public:
  explicit JsonView(Context& context) : context_(context) {}

  void Begin(const RotationRecord& record) override {
    Print({{"step", "begin"},
           {"cluster", record.cluster},
           {"from", record.from.generation},
           {"to", record.to.generation},
           {"id", record.to.id},
           {"resumed", record.resumed}});
  }

  void Look(const RotationRecord& record) override {
    if (std::exchange(step_, record.progress.step) != record.progress.step) printed_.clear();
    for (const NodeProgress& node : record.progress.nodes) {
      // Ages and durations change all the time, so they are no reason for a new line.
      const std::string now =
          std::string(KindWord(node.kind)) + " " + node.member.state + " " + node.member.trouble;
      if (std::exchange(printed_[node.member.name], now) == now) continue;
      json::object line{{"step", NameOf(record.progress.step)},
                        {"node", node.member.name},
                        {"result", KindWord(node.kind)},
                        {"seconds", Millis(node.seconds)}};
      if (node.kind != Kind::kOk) {
        line["state"] = TextOrNull(node.member.state);
        line["trouble"] = TextOrNull(node.member.trouble);
      }
      Print(line);
    }
  }

  void StepDone(Step step, double seconds, const RotationRecord& record) override {
    json::object line{{"step", NameOf(step)}, {"result", "ok"}, {"seconds", Millis(seconds)}};
    if (step == Step::kSpread || step == Step::kActivate) {
      line["reached"] = record.progress.reached;
      line["known"] = record.progress.nodes.size();
    }
    if (step == Step::kActivate) {
      line["key_drops"] = record.key_drops;
      line["key_drops_members"] = record.key_drops_members;
    }
    if (step == Step::kRetire) {
      line["retire_at"] = TextOrNull(record.retire_at);
      line["removed"] = record.removed;
    }
    Print(line);
  }

  void End(const RotationRecord& record) override {
    json::object line{{"step", "end"},
                      {"result", EndWord(record.end)},
                      {"at", NameOf(record.step)},
                      {"seconds", Millis(record.seconds)}};
    if (record.end != RotationEnd::kDone) {
      line["code"] = RotationComplaint(record, RotationOrder()).code;
    }
    Print(line);
  }

 private:
  static const char* EndWord(RotationEnd end) {
    switch (end) {
      case RotationEnd::kDone:
        return "ok";
      case RotationEnd::kStalled:
        return "stalled";
      case RotationEnd::kInterrupted:
        return "interrupted";
      case RotationEnd::kFailed:
        return "failed";
    }
    return "";
  }

  void Print(const json::object& line) {
    context_.err() << JsonLine(line) << '\n';
    context_.err().flush();
  }

  Context& context_;
  Step step_ = Step::kPrepare;
  std::map<std::string, std::string> printed_;  // the last state of each member in this step
};

}  // namespace

std::unique_ptr<RotationView> MakeRotationView(Context& context) {
  switch (ProgressModeOf(context)) {
    case ProgressMode::kRedraw:
      return std::make_unique<TerminalView>(context);
    case ProgressMode::kPlain:
      return std::make_unique<LinesView>(context);
    case ProgressMode::kJson:
      return std::make_unique<JsonView>(context);
    case ProgressMode::kNone:
      break;
  }
  return std::make_unique<RotationView>();
}

}  // namespace sotto::cli
