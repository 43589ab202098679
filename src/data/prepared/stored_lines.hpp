// Reads and writes the `.lines` files of a prepared directory, which store interactions as the parser produced them,
// with their original ids and in their original order.
#pragma once

#include <array>
#include <limits>
#include <string>

#include "data/prepared/prepared_directory.hpp"
#include "data/prepared/prepared_writer.hpp"

namespace concerto::prepared {

/// Marks a stored line whose value is missing and that `--missing skip` let pass. Such lines are skipped only if
/// training uses values.
inline constexpr float kMissingValue = std::numeric_limits<float>::min();

/// Writes a `.lines` file. The caller writes the user labels, the item labels, and then the arrays of users, items,
/// values and times.
class LinesWriter {
 public:
  using Sink = std::function<void(std::span<const std::byte>)>;

  explicit LinesWriter(Sink sink) : sink_(std::move(sink)) {}
  LinesWriter(ChecksumWriter& file)  // NOLINT: implicit by design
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

/// Reads the output of a `LinesWriter` that starts at `offset`, in batches of any size. Throws Error{kCorrupt} with the
/// location `where` if the data is invalid.
class StoredLines {
 public:
  StoredLines(PreparedDirectory::BlockReader file, std::uint64_t offset, std::string where);

  [[nodiscard]] EntryIndex size() const noexcept { return columns_[0].values.count; }
  /// Returns the interactions from `begin` to `end`, without the label strings.
  [[nodiscard]] RawRatings read(EntryIndex begin, EntryIndex end) const;
  /// Calls `visit` for each label whose position is in `places`, in order. The range may extend beyond the last label.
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
  [[noreturn]] void throw_corrupt() const;

  PreparedDirectory::BlockReader file_;
  std::string where_;
  std::array<Ids, 2> columns_;
  Array values_;
  Array times_;
};

/// Reads the `.lines` file `name`. Only the ids, values and times of the result are set. Throws Error{kCorrupt} if the
/// file is invalid.
[[nodiscard]] RawRatings read_lines(const PreparedDirectory& files, const std::string& name);
/// Reads all interactions of `stored`, including their labels.
[[nodiscard]] RawRatings read_lines(const StoredLines& stored);

}  // namespace concerto::prepared
