// See column_values.hpp. Each distinct text of a column is looked at once.
#include "data/features/column_values.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/text/header.hpp"
#include "data/text/missing.hpp"
#include "data/text/parse_number.hpp"

namespace concerto {
namespace {

/// The distinct texts of a column in the rows that have interactions.
class ColumnSurvey {
 public:
  ColumnSurvey(const FeatureColumn& column, const std::vector<bool>& is_trained) : name_(column.name) {
    std::vector<std::uint32_t> places(column.texts.size(), kNoRow);
    for (std::size_t k = 0; k < column.cells.size(); ++k) {
      if (!is_trained[column.rows[k]]) continue;
      std::uint32_t& place = places[column.cells[k]];
      if (place == kNoRow) {
        if (is_missing_feature(column.texts[column.cells[k]])) continue;
        place = static_cast<std::uint32_t>(texts_.size());
        texts_.push_back({column.texts[column.cells[k]], 0});
      }
      ++texts_[place].cells;
      ++cells_;
    }
  }

  [[nodiscard]] bool is_empty() const noexcept { return cells_ == 0; }

  [[nodiscard]] FeatureRole likely_role() {
    if (embedding_length(true) > 0) return FeatureRole::kEmbedding;
    const double numbers = share([](std::string_view text) { return number_in_cell(text).has_value(); });
    const double gaps = share([](std::string_view text) { return data::cell_kind(text) != data::CellKind::kData; });
    if (!is_named_like_a_code() && numbers > 0.0 && numbers >= 0.9 * (1.0 - gaps)) return FeatureRole::kNumber;
    if (separator(false) != ' ' || name_.ends_with(":token_seq") ||
        share([this](auto text) { return is_bracket_list(text); }) > 0.5)
      return FeatureRole::kList;
    constexpr std::uint64_t kEnoughToTell = 20;
    const bool is_nearly_unique = 10 * texts_.size() > 9 * cells_;
    const bool is_text = cells_ >= kEnoughToTell || share([](auto text) { return text.find(' ') != text.npos; }) >= 0.5;
    return is_nearly_unique && is_text ? FeatureRole::kIgnore : FeatureRole::kCategory;
  }

