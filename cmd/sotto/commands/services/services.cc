// sotto services and sotto owner: the instances of all members, and the changes to this node's.
#include <unistd.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/services/state_call.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "cmd/sotto/vip/drain_warning.h"
#include "gossip/base/number.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

// Zero and empty stand for a flag that was not given.
struct ServiceFlags {
  std::string name, id, port, address, tag;
  bool served = false, all = false;
  int64_t weight = 0;
  std::vector<std::string> labels, tags, headers, statuses;
  std::string http, check_address, tls_ca, tls_server_name;
  bool tcp = false, tls = false, tls_skip_verify = false;
  double ttl_s = 0, interval_s = 0, check_timeout_s = 0, remove_after_s = 0;
  int64_t check_port = 0, rise = 0, fall = 0;
};

struct OwnerFlags {
  std::string key, service, tag;
  int64_t count = 1, min = 1;
};

std::string HostAndPort(const std::string& ip, uint64_t port) {
  return absl::StrCat(ip.find(':') == std::string::npos ? ip : "[" + ip + "]", ":", port);
}

std::string LabelsText(const api::Map<std::string>& labels) {
  return absl::StrJoin(labels, ",", absl::PairFormatter("="));
}

std::string StatusColor(const std::string& status) {
  if (status == "passing") return "green";
  return status == "draining" ? "yellow" : "red";
}

// The last status of a member that is dead or has left says nothing about the present.
std::string ShownStatus(const api::Instance& instance) {
  const bool is_live = instance.member_state == "alive" || instance.member_state == "suspect";
  if (!is_live) return instance.member_state;
  // The member has returned, and its new state has not arrived yet.
  return instance.status == "passing" && !instance.served ? "pending" : instance.status;
}

ListView InstanceView(const std::vector<api::Instance>& rows) {
  using Row = api::Instance;
  ListView view;
  view.fields = {
      {.name = "SERVICE", .text = Cells(rows, &Row::service)},
      {.name = "MEMBER", .text = Cells(rows, &Row::member)},
      {.name = "ID", .text = Cells(rows, &Row::id)},
      {.name = "ADDRESS",
       .text = Cells(rows, [](const Row& row) { return HostAndPort(row.address, row.port); })},
      {.name = "STATUS",
       .text = Cells(rows, ShownStatus),
       .color = Cells(rows, [](const Row& row) { return StatusColor(ShownStatus(row)); })},
      {.name = "REASON", .text = Cells(rows, &Row::reason)},
      {.name = "WEIGHT", .text = Cells(rows, &Row::weight), .wide = true, .right = true},
      {.name = "LABELS",
       .text = Cells(rows, [](const Row& row) { return LabelsText(row.labels); }),
       .cut = true},
      {.name = "TAGS",
       .text = Cells(rows, [](const Row& row) { return absl::StrJoin(row.tags, ","); }),
       .wide = std::ranges::all_of(rows, [](const Row& row) { return row.tags.empty(); }),
       .cut = true}};
  return view;
}

absl::StatusOr<int> ListServices(Context& context, const ServiceFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(
      const auto response,
      CallStateRoute(context, api::kGetServices,
                     {.name = flags.name, .all = !flags.served, .tag = flags.tag}));
  const std::vector<api::Instance>& rows = response.data;
  ListView view = InstanceView(rows);
  if (!flags.tag.empty()) {
    view.empty = "No instance matches.";
  } else if (flags.served) {
    view.empty = "No instance is served.";
  } else if (flags.name.empty()) {
    view.empty = "No services. Add one with `sotto services add NAME PORT`.";
  } else {
    view.empty = "No member offers the service \"" + Escape(flags.name) + "\".";
  }
  if (!rows.empty()) {
    view.footer = {absl::StrCat(Plural(rows.size(), "instance"), ", ",
                                std::ranges::count_if(rows, &api::Instance::served), " served")};
  }
  return PrintList(context, response.json, view);
}

