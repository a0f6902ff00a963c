// A preloaded allocator that never reuses memory. A secret that is freed without being wiped thus
// always stays visible, and a search for it does not depend on luck.
//
// The blocks of the libraries that KEEP_FREED_EXCEPT names are excluded from core dumps.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <link.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#define ARENA_BYTES (16UL << 30)
#define HEADER_BYTES 16  // holds the size of the block

struct Arena {
  char* start;
  atomic_size_t used;
};
static struct Arena dumped, excepted;

static struct Arena* ArenaOf(void* caller) {
  const char* const library = getenv("KEEP_FREED_EXCEPT");
  struct dl_find_object found;
  const int is_excepted = library != NULL && _dl_find_object(caller, &found) == 0 &&
                          strstr(found.dlfo_link_map->l_name, library) != NULL;
  return is_excepted ? &excepted : &dumped;
}

static char* MapArena(void) {
  char* const start = mmap(NULL, ARENA_BYTES, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (start == MAP_FAILED) abort();
  return start;
}

static void* Allocate(size_t size, void* caller) {
  if (dumped.start == NULL) {  // the process still has only one thread
    dumped.start = MapArena();
    excepted.start = MapArena();
    madvise(excepted.start, ARENA_BYTES, MADV_DONTDUMP);
  }
  struct Arena* const arena = ArenaOf(caller);
  const size_t total = HEADER_BYTES + (size + 15) / 16 * 16;
  const size_t offset = atomic_fetch_add(&arena->used, total);
  if (offset + total > ARENA_BYTES) abort();
  *(size_t*)(arena->start + offset) = size;
  return arena->start + offset + HEADER_BYTES;
}

size_t malloc_usable_size(void* block) {
  return block == NULL ? 0 : *(size_t*)((char*)block - HEADER_BYTES);
}

void* malloc(size_t size) { return Allocate(size, __builtin_return_address(0)); }

void* calloc(size_t count, size_t size) {
  return Allocate(count * size, __builtin_return_address(0));
}

void* realloc(void* block, size_t size) {
  void* const next = Allocate(size, __builtin_return_address(0));
  const size_t kept = malloc_usable_size(block);
  return block == NULL ? next : memcpy(next, block, kept < size ? kept : size);
}

void free(void* block) { (void)block; }
