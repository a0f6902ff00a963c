#include "crypto/wipe.h"

#include <cstring>

namespace sotto {
namespace {

// The C library copies and compares in vector registers that other code rarely overwrites. A core
// file has the registers of every thread, so an idle thread would keep a key for good.
#if defined(__x86_64__)

#define SOTTO_LOW_VECTORS                                                                  \
  "xmm0", "xmm1", "xmm2", "xmm3", "xmm4", "xmm5", "xmm6", "xmm7", "xmm8", "xmm9", "xmm10", \
      "xmm11", "xmm12", "xmm13", "xmm14", "xmm15"

__attribute__((target("avx512vl"))) void ClearAvx512Registers() {
  asm volatile(
      ".irp n,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31\n"
      "vpxord %%xmm\\n, %%xmm\\n, %%xmm\\n\n"
      ".endr" ::
          : "xmm16", "xmm17", "xmm18", "xmm19", "xmm20", "xmm21", "xmm22", "xmm23", "xmm24",
            "xmm25", "xmm26", "xmm27", "xmm28", "xmm29", "xmm30", "xmm31");
}

void ClearVectorRegisters() {
  if (__builtin_cpu_supports("avx512vl")) ClearAvx512Registers();
  if (__builtin_cpu_supports("avx")) asm volatile("vzeroupper" ::: SOTTO_LOW_VECTORS);
  asm volatile(
      ".irp n,0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15\n"
      "pxor %%xmm\\n, %%xmm\\n\n"
      ".endr" ::
          : SOTTO_LOW_VECTORS);
}

#undef SOTTO_LOW_VECTORS

#elif defined(__aarch64__)

void ClearVectorRegisters() {
  asm volatile(
      ".irp n,0,1,2,3,4,5,6,7\n"
      "movi v\\n\\().2d, #0\n"
      ".endr" ::
          : "v0", "v1", "v2", "v3", "v4", "v5", "v6", "v7");
}

#else

void ClearVectorRegisters() {}

#endif

}  // namespace

void Wipe(void* data, size_t size) {
  if (size == 0) return;
  explicit_bzero(data, size);
  ClearVectorRegisters();
}

}  // namespace sotto
