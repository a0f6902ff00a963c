#include "tools/bench/measure.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <sstream>
#include <utility>

namespace sotto::bench {

double CpuSeconds() {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  const auto seconds = [](const timeval& t) {
    return static_cast<double>(t.tv_sec) + static_cast<double>(t.tv_usec) / 1e6;
  };
  return seconds(usage.ru_utime) + seconds(usage.ru_stime);
}

int64_t ResidentBytes() {
  std::ifstream file("/proc/self/statm");
  int64_t total = 0;
  int64_t resident = 0;
  file >> total >> resident;
  return resident * sysconf(_SC_PAGESIZE);
}

Traffic LoopbackTraffic() {
  std::ifstream file("/proc/net/dev");
  std::string line;
  while (std::getline(file, line)) {
    const size_t colon = line.find(':');
    const size_t name = line.find_first_not_of(' ');
    if (colon == std::string::npos || line.substr(name, colon - name) != "lo") continue;
    std::istringstream fields(line.substr(colon + 1));
    Traffic traffic;
    fields >> traffic.bytes >> traffic.packets;
    return traffic;
  }
  return {};
}

double Percentile(std::vector<double> samples, double part) {
  if (samples.empty()) return -1;
  std::ranges::sort(samples, {}, [](double sample) { return std::pair(sample < 0, sample); });
  return samples[static_cast<size_t>(part * static_cast<double>(samples.size() - 1))];
}

Progress::Progress() : terminal_(isatty(STDERR_FILENO) == 1) {}

void Progress::Say(const std::string& text) {
  if (!terminal_) return;
  std::fprintf(stderr, "\r\033[K%s", text.c_str());
  std::fflush(stderr);
  open_ = true;
}

void Progress::Clear() {
  if (!open_) return;
  std::fputs("\r\033[K", stderr);
  std::fflush(stderr);
  open_ = false;
}

}  // namespace sotto::bench
