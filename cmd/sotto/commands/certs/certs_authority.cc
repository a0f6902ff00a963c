// The authority in a folder: made, read, and what it has issued found again.
#include <dirent.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/sotto/commands/certs/certs.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"
#include "store/files/secret_text.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

absl::Status MustNotExist(const std::string& path) {
  if (!FileExists(path)) return absl::OkStatus();
  return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kFileExists,
                               path + " already exists; nothing was changed"),
                    {.fix = "to create another CA, choose another directory with --dir PATH"});
}

absl::Status CreateCa(const CertsFlags& flags) {
  SOTTO_RETURN_IF_ERROR(CheckClusterName(flags.cluster));
  const std::string stem = flags.dir + "/ca";
  SOTTO_RETURN_IF_ERROR(MustNotExist(stem + ".key"));
  SOTTO_RETURN_IF_ERROR(MustNotExist(stem + ".crt"));
  SOTTO_RETURN_IF_ERROR(MakeFolders(flags.dir, 0755));
  SOTTO_ASSIGN_OR_RETURN(
      const PemPair authority,
      CreateAuthority(flags.cluster, flags.KeyKind(), UnixSeconds(), flags.ca_days * kDayS));
  // The key first: a certificate without its key would look finished.
  SOTTO_RETURN_IF_ERROR(AtomicCreate(stem + ".key", authority.key_pem, 0600));
  return AtomicCreate(stem + ".crt", authority.certificate_pem, 0644);
}

// The cluster that a CA is for: the O of its subject.
absl::StatusOr<std::string> ClusterOf(const Certificate& ca) {
  const std::string subject = ca.SubjectText();
  for (absl::string_view field : absl::StrSplit(subject, ',')) {
    if (absl::ConsumePrefix(&field, "O=") && IsValidClusterName(std::string(field)))
      return std::string(field);
  }
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kCaUnreadable,
                    "the CA's subject \"" + subject + "\" does not contain a cluster name");
}

std::vector<std::string> FilesWithPrefix(DIR* folder, const std::string& path,
                                         const std::string& prefix) {
  std::vector<std::string> files;
  while (const dirent* entry = folder != nullptr ? readdir(folder) : nullptr) {
    const std::string name = entry->d_name;
    if (name.size() > 4 && name.ends_with(".crt") && name.starts_with(prefix)) {
      files.push_back(path + "/" + name);
    }
  }
  std::sort(files.begin(), files.end());
  return files;
}

using DirPtr = std::unique_ptr<DIR, decltype([](DIR* folder) { closedir(folder); })>;

}  // namespace

absl::StatusOr<int> RunCreateCa(Context& context, const CertsFlags& flags) {
  if (flags.cluster.empty()) {
    return context.FailUsage("\"sotto certs ca create\" needs --cluster NAME",
                             "sotto certs ca create --cluster edge-prod");
  }
  SOTTO_RETURN_IF_ERROR(CreateCa(flags));
  const std::string stem = flags.dir + "/ca";
  const json::value envelope = LocalEnvelope(
      "sotto.ca/1",
      {{"cluster", flags.cluster}, {"certificate", stem + ".crt"}, {"key", stem + ".key"}});
  const int exit = PrintDone(context, envelope, "wrote " + stem + ".crt and " + stem + ".key");
  context.Note(
      "Next, run `sotto certs issue NAME...` for hosts, or give both files to identical replicas. "
      "Keep ca.key secret: anyone who has it can add members.");
  return exit;
}

absl::Status LoadAuthority(const std::string& dir, Authority* authority) {
  const std::string stem = dir + "/ca";
  FileRules rules;
  rules.also_owner = FolderOwner(dir);
  const absl::StatusOr<SecretBytes> key = ReadSecretText(stem + ".key", SecretForm::kPem, rules);
  PemPair& pair = authority->pem;
  if (key.ok()) {
    pair = ParseCaKeyFile({reinterpret_cast<const char*>(key->view().data()), key->size()});
  }
  const auto certificate = ReadPemFile(stem + ".crt");
  if (!certificate.ok() && pair.certificate_pem.empty()) {
    return WithAdvice(certificate.status(),
                      {.fix = "give the directory of your CA with --dir PATH\n"
                              "for a new cluster: sotto certs ca create --cluster NAME --dir " +
                              ShellQuote(dir)});
  }
  if (!key.ok()) {
    if (ErrorCode(key.status()) != codes::kFileMissing) return key.status();
    return WithAdvice(
        key.status(),
        {.fix =
             "run this on the host that has the CA key, and give its directory with --dir PATH"});
  }
  if (pair.certificate_pem.empty()) pair.certificate_pem = *certificate;
  SOTTO_ASSIGN_OR_RETURN(authority->certificate, Certificate::FromPem(pair.certificate_pem));
  SOTTO_ASSIGN_OR_RETURN(authority->cluster, ClusterOf(*authority->certificate));
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> CertificateFiles(const std::string& dir) {
  const DirPtr folder(opendir(dir.c_str()));
  if (folder == nullptr) {
    return WithAdvice(
        CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                   "the directory " + dir + " does not exist, or this user cannot read it"),
        {.fix = "sotto certs ls --dir PATH"});
  }
  return FilesWithPrefix(folder.get(), dir, "");
}

std::vector<std::string> FormerCertificates(const std::string& dir, const std::string& name) {
  const std::string path = dir + "/former";
  const DirPtr folder(opendir(path.c_str()));
  std::vector<std::string> files = FilesWithPrefix(folder.get(), path, name + "-");
  // NAME-SERIAL.crt: what begins alike may be another node's, gw-1's beside gw's.
  std::erase_if(files, [&](const std::string& file) {
    const std::string_view serial = std::string_view(file).substr(
        path.size() + name.size() + 2, file.size() - path.size() - name.size() - 6);
    return !std::all_of(serial.begin(), serial.end(), absl::ascii_isxdigit);
  });
  return files;
}

}  // namespace sotto::cli
