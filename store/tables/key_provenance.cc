#include "store/tables/key_provenance.h"

#include <algorithm>

#include "store/tables/key_provenance.pb.h"
#include "store/tables/note_rows.h"

namespace sotto {
namespace {

constexpr size_t kProvenanceTextMax = 128;
constexpr int64_t kYear10000Ms = 253'402'300'800'000;

bool IsProvenanceText(const std::string& text) {
  return text.size() <= kProvenanceTextMax &&
         std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; });
}

}  // namespace

std::string EncodeProvenance(const KeyProvenance& provenance) {
  stored_provenance::Provenance out;
  out.set_reason(provenance.reason.substr(0, kProvenanceTextMax));
  out.set_host(provenance.host.substr(0, kProvenanceTextMax));
  out.set_user(provenance.user.substr(0, kProvenanceTextMax));
  out.set_made_unix_ms(provenance.made_ms);
  out.set_lock_out_omitted(provenance.lock_out_omitted);
  for (const std::string& name : provenance.lock_out) out.add_lock_out(name);
  while (out.ByteSizeLong() > kNoteBytesMax) {
    out.mutable_lock_out()->RemoveLast();
    out.set_lock_out_omitted(out.lock_out_omitted() + 1);
  }
  return out.SerializeAsString();
}

std::optional<KeyProvenance> DecodeProvenance(const std::string& bytes) {
  stored_provenance::Provenance in;
  if (bytes.size() > kNoteBytesMax || !in.ParseFromString(bytes)) return std::nullopt;
  KeyProvenance out{in.reason(), in.host(), in.user(), in.made_unix_ms()};
  out.lock_out.assign(in.lock_out().begin(), in.lock_out().end());
  out.lock_out_omitted = in.lock_out_omitted();
  const bool is_text = IsProvenanceText(out.reason) && IsProvenanceText(out.host) &&
                       IsProvenanceText(out.user) &&
                       std::ranges::all_of(out.lock_out, IsProvenanceText);
  if (!is_text || out.reason.empty() || out.made_ms < 0 || out.made_ms >= kYear10000Ms)
    return std::nullopt;
  return out;
}

}  // namespace sotto
