// Refuses a compiler or a C++ library that is too old. Bazel and CMake compile it first.
#include <version>

#if defined(__clang__) ? __clang_major__ < 22 : __GNUC__ < 16
#error "sotto needs GCC 16 or clang 22, but this compiler is older. See sotto's docs/building.md."
#elif defined(_GLIBCXX_RELEASE) && _GLIBCXX_RELEASE < 16
#error "sotto needs the libstdc++ of GCC 16. Select it with clang's option --gcc-install-dir."
#elif defined(_LIBCPP_VERSION) && _LIBCPP_VERSION < 220000
#error "sotto needs libc++ 22, but this libc++ is older. See sotto's docs/building.md."
#endif
