#include "absl/strings/str_cat.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/first_config.h"
#include "gossip/server/config/schema.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

std::string EncryptionText(const DefaultConfigParams& params) {
  if (!params.kek.empty()) {
    return absl::StrCat("[encryption]\nkek = ", QuoteToml(params.kek), "\n");
  }
  return "# [encryption]\n"
         "# kek = \"file:/etc/sotto/kek\"      # or folder:PATH, credential:NAME, env:NAME\n";
}

std::string OneOrList(const std::vector<std::string>& texts) {
  return texts.size() == 1 ? QuoteToml(texts.front()) : ToToml(Value(texts));
}

std::string TagsText(const std::vector<Tag>& tags) {
  if (tags.empty()) return "# tags    = { role = \"gateway\", zone = \"fra1-a\" }\n";
  return "tags      = " + ToToml(Value(tags)) + "\n";
}

std::string AddressText(const FirstConfig& first) {
  return absl::StrCat(
      "# Address to listen on, for UDP and TCP. This setting is required.\n"
      "bind    = ",
      first.bind.empty() ? QuoteToml(first.params.bind) : OneOrList(first.bind), "\n",
      first.advertise.empty()
          ? "# advertise = \"203.0.113.7:7950\"   # address that other nodes use, if not `bind`\n"
          : absl::StrCat("advertise = ", OneOrList(first.advertise), "\n"));
}

}  // namespace

std::string DefaultConfigText(const DefaultConfigParams& params) {
  return FirstConfigText({params});
}

std::string FirstConfigText(const FirstConfig& first) {
  const DefaultConfigParams& params = first.params;
  const std::string url =
      params.store_url.empty() ? StateDirectory(params.state_dir).DatabaseUrl() : params.store_url;
  const std::string name_line = params.name.empty()
                                    ? "# name    = \"gw-1\"              # default: the host name\n"
                                    : absl::StrCat("name      = ", QuoteToml(params.name), "\n");
  const std::string socket_line =
      params.socket.empty()
          ? "# socket = \"/run/sotto/admin.sock\"   # Unix socket of the admin API\n"
          : absl::StrCat("socket = ", QuoteToml(params.socket), "\n");
  const std::string password_line =
      params.password_file.empty()
          ? "# password_file = \"/etc/sotto/sql.pass\"   # database password, mode 0600\n"
          : absl::StrCat("password_file = ", QuoteToml(params.password_file), "\n");
  const std::string pki = params.folder + "/pki/";
  return absl::StrCat(
      "# Configuration of sottod. `sotto config reference` lists all settings and their defaults.\n"
      "# Run `sotto config check` after editing this file. Unknown settings are errors.\n"
      "\n"
      "[node]\n"
      "cluster   = ",
      QuoteToml(params.cluster), "          # must match the certificate\n", name_line,
      TagsText(first.tags), "state_dir = ", QuoteToml(params.state_dir), "\n\n[gossip]\n",
      AddressText(first),
      "# Seed nodes to join. One reachable node is enough. sottod retries indefinitely.\n"
      "join    = ",
      ToToml(Value(params.join)), "\nprofile = ", QuoteToml(params.profile),
      "              # timer preset: local | lan | wan\n"
      "\n"
      "[store]\n"
      "# Database that stores the cluster key. Either each host has its own SQLite file, or all\n"
      "# hosts share a server: postgres://user@host/database or mysql://user@host/database.\n"
      "# In a manual setup, put the same key in each file: `sotto keys import --from FILE`.\n"
      "url = ",
      QuoteToml(url), "\n", password_line,
      "\n"
      "# A key-encryption key (KEK) encrypts the cluster key in the database. Create one with\n"
      "# `sotto kek generate --to /etc/sotto/kek`, and copy the file to every node.\n",
      EncryptionText(params),
      "\n"
      "[sync.tls]\n"
      "# TLS certificates. `sotto init` and `sotto join` create them. In a manual setup, run\n"
      "# `sotto certs ca create` once, then `sotto certs issue NAME` for each node.\n"
      "ca   = ",
      QuoteToml(pki + "ca.crt"), "\ncert = ", QuoteToml(pki + "node.crt"),
      "\nkey  = ", QuoteToml(pki + "node.key"),
      params.has_crl ? absl::StrCat("\ncrl  = ", QuoteToml(pki + "ca.crl")) : "",
      "\n\n"
      "[admin]\n",
      socket_line,
      "# group  = \"sotto\"                   # group that may use the socket\n"
      "\n"
      "# Programs to run on events, one [[handler]] section each. See docs/handlers.md.\n"
      "# [[handler]]\n"
      "# on  = [\"member_died\"]\n"
      "# run = [\"/usr/local/lib/failover\"]\n"
      "\n"
      "[log]\n"
      "level = \"info\"                  # debug | info | warn | error\n");
}

}  // namespace sotto
