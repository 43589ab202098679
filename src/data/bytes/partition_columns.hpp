// Adds the values of a part's Hive partitions to each of its lines, as further columns.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/bytes/converting_source.hpp"
#include "data/bytes/part_files.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {

/// What the parts of a table look like, judged by the beginning of the first one.
struct PartStyle {
  std::optional<Delimiter> delimiter;  ///< nothing for JSON lines
  std::string header;                  ///< without its line end; empty if there is none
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
  std::string waiting_;  // the beginning of a line
  bool at_end_ = false;
};

}  // namespace concerto::data
