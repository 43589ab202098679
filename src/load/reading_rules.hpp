// Translates the settings of a configuration or command line into options for reading and merging interactions.
#pragma once

#include <string>
#include <string_view>

#include "concerto/config/config.hpp"

#include "data/dataset.hpp"
#include "table/reader.hpp"

namespace concerto {

/// Returns the rules for a model. With `model.alpha`, values are used if the file has them but are not required,
/// because that objective is also meant for clicks without counts.
[[nodiscard]] DataSpec reading_rules(const ModelConfig& model);
/// Returns the rules for a training run, which may also need timestamps for `model.auto` and for baselines.
[[nodiscard]] DataSpec reading_rules(const Config& config);

/// Fills in the `[data]` settings that depend on the data. A prepared directory supplies the settings that it was made
/// with. With `model.auto`, data with timestamps is split by time unless `data.split.by` is set. For data in memory,
/// pass the result of `suits_split_by_time` as `has_times`. Otherwise `data.train` is inspected.
[[nodiscard]] Config with_data_defaults(Config config, std::optional<bool> has_times = {});
/// Returns true if `lines` has usable timestamps. If the time column was only guessed, its values must not all be
/// equal, and must be complete unless `data.missing` is "skip".
[[nodiscard]] bool suits_split_by_time(const RawRatings& lines, const DataConfig& data);

/// Parses a format name, such as "text". Throws Error{kBadInput} with the valid names if it is unknown.
[[nodiscard]] FileFormat parse_format(const std::string& name);

/// Parses a value of `data.missing`, such as "skip". Throws Error{kBadInput} with the valid names if it is unknown.
[[nodiscard]] MissingEntries parse_missing(const std::string& name);

/// Returns whether the user selected a column of values.
[[nodiscard]] bool has_value_column_setting(const DataConfig& data);

/// Returns the options in `data` for parsing text: the format, columns, event weights, separator, encoding, header, and
/// the handling of missing fields.
[[nodiscard]] ReadOptions layout_options(const DataConfig& data);

/// Parses a value of `data.duplicates`, such as "sum". An empty name means "sum" for implicit feedback and "last"
/// otherwise. "last_line" also gives `Duplicates::kLast`, and only `set_duplicates` tells the two apart. Throws
/// Error{kBadInput} with the valid names if `name` is unknown.
[[nodiscard]] Duplicates parse_duplicates(const std::string& name, bool is_implicit);
[[nodiscard]] std::string_view duplicates_name(Duplicates duplicates);
/// Sets the rule for duplicate pairs in `options` from a value of `data.duplicates`.
void set_duplicates(DataSpec& options, const std::string& name, bool is_implicit);

/// Whether the model will also know ids without interactions, so that held-out sets must keep their unknown ids.
[[nodiscard]] bool expects_cold_ids(const DataConfig& data);

/// Whether the split needs timestamps.
[[nodiscard]] bool splits_by_time(const DataConfig& data);

/// Returns the splits that `data` asks for. Unless it is given as a period, the validation set is split by the method
/// in `data.split.by`, because it is meant to predict the test metrics.
[[nodiscard]] Splits held_out_splits(const DataConfig& data);

/// Returns the options for reading a file that is named in the `[data]` table.
[[nodiscard]] ReadOptions read_options(const DataConfig& data, const DataSpec& rules);
/// Completes `rules`, which come from `reading_rules`, with the settings of the `[data]` table.
[[nodiscard]] DataSpec dataset_options(const DataConfig& data, DataSpec rules);

}  // namespace concerto
