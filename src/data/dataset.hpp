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
  /// Data without ids, in memory that the caller keeps alive. It can be trained on, but not written.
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
  /// Returns a copy of EntryTimes::times, which opened data reads now. It is empty if there are none.
  [[nodiscard]] std::vector<std::int64_t> all_times() const;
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

  /// Gives the entries of users away; the data set has no more use. Of data that was built in memory only.
  [[nodiscard]] CompressedMatrix take_by_user() &&;
  /// The same for any whole data set, without a copy. Everything else is freed.
  [[nodiscard]] SharedRows share_by_user() &&;

  /// From now on every entry counts as 1 (implicit, values = "ignore"), as if the input had no values.
  void ignore_values() noexcept {
    by_user_view_.values = {};
    by_item_view_.values = {};
    has_values_ = false;
  }

  /// Writes the prepared form: a directory with a header (format version, shapes, lengths of files, and checksums of
  /// the pieces that are read alone), the id maps and both orientations as raw little-endian arrays. Atomic.
  /// `held_out`, if given, goes along as the test part. Of whole data only. With a `key` all files are encrypted.
  void write(const std::filesystem::path& directory, const HeldOut* held_out, const MergeFacts& merging,
             const SharedKey& key = {}) const;
  /// Maps a prepared directory and verifies all of it: lengths, checksums, and that every row is what `CompressedRows`
  /// says. Error{kCorrupt} naming the file on any damage, Error{kUnsupported} on the format of another version.
  struct Prepared;
  [[nodiscard]] static Prepared map(const std::filesystem::path& directory, ThreadPool& pool);
  /// The same for a directory that is larger than memory, so that the data set `is_streamed`.
  [[nodiscard]] static Prepared map_streamed(const std::filesystem::path& directory, ThreadPool& pool);
  /// Opens a prepared directory: verifies its header, the lengths of files and both orientations' row lengths, and
  /// reads nothing else. The same errors. `pool` outlives what is returned.
  struct Opened;
  [[nodiscard]] static Opened open(const std::filesystem::path& directory, ThreadPool& pool);
  /// Only Concerto itself uses this one.
  [[nodiscard]] static Opened open(const std::shared_ptr<const PreparedDirectory>& files);
  /// Error{kBadInput} where `write` would refuse to write: before anything is read.
  static void check_target(const std::filesystem::path& directory, const SharedKey& key = {});
  /// Is this a directory that `write` made (has it a header file)?
  [[nodiscard]] static bool is_prepared(const std::filesystem::path& path);

 private:
  Dataset() = default;
  [[nodiscard]] static Prepared map(const std::filesystem::path& directory, ThreadPool& pool, bool is_streamed);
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

struct Dataset::Prepared {
  Dataset dataset;
  std::optional<HeldOut> held_out;
  MergeFacts merging;
};

struct Dataset::Opened {
  Dataset dataset;
  SharedHeldOut held_out;
  MergeFacts merging;
  std::uint64_t digest = 0;  ///< of the header and so, through its checksums, of all that was prepared
  bool has_times = false;
};

