// One answer in the five forms of -o: a table, a wide table, JSON, JSON lines, tab-separated
// values.
#ifndef SOTTO_CMD_SOTTO_OUTPUT_RENDER_H_
#define SOTTO_CMD_SOTTO_OUTPUT_RENDER_H_

#include <algorithm>
#include <boost/json/value.hpp>
#include <functional>
#include <iosfwd>
#include <string>
#include <vector>

#include "cmd/sotto/context.h"
#include "cmd/sotto/output/json_text.h"
#include "gossip/server/api/codec.h"

namespace sotto::cli {

// A text for the row with this index in the envelope's `data`.
using RowText = std::function<std::string(size_t row)>;

// The cells of typed rows. `get` is a function of a row, or a pointer to one of its members.
// `rows` must outlive the result.
template <typename Row, typename Get>
RowText Cells(const std::vector<Row>& rows, Get get) {
  return [&rows, get](size_t row) { return PlainOf(std::invoke(get, rows[row])); };
}
// The same for a list that the CLI built as JSON. Each row must have `key`.
RowText JsonCells(const boost::json::array& rows, std::string key);

// One column of a list.
struct Field {
  std::string name;   // "RTT"
  RowText text;       // for people
  RowText raw;        // for tsv: seconds, plain numbers, nothing for unknown; null: as `text`
  bool wide = false;  // not in the plain table
  bool right = false;
  bool cut = false;
  RowText color;        // null: none
  bool in_tsv = true;   // false: TSV has it only with --columns, which keeps a released layout
  bool hidden = false;  // only with --columns
  bool wraps = false;   // as in TableColumn
};

// The GROUP column of members. Tables show it if a member has a group.
template <typename Row>
Field GroupField(const std::vector<Row>& rows) {
  const bool is_unused =
      std::ranges::all_of(rows, [](const Row& row) { return row.group.empty(); });
  return {.name = "GROUP", .text = Cells(rows, &Row::group), .in_tsv = false, .hidden = is_unused};
}

struct ListView {
  std::vector<Field> fields;
  std::string columns;  // "node,state": these fields only, in this order; empty: all that fit
  // Rows of one section stand together under its title; the title of the first may be empty.
  RowText section;
  std::vector<std::string> sections;
  // Lines below a row, for people.
  std::function<std::vector<std::string>(size_t row)> notes;
  std::vector<std::string> footer;  // for people
  std::string empty;                // instead of a table without rows
};

// Prints `envelope`, whose data is a list. Exit code 0; 3 if the answer is not complete; 2 if
// `columns` names a field that is not there.
int PrintList(Context& context, const boost::json::value& envelope, const ListView& view);

// Prints `envelope`, whose data is one thing; `text` writes it for people.
int PrintOne(Context& context, const boost::json::value& envelope,
             const std::function<void(std::ostream& out)>& text);

// The end of every verb that only says that something is done: the sentence for people, the
// envelope for programs.
int PrintDone(Context& context, const boost::json::value& envelope, const std::string& sentence);

// The same for the daemon's responses. JSON output includes fields that this release does not know.
template <typename Data>
int PrintOne(Context& context, const api::Response<Data>& response,
             const std::function<void(std::ostream& out)>& text) {
  return PrintOne(context, response.json, text);
}
template <typename Data>
int PrintDone(Context& context, const api::Response<Data>& response, const std::string& sentence) {
  return PrintDone(context, response.json, sentence);
}

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_OUTPUT_RENDER_H_
