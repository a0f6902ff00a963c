#include "store/open_store.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "crypto/pki/pem_text.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/secret_bytes.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/files/secret_text.h"
#include "store/ignored_tables.h"
#include "store/schema.h"
#include "store/sql/mysql_sql.h"
#include "store/sql/postgres_sql.h"
#include "store/sql/sqlite_sql.h"
#include "store/systems_rows.h"
#include "store/systems_table.h"
#include "store/twin_tables.h"

namespace sotto {
namespace {

// The number of lines that begin or end a PEM block.
size_t CountPemMarkers(std::string_view text) {
  size_t count = text.starts_with("-----") ? 1 : 0;
  for (size_t at = 0; (at = text.find("\n-----", at)) != std::string_view::npos; ++at) ++count;
  return count;
}

// Each certificate as plain PEM. Empty if sotto cannot read the text. The libraries still may.
std::vector<std::string> PlainCertificates(std::string_view pem) {
  const internal::PemText text(pem);
  if (!text.status().ok()) return {};
  std::vector<std::string> certificates;
  for (const internal::PemBlock& block : text.blocks()) {
    if (!block.IsCertificate()) continue;
    const std::string der = internal::DecodePemBlock(block).value_or("");
    // It converts DER to PEM.
    const absl::StatusOr<SecretBytes> plain =
        MeantSecret({reinterpret_cast<const uint8_t*>(der.data()), der.size()}, SecretForm::kPem);
    if (!plain.ok()) return {};
    certificates.emplace_back(plain->view().begin(), plain->view().end());
    if (!certificates.back().starts_with("-----BEGIN CERTIFICATE-----")) return {};
  }
  return certificates;
}

// Whether `saved` has each of `blocks` unchanged, apart from CRLF, and at the start of a line.
bool HasPlainBlocks(std::string saved, const std::vector<std::string>& blocks) {
  saved = absl::StrReplaceAll(absl::StrCat("\n", saved, "\n"), {{"\r\n", "\n"}});
  size_t at = 0;
  return std::ranges::all_of(blocks, [&](const std::string& block) {
    at = saved.find("\n" + block, at);
    return at != saved.npos;
  });
}

// The client libraries take a path and read only plain PEM. A variable or any other file gets a
// copy in memory. They open the path for each connection, so the copy lasts as long as the process.
absl::StatusOr<std::string> PlainPemPath(const std::string& path) {
  const bool is_file = !IsVariableSource(path);
  SOTTO_ASSIGN_OR_RETURN(std::string pem, is_file ? ReadPemFile(path) : ReadPemSource(path));
  const std::vector<std::string> certificates = PlainCertificates(pem);
  if (!certificates.empty()) pem = absl::StrJoin(certificates, "");
  if (is_file) {
    SOTTO_ASSIGN_OR_RETURN(const std::string saved, ReadPlainFile(path));
    if (CountPemMarkers(saved) == CountPemMarkers(pem) && HasPlainBlocks(saved, certificates)) {
      return path;
    }
  }
  static std::mutex mutex;
  static auto* const copies = new std::map<std::string, Descriptor>();
  const std::lock_guard lock(mutex);
  Descriptor& copy = (*copies)[pem];
  if (!copy.ok()) {
    Descriptor file(memfd_create("database-ca", MFD_CLOEXEC));
    if (!file.ok() || write(file.get(), pem.data(), pem.size()) != std::ssize(pem)) {
      return CodedError(absl::StatusCode::kUnavailable, codes::kFileUnreadable,
                        absl::StrCat(path, ": cannot convert it to PEM: ", std::strerror(errno)));
    }
    copy = std::move(file);
  }
  return absl::StrCat("/proc/self/fd/", copy.get());
}

// The client libraries accept more than AllFromPem does, such as unknown blocks and large
// certificates. A file whose last certificate block is complete is therefore left to them.
absl::Status CheckCaSource(const std::string& source) {
  SOTTO_ASSIGN_OR_RETURN(const std::string pem, ReadPemSource(source));
  const absl::Status parsed = Certificate::AllFromPem(pem).status();
  const size_t last = pem.rfind("CERTIFICATE-----");
  const bool is_complete = last != pem.npos && pem.find("-----END ", pem.rfind('\n', last)) < last;
  // A Windows CA writes PKCS #7 under the label CERTIFICATE. Only a container has its own advice.
  const bool is_mislabeled = HasOwnAdvice(parsed) && !absl::StrContains(pem, "-----BEGIN PKCS");
  if (parsed.ok() || (is_complete && !is_mislabeled)) return absl::OkStatus();
  return WithContext(internal::WithCode(parsed, codes::kPemDamaged), source);
}

// The meaning of StoreOptions::password, which is text because its header is installed.
struct PasswordSource {
  static constexpr std::string_view kUrlPrefix = "the URL in ";

