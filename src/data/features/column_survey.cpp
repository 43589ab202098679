// See column_survey.hpp.
#include "data/features/column_survey.hpp"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/features/words.hpp"
#include "table/text/missing.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kMinCellsForStatistics = 20;

/// Returns the last word of a column name in lower case, ignoring digits. For example, returns "no" for
/// "department_no", "departmentNo" and "Department No. 2".
std::string last_word_of_name(std::string_view name) {
  std::string spaced;
  for (const char letter : name) {
    if (letter >= 'A' && letter <= 'Z' && !spaced.empty() && spaced.back() >= 'a') spaced += ' ';
    spaced += letter >= '0' && letter <= '9' ? ' ' : letter;
  }
  const std::vector<std::string> words = words_in_text(spaced);
  return words.empty() ? "" : words.back();
}

bool is_named_like_a_code(std::string_view name) {
  const std::string word = last_word_of_name(name);
  return word.ends_with("code") || name.ends_with("ID") ||
         is_in_word_list(word, "id ids no nr token zip brand category department ean gtin upc isbn mpn sku");
}

/// Returns the distinct values among nine evenly spaced quantiles from 1% to 99%. Reorders `numbers`.
std::vector<float> quantile_knots(std::vector<double>& numbers) {
  constexpr std::size_t kIntervals = 8;
  std::vector<float> knots;
  auto settled = numbers.begin();
  for (std::size_t k = 0; k <= kIntervals; ++k) {
    const auto place =
        numbers.begin() + static_cast<std::ptrdiff_t>((numbers.size() - 1) * (1 + 98 * k / kIntervals) / 100);
    std::nth_element(std::exchange(settled, place), place, numbers.end());
    if (knots.empty() || knots.back() != static_cast<float>(*place)) knots.push_back(static_cast<float>(*place));
  }
  return knots;
}

/// Collects the distinct texts of a column in the rows that have interactions, and infers the column's role and
/// features from them.
class ColumnSurvey {
 public:
  ColumnSurvey(const FeatureColumn& column, const std::vector<bool>& is_trained)
      : name_(column.name), last_word_(last_word_of_name(column.name)) {
    std::vector<std::uint32_t> places(column.texts.size(), kNoRow);
    for (std::size_t k = 0; k < column.cells.size(); ++k) {
      if (!is_trained[column.rows[k]]) continue;
      std::uint32_t& place = places[column.cells[k]];
      if (place == kNoRow) {
        if (is_missing_feature(column.texts[column.cells[k]])) continue;
        place = static_cast<std::uint32_t>(texts_.size());
        texts_.push_back({column.texts[column.cells[k]], 0,
                          column.numbers.empty() ? std::nullopt : column.numbers[column.cells[k]]});
      }
      ++texts_[place].cells;
      ++cells_;
      if (texts_[place].number) ++numbers_;
    }
  }

  [[nodiscard]] std::uint64_t cells() const noexcept { return cells_; }
  [[nodiscard]] bool has_few_values() const noexcept { return texts_.size() <= kMaxExactKnots; }

