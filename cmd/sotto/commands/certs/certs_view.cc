#include "cmd/sotto/commands/certs/certs_view.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "cmd/sotto/output/text.h"

namespace sotto::cli {
namespace {

std::optional<int64_t> RevokedAt(const CertificateRow& row) { return row.revoked_unix_s; }
std::optional<int64_t> RevokedAt(const api::MemberCertificate&) { return std::nullopt; }

Field NameField(const char* title, const RowText& name) {
  return {
      .name = title, .text = [name](size_t row) { return ReadableName(name(row)); }, .raw = name};
}

// People see only the day, unless the expiry is less than two days from now.
std::string UntilText(const api::Certificate& row) {
  const std::string& time = row.not_after;  // "2026-11-22T14:03:00Z"
  if (time.size() < 16 || std::abs(row.valid_s) >= 2 * 86'400) return time.substr(0, 10);
  return time.substr(0, 10) + " " + time.substr(11, 5) + " UTC";
}

std::string ValidText(const api::Certificate& row, std::optional<int64_t> revoked_unix_s) {
  if (revoked_unix_s) return "revoked " + FormatDay(*revoked_unix_s);
  if (row.use == "unreadable") return {};
  const auto left = static_cast<double>(row.valid_s);
  return left > 0 ? HumanDuration(left) : "expired " + HumanDuration(-left) + " ago";
}

std::string ValidRaw(const api::Certificate& row, std::optional<int64_t> revoked_unix_s) {
  if (revoked_unix_s) return "0";
  return row.use == "unreadable" ? "" : std::to_string(row.valid_s);
}

std::string ValidColor(const api::Certificate& row, std::optional<int64_t> revoked_unix_s) {
  if (row.expiry == "expired" || row.use == "unreadable" || revoked_unix_s) return "red";
  return row.expiry == "soon" ? "yellow" : "";
}

template <typename Row>
Field ValidField(const std::vector<Row>& rows) {
  const auto cells = [&rows](auto text) {
    return Cells(rows, [text](const Row& row) { return text(row, RevokedAt(row)); });
  };
  return {.name = "VALID",
          .text = cells(ValidText),
          .raw = cells(ValidRaw),
          .color = cells(ValidColor)};
}

std::string IssuersLine(const std::vector<api::MemberCertificate>& rows) {
  std::string names;
  for (const api::MemberCertificate& row : rows) {
    if (row.ca_key != "yes") continue;
    names += (names.empty() ? "" : ", ") + row.member;
    if (row.state != "alive") names += " (" + row.state + ")";
  }
  return names.empty() ? "Issuers: none known." : "Issuers (members with the CA key): " + names;
}

}  // namespace

ListView CertificatesView(const std::vector<CertificateRow>& rows) {
  ListView view;
  view.fields = {{"USE", Cells(rows, &api::Certificate::use)},
                 NameField("SUBJECT", Cells(rows, &api::Certificate::subject)),
                 ValidField(rows),
                 {"UNTIL", Cells(rows, UntilText), Cells(rows, &api::Certificate::not_after)},
                 {"KEY", Cells(rows, &api::Certificate::key)},
                 {"FILE", Cells(rows, &CertificateRow::file)},
                 {.name = "SERIAL", .text = Cells(rows, &api::Certificate::serial), .wide = true},
                 {.name = "SHA256", .text = Cells(rows, &api::Certificate::sha256), .wide = true}};
  return view;
}

ListView MemberCertificatesView(const std::vector<api::MemberCertificate>& rows) {
  const auto marked_name = [](const api::MemberCertificate& row) {
    return row.member + (row.self ? "*" : "");
  };
  const auto ca_key = [](const api::MemberCertificate& row) {
    return row.reads_ca_key ? "replica" : row.ca_key;
  };
  const auto is_renewed = [](const api::MemberCertificate& row) {
    return row.renewal != row.not_after;
  };
  const auto renewal = [is_renewed](const api::MemberCertificate& row) {
    return is_renewed(row) ? row.renewal.substr(0, 10) : "by its CA";
  };
  ListView view;
  view.fields = {{"NODE", Cells(rows, marked_name), Cells(rows, &api::MemberCertificate::member)},
                 {"STATE", Cells(rows, &api::MemberCertificate::state)},
                 ValidField(rows),
                 {"UNTIL", Cells(rows, UntilText), Cells(rows, &api::Certificate::not_after)},
                 {"RENEWAL", Cells(rows, renewal), Cells(rows, &api::MemberCertificate::renewal)},
                 NameField("ISSUER", Cells(rows, &api::Certificate::issuer)),
                 {.name = "KEY", .text = Cells(rows, &api::Certificate::key), .wide = true},
                 {.name = "SERIAL", .text = Cells(rows, &api::Certificate::serial), .wide = true},
                 {.name = "SHA256", .text = Cells(rows, &api::Certificate::sha256), .wide = true},
                 {"CA-KEY", Cells(rows, ca_key), Cells(rows, &api::MemberCertificate::ca_key)},
                 GroupField(rows)};
  view.footer = {IssuersLine(rows), "An issuer renews each certificate from its RENEWAL date on."};
  if (std::ranges::any_of(rows, &api::MemberCertificate::reads_ca_key)) {
    view.footer.back() =
        "Every replica can read the CA key. It signs its own certificate, which nobody renews.";
  } else if (!rows.empty() && std::ranges::none_of(rows, is_renewed)) {
    view.footer.pop_back();
  }
  return view;
}

}  // namespace sotto::cli
