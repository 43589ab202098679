// Everything about a data set besides its ids and interactions. A prepared directory stores it in the file "record".
#pragma once

#include <string>
#include <vector>

#include "concerto/config/config.hpp"

#include "data/prepared/summary.hpp"

namespace concerto {

class PreparedDirectory;

struct DataRecord : prepared::BuildResults {
  /// The settings that the data was built with. Only those of for_each_stored_setting, and the split, are stored.
  DataConfig settings;
  bool is_implicit = false;  ///< This field and the next three are copied from the `DataSpec`.
  bool use_values = true;
  bool keeps_repeats = false;
  bool names_objective = false;

  FileFormat format = FileFormat::kAuto;  ///< This field and those below describe the training file.
  ReadAs read_as;
  RowIndex shape_users = 0;
  RowIndex shape_items = 0;
  bool has_read_times = false;
  std::vector<std::string> reading_warnings;
  /// Whether the directory has format 3 to 5. It then has neither the lines that were dropped, merged or held out, nor
  /// the settings that it was made with, and its `summary` is empty.
  bool lacks_lines = false;

  /// Gives `data` the limits on values that drop the marks for "not rated", unless it has limits of its own.
  void complete_limits(DataConfig& data) const {
    if (data.min_value || data.max_value) return;
    data.min_value = settings.min_value;
    data.max_value = settings.max_value;
  }
  [[nodiscard]] EntryIndex dropped() const noexcept {
    return counts.below_min_value + counts.above_max_value + counts.of_rare_items + counts.returned;
  }
  /// Returns true if no input line was dropped, merged, capped or held out.
  [[nodiscard]] bool is_lossless() const noexcept {
    return dropped() + counts.merged_duplicates + counts.capped + counts.held_out == 0;
  }
};

/// The stage of loading at which a setting takes effect.
enum class SettingStage : std::uint8_t { kParsing, kNumbering, kSelecting, kValues };

/// Calls `visit(key, stage, value...)` for each stored setting, with its value in each of the `DataConfig` arguments.
/// The order of the calls is part of the file format.
void for_each_stored_setting(const auto& visit, auto&... data) {
  using enum SettingStage;
  visit("data.format", kParsing, data.format...);
  visit("data.separator", kParsing, data.separator...);
  visit("data.header", kParsing, data.header...);
  visit("data.encoding", kParsing, data.encoding...);
  visit("data.missing", kParsing, data.missing...);
  visit("data.columns.user", kParsing, data.columns.user...);
  visit("data.columns.item", kParsing, data.columns.item...);
  visit("data.columns.value", kParsing, data.columns.value...);
  visit("data.columns.time", kParsing, data.columns.time...);
  visit("data.columns.event", kParsing, data.columns.event...);
  visit("data.users", kNumbering, data.users...);
  visit("data.items", kNumbering, data.items...);
  visit("data.ids", kNumbering, data.ids...);
  visit("data.min_value", kSelecting, data.min_value...);
  visit("data.max_value", kSelecting, data.max_value...);
  visit("data.min_count", kSelecting, data.min_count...);
  visit("data.outliers", kValues, data.outliers...);
  visit("data.duplicates", kValues, data.duplicates...);
}

[[nodiscard]] std::string encode_record(DataRecord record);
/// Reads the `DataRecord` of a prepared directory, or makes one for a format that has none. Throws Error{kCorrupt} if
/// it is damaged.
[[nodiscard]] DataRecord read_record(const PreparedDirectory& files);

}  // namespace concerto