std::string SourceWithOwner(const api::LocalInstance& instance) {
  if (!instance.owner_uid) return instance.source;
  return absl::StrCat(instance.source, " (user ", *instance.owner_uid, ")");
}

absl::StatusOr<int> ListLocalServices(Context& context) {
  using Row = api::LocalInstance;
  SOTTO_ASSIGN_OR_RETURN(const auto response, CallStateRoute(context, api::kGetLocalServices));
  const std::vector<Row>& rows = response.data;
  ListView view;
  view.fields = {
      {.name = "ID", .text = Cells(rows, &Row::id)},
      {.name = "SERVICE", .text = Cells(rows, &Row::service)},
      {.name = "PORT", .text = Cells(rows, &Row::port), .right = true},
      {.name = "SOURCE", .text = Cells(rows, SourceWithOwner), .raw = Cells(rows, &Row::source)},
      {.name = "CHECK", .text = Cells(rows, &Row::check)},
      {.name = "STATUS",
       .text = Cells(rows, &Row::status),
       .color = Cells(rows, [](const Row& row) { return StatusColor(row.status); })},
      {.name = "REASON", .text = Cells(rows, &Row::reason), .wide = true},
      {.name = "RESULT", .text = Cells(rows, &Row::detail), .cut = true}};
  // On a terminal, another column would leave no room for the result.
  if (context.streams().out_is_terminal) {
    view.notes = [&rows](size_t row) {
      return rows[row].target.empty() ? api::Strings()
                                      : api::Strings{"target: " + rows[row].target};
    };
  } else {
    view.fields.push_back({.name = "TARGET", .text = Cells(rows, &Row::target), .in_tsv = false});
  }
  view.empty =
      "This node has no instances that you can manage. `sotto services` lists all services.";
  return PrintList(context, response.json, view);
}

absl::Status ServiceUsage(const std::string& message) {
  return UsageStatus(message, "sotto services add --help");
}

std::optional<uint64_t> IfGiven(int64_t number) {
  return number > 0 ? std::optional(static_cast<uint64_t>(number)) : std::nullopt;
}

std::optional<double> IfGiven(double seconds) {
  return seconds > 0 ? std::optional(seconds) : std::nullopt;
}

absl::Status AddHttpOptions(const ServiceFlags& flags, api::CheckRequest* check) {
  for (const std::string& header : flags.headers) {
    const size_t colon = header.find(':');
    if (colon == std::string::npos) return ServiceUsage("expected a header as 'NAME: VALUE'");
    check->headers.emplace_back(header.substr(0, colon),
                                absl::StripAsciiWhitespace(header.substr(colon + 1)));
  }
  for (const std::string& text : flags.statuses) {
    const int64_t status = ParseWholeNumber(text).value_or(0);
    if (status < 200 || status > 599) {
      return ServiceUsage("expected an HTTP status from 200 to 599, got \"" + text + "\"");
    }
    check->statuses.push_back(static_cast<uint64_t>(status));
  }
  return absl::OkStatus();
}

