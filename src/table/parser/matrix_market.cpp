// The beginning of MatrixMarket coordinate files: banner, remarks, size line. The entries are read as any text.
// Source: Boisvert, Pozo and Remington, "The Matrix Market exchange formats" (NISTIR 5935, 1996).
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

#include "table/parser/text_layout.hpp"
#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {

/// What the first line says: are there values, and which entries are left out?
void read_banner(std::string_view banner, const std::string& file, TextLayout& layout) {
  std::vector<std::string_view> words;
  split_fields(banner, Delimiter::kSpace, words);
  const std::string where = place(file, 1, 0);
  if (words.size() != 5) {
    throw Error(ErrorCode::kBadInput, "the MatrixMarket banner must have five words, found " + quote(banner), where);
  }
  const std::string field = in_lower_case(words[3]);
  if (in_lower_case(words[1]) != "matrix" || in_lower_case(words[2]) != "coordinate") {
    throw Error(ErrorCode::kUnsupported,
                quote(banner) + ": only MatrixMarket files of type \"matrix coordinate\" are supported", where);
  }
  static constexpr std::array<std::string_view, 4> kFields = {"real", "double", "integer", "pattern"};
  if (std::ranges::find(kFields, field) == kFields.end()) {
    throw Error(ErrorCode::kUnsupported, quote(words[3]) + " values are not supported; use real, integer or pattern",
                where);
  }
  const std::string storage = in_lower_case(words[4]);
  if (storage != "general" && storage != "symmetric" && storage != "skew-symmetric") {
    throw Error(ErrorCode::kUnsupported,
                quote(words[4]) +
                    " storage is not supported; use general, symmetric or skew-symmetric (SciPy: mmwrite(..., "
                    "symmetry=\"general\"))",
                where);
  }
  if (storage != "general") layout.mirror_sign = storage == "symmetric" ? 1 : -1;
  layout.columns = field == "pattern" ? 2 : 3;
  if (layout.columns == 3) layout.places.value = 2;
}

void read_sizes(std::string_view line, std::uint64_t number, const std::string& file, TextLayout& layout) {
  std::vector<std::string_view> words;
  split_fields(line, Delimiter::kSpace, words);
  if (words.size() != 3) {
    throw Error(ErrorCode::kBadInput,
                "the size line must have three numbers (rows, columns, entries), found " + quote(line),
                place(file, number, 0));
  }
  std::array<std::uint64_t, 3> sizes{};
  for (std::size_t index = 0; index < 3; ++index) {
    const auto value = is_digits(words[index]) ? digits_value(words[index]) : std::nullopt;
    if (!value || (index < 2 && *value > kMaxRows)) {
      throw Error(ErrorCode::kBadInput,
                  quote(words[index]) + (is_digits(words[index]) ? " is too large" : " is not a non-negative integer"),
                  place(file, number, index + 1));
    }
    sizes[index] = *value;
  }
  layout.shape_users = static_cast<RowIndex>(sizes[0]);
  layout.shape_items = static_cast<RowIndex>(sizes[1]);
  layout.declared_entries = sizes[2];
  if (layout.mirror_sign != 0 && sizes[0] != sizes[1]) {
    throw Error(ErrorCode::kBadInput, "a symmetric matrix must have as many rows as columns, found " + quote(line),
                place(file, number, 0));
  }
}

}  // namespace

TextLayout matrix_market_layout(std::string_view sample, const std::string& file) {
  if (!is_matrix_market(sample)) {
    throw Error(ErrorCode::kBadInput, "file does not begin with %%MatrixMarket", place(file, 1, 0));
  }
  std::string_view rest = sample;
  TextLayout layout;
  layout.format = FileFormat::kMatrixMarket;
  layout.is_index = true;
  layout.index_base = 1;
  read_banner(take_first_line(rest), file, layout);
  layout.skip_lines = 1;
  while (!rest.empty()) {
    const std::string_view line = take_first_line(rest);
    ++layout.skip_lines;
    layout.skip_bytes = static_cast<std::uint64_t>(rest.data() - sample.data());
    const bool is_blank = line.find_first_not_of(" \t\r") == std::string_view::npos;
    if (is_blank || line[0] == '%') continue;
    read_sizes(line, layout.skip_lines, file, layout);
    return layout;
  }
  throw Error(ErrorCode::kBadInput, "file has no size line (rows, columns, entries)", file);
}

void add_mirror_images(RawRatings& triangle, int sign, SeenTriangles& seen, const std::string& file) {
  std::vector<std::uint32_t>& rows = triangle.users.values;
  std::vector<std::uint32_t>& columns = triangle.items.values;
  const std::size_t stored = rows.size();
  std::size_t below = 0;
  std::size_t above = 0;
  for (std::size_t index = 0; index < stored; ++index) {
    below += rows[index] > columns[index] ? 1 : 0;
    above += rows[index] < columns[index] ? 1 : 0;
  }
  seen = {seen.lower || below != 0, seen.upper || above != 0};
  if (seen.lower && seen.upper) {
    throw Error(ErrorCode::kBadInput,
                "the matrix is declared symmetric but has entries on both sides of the diagonal; if the file contains "
                "the full matrix, write \"general\" in its first line",
                file);
  }
  rows.reserve(stored + below + above);
  columns.reserve(stored + below + above);
  if (!triangle.values.empty()) triangle.values.reserve(stored + below + above);
  for (std::size_t index = 0; index < stored; ++index) {
    const std::uint32_t row = rows[index];
    if (row == columns[index]) continue;
    rows.push_back(columns[index]);
    columns.push_back(row);
    if (!triangle.values.empty()) triangle.values.push_back(static_cast<float>(sign) * triangle.values[index]);
  }
}

}  // namespace concerto::data
