// A data set as solvers use it: rows assigned, duplicates merged, both orientations built, parts held out.
// Held-out parts themselves are in held_out.hpp.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/file.hpp"
#include "concerto/data/id_map.hpp"
#include "concerto/data/ratings.hpp"

#include "base/check.hpp"
#include "base/thread_pool.hpp"
#include "data/held_out.hpp"
#include "table/reader.hpp"

namespace concerto {

/// What a pair (user, item) that occurs more than once becomes. `kSum` adds values (entries without values count 1
/// each); `kLast` keeps the newest where times are there, else the one read last; `kKeep` keeps all; `kError` refuses,
/// naming the pair.
enum class Duplicates { kSum, kLast, kKeep, kError };

enum class SplitBy { kRandom, kUser, kLast, kTime, kNewItems, kNewUsers };

/// What happens to the few values or times that lie far outside all others.
enum class OutlierAction : std::uint8_t { kKeep, kCap, kError };

/// Whether integer ids are row numbers (see id_map.hpp).
enum class IdRule : std::uint8_t { kAuto, kLabels, kIndices };

/// How to hold out a part. kRandom: each pair with probability `share`. kUser: of each user's pairs floor(share *
/// count), drawn at random. kLast: of each user's entries the last ceil(share * count) by time (drawing puts equal
/// times in order; the file's order counts where the input has no times; at least one entry always stays in training).
/// kTime: all entries from one point in time on, which is chosen so that they come closest to `share`.
/// kNewItems and kNewUsers: each item or user with probability `share`, with all of its entries.
/// What is drawn follows from the seed and the ids of the pair, so that it stays drawn when other entries come, go or
/// change places. Entries are split as they were read, before duplicates are merged; unless duplicates are kept, a
/// held-out entry whose pair is in the training part too is then left out, because it asks for what was shown.
struct SplitOptions {
  double share = 0.0;  ///< in (0, 1)
  SplitBy by = SplitBy::kRandom;
  std::uint64_t seed = 1;
  double last_seconds = 0.0;             ///< For kTime, instead of `share`: the length of the held-out period.
  std::optional<double> from_seconds{};  ///< For kTime, instead of `share`: its start, in seconds since 1970.
  bool keeps_baskets = false;            ///< For kLast: whether a user's entries with equal times stay together.

  [[nodiscard]] bool is_period() const noexcept { return last_seconds > 0.0 || from_seconds; }
};

/// How repeated pairs were treated when data was built, and how many entries that took away.
struct MergeFacts {
  Duplicates duplicates = Duplicates::kLast;
  EntryIndex merged = 0;
  std::string events{};  ///< The event weights that the values were made from, if any.
};

class OpenedData;
class PreparedDirectory;

/// An interaction that was merged into a later one of the same pair.
struct MergedEntry {
  std::int64_t time;
  EntryIndex entry;  ///< The position of the pair in by_user().
  float value;       ///< The value that the pair had after this interaction.
};

/// When the entries of by_user() were made, where that was kept.
struct EntryTimes {
  std::vector<std::int64_t> times;    ///< as RawRatings has them
  std::vector<std::uint32_t> places;  ///< of each entry among its user's as they were read: orders equal times
  std::vector<MergedEntry> merged{};  ///< Sorted by entry and time. They are kept on request.
  [[nodiscard]] bool empty() const noexcept { return times.empty(); }
};

/// Training data with both orientations. Whole, it owns its arrays or maps those of a prepared directory; opened, it
/// has the lengths of all rows and reads the entries that are asked for. Move-only.
class Dataset {
 public:
  /// `times` are those of the entries of `by_user`, or none.
  Dataset(IdMap users, IdMap items, CompressedMatrix by_user, CompressedMatrix by_item, EntryTimes times = {});
  /// Data without ids, in memory that the caller keeps alive.
  Dataset(const CompressedRows& by_user, const CompressedRows& by_item)
      : by_user_view_(by_user), by_item_view_(by_item), has_values_(!by_user.values.empty()) {}
  Dataset(Dataset&&) noexcept = default;
  Dataset& operator=(Dataset&&) noexcept = default;

