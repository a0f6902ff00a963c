// A new CA with its key, stored in the issuer's directory until it can replace the CA there.
//
// The file is the durable intent of `sotto ca rotate`: a daemon that finds it continues the work.
// Threads: as plain functions; they block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_STAGED_CA_H_
#define SOTTO_GOSSIP_AGENT_CERTS_STAGED_CA_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "sotto/certificate.h"

namespace sotto {

enum class CaChange : uint8_t { kPlanned, kCompromised };

class StagedCa {
 public:
  StagedCa(const std::string& state_dir, CaChange change);

  bool Exists() const;
  // Durable on return. Codes of MakeFolders and AtomicWrite.
  absl::Status Write(const PemPair& ca) const;
  // Codes of ReadSecretFile and Credentials::FromPem.
  absl::StatusOr<CredentialsRef> Read() const;
  // Overwrites the issuer's CA and its key, then removes the staged file. Safe to repeat after a
  // crash. Codes of Read and AtomicWrite.
  absl::Status Install() const;
  void Discard() const;

 private:
  absl::StatusOr<PemPair> ReadPair() const;

  const std::string state_dir_, directory_;
  const std::string path_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_STAGED_CA_H_