  static PasswordSource Parse(std::string_view text) {
    const bool is_url = text.starts_with(kUrlPrefix);
    return {text.substr(is_url ? kUrlPrefix.size() : 0), is_url};
  }
  std::string Text() const { return std::string(holds_url ? kUrlPrefix : "").append(secret); }

  std::string_view secret;  // as in secret_source.h
  bool holds_url = false;   // the secret is a whole URL that contains the password
};

// Returns the password, and stores the rest in `url`.
absl::StatusOr<SecretBytes> ReadUrlVariable(std::string_view source, std::string* url) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes value, ReadVariableSource(source));
  // This form drops surrounding blanks and quotes.
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes meant, MeantSecret(value.view(), SecretForm::kBase64));
  std::string text(meant.view().begin(), meant.view().end());
  SOTTO_ASSIGN_OR_RETURN(const std::string password, TakeUrlPassword(&text));
  SOTTO_RETURN_IF_ERROR(ParseStoreUrl(text).status());
  *url = std::move(text);
  return SecretBytes(std::span(reinterpret_cast<const uint8_t*>(password.data()), password.size()));
}

// Reads the password and the CA file again for each connection to a server.
class ReloadingDriver : public SqlDriver {
 public:
  ReloadingDriver(StoreUrl url, StoreOptions options)
      : url_(std::move(url)), options_(std::move(options)) {}

  SqlDialect dialect() const override { return url_.dialect; }
  const std::string& display_url() const override { return url_.display; }

  // Replaces the underlying driver if the password or the path of the plain PEM has changed.
  absl::Status Load(const SecretBytes& password) {
    StoreUrl url = url_;
    const absl::StatusOr<std::string> ca_file = url.tls ? PlainPemPath(url.ca_file) : url.ca_file;
    if (!ca_file.ok()) return WithContext(ca_file.status(), "the CA file for the database server");
    if (driver_ != nullptr && password == password_ && *ca_file == ca_file_) {
      return absl::OkStatus();
    }
    url.ca_file = *ca_file;
    const auto make = url.dialect == SqlDialect::kMysql ? MakeMysqlDriver : MakePostgresDriver;
    SOTTO_ASSIGN_OR_RETURN(driver_, make(std::move(url), password.Clone()));
    password_ = password.Clone();
    ca_file_ = *ca_file;
    return absl::OkStatus();
  }

  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(bool may_create,
                                                         SqlTime deadline) override {
    // The file can be missing or empty while it is replaced. The last password may still work.
    const absl::StatusOr<SecretBytes> password = ReadStorePassword(options_);
    SOTTO_RETURN_IF_ERROR(Load(password.ok() ? *password : password_));
    auto connection = driver_->Connect(may_create, deadline);
    if (password.ok() || ErrorCode(connection.status()) != codes::kDbAuthFailed) return connection;
    return CodedError(connection.status().code(), codes::kDbAuthFailed,
                      absl::StrCat(connection.status().message(),
                                   "; sotto used the previous password, because it cannot read ",
                                   password.status().message()));
  }

  size_t AvoidLastServer() override { return driver_->AvoidLastServer(); }

