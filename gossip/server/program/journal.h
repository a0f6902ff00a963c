// Priorities for the lines that a service writes to the systemd journal.
#ifndef SOTTO_GOSSIP_SERVER_PROGRAM_JOURNAL_H_
#define SOTTO_GOSSIP_SERVER_PROGRAM_JOURNAL_H_

#include <string>
#include <string_view>

#include "sotto/log.h"

namespace sotto {

// Whether standard error goes to the journal.
bool IsJournal();

// systemd reads this at the start of a line as its priority.
std::string_view JournalPrefix(LogLevel level);

// `text` for standard error. If that is the journal, each line begins with the priority of `level`.
std::string WithJournalPriority(std::string_view text, LogLevel level);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_PROGRAM_JOURNAL_H_