  [[nodiscard]] FeatureRole likely_role(Side side) {
    const double gaps =
        fraction_matching([](std::string_view text) { return data::cell_kind(text) != data::CellKind::kData; });
    // A few values such as 38, 40 and XL are categories, but many prices stay numbers beside "on request".
    const double share =
        numbers_ == 0 ? 0.0 : static_cast<double>(numbers_) / ((1.0 - gaps) * static_cast<double>(cells_));
    const bool has_numbers = share >= 0.9 || (share >= 0.5 && !has_few_values() && detect_separator(false) == ' ');
    if (has_numbers && !is_named_like_a_code(name_)) return FeatureRole::kNumber;
    if (embedding_length(true) > 0) return FeatureRole::kEmbedding;
    const bool is_varied = 2 * texts_.size() > cells_;
    const auto is_link = [](std::string_view text) { return text.substr(0, 10).contains("://"); };
    if (!has_few_values() && 10 * texts_.size() > cells_ && fraction_matching(is_link) > 0.5)
      return FeatureRole::kIgnore;
    // Only items get the text role automatically, because free text about users is mostly names and addresses.
    const bool may_be_text = side == Side::kItems && !has_numbers && (is_varied || !has_few_values());
    const bool is_title =
        is_in_word_list(last_word_, "title name description desc html") && 10 * texts_.size() > cells_;
    const bool is_bracketed = fraction_matching([this](auto text) { return is_bracket_list(text); }) > 0.1;
    if (may_be_text && is_varied && is_bracketed && fraction_with_words(5) > 0.5) return FeatureRole::kText;
    const bool has_words = may_be_text && !is_bracketed && fraction_with_words(is_title || is_varied ? 2 : 6) > 0.3;
    const auto has_markup = [](std::string_view text) { return text.contains("</"); };
    const bool is_path = fraction_matching([](std::string_view text) { return text.contains(" > "); }) > 0.5;
    if (has_words && !is_path && (is_title || fraction_matching(has_markup) > 0.1)) return FeatureRole::kText;
    if (is_bracketed || detect_separator(false) != ' ' || name_.ends_with(":token_seq")) return FeatureRole::kList;
    if (has_words) return FeatureRole::kText;
    const bool is_nearly_unique = 10 * texts_.size() > 9 * cells_;
    const bool is_clear = cells_ >= kMinCellsForStatistics || fraction_with_words(2) >= 0.5;
    return is_nearly_unique && is_clear ? FeatureRole::kIgnore : FeatureRole::kCategory;
  }

  /// Returns the beginning of the most frequent text, on one line.
  [[nodiscard]] std::string example() const {
    std::string text(std::ranges::max_element(texts_, {}, &Text::cells)->text);
    if (is_packed_vector(text)) text = fmt::format("[{}]", fmt::join(unpack_vector_cell(text), ", "));
    std::ranges::replace_if(
        text, [](unsigned char letter) { return letter < ' '; }, ' ');
    std::size_t end = 48;
    while (end < text.size() && (static_cast<unsigned char>(text[end]) & 0xc0U) == 0x80) ++end;
    return end < text.size() ? text.substr(0, end) + "..." : text;
  }

  /// Returns the most frequent words. If the column has enough cells, words that occur in only one cell or in all cells
  /// are dropped, because they say nothing about which rows are similar.
  [[nodiscard]] Vocabulary words() const {
    constexpr std::size_t kLargestVocabulary = 50'000;
    Vocabulary all;
    std::vector<std::uint64_t> counts;
    std::vector<const Text*> last_seen;
    for (const Text& one : texts_) {
      for (const std::string& word : words_in_text(one.text)) {
        const std::uint32_t number = all.add(word);
        counts.resize(all.size());
        last_seen.resize(all.size());
        if (std::exchange(last_seen[number], &one) != &one) counts[number] += one.cells;
      }
    }
    std::vector<std::uint32_t> order(all.size());
    std::iota(order.begin(), order.end(), 0);
    if (cells_ >= kMinCellsForStatistics)
      std::erase_if(order, [&](std::uint32_t k) { return counts[k] == 1 || counts[k] == cells_; });
    std::ranges::sort(order, std::greater(), [&](std::uint32_t k) { return std::pair(counts[k], all[k]); });
    Vocabulary kept;
    for (const std::uint32_t k : std::span(order).first(std::min(order.size(), kLargestVocabulary))) kept.add(all[k]);
    return kept;
  }

  /// Returns the separator of the list elements, or a space if the cells do not look like lists. Sentences contain
  /// commas too, but their clauses do not recur across cells as list elements do. If the user assigned the list role
  /// (`is_list`), "/" is also tried as a separator.
  [[nodiscard]] char detect_separator(bool is_list) {
    const auto is_sentence = [](std::string_view text) {
      return std::ranges::count(text, ' ') > 3 * (1 + std::ranges::count(text, ',') + std::ranges::count(text, ';'));
    };
    for (const char mark : std::string_view(fraction_matching(is_sentence) > 0.5 ? "|>" : is_list ? "|>;,/" : "|>;,")) {
      const double with_mark = fraction_matching([mark](std::string_view text) { return text.contains(mark); });
      if (with_mark < (mark == '|' ? 0.01 : 0.1)) continue;
      if (mark == '|' && with_mark >= 0.5) return mark;
      std::uint64_t elements = 0;
      for (const Text& one : texts_) elements += one.cells * splitter_.split(one.text, mark).size();
      const std::uint64_t distinct = tokens(mark).size();
      if (distinct < elements && 2 * distinct <= elements + 20) return mark;
    }
    return ' ';
  }