  /// They know which ids have entries. Opened data reads an id map when it is first asked for (from one thread):
  /// Error{kCorrupt} naming its file.
  [[nodiscard]] const IdMap& users() const { return source_ == nullptr ? users_ : ids(Side::kUsers); }
  [[nodiscard]] const IdMap& items() const { return source_ == nullptr ? items_ : ids(Side::kItems); }
  /// Both orientations with all entries. Of whole data only: of opened data nothing is there that was not verified.
  [[nodiscard]] CompressedRows by_user() const noexcept { return whole(by_user_view_); }
  [[nodiscard]] CompressedRows by_item() const noexcept { return whole(by_item_view_); }
  [[nodiscard]] EntryIndex entries() const noexcept { return lengths(Side::kUsers).entries(); }
  [[nodiscard]] bool has_values() const noexcept { return has_values_; }
  [[nodiscard]] const EntryTimes& times() const noexcept { return times_; }
  /// Gives mapped or opened data the times that it lacks.
  void set_times(EntryTimes times) { times_ = std::move(times); }

  /// How many entries each user or item has.
  [[nodiscard]] RowLengths lengths(Side side) const noexcept {
    return side == Side::kUsers ? by_user_view_ : by_item_view_;
  }
  /// An orientation with the entries of these rows alone; the other rows are empty. Ranges ascend, apart; those of
  /// opened data are whole chunks, which are read and verified now, and no other: Error{kCorrupt} naming the file and
  /// the rows that are damaged. 4 or 8 bytes an entry.
  [[nodiscard]] CompressedMatrix rows(Side side, std::span<const RowRange> rows) const;

  /// The same rows as a matrix of their own, numbered from 0.
  [[nodiscard]] CompressedMatrix local_rows(Side side, std::span<const RowRange> rows) const;
  /// All entries by user. Opened data is verified and mapped now; other data must outlive the result.
  [[nodiscard]] SharedRows all_by_user() const;
  /// Whether the entries are mapped and too large to stay in memory, so that they are best read in order.
  [[nodiscard]] bool is_streamed() const noexcept { return is_streamed_; }
  /// Frees the resident memory that passes over mapped row lengths have taken.
  void drop_pages() const noexcept;

  /// Gives the entries of users away, without a copy. Everything else is freed. Of whole data only.
  [[nodiscard]] SharedRows share_by_user() &&;

  /// From now on every entry counts as 1 (implicit, values = "ignore"), as if the input had no values.
  void ignore_values() noexcept {
    by_user_view_.values = {};
    by_item_view_.values = {};
    has_values_ = false;
  }

  /// Maps a prepared directory and verifies all of it: lengths, checksums, and that every row is what `CompressedRows`
  /// says. Error{kCorrupt} naming the file on any damage, Error{kUnsupported} on the format of another version.
  /// With `is_streamed`, the directory may be larger than memory, and the data set `is_streamed`.
  struct Opened;
  [[nodiscard]] static Opened map(const std::filesystem::path& directory, ThreadPool& pool, bool is_streamed = false);
  /// Opens a prepared directory: verifies its header, the lengths of files and both orientations' row lengths, and
  /// reads nothing else. The same errors. `pool` outlives what is returned.
  [[nodiscard]] static Opened open(const std::filesystem::path& directory, ThreadPool& pool);
  [[nodiscard]] static Opened open(const std::shared_ptr<const PreparedDirectory>& files);
  /// Error{kBadInput} if a prepared directory cannot be written there.
  static void check_target(const std::filesystem::path& directory, const SharedKey& key = {});
  /// Whether the path is a prepared directory, which has a header file.
  [[nodiscard]] static bool is_prepared(const std::filesystem::path& path);

 private:
  Dataset() = default;
  [[nodiscard]] const IdMap& ids(Side side) const;
  [[nodiscard]] const CompressedRows& whole(const CompressedRows& view) const noexcept {
    CONCERTO_CHECK(source_ == nullptr, "all entries of opened data are asked for; use rows()");
    return view;
  }