absl::StatusOr<api::AddServiceRequest> AddRequestOf(const ServiceFlags& flags) {
  const int64_t port = ParseWholeNumber(flags.port).value_or(0);
  if (port < 1 || port > 65'535) {
    return ServiceUsage("expected a port from 1 to 65535, got \"" + flags.port + "\"");
  }
  api::AddServiceRequest request{.name = flags.name,
                                 .id = flags.id,
                                 .address = flags.address,
                                 .port = static_cast<uint64_t>(port),
                                 .weight = IfGiven(flags.weight),
                                 .tags = flags.tags};
  for (const std::string& label : flags.labels) {
    const size_t equals = label.find('=');
    if (equals == std::string::npos) {
      return ServiceUsage("expected a label as KEY=VALUE, got \"" + label + "\"");
    }
    request.labels.emplace_back(label.substr(0, equals), label.substr(equals + 1));
  }
  api::CheckRequest check{.http = flags.http,
                          .tcp = flags.tcp,
                          .ttl_s = IfGiven(flags.ttl_s),
                          .address = flags.check_address,
                          .port = IfGiven(flags.check_port),
                          .interval_s = IfGiven(flags.interval_s),
                          .timeout_s = IfGiven(flags.check_timeout_s),
                          .rise = IfGiven(flags.rise),
                          .fall = IfGiven(flags.fall),
                          .tls = flags.tls,
                          .remove_after_s = IfGiven(flags.remove_after_s),
                          .tls_ca = flags.tls_ca,
                          .tls_server_name = flags.tls_server_name,
                          .tls_skip_verify = flags.tls_skip_verify};
  SOTTO_RETURN_IF_ERROR(AddHttpOptions(flags, &check));
  if (api::ToJson(check).as_object().empty()) return request;
  if (int{!check.http.empty()} + int{check.tcp} + int{check.ttl_s.has_value()} != 1) {
    return ServiceUsage("a check needs exactly one of --http, --tcp and --ttl");
  }
  request.check = check;
  return request;
}

std::string StatusSentence(const api::LocalInstance& instance) {
  const bool is_probed = instance.check == "http" || instance.check == "tcp";
  if (instance.status == "passing" && is_probed && instance.detail.empty()) {
    return "It stays served until the new check has run; see `sotto services local`.";
  }
  if (instance.status != "failing") return "It is " + instance.status + ".";
  if (instance.reason != "starting") return "It is failing (" + instance.reason + ").";
  return instance.check == "ttl"
             ? "It is served after `sotto services pass " + instance.id + "`."
             : "It is served once its check passes; see `sotto services local`.";
}

absl::StatusOr<int> AddService(Context& context, const ServiceFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const api::AddServiceRequest request, AddRequestOf(flags));
  SOTTO_ASSIGN_OR_RETURN(const auto response, CallStateRoute(context, api::kPostService, request));
  const api::LocalInstance& added = response.data;
  if (added.owner_uid && *added.owner_uid != geteuid()) {
    context.Note(absl::StrCat("The instance ", added.id, " belongs to user ", *added.owner_uid,
                              ", who can change or remove it."));
  }
  if (added.status == "draining") {
    context.err()
        << "warning: " << Escape(added.id)
        << " is still drained, so it is not served. To end the drain, run `sotto services "
           "undrain "
        << Escape(added.id) << "` as the operator.\n";
  }
  if (const auto address = ParseIp(added.address); address && IsLoopback(*address)) {
    context.Note("warning: " + added.address +
                 " is a loopback address, so other hosts cannot reach this instance");
  } else if (added.address.starts_with("fe80:") || added.address.starts_with("169.254.")) {
    context.Note("warning: " + added.address +
                 " is a link-local address, so other nodes ignore this instance unless this node "
                 "advertises a link-local address too");
  }
  return PrintDone(
      context, response,
      absl::StrCat("Added ", added.id, " on port ", added.port, ". ", StatusSentence(added)));
}

