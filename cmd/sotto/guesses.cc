#include "cmd/sotto/guesses.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <ostream>
#include <vector>

#include "absl/strings/str_split.h"
#include "cmd/sotto/cost_prompt.h"
#include "cmd/sotto/help.h"
#include "cmd/sotto/output/text.h"

namespace sotto::cli {
namespace {

struct Equivalent {
  const char* guesses;  // separated by |
  const char* command;
};

// Both sides omit "sotto".
constexpr Equivalent kEquivalents[] = {
    {"info|health|stats", "status"},
    {"monitor", "watch"},
    {"log|logs|history", "events"},
    {"force-leave|prune", "forget"},
    {"remove|rm|kick", "evict"},
    {"reachability|netcheck", "reach"},
    {"keygen", "keys generate"},
    {"keyring", "keys"},
    {"agent|start|up", "run"},
    {"down|logout", "leave"},
    {"login", "join"},
    {"kv", "state"},
    {"kv put", "state set"},
    {"kv get", "state get"},
    {"kv delete", "state unset"},
    {"maint", "services drain --all"},
    {"maint -disable", "services undrain --all"},
    {"catalog", "services"},
    {"catalog nodes|ls|list|node|nodes|peers|hosts", "members"},
    {"snapshot", "backup"},
    {"snapshot restore", "restore"},
    {"operator", "lock voters"},
    {"exec", "query"},
    {"validate", "config check"},
    {"tls", "certs"},
    {"acl|token", "invite"},
    {"tokens|token list|token ls", "invite --list"},
    {"group|groups|rules", "invite --rules"},
    {"lease|leases|locks|session", "lock ls"},
    {"vips|addresses", "vip ls"},
    {"template", "render"},
    {"ui|web", "dashboard"},
    {"bugreport", "debug bundle"},
    {"rotate", "keys rotate"},
    {"issuer ls|issuer list|issuers", "certs"},
    {"ca ls|ca list", "ca status"},
};

// A command has at most one subcommand from each line.
constexpr const char* kSynonyms[] = {
    "ls|list",
    "rm|remove|delete|del|unset|deregister",
    "add|register|create|set|put",
    "show|get|info|inspect|status",
    "check|validate|verify",
    "prepare|install",
    "activate|use",
    "publish|send",
};

// A command that acts on any word as its first argument.
struct FreeArgument {
  const char* command;
  const char* guesses;  // in addition to ls, list and help
  const char* effect;
  const char* advice;
};

constexpr FreeArgument kFreeArguments[] = {
    {"sotto invite", "show|status|get|info|tokens|rules|create|new|add|revoke|rm|remove|delete",
     "creates a join token for a host", "`sotto invite --list` lists the tokens"},
    {"sotto backup", "show|status|info|inspect|verify|check|create|save|restore",
     "writes this node's secret keys to a file", "See `sotto backup --help`"},
    {"sotto event", "show|history|log|watch|tail|send|fire", "broadcasts an event",
     "`sotto events` lists the events"},
    {"sotto query", "show|send", "sends a query", "See `sotto query --help`"},
    {"sotto init", "show|status", "creates a cluster", "See `sotto init --help`"},
    {"sotto certs issue", "show|status", "issues a certificate for a node",
     "`sotto certs ls` lists the certificates"},
};

bool IsAlternative(const std::string& word, const char* alternatives,
                   const std::string& prefix = "") {
  const std::vector<std::string> all = absl::StrSplit(alternatives, '|');
  return std::ranges::any_of(all, [&](const std::string& one) { return prefix + one == word; });
}

}  // namespace

std::string SuggestCommand(const CLI::App& verb, const std::string& word, const std::string& next) {
  const std::string typed = PathOf(verb) + " " + word;
  for (const std::string& line : {typed + " " + next, typed}) {
    for (const auto& [guesses, command] : kEquivalents) {
      if (IsAlternative(line, guesses, "sotto ")) return std::string("sotto ") + command;
    }
  }
  std::vector<std::string> names, nested;
  for (const CLI::App* sub : verb.get_subcommands(/*filter=*/nullptr)) {
    names.push_back(sub->get_name());
    for (const char* synonyms : kSynonyms) {
      if (IsAlternative(word, synonyms) && IsAlternative(names.back(), synonyms))
        return PathOf(*sub);
    }
    for (const CLI::App* inner : sub->get_subcommands(/*filter=*/nullptr)) {
      if (inner->get_name() == word) nested.push_back(PathOf(*inner));
    }
  }
  return nested.size() == 1 ? nested.front() : Nearest(word, names);
}

bool ConfirmGuess(Context& context, const CLI::App& verb, const std::string& word) {
  if (context.flags().yes) return true;
  for (const FreeArgument& one : kFreeArguments) {
    if (PathOf(verb) != one.command) continue;
    if (!IsAlternative(word, "ls|list|help") && !IsAlternative(word, one.guesses)) break;
    context.err() << "warning: `" << one.command << ' ' << word << "` " << one.effect << " named \""
                  << word << "\". " << one.advice << ".\n";
    return ConfirmOnTerminal(context, "Continue?");
  }
  return true;
}

}  // namespace sotto::cli
