// Describes the columns of an input: which ones were read, the weights of its event types, and times in memory.
#pragma once

#include <bit>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace concerto {

/// Columns of a text file: each by the name that the header gives it, or by its number, counted from 1. A value or
/// a time of "none" means that there is no such column, unless a column has that name.
struct ColumnNames {
  std::string user;
  std::string item;
  std::string value;
  std::string time;
  std::string event{};  ///< The column of event types, or "none". Their weights become the values.
  bool operator==(const ColumnNames&) const = default;
};

/// The weight of each type of event in a log.
class EventWeights {
 public:
  /// The weight that stands for "skip". Lines of such a type are left out.
  static constexpr float kSkip = -1.0F;

  EventWeights() = default;
  /// Parses a list such as "view=1:show,purchase=10,dislike=0,search=skip". The type "*" stands for all unlisted types.
  /// A type with ":show" is learned, but does not keep its item out of the user's lists.
  ///
  /// @throws Error{kBadInput} at `where` if the list is malformed, repeats a type or has a negative weight
  explicit EventWeights(std::string_view text, const std::string& where = "data.events");

  /// Returns the weight of a type, or that of "*" if it is not listed. Returns nothing if neither is listed.
  [[nodiscard]] std::optional<float> weight_of(std::string_view type) const;
  /// Returns the weight of a type only if the type itself is listed.
  [[nodiscard]] std::optional<float> listed(std::string_view type) const;
  [[nodiscard]] bool empty() const noexcept { return weights_.empty(); }
  bool operator==(const EventWeights&) const = default;

  /// Whether a type has ":show". The lowest bit of each weight then marks such types, so that the mark stays with the
  /// value wherever that is stored. A sum has the mark if all of its terms have it.
  [[nodiscard]] bool shows_some() const noexcept { return shows_some_; }
  [[nodiscard]] static constexpr bool is_shown(float weight) noexcept {
    return (std::bit_cast<std::uint32_t>(weight) & 1U) != 0;
  }
  [[nodiscard]] static constexpr float marked(float weight, bool is_shown) noexcept {
    return std::bit_cast<float>((std::bit_cast<std::uint32_t>(weight) & ~1U) | (is_shown ? 1U : 0U));
  }

 private:
  bool shows_some_ = false;
  std::vector<std::pair<std::string, float>> weights_;
};

/// How a file was understood, for people to check. Columns without names are called by their numbers, from 1.
struct ReadAs {
  std::string separator;  ///< as in ReadOptions; " " is any run of spaces and tabs; empty: there is none, as in JSON
  std::string encoding;   ///< "UTF-8", "UTF-16", "UTF-32", or what was asked for; empty: the file is no text
  bool has_header = false;
  ColumnNames columns;               ///< empty: there is none
  std::vector<std::string> ignored;  ///< names of the other columns
  ColumnNames first;                 ///< what the columns say of the first entry, as it is written there
  std::uint64_t lines_above = 0;     ///< titles and sizes above the table
  std::uint64_t skipped_lines = 0;   ///< see MissingEntries::kSkip
  bool is_parquet = false;
  std::uint64_t skipped_events = 0;  ///< The number of events whose type has the weight "skip".
  std::string event_hint{};          ///< If not empty, why the lines cannot be learned without a setting for events.
  std::string warning{};             ///< A warning for the user about the reading.
  bool is_frame = false;             ///< Whether the table came from Python, whose ids keep their types and spellings.
  bool has_integer_users = false;    ///< Whether such a table stores the user ids as numbers.
  bool has_integer_items = false;
  /// Whether the contents of the columns overruled their names. A smaller file may not show the reason.
  bool is_by_contents = false;
  bool is_by_position = false;  ///< Whether the header did not identify the ids, so that their positions did.
  char item_separator = '\0';   ///< The character at which cells such as "tea|milk" are split, if any.
  std::string date_order{};     ///< As data.date_order, if the input has dates such as 03/04/2021.
};

/// One line: "comma-separated, header, user = userId, item = movieId (ignored: device)". Empty for what is no text.
[[nodiscard]] std::string describe(const ReadAs& read_as);

/// Microseconds since 1970 in UTC. The smallest int64 stands for a missing time, as in NumPy.
struct Microseconds {
  std::span<const std::int64_t> values;
};
/// A column of times in memory. NaN, an empty text and words such as NULL stand for a missing time.
using TimeColumn = std::variant<std::span<const std::string_view>, std::span<const std::int64_t>,
                                std::span<const double>, Microseconds>;

}  // namespace concerto