  /// A space unless the cells look like lists. Sentences have commas too, but their parts do not repeat.
  [[nodiscard]] char separator(bool is_list) {
    const auto is_sentence = [](std::string_view text) {
      return std::ranges::count(text, ' ') > 3 * (1 + std::ranges::count(text, ',') + std::ranges::count(text, ';'));
    };
    for (const char mark : std::string_view(share(is_sentence) > 0.5 ? "|>" : is_list ? "|>;,/" : "|>;,")) {
      const double with_mark =
          share([mark](std::string_view text) { return text.find(mark) != std::string_view::npos; });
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

  /// All distinct numbers if there are few, so that codes are treated as categories. Otherwise some quantiles.
  [[nodiscard]] std::vector<float> knots(bool& are_few) const {
    constexpr std::size_t kMostExactKnots = 32;
    constexpr std::size_t kIntervals = 8;
    std::vector<float> numbers;
    for (const Text& one : texts_) {
      if (const std::optional<float> number = number_in_cell(one.text))
        numbers.insert(numbers.end(), one.cells, *number);
    }
    std::ranges::sort(numbers);
    std::vector<float> all;
    std::ranges::unique_copy(numbers, std::back_inserter(all));
    are_few = all.size() <= kMostExactKnots;
    if (are_few) return all;
    all.clear();
    for (std::size_t k = 0; k <= kIntervals; ++k) {
      const std::size_t percent = 1 + 98 * k / kIntervals;
      all.push_back(numbers[(numbers.size() - 1) * percent / 100]);
    }
    all.erase(std::ranges::unique(all).begin(), all.end());
    return all;
  }

  /// The length of the first list if the first cells are lists of numbers, and otherwise 0. With `needs_fractions`,
  /// lists of integers, which may be ids of tags, do not count.
  [[nodiscard]] std::size_t embedding_length(bool needs_fractions) {
    std::size_t length = 0;
    bool has_fractions = !needs_fractions;
    for (const Text& one : std::span(texts_).first(std::min<std::size_t>(texts_.size(), 100))) {
      const data::Fields& elements = splitter_.split(one.text, ' ');
      for (const std::string_view element : elements) {
        const std::optional<float> number = number_in_cell(element);
        if (!number && !is_missing_feature(element)) return 0;
        has_fractions = has_fractions || (number && *number != std::round(*number));
      }
      if (length == 0) length = elements.size();
    }
    return length > 1 && has_fractions ? length : 0;
  }

 private:
  struct Text {
    std::string_view text;
    std::uint64_t cells;
  };

  template <class Holds>
  [[nodiscard]] double share(const Holds& holds) const {
    std::uint64_t count = 0;
    for (const Text& one : texts_) count += holds(one.text) ? one.cells : 0;
    return static_cast<double>(count) / static_cast<double>(cells_);
  }

  [[nodiscard]] bool is_bracket_list(std::string_view text) {
    (void)splitter_.split(text, '\0');
    return splitter_.had_brackets();
  }

  [[nodiscard]] bool is_named_like_a_code() const {
    constexpr auto kEndings = std::to_array<std::string_view>({"_id", "_ID", " id", " ID", "Id", "ID", ":token"});
    const std::string key = data::name_key(name_);
    constexpr auto kNames =
        std::to_array<std::string_view>({"zip", "brand", "category", "ean", "gtin", "upc", "isbn", "sku", "id"});
    return key.ends_with("code") || std::ranges::count(kNames, key) > 0 ||
           std::ranges::any_of(kEndings, [this](std::string_view ending) { return name_.ends_with(ending); });
  }

  std::string_view name_;
  std::vector<Text> texts_;
  std::uint64_t cells_ = 0;
  CellSplitter splitter_;
};

/// Builds a matrix with a row for each text.
class TextEncoder {
 public:
  explicit TextEncoder(const ColumnEncoding& encoding) : encoding_(encoding) {}

  /// Returns false for an embedding of the wrong length. With `is_one_token`, the text is never split.
  bool add(std::string_view text, bool is_one_token) {
    bool fits = true;
    if (encoding_.role == FeatureRole::kNumber) {
      if (const std::optional<float> number = number_in_cell(text)) add_number(*number);
    } else if (encoding_.role == FeatureRole::kEmbedding) {
      fits = is_missing_feature(text) || add_embedding(text);
    } else if (is_one_token) {
      (void)add_token(text);
    } else if (encoding_.role == FeatureRole::kList || !add_token(text)) {
      const data::Fields& elements = splitter_.split(text, encoding_.separator);
      for (const std::string_view element : elements) encoding_.tokens.prefetch(element);
      for (const std::string_view element : elements) (void)add_token(element);
    }
    matrix_.offsets.push_back(matrix_.columns.size());
    ++matrix_.rows;
    return fits;
  }

  [[nodiscard]] CompressedRows rows() const noexcept { return matrix_.view(); }

 private:
  void put(std::size_t feature, float value) {
    matrix_.columns.push_back(static_cast<RowIndex>(feature));
    matrix_.values.push_back(value);
  }

  bool add_token(std::string_view text) {
    const std::string_view token = category_token(text, scratch_);
    std::optional<std::uint64_t> feature = encoding_.tokens.find(token);
    if (encoding_.tokens.size() == 0 && data::is_digits(token)) feature = data::digits_value(token);
    if (!feature || *feature >= encoding_.weights.size()) return false;
    put(*feature, 1.0F);
    return true;
  }

  void add_number(float number) {
    const std::vector<float>& knots = encoding_.knots;
    if (knots.empty()) return put(0, number);
    const auto upper = static_cast<std::size_t>(std::ranges::lower_bound(knots, number) - knots.begin());
    if (upper == 0 || upper == knots.size() || knots[upper] == number)
      return put(std::min(upper, knots.size() - 1), 1.0F);
    const double lower = knots[upper - 1];
    const auto share = static_cast<float>((number - lower) / (knots[upper] - lower));
    put(upper - 1, 1.0F - share);
    put(upper, share);
  }

  bool add_embedding(std::string_view text) {
    const data::Fields& elements = splitter_.split(text, ' ');
    if (elements.size() != encoding_.weights.size()) return elements.empty();
    for (std::size_t k = 0; k < elements.size(); ++k) {
      if (const std::optional<float> number = number_in_cell(elements[k])) put(k, *number);
    }
    return true;
  }

  const ColumnEncoding& encoding_;
  CompressedMatrix matrix_{0, 0, {0}, {}, {}};
  CellSplitter splitter_;
  std::string scratch_;
};

}  // namespace

ColumnEncoding survey_column(const FeatureColumn& column, const std::vector<bool>& is_trained,
                             std::optional<FeatureRole> given, bool is_one_of_many_numbers, const std::string& source) {
  ColumnEncoding encoding{column.name};
  ColumnSurvey survey(column, is_trained);
  if (survey.is_empty() || given == FeatureRole::kIgnore) return encoding;
  const bool is_weighted = !column.weights.empty();
  encoding.role = is_weighted ? FeatureRole::kList : given ? *given : survey.likely_role();
  if (encoding.role == FeatureRole::kIgnore) return encoding;
  std::size_t features = 0;
  if (encoding.role == FeatureRole::kNumber) {
    bool are_few = false;
    encoding.knots = survey.knots(are_few);
    const bool is_standardized = is_one_of_many_numbers && !are_few;
    if (is_standardized) encoding.knots.clear();
    features = is_standardized ? 1 : encoding.knots.size();
  } else if (encoding.role == FeatureRole::kEmbedding) {
    features = survey.embedding_length(false);
  } else {
    const bool is_split = encoding.role == FeatureRole::kList && !is_weighted;
    encoding.separator = is_split ? survey.separator(given.has_value()) : '|';
    if (encoding.separator == ' ' && !given && !column.name.ends_with(":token_seq")) encoding.separator = '|';
    encoding.tokens = survey.tokens(is_split ? std::optional(encoding.separator) : std::nullopt);
    features = encoding.tokens.size();
  }
  if (features == 0 && given) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the column {} has no values for the role {}; choose another role",
                            quoted_name(column.name), role_name(*given)),
                source);
  }
  if (features == 0) return {column.name};
  encoding.weights.assign(features, 1.0F);
  if (encoding.knots == std::vector{0.0F, 1.0F}) encoding.weights.front() = 0.0F;  // A flag counts only if it is set.
  return encoding;
}

