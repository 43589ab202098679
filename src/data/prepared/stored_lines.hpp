// Interactions as a reader gives them, with their own ids and in their own order, in a file of a prepared directory.
#pragma once

#include <array>
#include <limits>
#include <string>

#include "data/prepared/prepared_directory.hpp"
#include "data/prepared/prepared_writer.hpp"

namespace concerto::prepared {

/// Marks a line without a value, which only the runs that use values skip.
inline constexpr float kMissingValue = std::numeric_limits<float>::min();

/// Writes the labels of the users, those of the items, and then the arrays of users, items, values and times.
class LinesWriter {
 public:
  using Sink = std::function<void(std::span<const std::byte>)>;

  explicit LinesWriter(Sink sink) : sink_(std::move(sink)) {}
  LinesWriter(PieceWriter& file)  // NOLINT: implicit by design
      : sink_([&file](std::span<const std::byte> bytes) { file.append_to_blocks(bytes); }) {}

  void begin_labels(const IdColumn& column, std::uint64_t count);
  void add_label(std::string_view label);
  void begin_array(std::uint64_t count);
  void add_numbers(const auto& numbers) { sink_(std::as_bytes(std::span(numbers))); }

 private:
  Sink sink_;
  std::vector<std::byte> pending_;
};

void write_lines(const RawRatings& lines, LinesWriter out);

/// Reads what a LinesWriter has written from `offset` on, in any batches. It throws Error{kCorrupt} naming `where`.
class StoredLines {
 public:
  StoredLines(PreparedDirectory::BlockReader file, std::uint64_t offset, std::string where);

  [[nodiscard]] EntryIndex size() const noexcept { return columns_[0].values.count; }
  /// The result lacks the text of the labels.
  [[nodiscard]] RawRatings read(EntryIndex begin, EntryIndex end) const;
  /// Passes the labels at these places in order. The range may go beyond the last label.
  void for_each_label(Side side, RowRange places, const VisitLabel& visit) const;

 private:
  struct Array {
    std::uint64_t offset = 0;
    std::uint64_t count = 0;
  };
  struct Ids {
    std::uint32_t first_index = kNoRow;
    Array labels;
    Array values;
  };
  class Cursor;
  [[noreturn]] void refuse() const;

  PreparedDirectory::BlockReader file_;
  std::string where_;
  std::array<Ids, 2> columns_;
  Array values_;
  Array times_;
};

/// Returns only the ids, values and times. Throws Error{kCorrupt}.
[[nodiscard]] RawRatings read_lines(const PreparedDirectory& files, const std::string& name);
/// The same for all lines of a file.
[[nodiscard]] RawRatings read_lines(const StoredLines& stored);

}  // namespace concerto::prepared
