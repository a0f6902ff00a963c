// forumd runs one replica of the forum. It takes its settings from SOTTO_* variables.
// Each line of its standard input is a command, in place of a real API:
//   get PAGE | changed PAGE | ban USER REASON | banned USER | leader | visits
#include <poll.h>
#include <sotto/server.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <fstream>
#include <iostream>
#include <sstream>
#include <string>

#include "forum.h"

namespace {

void Print(const std::string& line) { std::cout << line + "\n" << std::flush; }

// A file in the current directory stands for a row of the database.
std::string LoadPage(const std::string& page) {
  std::string line;
  std::getline(std::ifstream(page), line);
  return line;
}

void PrintVisits(const Forum::Visits& visits) {
  std::string line = std::to_string(visits.total) + " visits";
  for (const std::string& member : visits.missing) line += ", without " + member;
  Print(line);
}

void RunCommand(Forum& forum, const std::string& line) {
  std::string command;
  std::string name;
  std::string reason;
  std::istringstream words(line);
  std::getline(words >> command >> name >> std::ws, reason);
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  if (command == "get") {
    Print(forum.Visit(name));
  } else if (command == "changed") {
    forum.pages.Invalidate(name);
  } else if (command == "ban") {
    Print(forum.bans.Set(name, reason, now / std::chrono::microseconds(1)).ToString());
  } else if (command == "banned") {
    Print(forum.bans.Get(name).value_or("no"));
  } else if (command == "leader") {
    Print(forum.leader.Name().value_or("unknown"));
  } else if (command == "visits") {
    forum.CountVisits(PrintVisits);
  } else {
    Print("unknown command");
  }
}

// Runs until SIGTERM, SIGINT, `sotto leave` or the end of the input.
void ServeCommands(sotto::Server& server, Forum& forum) {
  std::setvbuf(stdin, nullptr, _IONBF, 0);  // poll() cannot see buffered lines
  pollfd input{.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
  while (!server.WaitForStop(std::chrono::milliseconds(0))) {
    if (poll(&input, 1, /*timeout=*/100) <= 0) continue;
    std::string line;
    if (!std::getline(std::cin, line)) return;
    RunCommand(forum, line);
  }
}

absl::Status Run() {
  const auto server = sotto::Server::Start({.log = sotto::StderrLog(), .handle_signals = true});
  if (!server.ok()) return server.status();
  {
    const auto forum = Forum::Start((*server)->agent().cluster(), LoadPage);
    if (!forum.ok()) return forum.status();
    ServeCommands(**server, **forum);
  }  // releases the lock
  return (*server)->Leave(std::chrono::seconds(5));
}

}  // namespace

int main() {
  const absl::Status status = Run();
  if (!status.ok()) std::cerr << sotto::DescribeWithAdvice(status) << "\n";
  return status.ok() ? 0 : 1;
}