void AddServiceAdd(Verb& verb, const std::shared_ptr<ServiceFlags>& flags) {
  verb.Sub("add", "Offer a service on this node, or replace the instance with the same id")
      .Details(
          "The instance survives restarts of sottod. Without a check, it is always served. A check "
          "that runs a command can only be set in the configuration file.")
      .Word("NAME", &flags->name, true, "Name of the service: letters, digits, - and _")
      .Word("PORT", &flags->port, true, "Port of the service")
      .Text("--id", &flags->id, "ID", "Id of the instance on this node (default: NAME)")
      .Text("--address", &flags->address, "IP",
            "Address for clients (default: this node's advertised address)")
      .Number("--weight", &flags->weight, 1, 256, "N", "Weight for load balancers (default: 1)")
      .List("--label", &flags->labels, "KEY=VALUE", "Label of the instance")
      .ListOfWords("--tag", &flags->tags, "TEXT", "Free-form tag of the instance")
      .Text("--http", &flags->http, "URL-PATH", "Check that a GET of this path returns 2xx")
      .Switch("--tcp", &flags->tcp, "Check that the port accepts a connection")
      .Switch("--tls", &flags->tls, "Use TLS for the check, and verify the certificate")
      .TextWithoutVariable("--tls-ca", &flags->tls_ca, "FILE",
                           "Absolute path of the CAs that the check trusts (default: the host's)")
      .Text("--tls-server-name", &flags->tls_server_name, "NAME",
            "Name in the certificate (default: the Host header, or else the IP address)")
      .Switch("--tls-skip-verify", &flags->tls_skip_verify, "Accept any certificate")
      .ListOfWords("--header", &flags->headers, "'NAME: VALUE'", "Header of the HTTP check")
      .ListOfWords("--status", &flags->statuses, "N", "HTTP status that passes, instead of 2xx")
      .Seconds("--ttl", &flags->ttl_s, "Fail unless `sotto services pass` runs at least this often")
      .Seconds("--remove-after", &flags->remove_after_s,
               "Remove the instance this long after its TTL has expired")
      .Seconds("--interval", &flags->interval_s, "Time between checks (default: 2s)")
      .Seconds("--check-timeout", &flags->check_timeout_s,
               "Time limit of one check (default: the interval)")
      .Text("--check-address", &flags->check_address, "IP",
            "Address to check (default: the service's address)")
      .Number("--check-port", &flags->check_port, 1, 65'535, "N", "Port to check (default: PORT)")
      .Number("--rise", &flags->rise, 1, 100, "N", "Successes in a row to pass (default: 2)")
      .Number("--fall", &flags->fall, 1, 100, "N", "Failures in a row to fail (default: 2)")
      .Example("sotto services add web 8080 --http /healthz", "Offer web while it is healthy")
      .RunWith(AddService, flags);
}

void WarnIfNoneIsServed(Context& context, const std::string& service) {
  WarnIfVipHasNoSuccessor(context, service);
  const auto served = CallStateRoute(context, api::kGetServices, {.name = service});
  if (const std::string code = ErrorCode(served.status());
      code == codes::kEvicted || code == codes::kNameConflict) {
    context.Note("warning: " + std::string(served.status().message()));
  }
  const auto is_checked = [](const api::Instance& one) { return one.reason != "stale"; };
  if (!served.ok() || std::ranges::any_of(served->data, is_checked)) return;
  if (!served->data.empty()) {
    return context.Note(
        "warning: only stale instances of " + service +
        " are served now. Their members are unreachable, so their health is unknown");
  }
  context.Note("warning: no instance of " + service +
               " is served now. Load balancers that keep their last list can still send requests "
               "to this one. So can a template of `sotto render` that cannot show an empty list");
}

void WarnIfApplicationStaysDrained(Context& context, const api::LocalInstance& instance) {
  const bool is_operator = geteuid() == 0 || instance.owner_uid != geteuid();
  if (!instance.owner_uid || !is_operator) return;
  context.err() << "warning: " << Escape(instance.id)
                << " stays drained, even if its application registers it again. To end the drain, "
                   "run `sotto services undrain "
                << Escape(instance.id) << "`.\n";
}

// An undrain returns before a slow check ends. Updates `response` with the results that follow.
// `instances` are its data.
template <typename Data>
void AwaitCheckResults(Context& context, api::Response<Data>& response,
                       std::span<api::LocalInstance> instances,
                       std::chrono::steady_clock::time_point start) {
  constexpr double kWaitMaxS = 3;
  constexpr std::chrono::milliseconds kPause{100};
  const std::chrono::duration<double> limit(std::min(kWaitMaxS, context.TimeoutOr(kWaitMaxS)));
  const auto lacks_result = [](const api::LocalInstance& one) {
    return one.reason == "starting" && one.check != "ttl";
  };
  const Poller poller(start + limit - kPause - std::chrono::steady_clock::now(), kPause);
  while (std::ranges::any_of(instances, lacks_result) && poller.Wait()) {
    const auto local = CallStateRoute(context, api::kGetLocalServices);
    if (!local.ok()) return;  // the undrain itself has succeeded
    for (api::LocalInstance& instance : instances) {
      const auto current = std::ranges::find(local->data, instance.id, &api::LocalInstance::id);
      if (current == local->data.end()) continue;
      instance.status = current->status;
      instance.reason = current->reason;
      instance.detail = current->detail;
    }
    response.json.as_object()["data"] = api::ToJson(response.data);
  }
}

int ChangeHost(Context& context, bool drains, const char* done) {
  const auto start = std::chrono::steady_clock::now();
  auto response = CallStateRoute(context, drains ? api::kPostHostDrain : api::kPostHostUndrain);
  if (!response.ok()) return context.Fail(response.status());
  if (!drains) AwaitCheckResults(context, *response, response->data, start);
  std::vector<std::string> ids;
  std::set<std::string> services;
  for (const api::LocalInstance& instance : response->data) {
    ids.push_back(instance.id);
    if (drains && services.insert(instance.service).second)
      WarnIfNoneIsServed(context, instance.service);
  }
  return PrintDone(
      context, *response,
      absl::StrCat(
          done, Plural(ids.size(), "instance"), ids.empty() ? "" : ": ", absl::StrJoin(ids, ", "),
          ".", drains ? " New instances start drained until `sotto services undrain --all`." : ""));
}

void AddServiceChanges(Verb& verb, const std::shared_ptr<ServiceFlags>& flags) {
  struct Change {
    const char* name;
    decltype(&api::kPostServiceRemove) route;
    const char* summary;
    const char* example;
    const char* done;
  };
  static constexpr Change kChanges[] = {
      {"rm", &api::kPostServiceRemove, "Remove an instance that `sotto services add` created",
       "Withdraw web from this node", "Removed "},
      {"drain", &api::kPostServiceDrain, "Stop serving an instance, also across restarts",
       "Take web out of DNS before maintenance", "Stopped serving "},
      {"undrain", &api::kPostServiceUndrain, "Serve a drained instance again",
       "Return web to service", "Ended the drain of "},
      {"pass", &api::kPostServicePass, "Report that an instance with a TTL check is healthy",
       "Keep web served for another TTL", "Reported success for "},
      {"fail", &api::kPostServiceFail, "Report that an instance with a TTL check is unhealthy",
       "Stop serving web until the next pass", "Reported failure for "}};
  Context& context = verb.context();
  for (const Change& change : kChanges) {
    const bool takes_all =
        change.route == &api::kPostServiceDrain || change.route == &api::kPostServiceUndrain;
    Verb sub = verb.Sub(change.name, change.summary);
    if (takes_all)
      sub.Switch("--all-instances,--all", &flags->all,
                 "All present and future instances of this node");
    sub.Word("ID", &flags->id, !takes_all, "Id of the instance, by default the service's name")
        .Example(absl::StrCat("sotto services ", change.name, " web"), change.example)
        .Run([&context, &change, flags]() -> absl::StatusOr<int> {
          if (flags->all != flags->id.empty()) {
            return context.FailUsage("give either an ID or --all",
                                     absl::StrCat("sotto services ", change.name, " --help"));
          }
          const bool drains = change.route == &api::kPostServiceDrain;
          if (flags->all) return ChangeHost(context, drains, change.done);
          const auto start = std::chrono::steady_clock::now();
          SOTTO_ASSIGN_OR_RETURN(auto response,
                                 CallStateRoute(context, *change.route, {flags->id}));
          if (change.route == &api::kPostServiceUndrain) {
            AwaitCheckResults(context, response, {&response.data, 1}, start);
          }
          const bool is_gone = change.route == &api::kPostServiceRemove;
          if (is_gone) WarnIfVipHasNoSuccessor(context, response.data.service);
          if (drains) WarnIfApplicationStaysDrained(context, response.data);
          if (drains) WarnIfNoneIsServed(context, response.data.service);
          return PrintDone(context, response,
                           absl::StrCat(change.done, flags->id, ".",
                                        is_gone ? "" : " " + StatusSentence(response.data)));
        });
  }
}

absl::StatusOr<int> PrintOwners(Context& context, const OwnerFlags& flags) {
  if (flags.service.empty()) {
    return context.FailUsage("\"sotto owner\" needs --service NAME", "sotto owner --help");
  }
  SOTTO_ASSIGN_OR_RETURN(const auto response,
                         CallStateRoute(context, api::kGetOwner,
                                        {flags.service, flags.key, IfGiven(flags.count),
                                         IfGiven(flags.min), flags.tag}));
  if (context.format() == Format::kJson) return PrintList(context, response.json, {});
  const api::KeyOwners& result = response.data;
  ListView view = InstanceView(result.owners);
  view.columns = "member,id,address";
  if (context.format() == Format::kWide) {
    view.footer = {
        absl::StrCat(Plural(result.candidates, "candidate"), ", hash ", result.candidates_hash)};
  }
  return PrintList(context, LocalEnvelope("sotto.services/1", api::ToJson(result.owners)), view);
}

}  // namespace

