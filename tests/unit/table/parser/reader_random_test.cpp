// Random tables in random dialects, read back to the same entries.
#include <algorithm>
#include <array>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using RandomReader = ReaderTest;

struct Dialect {
  std::string_view separator;
  enum class Quotes { kNone, kWhereNeeded, kAll } quotes = Quotes::kNone;
  bool has_header = true;
  bool has_comma = false;  // before decimals
  bool ends_in_separator = false;
  std::string_view line_end = "\n";

  [[nodiscard]] bool is_blank() const { return separator == "\t" || separator == " "; }
};

Dialect random_dialect(Random& random) {
  static constexpr std::array<std::string_view, 6> kSeparators = {"\t", ";", ",", "::", "|", " "};
  Dialect dialect;
  dialect.separator = kSeparators[random.below(kSeparators.size())];
  const auto quotes = static_cast<Dialect::Quotes>(random.below(3));
  const bool may_quote = dialect.separator != "::" && !(dialect.is_blank() && quotes == Dialect::Quotes::kWhereNeeded);
  if (may_quote) dialect.quotes = quotes;
  dialect.has_header = random.below(4) != 0;
  const bool may_have_comma = dialect.separator != "::" && dialect.separator != " " &&
                              (dialect.separator != "," || dialect.quotes != Dialect::Quotes::kNone);
  dialect.has_comma = may_have_comma && random.below(3) == 0;
  dialect.ends_in_separator = dialect.separator == "," && random.below(4) == 0;
  if (random.below(3) == 0) dialect.line_end = "\r\n";
  return dialect;
}

class TableWriter {
 public:
  explicit TableWriter(const Dialect& dialect) : dialect_(dialect) {}

  /// Can the dialect hold it?
  [[nodiscard]] bool can_write(std::string_view field) const {
    if (dialect_.separator == " " && field.find('\n') != field.npos) return false;
    return dialect_.quotes != Dialect::Quotes::kNone || !needs_quotes(field);
  }
  void write(const std::vector<std::string>& fields) {
    for (std::size_t column = 0; column < fields.size(); ++column) {
      if (column > 0) text += dialect_.separator;
      const bool is_quoted = dialect_.quotes == Dialect::Quotes::kAll ||
                             (dialect_.quotes == Dialect::Quotes::kWhereNeeded && needs_quotes(fields[column]));
      if (is_quoted) text += '"';
      for (const char character : fields[column])
        text += is_quoted && character == '"' ? "\"\"" : std::string(1, character);
      if (is_quoted) text += '"';
    }
    if (dialect_.ends_in_separator) text += dialect_.separator;
    text += dialect_.line_end;
  }

  std::string text;

 private:
  [[nodiscard]] bool needs_quotes(std::string_view field) const {
    return field.find(dialect_.separator) != field.npos || field.find_first_of("\"\n") != field.npos;
  }

  const Dialect& dialect_;
};

/// User, item, value and time of an entry, as the file has them.
using Entry = std::array<std::string, 4>;

struct RandomTable {
  std::string text;
  std::vector<Entry> entries;
};

std::string random_id(Random& random, bool is_number, const TableWriter& writer) {
  static constexpr std::array<std::string_view, 14> kWords = {
      "ann", "Bo Li",      "tea, green",      "a;b",   "5\" disk", "B-12", "007", "two\nlines",
      "x|y", "Zo\xc3\xab", "\"Heroes\" live", "d'Arc", "1.0b",     "100%"};
  if (is_number) return std::to_string(random.below(5000));
  for (;;) {
    const std::string_view word = kWords[random.below(kWords.size())];
    if (writer.can_write(word)) return std::string(word);
  }
}

/// Titles and an empty row; Excel's line that names the separator.
std::string random_top(Random& random, const Dialect& dialect) {
  std::string top = random.below(4) == 0 ? "\xef\xbb\xbf" : "";
  if (!dialect.has_header || dialect.is_blank() || dialect.separator == "::") return top;
  if (random.below(5) == 0) return top + "sep=" + std::string(dialect.separator) + std::string(dialect.line_end);
  if (random.below(4) != 0) return top;
  const std::string padding = random.below(2) == 0 ? std::string(3, dialect.separator[0]) : "";
  return top + "Export of March" + padding + std::string(dialect.line_end) + padding + std::string(dialect.line_end);
}

RandomTable random_table(Random& random) {
  static constexpr std::array<std::string_view, 7> kNames = {"userId",  "item_id", "Rating", "timestamp",
                                                             "comment", "device",  "colour"};
  static constexpr std::array<std::string_view, 5> kRemarks = {"web", "a.b", "7", "x-1", "0.5"};
  const Dialect dialect = random_dialect(random);
  TableWriter writer(dialect);
  writer.text = random_top(random, dialect);
  std::vector<std::size_t> columns = {0, 1, 2, 3};
  std::vector<std::string> fields;
  if (dialect.has_header) {
    for (std::size_t extra = 4; extra < kNames.size(); ++extra) {
      if (random.below(2) == 0) columns.push_back(extra);
    }
    for (std::size_t left = columns.size(); left > 1; --left) std::swap(columns[left - 1], columns[random.below(left)]);
    for (const std::size_t column : columns) fields.emplace_back(kNames[column]);
    writer.write(fields);
  }
  fields.resize(columns.size());
  const std::array<bool, 2> are_numbers = {random.below(2) == 0, random.below(2) == 0};
  RandomTable table;
  const std::size_t lines = 2 + random.below(60);
  for (std::size_t line = 0; line < lines; ++line) {
    const std::string value = fmt::format("{}", static_cast<double>(random.below(11)) / 2.0);
    table.entries.push_back({random_id(random, are_numbers[0], writer), random_id(random, are_numbers[1], writer),
                             value, std::to_string(1'000'000'000 + random.below(500'000'000))});
    Entry written = table.entries.back();
    for (std::string& id : table.entries.back()) std::ranges::replace(id, '\n', ' ');
    if (dialect.has_comma) std::ranges::replace(written[2], '.', ',');
    for (std::size_t column = 0; column < columns.size(); ++column) {
      fields[column] =
          columns[column] < 4 ? written[columns[column]] : std::string(kRemarks[random.below(kRemarks.size())]);
    }
    writer.write(fields);
  }
  table.text = std::move(writer.text);
  if (random.below(4) == 0) table.text.resize(table.text.size() - dialect.line_end.size());
  return table;
}

std::vector<Entry> entries_of(const RawRatings& ratings) {
  const auto id = [](const IdColumn& column, std::size_t entry) {
    const std::uint32_t value = column.values[entry];
    return column.is_label ? column.labels[value] : std::to_string(value);
  };
  std::vector<Entry> entries(ratings.size());
  for (std::size_t entry = 0; entry < entries.size(); ++entry) {
    entries[entry] = {id(ratings.users, entry), id(ratings.items, entry), fmt::format("{}", ratings.values.at(entry)),
                      std::to_string(ratings.times.at(entry))};
  }
  return entries;
}

TEST_F(RandomReader, ReadsRandomTablesBack) {
  ReadOptions options;
  options.keep_times = true;
  for (std::uint64_t seed = 0; seed < 500; ++seed) {
    Random random(seed);
    const RandomTable table = random_table(random);
    options.chunk_bytes = 1 + random.below(300);
    try {
      ASSERT_EQ(entries_of(read_text(table.text, options)), table.entries) << seed << "\n" << table.text;
    } catch (const Error& error) {
      FAIL() << seed << "\n" << error.what() << "\n" << table.text;
    }
  }
}

}  // namespace
}  // namespace concerto::test