  IdMap users_;
  IdMap items_;
  CompressedMatrix by_user_;
  CompressedMatrix by_item_;
  EntryTimes times_;
  std::vector<MappedFile> mappings_;
  CompressedRows by_user_view_;  ///< of opened data without columns and values
  CompressedRows by_item_view_;
  bool has_values_ = false;
  bool is_streamed_ = false;
  std::shared_ptr<const OpenedData> source_;  ///< of opened data
};

struct Dataset::Opened {
  Dataset dataset;
  SharedHeldOut held_out;
  MergeFacts merging;
  bool has_times = false;
};

/// The held-out sets to split from the training data. The validation set comes out of what the test set leaves.
struct Splits {
  std::optional<SplitOptions> test{};
  std::optional<SplitOptions> validation{};
};

/// The description of a data set: how lines become matrices, and what is kept beside them. The same lines and the same
/// description give the same data set, whoever builds it.
struct DataSpec {  // NOLINT(clang-analyzer-optin.performance.Padding): the fields are grouped by meaning
  // What the values mean
  bool is_implicit = false;  ///< Whether values are counts or weights, which may vary far more than ratings.
  bool use_values = true;    ///< If false, every interaction has the value 1, and no values are stored.
  /// Whether the model requires values. Where a file without values is accepted, its interactions have the value 1.
  bool need_values = true;
  /// The event weights that the values were made from, if any. Values of 0 are then dropped, and only sums are capped.
  std::string events{};
  /// Whether a value of 0 only marks its item as seen, and a negative value is a return, which cancels as much of its
  /// pair. A pair with nothing left is dropped. This holds even if the values are not used otherwise.
  bool nets_returns = false;
  bool has_amounts = false;  ///< Whether the values may be counts, of which a later return may cancel a part.
  /// Above 0: a training entry that is so much older than the newest one counts half as much, and so on: its value is
  /// its weight, times the value where values are used. Needs times. Of equal pairs without values the newest counts.
  double half_life_seconds = 0.0;

  // Which lines are trained on
  std::optional<double> min_value{};              ///< Entries below it are dropped, and counted.
  std::optional<double> max_value{};              ///< Entries above it are dropped, and counted.
  std::uint32_t min_item_entries = 1;             ///< Entries of items with fewer users are then dropped, and counted.
  OutlierAction outliers = OutlierAction::kKeep;  ///< It applies to training data only.
  Duplicates duplicates = Duplicates::kLast;
  bool by_time = true;  ///< For kLast: whether the newest is kept where there are times, and not the one read last.
  Splits splits{};
  bool trains_on_validation = false;  ///< Whether `data.validation` is part of the training set, as for `solver.refit`.
  /// The value of `model.repeats`. Held-out pairs then stay if they are in the training set too, and do not count as
  /// seen.
  bool keeps_repeats = false;

  // How ids become rows
  IdRule ids = IdRule::kAuto;
  std::uint64_t declared_users = 0;
  std::uint64_t declared_items = 0;

  // What is kept beside the matrices
  bool keep_times = false;  ///< Whether the timestamps are kept. If so, a file without them is an error.
  /// Whether to keep timestamps if the data has a column of them. They are dropped if memory is short, unless
  /// `is_automatic` or `is_for_any_run` is set.
  bool wants_times = false;
  const char* key_requiring_times = nullptr;  ///< The name of a key that requires timestamps, for messages, or null.
  bool keeps_merged = false;                  ///< With `keep_times`, whether to fill EntryTimes::merged.
  bool keeps_places = true;    ///< With `keep_times`, whether to fill EntryTimes::places, which a directory needs.
  bool keep_left_out = false;  ///< Whether to keep the pairs that are not trained on but count as seen.
  /// Whether to keep what an update must know of the lines: their times, or with `needs_lines` the lines themselves.
  bool is_updatable = false;
  bool caps_late_times = true;  ///< False if the timestamps are only stored, and nothing is computed from them.
  bool names_unknown = false;   ///< Whether to fill HeldOut::named_unknown.

  // Who asks for the data
  bool is_automatic = false;  ///< The value of `model.auto`.
  /// Whether the data is prepared for later runs. It must then keep everything that a run with features or `model.auto`
  /// would need.
  bool is_for_any_run = false;
  bool names_objective = false;   ///< Whether the objective was passed explicitly to `prepare`.
  bool names_duplicates = false;  ///< Whether `data.duplicates` was set explicitly, even if to its default.

