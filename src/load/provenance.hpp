// Records when and from which data a model was trained. This provenance is stored in the model as JSON.
#pragma once

#include <cstdint>
#include <ctime>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "data/dataset.hpp"
#include "data/times/log_end.hpp"
#include "events/event.hpp"

namespace concerto {

/// The state of the training data at the start of a run.
struct DataSource {
  std::string path;  ///< The path as it is written in the configuration.
  /// The file size. This and `modified` are set only if the data is a single file.
  std::optional<std::uint64_t> bytes;
  std::optional<std::time_t> modified;
  /// The value of SOURCE_DATE_EPOCH. It replaces the current time, so that identical runs give bit-identical models.
  std::optional<std::time_t> epoch;
  EventCursorsByStore events{};
};

/// Returns the size and modification time of the data at `path`. Throws Error{kBadInput} if SOURCE_DATE_EPOCH is
/// invalid.
[[nodiscard]] DataSource inspect_data_source(const std::string& path);

/// Returns the provenance of a newly trained model, as a JSON object with the keys "at", "version", "data", "users",
/// "items", "entries" and "epochs". It also has "data_bytes", "data_modified" and the event positions if `source` has
/// them. "at" is `source.epoch` or else the current time, such as "2026-01-31T03:00:12Z".
[[nodiscard]] std::string provenance_json(const DataSource& source, const Dataset& train, std::uint32_t epochs);

/// Returns the provenance of an updated model. In addition to the keys of `provenance_json`, it counts the updates and
/// keeps the time of the last training and the removals from `before`. `digest` is the digest of the update's input, or
/// empty.
[[nodiscard]] std::string provenance_of_update(const std::string& before, const DataSource& source, const Dataset& all,
                                               const std::string& digest);

struct Model;
[[nodiscard]] bool was_updated(const Model& model);

/// Returns the provenance `before` with "at" set to SOURCE_DATE_EPOCH or else the current time, to mark a model as
/// changed after training.
[[nodiscard]] std::string provenance_of_change(const std::string& before);

/// Returns the provenance `before`, marked as changed and with the counts that remain after users or items were
/// removed.
[[nodiscard]] std::string provenance_of_removal(const std::string& before, RowIndex users, RowIndex items,
                                                std::optional<EntryIndex> entries);

/// The users and items that were removed from a model and must stay out of it, each as its `removal_key`.
using Removals = std::set<std::string>;

/// Returns a hash of an id. It does not show the id, but it confirms a guess, as any record of a removal must.
[[nodiscard]] std::string removal_key(Side side, std::string_view id);
[[nodiscard]] Removals removals_of(const std::string& provenance);
/// Returns `provenance` with `removals` in place of those that it records.
[[nodiscard]] std::string with_removals(const std::string& provenance, const Removals& removals);

/// Returns the time of the last full training, which updates do not change, or an empty string.
[[nodiscard]] std::string time_of_training(const std::string& provenance);

/// Returns the time at which the model's interaction history ends. Its `seconds` are `data::kUndated` if the model has
/// no recorded end, no timestamps and no reference time.
[[nodiscard]] data::LogEnd history_end_time(const Model& model);
/// Returns `provenance` with `end`, the time at which the interaction history ends, recorded in it. `doubts` counts the
/// recent updates whose timestamps were too far past that time to be accepted as the new end. An undated `end` is not
/// recorded.
[[nodiscard]] std::string with_history_end(const std::string& provenance, const data::LogEnd& end, unsigned doubts = 0);

/// Returns the digests of the inputs of the most recent updates. Only inputs with timestamps have a digest.
[[nodiscard]] std::vector<std::string> update_input_digests(const std::string& provenance);

/// State that updates from an event store have accumulated since the last training.
struct EventUpdateStats {
  std::uint64_t skipped = 0;  ///< The number of events that could not be used.
  /// The cap on event values. It is stored, so that extreme values cannot raise it from one update to the next.
  std::optional<double> value_limit{};
};

[[nodiscard]] EventCursorsByStore event_cursors_of(const std::string& provenance);
/// Returns the provenance of the model at `path`, or "{}" if there is none.
[[nodiscard]] std::string provenance_of_model(const std::string& path);
/// Returns the cursors of the model that `path` refers to. There are none if it is missing or damaged.
[[nodiscard]] EventCursorsByStore event_cursors_of_model(const std::string& path);
[[nodiscard]] EventUpdateStats event_notes_of(const std::string& provenance);
[[nodiscard]] std::string with_event_cursors(const std::string& provenance, const EventCursorsByStore& mark,
                                             const EventUpdateStats& notes = {});

}  // namespace concerto