  [[nodiscard]] Vocabulary tokens(std::optional<char> separator) {
    Vocabulary all;
    std::string scratch;
    const auto add = [&](std::string_view text) {
      if (const std::string_view token = category_token(text, scratch); !token.empty()) all.add(token);
    };
    for (const Text& one : texts_) {
      if (!separator) add(one.text);
      if (!separator) continue;
      const data::Fields& elements = splitter_.split(one.text, *separator);
      for (const std::string_view element : elements) all.prefetch(element);
      std::ranges::for_each(elements, add);
    }
    return all;
  }

  /// Sets the knots (interpolation points) of `encoding` to all distinct numbers if there are few, and otherwise to
  /// quantiles. Integers that repeat often may be category codes. If there are too many for a knot each, they also
  /// become categorical tokens.
  void collect_numbers(ColumnEncoding& encoding) const {
    constexpr std::size_t kRepeatsOfCode = 3;
    std::vector<double> numbers;
    for (const Text& one : texts_) {
      if (one.number) numbers.insert(numbers.end(), one.cells, *one.number);
    }
    std::ranges::sort(numbers);
    std::vector<double> distinct;
    std::ranges::unique_copy(numbers, std::back_inserter(distinct));
    std::vector<float>& knots = encoding.knots;
    knots = distinct.size() <= kMaxExactKnots ? std::vector<float>(distinct.begin(), distinct.end())
                                              : quantile_knots(numbers);
    knots.erase(std::ranges::unique(knots).begin(), knots.end());
    const bool are_blurred = knots.size() < distinct.size() && !encoding.style.has_dates;
    if (are_blurred && kRepeatsOfCode * distinct.size() <= numbers.size() &&
        std::ranges::all_of(distinct, [](double number) { return number == std::round(number); })) {
      for (const double code : distinct) encoding.tokens.add(fmt::to_string(code));
    }
  }

  /// Returns the most common list length if the first cells are lists of numbers, and otherwise 0. With `is_guess`,
  /// also returns 0 for lists of integers and for lists of varying length, which may be tags or sizes.
  [[nodiscard]] std::size_t embedding_length(bool is_guess) {
    std::map<std::size_t, std::size_t> lengths;
    bool has_fractions = false;
    const auto sample = std::span(texts_).first(std::min<std::size_t>(texts_.size(), 100));
    for (const Text& one : sample) {
      const data::Fields& elements = splitter_.split(one.text, ' ');
      for (const std::string_view element : elements) {
        const std::optional<float> number = parse_cell_number(element);
        if (!number && data::cell_kind(element) == data::CellKind::kData) return 0;
        has_fractions = has_fractions || (number && *number != std::round(*number));
      }
      ++lengths[elements.size()];
    }
    const auto [length, count] = *std::ranges::max_element(lengths, {}, [](const auto& one) { return one.second; });
    return length > 1 && (!is_guess || (has_fractions && 10 * count >= 9 * sample.size())) ? length : 0;
  }

 private:
  struct Text {
    std::string_view text;
    std::uint64_t cells;
    std::optional<double> number;
  };

  template <class Holds>
  [[nodiscard]] double fraction_matching(const Holds& holds) const {
    std::uint64_t count = 0;
    for (const Text& one : texts_) count += holds(one.text) ? one.cells : 0;
    return static_cast<double>(count) / static_cast<double>(cells_);
  }

  [[nodiscard]] bool is_bracket_list(std::string_view text) {
    (void)splitter_.split(text, '\0');
    return splitter_.had_brackets();
  }

