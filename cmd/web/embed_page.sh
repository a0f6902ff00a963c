#!/bin/sh
# Converts the web UI's files to C++ source that implements page_files.h.
#
#   embed_page.sh FILE...        writes to standard output; a file's name is its URL path
set -eu

# entry PATH TYPE FILE: the file's text becomes a raw string literal.
entry() {
  printf '{"%s", "%s", R"embedded(' "$1" "$2"
  cat "$3"
  printf ')embedded"sv},\n'
}

cat <<'END'
#include "cmd/web/page_files.h"

namespace sotto {

const PageFile* FindPageFile(std::string_view path) {
  using namespace std::string_view_literals;
  static constexpr PageFile kFiles[] = {
END
for file; do
  path=/${file##*/}
  case $path in
    *.html) entry "$path" 'text/html; charset=utf-8' "$file" ;;
    *.css) entry "$path" 'text/css; charset=utf-8' "$file" ;;
    *.js) entry "$path" 'text/javascript; charset=utf-8' "$file" ;;
    *.svg) entry "$path" image/svg+xml "$file" ;;
    *) echo "embed_page.sh knows no content type for $file; add one" >&2 && exit 1 ;;
  esac
done
cat <<'END'
  };
  for (const PageFile& file : kFiles) {
    if (file.path == path) return &file;
  }
  return nullptr;
}

}  // namespace sotto
END
