// Records when and from which data a model was trained or changed, and answers questions about that.
#pragma once

#include <cstdint>
#include <ctime>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/model/model.hpp"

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

/// Records the data, the version of Concerto and the time, which is `source.epoch` or else the current time.
void record_training(Provenance& provenance, const DataSource& source, const Dataset& train);

/// Returns the provenance of an updated model, which counts the update and keeps the time of the last training.
[[nodiscard]] Provenance provenance_of_update(Provenance provenance, const DataSource& source, const Dataset& all);

/// Marks a model as changed after training, at SOURCE_DATE_EPOCH or else the current time.
void record_change(Provenance& provenance);

[[nodiscard]] bool was_updated(const Model& model);

/// Returns a hash of an id. It does not show the id, but it confirms a guess, as any record of a removal must.
[[nodiscard]] std::string removal_key(Side side, std::string_view id);

/// Returns the time at which the model's interaction history ends. Its `seconds` are `data::kUndated` if the model has
/// no recorded end, no timestamps and no reference time.
[[nodiscard]] data::LogEnd history_end_time(const Model& model);
/// Sets `Provenance::log_end`, unless `end` is undated.
void record_history_end(Provenance& provenance, const data::LogEnd& end, unsigned doubts = 0);

[[nodiscard]] EventCursorsByStore event_cursors_of(const Provenance& provenance);
void record_event_cursor(Provenance& provenance, const std::string& store, const EventCursor& cursor);

/// Returns the provenance of the model at `path`, which is empty if there is no model.
[[nodiscard]] Provenance provenance_of_model(const std::string& path);
/// Returns the cursors of the model that `path` refers to. There are none if it is missing or damaged.
[[nodiscard]] EventCursorsByStore event_cursors_of_model(const std::string& path);

}  // namespace concerto