CompressedMatrix values_of_column(const FeatureTable& table, const FeatureColumn& column,
                                  const ColumnEncoding& encoding) {
  TextEncoder encoder(encoding);
  for (std::uint32_t text = 0; text < column.texts.size(); ++text) {
    if (encoder.add(column.texts[text], !column.weights.empty())) continue;
    const RowIndex row =
        column.rows[static_cast<std::size_t>(std::ranges::find(column.cells, text) - column.cells.begin())];
    throw Error(ErrorCode::kBadInput,
                fmt::format("the embedding {} of id {} must be a list of {} numbers", quoted_name(encoding.name),
                            data::quote(table.ids[row]), encoding.weights.size()),
                table.source);
  }
  const CompressedRows of_text = encoder.rows();
  CompressedMatrix matrix{table.ids.size(),
                          static_cast<RowIndex>(encoding.weights.size()),
                          std::vector<EntryIndex>(table.ids.size() + std::size_t{1}),
                          {},
                          {}};
  for (std::size_t k = 0; k < column.cells.size(); ++k)
    matrix.offsets[column.rows[k] + std::size_t{1}] += of_text.count(column.cells[k]);
  std::partial_sum(matrix.offsets.begin(), matrix.offsets.end(), matrix.offsets.begin());
  matrix.columns.resize(matrix.offsets.back());
  matrix.values.resize(matrix.offsets.back());
  std::vector<EntryIndex> next = matrix.offsets;
  for (std::size_t k = 0; k < column.cells.size(); ++k) {
    for (EntryIndex e = of_text.offsets[column.cells[k]]; e < of_text.offsets[column.cells[k] + 1]; ++e) {
      const EntryIndex place = next[column.rows[k]]++;
      matrix.columns[place] = of_text.columns[e];
      matrix.values[place] = of_text.values[e] * (column.weights.empty() ? 1.0F : column.weights[k]);
    }
  }
  return matrix;
}

}  // namespace concerto