void AddServices(Verb& root) {
  const auto flags = std::make_shared<ServiceFlags>();
  const auto add_list = [&flags](Verb& list) {
    list.Word("NAME", &flags->name, false, "List only this service")
        .TextWithoutVariable("--tag", &flags->tag, "TEXT", "List only the instances with this tag")
        .Switch("--served", &flags->served, "List only the instances that clients should use")
        .RunWith(ListServices, flags);
  };
  Verb verb = root.Sub("services", "List the services of all members, or change this node's");
  verb.Details(
          "An instance is served while its check passes, it is not drained, and its member is "
          "alive or suspect. Only served instances appear in DNS and own keys.")
      .Example("sotto services web", "List the instances of web")
      .Example("sotto services add web 8080 --http /healthz", "Offer web on this node");
  add_list(verb);
  Verb list = verb.Sub("ls", "List the instances of all members (same as `sotto services`)");
  list.Example("sotto services ls web --served", "List the healthy instances of web");
  add_list(list);
  verb.Sub("local", "List this node's instances with the result of their last check")
      .Example("sotto services local", "See why an instance is failing")
      .RunWith(ListLocalServices);
  AddServiceAdd(verb, flags);
  AddServiceChanges(verb, flags);
}

void AddOwner(Verb& root) {
  const auto flags = std::make_shared<OwnerFlags>();
  root.Sub("owner", "Show which instance of a service owns a key")
      .Details(
          "Rendezvous hashing spreads keys over the served instances. Ownership is not exclusive: "
          "during a partition or a change, two instances can both own a key.")
      .Word("KEY", &flags->key, true, "Any text, such as a customer id")
      .Text("--service", &flags->service, "NAME", "Service whose instances share the keys")
      .TextWithoutVariable("--tag", &flags->tag, "TEXT", "Use only the instances with this tag")
      .Number("-n,--owners", &flags->count, 1, 65'535, "N",
              "Show up to N owners, the best first (default: 1)")
      .Number("--min", &flags->min, 1, 65'535, "N",
              "Fail if fewer than N instances are served (default: 1)")
      .Example("sotto owner customer-17 --service worker", "Find the worker for customer-17")
      .RunWith(PrintOwners, flags);
}

}  // namespace sotto::cli
