// Interactions as a reader gives them, with their own ids and in their own order, in a file of a prepared directory.
#pragma once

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
  LinesWriter(PieceWriter& file)
      : sink_([&file](std::span<const std::byte> bytes) { file.append(0, bytes); }) {}  // NOLINT: implicit by design

  void begin_labels(const IdColumn& column, std::uint64_t count);
  void add_label(std::string_view label);
  void begin_array(std::uint64_t count);
  void add_numbers(const auto& numbers) { sink_(std::as_bytes(std::span(numbers))); }

 private:
  Sink sink_;
  std::vector<std::byte> pending_;
};

void write_lines(const RawRatings& lines, LinesWriter out);

/// Returns only the ids, values and times. Throws Error{kCorrupt}.
[[nodiscard]] RawRatings read_lines(const PreparedDirectory& files, const std::string& name);
/// The same for the rest of a file from `offset` on, which errors call `where`.
[[nodiscard]] RawRatings read_lines(const MappedFile& file, std::size_t offset, const std::string& where);

}  // namespace concerto::prepared
