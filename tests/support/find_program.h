// Finds the system's programs that tests run. required_programs_test.py lists the missing ones.
#ifndef SOTTO_TESTS_SUPPORT_FIND_PROGRAM_H_
#define SOTTO_TESTS_SUPPORT_FIND_PROGRAM_H_

#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <string>

namespace sotto {

// Returns the program's path, or `name` if it is not installed. Servers are often outside an
// ordinary user's PATH, so their usual directories follow it.
inline std::string FindProgram(const std::string& name) {
  const char* const path = std::getenv("PATH");
  std::istringstream directories(std::string(path != nullptr ? path : "/usr/bin:/bin") +
                                 ":/usr/sbin:/sbin:/usr/libexec");
  for (std::string file; std::getline(directories, file, ':');) {
    if (!file.starts_with('/')) continue;
    file.append("/").append(name);
    if (access(file.c_str(), X_OK) == 0) return file;
  }
  return name;
}

inline bool HasProgram(const std::string& name) { return FindProgram(name) != name; }

// The LD_PRELOAD value for the thread-safe libfaketime. It is empty if faketime is not installed.
inline std::string FaketimeLibrary() {
  // faketime fails if a killed process with the same pid has left its semaphore behind.
  FILE* const output =
      popen("for _ in $(seq 200); do faketime -m -f +0 printenv LD_PRELOAD && break; done", "r");
  if (output == nullptr) return "";
  std::array<char, 4096> buffer{};
  const std::string text(buffer.data(), std::fread(buffer.data(), 1, buffer.size(), output));
  pclose(output);
  return text.substr(0, text.find('\n'));
}

}  // namespace sotto

#endif  // SOTTO_TESTS_SUPPORT_FIND_PROGRAM_H_
