// The verbs of `sotto`, one a file. Each adds itself to the tree: its sub-verbs, flags and
// examples, and through Verb::Run what it does.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_COMMANDS_H_
#define SOTTO_CMD_SOTTO_COMMANDS_COMMANDS_H_

#include "cmd/sotto/context.h"

namespace sotto::cli {

class Verb;

void AddBackup(Verb& root);
void AddBootstrap(Verb& root);
void AddCa(Verb& root);
void AddCerts(Verb& root);
void AddCheck(Verb& root);
void AddCompletion(Verb& root);
void AddConfig(Verb& root);
void AddDashboard(Verb& root);
void AddDebug(Verb& root);
void AddDoctor(Verb& root);
void AddEvent(Verb& root);
void AddEvents(Verb& root);
void AddExplain(Verb& root);
void AddForget(Verb& root);
void AddEvict(Verb& root);
void AddInit(Verb& root);
void AddInvite(Verb& root);
void AddIssuerVerbs(Verb& root);
void AddJoin(Verb& root);
void AddKek(Verb& root);
void AddKeys(Verb& root);
void AddLeave(Verb& root);
void AddMembers(Verb& root);
void AddMkpasswd(Verb& root);
void AddOwner(Verb& root);
void AddPing(Verb& root);
void AddQuery(Verb& root);
void AddReach(Verb& root);
void AddReload(Verb& root);
void AddRender(Verb& root);
void AddReset(Verb& root);
void AddRestore(Verb& root);
void AddRtt(Verb& root);
void AddRun(Verb& root);
void AddServices(Verb& root);
void AddState(Verb& root);
void AddStatus(Verb& root);
void AddStore(Verb& root);
void AddTags(Verb& root);
void AddTop(Verb& root);
void AddTopic(Verb& root);
void AddVersion(Verb& root);
void AddWait(Verb& root);
void AddWatch(Verb& root);

void AddDemo(Verb& root);
void AddDemoRelay(Verb& demo);

// Prints "SOTTO UNKNOWN: …" to standard output and returns 3. Usage errors also use this, because a
// monitoring system would read their usual exit code 2 as CRITICAL.
int FailCheck(Context& context, const Complaint& complaint);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_COMMANDS_H_
