// Interactions as a reader gives them, with their own ids and in their own order, in a file of a prepared directory.
#pragma once

#include <string>

#include "data/prepared/prepared_directory.hpp"
#include "data/prepared/prepared_writer.hpp"

namespace concerto::prepared {

/// Writes the labels of the users, those of the items, and then the arrays of users, items, values and times.
class LinesWriter {
 public:
  explicit LinesWriter(PieceWriter& file) : file_(&file) {}

  void begin_labels(const IdColumn& column, std::uint64_t count);
  void add_label(std::string_view label);
  void begin_array(std::uint64_t count);
  void add_numbers(const auto& numbers) { file_->append(0, std::as_bytes(std::span(numbers))); }

 private:
  PieceWriter* file_;
  std::vector<std::byte> pending_;
};

void write_lines(const RawRatings& lines, PieceWriter& file);

/// Returns only the ids, values and times. Throws Error{kCorrupt}.
[[nodiscard]] RawRatings read_lines(const PreparedDirectory& files, const std::string& name);

}  // namespace concerto::prepared
