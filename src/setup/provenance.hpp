// When and from what a model was trained, for whoever finds it later.
#pragma once

#include <cstdint>
#include <ctime>
#include <optional>
#include <string>
#include <vector>

#include "concerto/data/dataset.hpp"

#include "data/event_store/event.hpp"
#include "data/times/log_end.hpp"

namespace concerto {

/// What a run reads, as it is when the run begins.
struct DataSource {
  std::string path;                    ///< as the configuration names it
  std::optional<std::uint64_t> bytes;  ///< of a file, like the next
  std::optional<std::time_t> modified;
  std::optional<std::time_t>
      epoch;  ///< SOURCE_DATE_EPOCH, which stands for the time, so that equal runs give equal bytes
  EventMark events{};
};

/// Error{kBadInput} where SOURCE_DATE_EPOCH is no time.
[[nodiscard]] DataSource look_at_source(const std::string& path);

/// {"at": "2026-01-31T03:00:12Z", "version": ..., "data": ..., "data_bytes": ..., "data_modified": ..., "users": ...,
/// "items": ..., "entries": ..., "epochs": ...}; `at` is now.
[[nodiscard]] std::string provenance_json(const DataSource& source, const Dataset& train, std::uint32_t epochs);

/// The same for an updated model. It also counts the updates, and keeps the time of the last training. `digest` is that
/// of its input, or empty.
[[nodiscard]] std::string provenance_of_update(const std::string& before, const DataSource& source, const Dataset& all,
                                               const std::string& digest);

struct Model;
[[nodiscard]] bool was_updated(const Model& model);

/// Marks a model as changed after its training.
[[nodiscard]] std::string provenance_of_change(const std::string& before);

/// Returns `before` with the sizes that remain after a removal.
[[nodiscard]] std::string provenance_of_removal(const std::string& before, RowIndex users, RowIndex items,
                                                std::optional<EntryIndex> entries);

/// Returns the time of the last full training, which updates do not change, or an empty string.
[[nodiscard]] std::string time_of_training(const std::string& provenance);

/// Returns the end of the interactions that a model has learned. It is undated if the model has not read their times.
[[nodiscard]] data::LogEnd end_of_log(const Model& model);
/// `doubts` counts the successive updates that lay far after the end, but did not move it.
[[nodiscard]] std::string with_end_of_log(const std::string& provenance, const data::LogEnd& end, unsigned doubts = 0);

/// Returns the digests of the latest timed inputs of updates.
[[nodiscard]] std::vector<std::string> inputs_of_updates(const std::string& provenance);

/// What the updates from an event store since the last training have recorded.
struct EventNotes {
  std::uint64_t skipped = 0;            ///< events that could not be used
  std::optional<double> value_limit{};  ///< It is kept, so that extreme values do not raise it step by step.
};

[[nodiscard]] EventMark event_mark_of(const std::string& provenance);
[[nodiscard]] EventNotes event_notes_of(const std::string& provenance);
[[nodiscard]] std::string with_event_mark(const std::string& provenance, const EventMark& mark,
                                          const EventNotes& notes = {});

}  // namespace concerto
