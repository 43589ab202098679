// How entries are read and merged, as a configuration or a command line says it in words.
#pragma once

#include <string>
#include <string_view>

#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/data/reader.hpp"

#include "config/value_kind.hpp"

namespace concerto {

/// How entries are read, whatever the file.
struct ReadingRules {
  bool is_implicit = false;
  bool use_values = true;              ///< false: every entry counts 1, whatever the file says
  bool need_values = true;             ///< a file without values is an error; else its entries count 1 each
  bool keep_times = false;             ///< times stay beside training entries; a file without them is an error
  double half_life_seconds = 0.0;      ///< as in DatasetOptions
  bool keep_left_out = false;          ///< likewise
  bool trains_on_validation = false;   ///< For solver.refit, data.validation is part of the training set.
  bool wants_times = false;            ///< Times are kept if the data has readable ones, and if they fit in memory.
  bool is_automatic = false;           ///< model.auto
  const char* key_of_times = nullptr;  ///< A setting of the model that cannot do without times, for messages.
  bool keeps_repeats = false;          ///< model.repeats
  bool is_for_any_run = false;         ///< The data is stored, so it keeps what features and model.auto would need.
  bool names_objective = false;        ///< `prepare` was told the objective.
  bool names_duplicates = false;       ///< data.duplicates is set, perhaps to its default.
  bool nets_returns = false;           ///< As in DatasetOptions.

  /// Whether the run has a use for the earlier times of a repeated pair.
  [[nodiscard]] bool wants_merged() const noexcept { return is_implicit && (is_automatic || keeps_repeats); }
  /// Whether held-out pairs are stored as seen.
  [[nodiscard]] bool hides_held_out() const noexcept { return keep_left_out && !keeps_repeats; }
};

/// With alpha, values are used where the file has them: clicks without counts are what alpha was made for.
[[nodiscard]] ReadingRules reading_rules(const ModelConfig& model);
/// The same for training, which also uses times for its choices and baselines.
[[nodiscard]] ReadingRules reading_rules(const Config& config);

/// Looks at the beginning of data.train. Values without a name count as ratings. Throws the errors of `recognize`.
[[nodiscard]] config::ValueKind kind_of_values(const Config& config);
/// Returns that function for a caller who needs the encryption key later. A pipe or a prompt gives a key only once, so
/// it stays in `key`.
[[nodiscard]] inline auto kind_of_values_keeping(SharedKey& key) {
  return [&key](const Config& config) {
    key = AtRestKey::held_or_read(config.security.at_rest_key);
    return kind_of_values(config);
  };
}

/// Completes the [data] table from the data. A prepared directory supplies the settings that it was made with. With
/// model.auto, a fraction that is held out of data with times is its latest part, unless data.split.by is set.
/// Data in memory says whether it `has_times`, as by suits_split_by_time. Otherwise this looks at data.train.
[[nodiscard]] Config with_data_defaults(Config config, std::optional<bool> has_times = {});
/// Whether the lines have times. Those of a column that was only guessed must be complete, and not all the same.
[[nodiscard]] bool suits_split_by_time(const RawRatings& lines, const DataConfig& data);

/// "text" -> FileFormat::kText; Error{kBadInput} listing the names.
[[nodiscard]] FileFormat parse_format(const std::string& name);

/// "skip" -> MissingEntries::kSkip; Error{kBadInput} listing the names.
[[nodiscard]] MissingEntries parse_missing(const std::string& name);

/// Returns whether the user selected a column of values.
[[nodiscard]] bool names_values(const DataConfig& data);

/// How text files are read, as far as `data` says it: format, columns, separator, header and what is missing.
[[nodiscard]] ReadOptions layout_options(const DataConfig& data);

/// "sum" -> Duplicates::kSum; without a name sum if implicit, else last. Error{kBadInput} listing the names.
/// "last_line" is last too; by what it is so, `set_duplicates` says.
[[nodiscard]] Duplicates parse_duplicates(const std::string& name, bool is_implicit);
[[nodiscard]] std::string_view duplicates_name(Duplicates duplicates);
/// Which entries of equal pairs are kept or added, by such a name.
void set_duplicates(DatasetOptions& options, const std::string& name, bool is_implicit);

/// Whether the model will also know ids without interactions, so that held-out sets must keep their unknown ids.
[[nodiscard]] bool expects_cold_ids(const DataConfig& data);

/// Whether the split needs timestamps.
[[nodiscard]] bool splits_by_time(const DataConfig& data);

/// Held-out parts to split off.
struct Splits {
  std::optional<SplitOptions> test;
  std::optional<SplitOptions> validation;
};
/// Returns what `data` holds out. The validation set is split off in the manner of the test set, which it predicts.
[[nodiscard]] Splits held_out_splits(const DataConfig& data);

/// The data layer's options for a file of the [data] table.
[[nodiscard]] ReadOptions read_options(const DataConfig& data, const ReadingRules& rules);
[[nodiscard]] DatasetOptions dataset_options(const DataConfig& data, const ReadingRules& rules);

}  // namespace concerto
