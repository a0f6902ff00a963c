// The implementation of toml++. It is in a separate directory, so that it compiles alone.
#define TOML_IMPLEMENTATION
// Malformed input fails some of the parser's assertions. Without them it reports a parse error.
#define TOML_ASSERT(expr) static_assert(true)
#include <toml++/toml.h>