  /// Whether the run needs the timestamps of the earlier occurrences of a repeated pair.
  [[nodiscard]] bool needs_repeat_times() const noexcept { return is_implicit && (is_automatic || keeps_repeats); }
  /// Whether an update must know the times of the earlier lines, to tell a repeated line from a new one.
  [[nodiscard]] bool updates_need_times() const noexcept {
    return use_values || has_amounts || keeps_repeats || filters_values();
  }
  /// Whether an update needs the earlier lines themselves, because the value and the latest time of a pair do not tell
  /// what becomes of it. `has_returns` is whether a value is negative.
  [[nodiscard]] bool needs_lines(bool has_times, bool has_returns) const noexcept {
    if (min_item_entries > 1 || (nets_returns && (has_returns || (has_amounts && !use_values)))) return true;
    return has_times && (filters_values() || keeps_repeats || half_life_seconds > 0.0 ||
                         (use_values && duplicates != Duplicates::kLast));
  }
  /// Whether held-out pairs are stored as seen, which hides them from recommendations.
  [[nodiscard]] bool hides_held_out() const noexcept { return keep_left_out && !keeps_repeats; }
  /// Whether timestamps, if there are any, decide which value of a repeated pair is kept.
  [[nodiscard]] bool keeps_newest() const noexcept { return use_values && duplicates == Duplicates::kLast && by_time; }
  /// Whether the values have the marks of EventWeights::is_shown.
  [[nodiscard]] bool shows_events() const { return use_values && EventWeights(events).shows_some(); }
  /// Whether one rejected entry hides a pair that would be recommended again. A dislike does, but a return does not.
  [[nodiscard]] bool hides_rejected() const noexcept { return keeps_repeats && !events.empty(); }
  /// With `hides_rejected`, whether an event cancels the earlier ones of weight 0. A shown one, such as a view, does
  /// not.
  [[nodiscard]] bool overrides_dislike(float value) const {
    return accepts(value) && !(EventWeights::is_shown(value) && shows_events());
  }
  [[nodiscard]] bool filters_values() const noexcept { return min_value || max_value || !events.empty(); }
  [[nodiscard]] bool is_only_seen(float value) const noexcept {
    return value == 0.0F && (nets_returns || !events.empty());
  }
  /// The limits are rounded like the values, so that a value that is written like a limit is within it.
  [[nodiscard]] bool is_too_low(float value) const noexcept {
    return is_only_seen(value) || (min_value && value < static_cast<float>(*min_value));
  }
  [[nodiscard]] bool is_too_high(float value) const noexcept {
    return max_value && value > static_cast<float>(*max_value);
  }
  [[nodiscard]] bool accepts(float value) const noexcept { return !is_too_low(value) && !is_too_high(value); }
  void accept_all_values() noexcept {
    min_value = max_value = std::nullopt;
    events.clear();
  }
};

/// What became of the entries that were read.
struct BuildCounts {
  EntryIndex read = 0;
  EntryIndex below_min_value = 0;
  EntryIndex merged_duplicates = 0;  ///< of the training part: read there less kept; of all where times decide
  EntryIndex held_out = 0;           ///< of both held-out parts, before merging
  EntryIndex held_out_known = 0;     ///< of them, after merging: pairs of the training part, left out
  EntryIndex held_out_merged = 0;    ///< of both held-out parts: read there less kept
  EntryIndex not_positive = 0;       ///< Only in older directories: values of 0 or less that were taken as 1.
  EntryIndex of_rare_items = 0;      ///< dropped because of min_item_entries
  EntryIndex above_max_value = 0;
  EntryIndex capped = 0;  ///< values and times that OutlierAction::kCap replaced
  /// A sentence each for the capped times, values and sums, in this order. It names the most extreme one, with its user
  /// and item.
  std::vector<std::string> outliers{};
  EntryIndex only_seen = 0;  ///< The number of lines with the value 0. They are included in `below_min_value`.
  /// With DataSpec::names_unknown, the sorted ids of the items that filters left without a training entry.
  std::vector<std::string> filtered_items{};
  EntryIndex late = 0;      ///< The times after the end of the log. They are included in `capped`.
  EntryIndex returned = 0;  ///< The returns, and the entries that they have cancelled completely.
};

/// Maps another file's entries (a test or validation file) into the rows of the training data, merging duplicates and
/// applying the same filters.
[[nodiscard]] HeldOut build_held_out(const RawRatings& raw, const IdMap& users, const IdMap& items,
                                     const DataSpec& options, ThreadPool& pool);

/// The other orientation. Parallel, stable: columns ascend within each row. O(entries).
[[nodiscard]] CompressedMatrix transpose(const CompressedRows& matrix, ThreadPool& pool);

}  // namespace concerto
