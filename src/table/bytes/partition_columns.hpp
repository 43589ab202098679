// Appends the Hive partition values of a part file to each of its lines, as extra columns.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/converting_source.hpp"
#include "table/bytes/part_files.hpp"
#include "table/reader.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {

/// The text format of a table's parts, detected from the beginning of the first part.
struct PartStyle {
  std::optional<Delimiter> delimiter;  ///< Unset for JSON Lines.
  std::string header;                  ///< The header line without its line ending, or empty if there is none.
};

[[nodiscard]] PartStyle style_of_part(std::string_view head, const std::string& separator, HeaderLine header);

class PartitionColumns final : public ConvertingSource {
 public:
  PartitionColumns(std::unique_ptr<ByteSource> text, PartStyle style, const std::vector<Partition>& partitions);

 private:
  void convert(std::string& text) override;
  void append_line(std::string_view line, std::string& text) const;

  PartStyle style_;
  std::string names_;
  std::string values_;
  std::string waiting_;  // Input that does not form a complete line yet.
  bool at_end_ = false;
};

}  // namespace concerto::data