 private:
  const StoreUrl url_;
  const StoreOptions options_;
  std::unique_ptr<SqlDriver> driver_;  // uses password_ and ca_file_
  SecretBytes password_;
  std::string ca_file_;
};

absl::StatusOr<std::unique_ptr<SqlDriver>> MakeServerDriver(StoreUrl url,
                                                            const StoreOptions& options) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes password, ReadStorePassword(options));
  if (url.tls && !url.names_ca && !options.ca.empty()) {
    SOTTO_RETURN_IF_ERROR(WithContext(CheckCaSource(options.ca), "store.ca"));
    url.ca_file = options.ca;
  }
  auto driver = std::make_unique<ReloadingDriver>(std::move(url), options);
  SOTTO_RETURN_IF_ERROR(driver->Load(password));
  return driver;
}

}  // namespace

absl::Status ResolveStoreUrl(std::string* url, std::string* password, bool has_password_file) {
  if (!IsVariableSource(*url)) return absl::OkStatus();
  const std::string source = *url;
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes in_url, ReadUrlVariable(source, url));
  if (in_url.empty()) return absl::OkStatus();
  const PasswordSource from_url{.secret = source, .holds_url = true};
  if (has_password_file || !password->empty()) {
    return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kConfigContradiction,
                        absl::StrCat(from_url.Text(), " has a password. Remove store.password",
                                     has_password_file ? "_file" : ""));
  }
  *password = from_url.Text();
  return absl::OkStatus();
}

absl::StatusOr<SecretBytes> ReadStorePassword(const StoreOptions& options) {
  if (options.password.empty()) return SecretBytes();
  const PasswordSource source = PasswordSource::Parse(options.password);
  std::string url;
  absl::StatusOr<SecretBytes> password =
      source.holds_url
          ? ReadUrlVariable(source.secret, &url)
          : ReadSecretSource(source.secret, kStorePasswordBytesMax, options.also_owner);
  if (!password.ok()) return WithContext(password.status(), "the database password");
  if (std::ranges::count(password->view(), 0) == 0) return password;
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kSecretEmpty,
                    "the database password contains a NUL byte");
}

absl::StatusOr<std::shared_ptr<Database>> OpenDatabase(std::string_view url,
                                                       const StoreOptions& options) {
  SOTTO_ASSIGN_OR_RETURN(StoreUrl parsed, ParseStoreUrl(url));
  const bool is_strict =
      options.is_deadline_strict.value_or(options.deadline != StoreOptions().deadline);
  parsed.is_deadline_strict = is_strict;
  std::unique_ptr<SqlDriver> driver;
  if (parsed.dialect == SqlDialect::kSqlite) {
    driver = MakeSqliteDriver(parsed.path, options.also_owner, options.sqlite_vfs);
  } else {
    SOTTO_ASSIGN_OR_RETURN(driver, MakeServerDriver(std::move(parsed), options));
  }
  return std::make_shared<Database>(std::move(driver), options.deadline, options.create, is_strict);
}

absl::Status CheckStore(Database& database, bool create) {
  absl::Status status = CheckSystemsTable(database);
  if (ErrorCode(status) != codes::kDbTableMissing) return status;
  SOTTO_RETURN_IF_ERROR(database.Transact(SqlMode::kRead, &CheckNoTwinTables));
  if (create) status = CreateSystemsTable(database);
  if (create && !IsNotAllowed(status)) return status;
  const std::optional<TableAdvice> other = FindOtherSystemsTables(database);
  if (!other) return status;
  return CodedError(status.code(), ErrorCode(status),
                    absl::StrCat(status.message(), "; ", other->Text()));
}

absl::StatusOr<std::unique_ptr<SystemsTable>> OpenSystemsTable(std::string_view url,
                                                               const StoreOptions& options) {
  SOTTO_ASSIGN_OR_RETURN(std::shared_ptr<Database> database, OpenDatabase(url, options));
  SOTTO_RETURN_IF_ERROR(CheckStore(*database, options.create));
  return std::make_unique<SystemsTable>(std::move(database));
}

}  // namespace sotto
