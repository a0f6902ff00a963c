#include "cmd/demo/lab.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <set>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/poller.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/schema.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/cluster_key.h"
#include "store/open_store.h"
#include "store/systems_table.h"

namespace sotto {

namespace {

constexpr int kPort = 7950;
constexpr int kRelayHost = 100;  // added to the last number of a node's IP
constexpr std::chrono::milliseconds kPoll{25};
constexpr int64_t kCertificateDays = 30;
constexpr double kApiTimeoutS = 5;
constexpr std::chrono::seconds kToolLimit{30};
// A raw UPDATE tells nobody, and who watches a demo or a test does not wait 10 s for it.
constexpr char kPollLine[] = "poll = \"1s\"\n";
constexpr char kLogLines[] = "\n[log]\nlevel = \"info\"\nformat = \"text\"\n";

// The result is not ok if the address is in use. `port` 0 is replaced by a free port.
Descriptor Bind(const std::string& ip, int type, uint16_t* port) {
  const Endpoint wanted{ParseIp(ip).value_or(Endpoint()).ip, *port};
  Descriptor fd = OpenSocketFor(wanted, type);
  if (BindSocket(fd.get(), wanted) != 0) return Descriptor();
  *port = LocalEndpoint(fd.get()).value_or(wanted).port;
  return fd;
}

// Whether UDP and TCP are both free at an address; `port` 0 takes one and says which.
bool IsFree(const std::string& ip, uint16_t* port) {
  for (int tries = 0; tries < 20; tries++) {
    uint16_t taken = *port;
    const Descriptor udp = Bind(ip, SOCK_DGRAM, &taken);
    if (udp.ok() && Bind(ip, SOCK_STREAM, &taken).ok()) {
      *port = taken;
      return true;
    }
    if (*port != 0) return false;
  }
  return false;
}

std::string TagsText(const LabNodeSpec& spec) {
  std::vector<Tag> tags;
  for (const auto& [key, value] : spec.tags) tags.push_back({key, value});
  return "tags = " + ToToml(Value(tags)) + "\n";
}

std::string TextOfFile(const std::string& path) {
  std::ifstream file(path);
  return std::string(std::istreambuf_iterator<char>(file), {});
}

}  // namespace

absl::Status WriteNewFile(const std::string& path, std::string_view text, mode_t mode) {
  std::error_code ignored;
  std::filesystem::remove(path, ignored);
  const Descriptor fd(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  const bool written = fd.ok() && write(fd.get(), text.data(), text.size()) == std::ssize(text) &&
                       fchmod(fd.get(), mode) == 0;
  if (written) return absl::OkStatus();
  return CodedError(absl::StatusCode::kInternal, codes::kLabFile,
                    absl::StrCat("cannot write ", path, ": ", std::strerror(errno)));
}

absl::StatusOr<std::unique_ptr<Lab>> Lab::Create(const LabOptions& options) {
  std::unique_ptr<Lab> lab(new Lab(options));
  SOTTO_RETURN_IF_ERROR(lab->ChooseAddresses());
  SOTTO_ASSIGN_OR_RETURN(lab->authority_, CreateAuthority(options.cluster, SigningKeyKind::kP256,
                                                          UnixSeconds() - 300));
  SOTTO_RETURN_IF_ERROR(lab->MakeKeyRow());
  if (options.relay && !options.ipv6 && options.hosts.empty()) {
    lab->relay_ = std::make_unique<RelayNetwork>(/*seed=*/1);
  }
  return lab;
}

Lab::~Lab() {
  // All at once, so that none has time to declare another dead.
  for (Node& node : nodes_) {
    if (node.process != nullptr) node.process->Signal(SIGKILL);
  }
}

// Ours by the process id, so that two labs on one machine do not meet.
absl::Status Lab::ChooseAddresses() {
  if (options_.ipv6 || !options_.hosts.empty()) return absl::OkStatus();
  const int start = static_cast<int>(getpid());
  for (int tries = 0; tries < 64; tries++) {
    const int number = start + tries * 251;
    net_ = absl::StrCat("127.", 16 + number % 199, ".", 1 + (number / 199) % 253, ".");
    uint16_t port = kPort, relay_port = kPort;
    // The nodes bind their addresses later, so a check alone would race with another lab.
    reservation_ = Bind(net_ + "254", SOCK_DGRAM, &port);
    if (reservation_.ok() && IsFree(net_ + "1", &port) &&
        IsFree(absl::StrCat(net_, kRelayHost + 1), &relay_port)) {
      return absl::OkStatus();
    }
  }
  return CodedError(absl::StatusCode::kUnavailable, codes::kLabNoAddress,
                    absl::StrCat("no loopback address is free on port ", kPort));
}

absl::Status Lab::MakeKeyRow() {
  SOTTO_ASSIGN_OR_RETURN(auto table, OpenSystemsTable(absl::StrCat("sqlite:", store_path()),
                                                      StoreOptions{.create = true}));
  SOTTO_ASSIGN_OR_RETURN(const std::string key, GenerateKeyText(options_.key_bytes));
  return table->InsertIfAbsent(kClusterKeyRow, key).status();
}

absl::StatusOr<PemPair> Lab::Issue(std::string_view name) const {
  IssueRequest request;
  request.identity = {options_.cluster, CertificateRole::kNode, std::string(name)};
  request.not_before_unix_s = UnixSeconds() - 300;
  request.not_after_unix_s = UnixSeconds() + kCertificateDays * 86'400;
  return IssueCertificate(authority_, request);
}

// Where the node listens; IPv4 only.
std::string Lab::IpOf(int index) const {
  if (options_.hosts.empty()) return absl::StrCat(net_, index + 1);
  return options_.hosts.at(static_cast<size_t>(index)).ip;
}

absl::Status Lab::ChooseEndpoints(Node& node, int index) {
  if (options_.ipv6) {
    uint16_t port = 0;
    if (!IsFree("::1", &port)) {
      return CodedError(absl::StatusCode::kUnavailable, codes::kLabNoAddress,
                        "no free port on ::1");
    }
    node.bind = node.advertised = absl::StrCat("[::1]:", port);
    return absl::OkStatus();
  }
  node.bind = absl::StrCat(IpOf(index), ":", kPort);
  node.advertised = node.bind;
  if (relay_ != nullptr) {
    const std::string wanted = absl::StrCat(net_, kRelayHost + index + 1, ":", kPort);
    SOTTO_ASSIGN_OR_RETURN(node.advertised, relay_->AddNode(wanted, node.bind));
  }
  return absl::OkStatus();
}

absl::StatusOr<Lab::Node> Lab::PlaceNode(const LabNodeSpec& spec) {
  const int index = size();
  Node node;
  node.name = spec.name.empty() ? absl::StrCat("n", index + 1) : spec.name;
  node.folder = absl::StrCat(options_.folder, "/", index + 1);
  std::error_code error;
  std::filesystem::create_directory(node.folder, error);
  std::filesystem::permissions(node.folder, std::filesystem::perms::owner_all, error);
  SOTTO_RETURN_IF_ERROR(ChooseEndpoints(node, index));
  return node;
}

absl::StatusOr<int> Lab::AddNode(const LabNodeSpec& spec) {
  SOTTO_ASSIGN_OR_RETURN(Node node, PlaceNode(spec));
  SOTTO_RETURN_IF_ERROR(WriteFiles(node, spec));
  nodes_.push_back(std::move(node));
  return size() - 1;
}

absl::StatusOr<int> Lab::AddMember(const LabNodeSpec& spec) {
  SOTTO_ASSIGN_OR_RETURN(Node node, PlaceNode(spec));
  std::error_code error;
  std::filesystem::create_directory(node.folder + "/conf.d", error);
  SOTTO_RETURN_IF_ERROR(
      WriteNewFile(node.folder + "/conf.d/lab.toml", LayerText(node, spec), 0600));
  const std::vector<std::string> place = {"--dir",  node.folder, "--name",    node.name,
                                          "--bind", node.bind,   "--no-start"};
  std::vector<std::string> words = {"init", options_.cluster, "--profile", options_.profile};
  if (size() > 0) {
    SOTTO_ASSIGN_OR_RETURN(const auto invited,
                           CommandClient(0).Call(api::kPostInvite, {.uses = 1}));
    words = {"join", invited.data.token};
  }
  words.insert(words.end(), place.begin(), place.end());
  SOTTO_RETURN_IF_ERROR(RunTool(node, std::move(words)));
  if (size() == 0) {
    const std::string folder = node.folder + "/state/authority/";
    authority_ = {TextOfFile(folder + "ca.crt"), TextOfFile(folder + "ca.key")};
  }
  nodes_.push_back(std::move(node));
  return size() - 1;
}

absl::Status Lab::RunTool(const Node& node, std::vector<std::string> words) const {
  ChildProcess::Options options;
  words.insert(words.begin(), options_.sotto);
  options.argv = std::move(words);
  options.env = options_.env;
  options.output = node.folder + "/setup.log";
  const auto index = nodes_.size();
  if (!options_.hosts.empty()) options.net_namespace = options_.hosts.at(index).net_namespace;
  SOTTO_ASSIGN_OR_RETURN(const auto tool, ChildProcess::Start(options));
  const std::optional<int> exit = tool->Wait(kToolLimit);
  if (exit == 0) return absl::OkStatus();
  tool->Signal(SIGKILL);
  return CodedError(absl::StatusCode::kInternal, codes::kLabToolFailed,
                    absl::StrCat("sotto ", options.argv[1], " for ", node.name, ": ",
                                 TextOfFile(options.output)));
}

absl::Status Lab::WriteFiles(const Node& node, const LabNodeSpec& spec) {
  if (!spec.no_certificate) {
    SOTTO_ASSIGN_OR_RETURN(const PemPair own,
                           spec.certificate ? *spec.certificate : Issue(node.name));
    const std::string& ca = spec.ca_pem.empty() ? authority_.certificate_pem : spec.ca_pem;
    SOTTO_RETURN_IF_ERROR(WriteNewFile(node.folder + "/ca.crt", ca, 0644));
    SOTTO_RETURN_IF_ERROR(WriteNewFile(node.folder + "/node.crt", own.certificate_pem, 0644));
    SOTTO_RETURN_IF_ERROR(WriteNewFile(node.folder + "/node.key", own.key_pem, 0600));
  }
  return WriteNewFile(node.folder + "/sottod.toml", ConfigText(node, spec), 0600);
}

// The first two nodes, who are each other's contact. On IPv6, those whose ports are chosen already.
std::vector<std::string> Lab::DefaultContacts(const Node& node) const {
  std::vector<std::string> out;
  for (int i = 0; i < 2; i++) {
    std::string address;
    if (options_.ipv6) {
      if (i < size()) address = advertised(i);
    } else if (relay_ != nullptr) {
      address = absl::StrCat(net_, kRelayHost + i + 1, ":", kPort);
    } else {
      address = absl::StrCat(IpOf(i), ":", kPort);
    }
    if (!address.empty() && address != node.advertised) out.push_back(address);
  }
  return out;
}

std::string Lab::ConfigText(const Node& node, const LabNodeSpec& spec) const {
  std::vector<std::string> join = spec.join;
  if (join.empty()) join = DefaultContacts(node);
  const std::string store = spec.store_url.empty() ? "sqlite:" + store_path() : spec.store_url;
  return absl::StrCat(
      "[node]\ncluster = ", QuoteToml(options_.cluster), "\nname = ", QuoteToml(node.name), "\n",
      TagsText(spec), "state_dir = ", QuoteToml(node.folder + "/state"),
      "\n\n[gossip]\nbind = ", ToToml(std::vector{node.bind}),
      "\nadvertise = ", ToToml(std::vector{node.advertised}), "\njoin = ", ToToml(join),
      "\nprofile = ", QuoteToml(options_.profile), "\n\n[store]\nurl = ", QuoteToml(store), "\n",
      kPollLine, "\n[sync.tls]\nca = ", QuoteToml(node.folder + "/ca.crt"),
      "\ncert = ", QuoteToml(node.folder + "/node.crt"),
      "\nkey = ", QuoteToml(node.folder + "/node.key"),
      "\n\n[admin]\nsocket = ", QuoteToml(node.folder + "/admin.sock"), "\n", kLogLines,
      spec.more_config);
}

// What a lab adds to the configuration that the tool has written.
std::string Lab::LayerText(const Node& node, const LabNodeSpec& spec) const {
  return absl::StrCat("[node]\n", TagsText(spec),
                      "\n[gossip]\nadvertise = ", ToToml(std::vector{node.advertised}),
                      "\n\n[store]\n", kPollLine, kLogLines, spec.more_config);
}

std::string Lab::File(int node, std::string_view file) const {
  return absl::StrCat(nodes_[static_cast<size_t>(node)].folder, "/", std::string(file));
}

absl::Status Lab::Start(int node, std::optional<uid_t> uid) {
  Node& it = nodes_[static_cast<size_t>(node)];
  if (it.process != nullptr && it.process->Running()) {
    return absl::AlreadyExistsError(absl::StrCat(it.name, " is already running"));
  }
  ChildProcess::Options options;
  options.argv = {options_.sottod, "--config", it.folder + "/sottod.toml"};
  options.env = options_.env;
  options.output = it.folder + "/log";
  options.uid = uid;
  if (!options_.hosts.empty()) {
    options.net_namespace = options_.hosts.at(static_cast<size_t>(node)).net_namespace;
  }
  SOTTO_ASSIGN_OR_RETURN(it.process, ChildProcess::Start(options));
  return absl::OkStatus();
}

void Lab::Kill(int node) {
  ChildProcess* running = process(node);
  if (running == nullptr) return;
  running->Signal(SIGKILL);
  running->Wait(Millis(5000));
}

api::ApiClient Lab::Client(int node) const { return {File(node, "admin.sock"), kApiTimeoutS}; }

api::ApiClient Lab::CommandClient(int node) const {
  return {File(node, "admin.sock"), 4 * kApiTimeoutS};
}

api::Status Lab::StatusAt(int node) const {
  const auto answer = Client(node).Call(api::kGetStatus);
  return answer.ok() ? answer->data : api::Status();
}

absl::StatusOr<boost::json::value> Lab::Get(int node, const std::string& path) const {
  return Client(node).Get(path);
}

absl::StatusOr<boost::json::value> Lab::Post(int node, const std::string& path,
                                             const boost::json::value& body) const {
  return CommandClient(node).Post(path, body);
}

std::map<std::string, std::string> Lab::StatesAt(int node) const {
  std::map<std::string, std::string> out;
  const auto answer = Client(node).Call(api::kGetMembers, {.all = true});
  if (!answer.ok()) return out;
  for (const api::Member& member : answer->data) out.emplace(member.name, member.state);
  return out;
}

std::string Lab::LogOf(int node) const { return TextOfFile(File(node, "log")); }

bool Lab::WaitUntil(Millis limit, const std::function<bool()>& condition) const {
  const Poller poller(limit, kPoll);
  while (!condition()) {
    if ((interrupted && interrupted()) || !poller.Wait()) return false;
  }
  return true;
}

bool Lab::AllAgree(const std::vector<int>& observers, const std::vector<int>& alive) const {
  std::set<std::string> wanted;
  for (const int node : alive) wanted.insert(name(node));
  return std::all_of(observers.begin(), observers.end(), [&](int observer) {
    std::set<std::string> seen;
    for (const auto& [member, state] : StatesAt(observer)) {
      if (state == "suspect") return false;
      if (state == "alive") seen.insert(member);
    }
    return seen == wanted;
  });
}

bool Lab::WaitAgree(const std::vector<int>& observers, const std::vector<int>& alive,
                    Millis limit) const {
  return WaitUntil(limit, [&] { return AllAgree(observers, alive); });
}

}  // namespace sotto
