// The files of cmd/web/page, by URL path. embed_page.sh embeds them at build time.
#ifndef SOTTO_CMD_WEB_PAGE_FILES_H_
#define SOTTO_CMD_WEB_PAGE_FILES_H_

#include <string_view>

namespace sotto {

struct PageFile {
  std::string_view path;  // "/app.js"
  std::string_view content_type;
  std::string_view text;
};

// Null if there is none.
const PageFile* FindPageFile(std::string_view path);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_PAGE_FILES_H_