struct DatasetOptions {
  Duplicates duplicates = Duplicates::kLast;
  bool use_values = true;           ///< false: all values become 1 and are not stored (implicit, values = "ignore")
  std::optional<double> min_value;  ///< entries below it are dropped (and counted)
  std::uint64_t declared_users = 0;
  std::uint64_t declared_items = 0;
  bool by_time = true;      ///< kLast: the newest is kept where there are times; false: always the one read last
  bool keep_times = false;  ///< the data set keeps the times that were read
  /// Above 0: a training entry that is so much older than the newest one counts half as much, and so on: its value is
  /// its weight, times the value where values are used. Needs times. Of equal pairs without values the newest counts.
  double half_life_seconds = 0.0;
  std::uint32_t min_item_entries = 1;  ///< entries of items that have fewer are dropped (and counted), after min_value
  std::optional<double> max_value{};   ///< entries above it are dropped (and counted)
  OutlierAction outliers = OutlierAction::kKeep;  ///< for training data only
  bool has_ratings = true;                        ///< false: values are counts or weights, which may vary far more
  IdRule ids = IdRule::kAuto;
  bool keep_left_out = false;  ///< whether to fill BuiltDataset::left_out
  bool names_unknown = false;  ///< whether to fill HeldOut::named_unknown
  /// The event weights that the values were made from, if any. Values of 0 are then dropped, and only sums are capped.
  std::string events{};
  /// Whether held-out pairs stay if they are in the training set too. They are then not in BuiltDataset::left_out.
  bool keeps_repeats = false;
  bool keeps_merged = false;  ///< With `keep_times`, whether to fill EntryTimes::merged.
  bool keeps_places = true;   ///< With `keep_times`, whether to fill EntryTimes::places, which Dataset::write needs.
  bool counts_not_positive = false;  ///< Whether to count values of 0 or less even if the values are used.
  /// Whether a negative value is a return, which cancels as much of its pair. A pair with nothing left is dropped.
  bool nets_returns = false;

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
  [[nodiscard]] bool is_only_seen(float value) const noexcept { return !events.empty() && value == 0.0F; }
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
  EntryIndex not_positive = 0;       ///< entries of value 0 or less that count as 1, because values are ignored
  EntryIndex of_rare_items = 0;      ///< dropped because of min_item_entries
  EntryIndex above_max_value = 0;
  EntryIndex capped = 0;  ///< values and times that OutlierAction::kCap replaced
  /// A sentence each for the capped times, values and sums, in this order. It names the most extreme one, with its user
  /// and item.
  std::vector<std::string> outliers{};
  EntryIndex only_seen = 0;  ///< The number of events of weight 0. They are included in `below_min_value`.
  /// With DatasetOptions::names_unknown, the sorted ids of the items that filters left without a training entry.
  std::vector<std::string> filtered_items{};
  EntryIndex late = 0;      ///< The times after the end of the log. They are included in `capped`.
  EntryIndex returned = 0;  ///< The returns, and the entries that they have cancelled completely.
};

struct BuiltDataset {
  Dataset train;
  std::optional<HeldOut> test;  ///< from `split`
  std::optional<HeldOut> validation;
  BuildCounts counts;
  RawRatings left_out{};                   ///< the users and items of the entries that were dropped or held out
  std::optional<double> reference_time{};  ///< With a half-life, the time in seconds from which ages were measured.
};

/// Builds training data from what was read: filter, split (test first, then validation out of the rest), assign rows
/// from the training entries only, merge duplicates, both orientations. Row counts: declared (by the options, else by
/// the file's own header), or highest training index + 1 where DatasetOptions::ids makes them indices, else distinct
/// ids. `raw` is consumed and freed array by array: without a split, peak memory is about 1.0x (both orientations),
/// tables of rows aside. Byte-identical for any number of threads. Error{kBadInput} when a part becomes empty, a
/// duplicate is refused, or an id does not fit the declared count.
[[nodiscard]] BuiltDataset build_dataset(RawRatings raw, const DatasetOptions& options,
                                         const std::optional<SplitOptions>& test,
                                         const std::optional<SplitOptions>& validation, ThreadPool& pool);

/// Does a pair of user and item occur more than once?
[[nodiscard]] bool has_repeats(const RawRatings& raw, ThreadPool& pool);

/// The training part of a prepared directory as a file would have it: users one after another, and if there are times,
/// each with its entries in the order in which they were read. The errors of `Dataset::map`.
[[nodiscard]] RawRatings read_prepared(const std::filesystem::path& directory, ThreadPool& pool);

/// Maps another file's entries (a test or validation file) into the rows of the training data, merging duplicates and
/// applying the same filters.
[[nodiscard]] HeldOut build_held_out(const RawRatings& raw, const IdMap& users, const IdMap& items,
                                     const DatasetOptions& options, ThreadPool& pool);

/// The other orientation. Parallel, stable: columns ascend within each row. O(entries).
[[nodiscard]] CompressedMatrix transpose(const CompressedRows& matrix, ThreadPool& pool);

}  // namespace concerto