  /// Returns the fraction of cells that contain a phrase of at least `least` words. Codes such as "AB-12" do not count
  /// as phrases.
  [[nodiscard]] double fraction_with_words(std::size_t least) {
    return fraction_matching([&](std::string_view text) {
      const data::Fields& elements = splitter_.split(text, '\0');
      const std::string_view start =
          elements.empty() ? "" : std::ranges::max(elements, {}, &std::string_view::size).substr(0, 200);
      const auto is_of_code = [](unsigned char letter) { return letter != ' ' && letter < 0x80; };
      return !std::ranges::all_of(start, is_of_code) && words_in_text(start).size() >= least;
    });
  }

  std::string_view name_;
  std::string last_word_;
  std::vector<Text> texts_;
  std::uint64_t cells_ = 0;
  std::uint64_t numbers_ = 0;  // The number of cells that could be parsed as a number.
  CellSplitter splitter_;
};

/// Fills in the tokens, knots and separator that `encoding.role` needs, and returns the number of features.
std::size_t collect_features(ColumnSurvey& survey, bool is_given, bool is_weighted, ColumnEncoding& encoding) {
  if (encoding.role == FeatureRole::kEmbedding) return survey.embedding_length(false);
  if (encoding.role == FeatureRole::kNumber) {
    survey.collect_numbers(encoding);
  } else if (encoding.role == FeatureRole::kText) {
    encoding.tokens = survey.words();
  } else if (encoding.role != FeatureRole::kIgnore) {
    const bool is_split = encoding.role == FeatureRole::kList && !is_weighted;
    encoding.separator = is_split ? survey.detect_separator(is_given) : '|';
    if (encoding.separator == ' ' && !is_given && !encoding.name.ends_with(":token_seq")) encoding.separator = '|';
    if (encoding.separator == '>') encoding.separator = kPathSeparators;
    encoding.tokens = survey.tokens(is_split ? std::optional(encoding.separator) : std::nullopt);
  }
  return encoding.knots.size() + encoding.tokens.size();
}

/// Handles the common case of a typed column that clearly holds continuous values, without converting them to text.
/// Fills in `encoding` and returns the number of cells in rows that have interactions. Returns 0 for any other column.
std::size_t survey_continuous_column(const FeatureColumn& column, const std::vector<bool>& is_trained,
                                     ColumnEncoding& encoding) {
  if (column.raw_numbers.empty() || is_named_like_a_code(column.name)) return 0;
  std::vector<double> numbers;
  for (std::size_t k = 0; k < column.cells.size(); ++k) {
    if (is_trained[column.rows[k]]) numbers.push_back(column.raw_numbers[column.cells[k]]);
  }
  std::vector<float> knots = are_continuous_values(numbers) ? quantile_knots(numbers) : std::vector<float>();
  if (knots.size() <= 2) return 0;
  encoding.role = FeatureRole::kNumber;
  encoding.weights.assign(knots.size(), 1.0F);
  encoding.knots = std::move(knots);
  encoding.example = column.format_raw_number(column.cells.front());
  return numbers.size();
}

struct NumericColumnStats {
  ColumnEncoding* encoding;
  double filled;  // The fraction of the rows with interactions that have a value in this column.
  bool has_few_values;
};

/// Encodes numeric columns linearly instead of with knots if a file has many of them. If they are mostly filled, they
/// are treated as the dimensions of an embedding and are centered. Otherwise they are treated as tag weights, for which
/// an empty cell means 0. Columns that do not fit the chosen pattern keep their knots.
void make_many_numbers_linear(const std::vector<NumericColumnStats>& numbers) {
  constexpr std::size_t kMany = 16;
  if (numbers.size() < kMany) return;
  double filled = 0.0;
  for (const NumericColumnStats& one : numbers) filled += one.filled / static_cast<double>(numbers.size());
  const bool are_tags = filled < 0.75;
  for (const NumericColumnStats& one : numbers) {
    if (are_tags ? one.filled > 0.9 : one.has_few_values || one.filled < 0.9 * filled) continue;
    one.encoding->knots.clear();
    one.encoding->tokens = {};
    one.encoding->weights = {1.0F};
    if (are_tags) one.encoding->centers = {0.0F};
  }
}

}  // namespace

