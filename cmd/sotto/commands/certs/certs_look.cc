#include "cmd/sotto/commands/certs/certs_look.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "cmd/agent/certs/effective_ca.h"
#include "cmd/agent/certs/renewed_pair.h"
#include "cmd/config/check_config.h"
#include "cmd/sotto/commands/local_files.h"
#include "crypto/pki/authority.h"
#include "gossip/base/coded_error.h"
#include "store/files/revocation_file.h"
#include "store/files/secret_source.h"

namespace sotto::cli {
namespace {

void AddOnce(const std::string& path, std::vector<std::string>* all) {
  if (!path.empty() && std::find(all->begin(), all->end(), path) == all->end()) {
    all->push_back(path);
  }
}

void AddFolder(const std::string& folder, CertsPlaces* places) {
  AddOnce(folder, &places->folders);
  if (FileExists(folder + "/ca.crl")) AddOnce(folder + "/ca.crl", &places->lists);
}

void AddRenewed(Context& context, const Config& config, CertsPlaces* places) {
  const std::string path = RenewedPairPath(config.node.state_dir);
  const bool is_readable = access(path.c_str(), R_OK) == 0;
  const bool is_hidden = !is_readable && errno == EACCES;
  absl::StatusOr<TlsFiles> used = ReadTlsFiles(config, ServiceOwner(config));
  if (is_hidden || (is_readable && !used.ok())) {
    context.Note(
        "The node may use a renewed certificate that cannot be read here. To see it, run "
        "`sotto certs ls --running`.");
  }
  if (!used.ok()) return;
  std::string cas = EffectiveCaPem(config.node.state_dir, config.node.cluster, used->ca_pem);
  if (cas != ReadPemSource(config.tls.ca).value_or("")) {
    places->replaced_ca_file = config.tls.ca;
    places->state_dir = config.node.state_dir;
    places->ca_pem = std::move(cas);
  }
  if (used->cert_pem == ReadPemSource(config.tls.cert).value_or("")) return;
  places->replaced_file = config.tls.cert;
  places->renewed_file = is_readable ? path : config.node.state_dir;
  places->renewed_pem = used->cert_pem;
}

}  // namespace

absl::StatusOr<CertsPlaces> PlacesOf(Context& context, const CertsFlags& flags) {
  CertsPlaces places;
  if (!flags.look_dir.empty()) {
    AddFolder(flags.look_dir, &places);
    return places;
  }
  const auto config = LoadSettings(context);
  if (config.ok()) {
    AddOnce(config->tls.ca, &places.files);
    AddOnce(config->tls.cert, &places.files);
    AddOnce(config->tls.crl, &places.lists);
    AddRenewed(context, *config, &places);
  } else if (!context.flags().config.empty()) {
    return config.status();
  } else if (ErrorCode(config.status()) != codes::kFileMissing) {
    context.Note("Only " + flags.dir + " is shown, because the configuration cannot be used: " +
                 Describe(config.status()));
  }
  AddFolder(flags.dir, &places);
  return places;
}

std::vector<std::optional<int64_t>> RevokedAt(const std::vector<std::string>& lists,
                                              std::vector<CertificateRef> authorities,
                                              std::span<const CertificateRef> certificates,
                                              absl::Status* unreadable) {
  for (const CertificateRef& one : certificates) {
    if (one->IsAuthority()) authorities.push_back(one);
  }
  std::vector<std::optional<int64_t>> dates(certificates.size());
  for (const std::string& path : lists) {
    const auto pem = ReadRevocationFile(path);
    const auto found = pem.ok() ? RevocationDates(*pem, authorities, certificates) : pem.status();
    if (!found.ok()) {
      *unreadable = pem.ok() ? WithContext(found.status(), path) : found.status();
      continue;
    }
    for (size_t i = 0; i < dates.size(); ++i) {
      if (!dates[i]) dates[i] = (*found)[i];
    }
  }
  return dates;
}

}  // namespace sotto::cli
