#include "cmd/sotto/output/table.h"

#include <algorithm>
#include <numeric>
#include <string_view>

#include "cmd/sotto/output/width.h"
#include "gossip/base/check.h"

namespace sotto::cli {
namespace {

constexpr size_t kGap = 2;         // between two columns
constexpr size_t kCutWidth = 4;    // no column is cut below this
constexpr size_t kWrapWidth = 16;  // no column is wrapped below this

std::vector<size_t> ColumnWidths(const std::vector<std::vector<Cell>>& grid) {
  std::vector<size_t> widths(grid.front().size());
  for (const std::vector<Cell>& cells : grid) {
    for (size_t i = 0; i < cells.size(); ++i)
      widths[i] = std::max(widths[i], WidthOf(cells[i].text));
  }
  return widths;
}

// How wide each column may be in a terminal of `width` columns: the widest of those that may be cut
// give way first.
std::vector<size_t> Fit(const std::vector<TableColumn>& columns, std::vector<size_t> widths,
                        size_t width) {
  size_t total = kGap * (columns.size() - 1);
  for (const size_t one : widths) total += one;
  while (total > width) {
    size_t* widest = nullptr;
    for (size_t i = 0; i < columns.size(); ++i) {
      const bool may = columns[i].cut && widths[i] > kCutWidth;
      if (may && (widest == nullptr || widths[i] > *widest)) widest = &widths[i];
    }
    if (widest == nullptr) break;
    --*widest;
    --total;
  }
  return widths;
}

std::string_view CellColorSequence(std::string_view color) {
  if (color == "red") return "\x1b[31m";
  if (color == "yellow") return "\x1b[1;33m";
  if (color == "green") return "\x1b[32m";
  return "";
}

// Joins the cells of one row, each padded to its column's width.
std::string AlignedLine(const std::vector<TableColumn>& columns, const std::vector<size_t>& widths,
                        const std::vector<Cell>& cells) {
  std::string line;
  for (size_t i = 0; i < cells.size(); ++i) {
    const std::string_view color = CellColorSequence(cells[i].color);
    const size_t padding = widths[i] - WidthOf(cells[i].text);
    if (i > 0) line.append(kGap, ' ');
    line += color;
    if (columns[i].right) line.append(padding, ' ');
    line += cells[i].text;
    if (!columns[i].right && i + 1 < cells.size()) line.append(padding, ' ');
    if (!color.empty()) line += "\x1b[0m";
  }
  line.erase(line.find_last_not_of(' ') + 1);
  return line;
}

// Like AlignedLine, but the last cell is wrapped between words to fit `width`.
std::string WrappedLine(const std::vector<TableColumn>& columns, const std::vector<size_t>& widths,
                        std::vector<Cell> cells, size_t width) {
  const size_t indent =
      std::accumulate(widths.begin(), widths.end() - 1, kGap * (widths.size() - 1));
  const bool fits = indent + WidthOf(cells.back().text) <= width;
  if (fits || indent + kWrapWidth > width) return AlignedLine(columns, widths, cells);
  std::string wrapped = WrapWords(std::string(indent, ' '), cells.back().text, width);
  wrapped.pop_back();
  cells.back() = {"-", ""};
  std::string line = AlignedLine(columns, widths, cells);
  line.pop_back();
  return line + wrapped.substr(indent);
}

}  // namespace

// The headings and the cells as they are shown, cut where they must be.
std::vector<std::vector<Cell>> Table::Shown(bool headers, int width, bool color) const {
  std::vector<std::vector<Cell>> grid;
  if (headers) {
    std::vector<Cell>& cells = grid.emplace_back();
    for (const TableColumn& column : columns_) cells.push_back({column.name, ""});
  }
  for (const std::vector<Cell>& row : rows_) {
    SOTTO_CHECK(row.size() == columns_.size());
    std::vector<Cell>& cells = grid.emplace_back();
    for (const Cell& cell : row) {
      cells.push_back({cell.text.empty() ? "-" : Measurable(cell.text), color ? cell.color : ""});
    }
  }
  if (width <= 0) return grid;

  const std::vector<size_t> room = Fit(columns_, ColumnWidths(grid), static_cast<size_t>(width));
  for (size_t row = headers ? 1 : 0; row < grid.size(); ++row) {
    for (size_t i = 0; i < room.size(); ++i) {
      std::string& text = grid[row][i].text;
      if (WidthOf(text) > room[i]) text = CutToWidth(text, room[i] - 1) + "~";
    }
  }
  return grid;
}

std::vector<std::string> Table::Lines(bool headers, int width, bool color) const {
  // A table without rows prints nothing, not even its headings.
  if (rows_.empty()) return {};
  const std::vector<std::vector<Cell>> grid = Shown(headers, width, color);
  const std::vector<size_t> widths = ColumnWidths(grid);

  std::vector<std::string> lines;
  lines.reserve(grid.size());
  const bool wraps = width > 0 && columns_.back().wraps;
  for (const std::vector<Cell>& cells : grid) {
    lines.push_back(wraps ? WrappedLine(columns_, widths, cells, static_cast<size_t>(width))
                          : AlignedLine(columns_, widths, cells));
  }
  return lines;
}

}  // namespace sotto::cli
