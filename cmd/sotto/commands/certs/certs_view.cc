#include "cmd/sotto/commands/certs/certs_view.h"

#include <cstdint>
#include <ctime>
#include <string>

#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/text.h"
#include "crypto/pki/validity.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

// Of a time as the API writes it; 0 for another text.
int64_t UnixOf(const std::string& utc) {
  std::tm parts{};
  return strptime(utc.c_str(), "%Y-%m-%dT%H:%M:%S", &parts) != nullptr ? timegm(&parts) : 0;
}

Field Plain(const char* name, const char* key, bool wide = false) {
  return {.name = name,
          .text = [key](const json::value& row) { return PlainOf(Member(row, key)); },
          .wide = wide};
}

// A time: its day for people.
Field Day(const char* name, const char* key) {
  return {.name = name,
          .text = [key](const json::value& row) { return TextOf(Member(row, key)).substr(0, 10); },
          .raw = [key](const json::value& row) { return TextOf(Member(row, key)); }};
}

std::string ValidText(const json::value& row) {
  const std::string revoked = TextOf(Member(row, "revoked_at"));
  if (!revoked.empty()) return "revoked " + revoked.substr(0, 10);
  const auto left = NumberOf(Member(row, "valid_s"));
  if (!left) return {};
  return *left > 0 ? HumanDuration(*left) : "expired " + HumanDuration(-*left) + " ago";
}

std::string ValidRaw(const json::value& row) {
  const bool revoked = !TextOf(Member(row, "revoked_at")).empty();
  return revoked ? "0" : PlainOf(Member(row, "valid_s"));
}

std::string ValidColor(const json::value& row) {
  const auto left = static_cast<int64_t>(NumberOf(Member(row, "valid_s")).value_or(0));
  if (left <= 0 || !TextOf(Member(row, "revoked_at")).empty()) return "red";
  const int64_t begin = UnixOf(TextOf(Member(row, "not_before")));
  const int64_t end = UnixOf(TextOf(Member(row, "not_after")));
  return EndsSoon(begin, end, end - left) ? "yellow" : "";
}

Field Valid() { return {.name = "VALID", .text = ValidText, .raw = ValidRaw, .color = ValidColor}; }

std::string IssuersLine(const json::value& rows) {
  std::string names;
  for (const json::value& row : ArrayOf(rows)) {
    if (TextOf(Member(row, "ca_key")) != "yes") continue;
    const std::string state = TextOf(Member(row, "state"));
    names += (names.empty() ? "" : ", ") + TextOf(Member(row, "member"));
    if (state != "alive") names += " (" + state + ")";
  }
  return names.empty() ? "Issuers: none known." : "Issuers (members with the CA key): " + names;
}

}  // namespace

ListView CertificatesView() {
  ListView view;
  view.fields = {Plain("USE", "use"),
                 Plain("SUBJECT", "subject"),
                 Valid(),
                 Day("UNTIL", "not_after"),
                 Plain("KEY", "key"),
                 Plain("FILE", "file"),
                 Plain("SERIAL", "serial", true),
                 Plain("SHA256", "sha256", true)};
  return view;
}

ListView MemberCertificatesView(const json::value& rows) {
  ListView view;
  Field node = Plain("NODE", "member");
  node.raw = node.text;
  node.text = [](const json::value& row) {
    return TextOf(Member(row, "member")) + (TrueOf(Member(row, "self")) ? "*" : "");
  };
  view.fields = {node,
                 Plain("STATE", "state"),
                 Valid(),
                 Day("UNTIL", "not_after"),
                 Day("RENEWAL", "renewal"),
                 Plain("ISSUER", "issuer"),
                 Plain("KEY", "key", true),
                 Plain("SERIAL", "serial", true),
                 Plain("SHA256", "sha256", true),
                 Plain("CA-KEY", "ca_key")};
  view.footer = {IssuersLine(rows), "An issuer renews each certificate from its RENEWAL date on."};
  return view;
}

}  // namespace sotto::cli
