// Formats an accuser's evidence as a sentence.
#ifndef SOTTO_GOSSIP_SERVER_EVIDENCE_TEXT_H_
#define SOTTO_GOSSIP_SERVER_EVIDENCE_TEXT_H_

#include <string>
#include <vector>

#include "sotto/case_book.h"

namespace sotto {

// Describes the results of the direct, indirect and TCP probes, and how long the member was silent.
std::string EvidenceText(const Accuser& accuser);

// The latest accuser's name and evidence, for an event line. Empty if there is no accuser.
std::string LastEvidence(const std::vector<SuspicionCase>& cases);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_EVIDENCE_TEXT_H_
