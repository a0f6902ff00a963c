#include "cmd/sotto/output/render.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <ostream>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/table.h"
#include "cmd/sotto/output/text.h"
#include "sotto/error_codes.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

// What --columns says; on a name that is not there, the complaint is printed and false returned.
bool ChooseFields(Context& context, const ListView& view, bool all,
                  std::vector<const Field*>* chosen) {
  if (view.columns.empty()) {
    for (const Field& field : view.fields) {
      if (field.hidden || (!field.in_tsv && context.format() == Format::kTsv)) continue;
      if (all || !field.wide) chosen->push_back(&field);
    }
    return true;
  }
  std::vector<std::string> names;
  for (const Field& field : view.fields) names.push_back(absl::AsciiStrToLower(field.name));
  for (const absl::string_view column : absl::StrSplit(view.columns, ',')) {
    const std::string name = absl::AsciiStrToLower(column);
    const auto found = std::find(names.begin(), names.end(), name);
    if (found == names.end()) {
      context.FailUsage("unknown column \"" + name + "\"" + DidYouMean(Nearest(name, names)),
                        "--columns " + absl::StrJoin(names, ","));
      return false;
    }
    chosen->push_back(&view.fields[static_cast<size_t>(found - names.begin())]);
  }
  return true;
}

int CompleteOrNot(Context& context, const json::value& envelope) {
  if (api::FromJson<api::Envelope>(envelope).complete) return kExitOk;
  context.Note("note: the result is incomplete");
  return kExitPartial;
}

void PrintTsv(Context& context, size_t rows, const std::vector<const Field*>& fields) {
  const auto print = [&](const auto& text_of) {
    for (size_t i = 0; i < fields.size(); ++i) {
      if (i > 0) context.out() << '\t';
      context.out() << EscapeTsv(text_of(*fields[i]));
    }
    context.out() << '\n';
  };
  if (!context.flags().no_headers)
    print([](const Field& field) { return absl::AsciiStrToLower(field.name); });
  for (size_t row = 0; row < rows; ++row) {
    print([&](const Field& field) { return field.raw ? field.raw(row) : field.text(row); });
  }
}

void PrintTable(Context& context, size_t rows, const ListView& view,
                const std::vector<const Field*>& fields) {
  std::vector<TableColumn> columns;
  for (const Field* field : fields) {
    columns.push_back({field->name, field->right, field->cut, field->wraps});
  }
  Table table(std::move(columns));
  std::vector<size_t> order;
  const std::vector<std::string> sections =
      view.section ? view.sections : std::vector<std::string>{""};
  std::vector<size_t> section_ends;
  for (const std::string& section : sections) {
    for (size_t row = 0; row < rows; ++row) {
      if (view.section && view.section(row) != section) continue;
      std::vector<Cell> cells;
      for (const Field* field : fields) {
        cells.push_back({Escape(field->text(row)), field->color ? field->color(row) : ""});
      }
      table.Add(std::move(cells));
      order.push_back(row);
    }
    section_ends.push_back(order.size());
  }
  const bool headers = !context.flags().no_headers;
  const int width = context.streams().out_is_terminal ? context.streams().columns : 0;
  const std::vector<std::string> lines = table.Lines(headers, width, context.color_out());
  size_t line = 0;
  if (headers && !lines.empty()) context.out() << lines[line++] << '\n';
  size_t row = 0;
  for (size_t s = 0; s < sections.size(); ++s) {
    if (row < section_ends[s] && !sections[s].empty()) context.out() << '\n' << sections[s] << '\n';
    for (; row < section_ends[s]; ++row) {
      context.out() << lines[line++] << '\n';
      if (!view.notes) continue;
      for (const std::string& note : view.notes(order[row])) {
        context.out() << "  " << Escape(note) << '\n';
      }
    }
  }
  if (order.empty() && !view.empty.empty()) context.out() << view.empty << '\n';
  if (!headers) return;
  for (const std::string& text : view.footer) context.out() << Escape(text) << '\n';
}

// "certificate.not_after <tab> 2026-12-12…", lists of plain values with commas.
void Flatten(std::ostream& out, const std::string& key, const json::value& value) {
  if (value.is_object() && !value.get_object().empty()) {
    for (const auto& [name, inner] : value.get_object()) {
      Flatten(out, key.empty() ? std::string(name) : key + "." + std::string(name), inner);
    }
    return;
  }
  std::string text;
  const bool plain_list =
      value.is_array() &&
      std::none_of(value.get_array().begin(), value.get_array().end(),
                   [](const json::value& item) { return item.is_structured(); });
  if (plain_list) {
    for (const json::value& item : value.get_array()) {
      text += (text.empty() ? "" : ",") + ListItem(PlainOf(item));
    }
  } else {
    text = PlainOf(value);
  }
  out << EscapeTsv(key) << '\t' << EscapeTsv(text) << '\n';
}

}  // namespace

RowText JsonCells(const json::array& rows, std::string key) {
  return [&rows, key = std::move(key)](size_t row) { return PlainOf(rows[row].at(key)); };
}

int PrintList(Context& context, const json::value& envelope, const ListView& view) {
  const Format format = context.format();
  const json::value& data = api::DataOf(envelope);
  const size_t rows = data.is_array() ? data.get_array().size() : 0;
  std::vector<const Field*> fields;
  if (!ChooseFields(context, view, format != Format::kTable, &fields)) return kExitUsage;
  switch (format) {
    case Format::kJson:
      context.out() << JsonPretty(envelope) << '\n';
      break;
    case Format::kJsonl:
      for (size_t row = 0; row < rows; ++row) context.out() << JsonLine(data.at(row)) << '\n';
      break;
    case Format::kTsv:
      PrintTsv(context, rows, fields);
      break;
    case Format::kTable:
    case Format::kWide:
      PrintTable(context, rows, view, fields);
      break;
  }
  return CompleteOrNot(context, envelope);
}

int PrintOne(Context& context, const json::value& envelope,
             const std::function<void(std::ostream&)>& text) {
  const json::value& data = api::DataOf(envelope);
  switch (context.format()) {
    case Format::kJson:
      context.out() << JsonPretty(envelope) << '\n';
      break;
    case Format::kJsonl:
      context.out() << JsonLine(data) << '\n';
      break;
    case Format::kTsv:
      Flatten(context.out(), "", data);
      break;
    case Format::kTable:
    case Format::kWide:
      text(context.out());
      break;
  }
  return CompleteOrNot(context, envelope);
}

int PrintDone(Context& context, const json::value& envelope, const std::string& sentence) {
  return PrintOne(context, envelope, [&](std::ostream& out) {
    if (!context.flags().quiet) out << Escape(sentence) << '\n';
  });
}

}  // namespace sotto::cli