std::vector<ColumnEncoding> survey_columns(FeatureTable& table, const std::vector<bool>& is_trained,
                                           const std::vector<RoleOverride>& roles) {
  const auto rows = static_cast<double>(std::ranges::count(is_trained, true));
  std::vector<ColumnEncoding> all(table.columns.size());
  std::vector<NumericColumnStats> numbers;
  for (std::size_t k = 0; k < all.size(); ++k) {
    FeatureColumn& column = table.columns[k];
    ColumnEncoding& encoding = all[k] = {column.name};
    const std::optional<FeatureRole> given = find_role_override(column.name, roles);
    if (const std::size_t cells = given ? 0 : survey_continuous_column(column, is_trained, encoding); cells > 0) {
      numbers.push_back({&encoding, static_cast<double>(cells) / rows, false});
      continue;
    }
    column.convert_to_text();
    auto [style, doubt] = read_column_numbers(column, nullptr);
    ColumnSurvey survey(column, is_trained);
    if (survey.cells() == 0) continue;
    const bool is_weighted = !column.weights.empty();
    encoding.role = given ? *given : is_weighted ? FeatureRole::kList : survey.likely_role(table.side);
    if (encoding.role != FeatureRole::kIgnore) column.require_utf8();
    // A single value, such as the date of an export, says nothing about the rows in either reading.
    if (encoding.role == FeatureRole::kNumber && !given && !doubt.empty() && column.texts.size() == 1)
      encoding.role = FeatureRole::kIgnore;
    if (encoding.role == FeatureRole::kNumber && !doubt.empty()) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the column {} {}, or give the column the role ignore", quoted_name(column.name), doubt),
                  table.source);
    }
    if (encoding.role == FeatureRole::kNumber) encoding.style = style;
    encoding.weights.assign(collect_features(survey, given.has_value(), is_weighted, encoding), 1.0F);
    if (encoding.weights.empty() && given && given != FeatureRole::kIgnore) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the column {} has no values for the role {}; choose another role",
                              quoted_name(column.name), role_name(*given)),
                  table.source);
    }
    if (encoding.weights.empty()) encoding.role = FeatureRole::kIgnore;
    // A boolean column contributes a feature only if its value is true.
    if (encoding.knots == std::vector{0.0F, 1.0F}) encoding.weights.front() = 0.0F;
    // An ignored column of users may hold names or addresses, which a model must not store as an example.
    if (encoding.role != FeatureRole::kIgnore || (table.side == Side::kItems && !column.encoding_error))
      encoding.example = survey.example();
    if (encoding.role != FeatureRole::kNumber) {
      column.numbers = decltype(column.numbers)();
    } else if (encoding.knots.size() > 2 && !style.has_dates && style.unit.empty()) {
      numbers.push_back({&encoding, static_cast<double>(survey.cells()) / rows, survey.has_few_values()});
    }
  }
  make_many_numbers_linear(numbers);
  return all;
}

char list_separator(const FeatureColumn& column, RowIndex rows) {
  const char mark = ColumnSurvey(column, std::vector<bool>(rows, true)).detect_separator(false);
  if (mark == ' ' && !column.name.ends_with(":token_seq")) return '|';
  if (mark != ',') return mark;
  // In real lists, some element comes first in one cell and later in another. This does not happen with names such as
  // "Acme, Inc." or "Smith, Ann".
  std::array<Vocabulary, 2> first_and_later;
  CellSplitter splitter;
  std::string scratch;
  for (std::uint32_t text = 0; text < column.texts.size(); ++text) {
    std::size_t side = 0;
    for (const std::string_view element : splitter.split(column.texts[text], mark)) {
      const std::string_view token = category_token(element, scratch);
      if (first_and_later[1 - side].find(token)) return mark;
      first_and_later[std::exchange(side, 1)].add(token);
    }
  }
  return '|';
}

}  // namespace concerto
