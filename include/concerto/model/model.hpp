// A trained model, and the directory it is kept in.
//
// A model directory holds manifest.json (format version, shapes, objective, training configuration, metrics, every
// file's length and checksums), user_factors.bin and item_factors.bin (raw little-endian fp32, rows x rank, no padding,
// memory-mappable), user_biases.bin and item_biases.bin where the model has biases, user_ids.bin and item_ids.bin;
// since format 3 also item_counts.bin (training entries of each item, 32 bits each) and trained_pairs.bin (a sample of
// the pairs that were trained on). Files of rows have a checksum for each chunk of rows, so that parts of them can be
// written and verified apart. It is written under a temporary name, fsynced and renamed; loading verifies every length
// and checksum.
//
// The files seen_*.bin, *_features.bin and adjustment*.bin are optional. The manifest lists them apart from the others,
// so older readers ignore them.
//
// A directory may hold named versions instead (versions.hpp): what reads a model here takes MODEL and MODEL@NAME.
#pragma once

#include <array>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/file.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/id_map.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

namespace concerto {

/// Items by user, including users for whom the model has no row.
struct UserItems {
  /// A row for each row of the model's users, followed by one for each of `other_users`. No rows if there are no items.
  CompressedMatrix items;
  IdMap other_users;
  IdMap other_items{};             ///< Items that had no row in the model, but may get one later.
  CompressedMatrix other_pairs{};  ///< Has the same rows as `items`, and the columns of `other_items`.
};

struct InputLines;

/// The interactions that a model was given. Columns are the rows of the model's items.
struct SeenItems {
  SharedRows trained;   ///< the training set, in the rows of the model's users
  UserItems untrained;  ///< what a filter dropped or a split held out
  /// The lines as they were read, if an update needs them. They are loaded only with SeenPart::kPairsAndValues.
  std::shared_ptr<const InputLines> lines{};
};

/// How much of the seen items to load.
enum class SeenPart : std::uint8_t { kNone, kPairs, kPairsAndValues };

/// The type that ids had in the program that passed them. Files have no types. Ids of the type kPosition are
/// integers that number the rows or the columns of a matrix.
enum class IdType : std::uint8_t { kUnknown, kInteger, kString, kPosition };

[[nodiscard]] constexpr bool is_integer(IdType type) noexcept {
  return type == IdType::kInteger || type == IdType::kPosition;
}

struct Adjustments;
struct FeatureMap;
class Lineage;

/// How the features of users or items become factors, and which rows were made in this way.
struct SideFeatures {
  std::shared_ptr<const FeatureMap> map{};  ///< null: this side has no features
  std::vector<RowIndex> cold_rows{};        ///< ascending; their factors come from the map
  RowIndex trained_rows = 0;                ///< how many rows training had. Cold rows that were appended do not count.
  /// The encoded features of every row, from which an update computes the priors. They are loaded only with
  /// SeenPart::kPairsAndValues, and models before version 0.4 lack them.
  SharedRows rows{};
};

/// The configuration that a model or a checkpoint has recorded.
class StoredConfig {
 public:
  /// Reads the JSON of `config_to_json`, also that of other versions. Empty text means that nothing is recorded. Throws
  /// Error{kCorrupt} at `where` unless the text is a JSON object.
  explicit StoredConfig(std::string_view text, std::string_view where = "stored configuration");
  StoredConfig() = default;

  [[nodiscard]] bool empty() const noexcept { return json_ == "{}"; }
  /// A key that is not recorded has its default. But if the record is older than these keys, model.defaults is "fixed"
  /// and data.outliers is empty. Any text of data.validation is in `validation_file`.
  const Config& operator*() const noexcept { return config_; }
  const Config* operator->() const noexcept { return &config_; }
  /// Returns all recorded keys, including those that this version does not know.
  [[nodiscard]] const std::string& json() const noexcept { return json_; }
  /// For a checkpoint of a run with a warm start, returns the checksum of that model's manifest.
  [[nodiscard]] const std::string& started_from() const noexcept { return started_from_; }

 private:
  Config config_;
  std::string json_ = "{}";
  std::string started_from_;
};

/// The users and items that were removed from a model and must stay out of it, each as a hash of its id.
using Removals = std::set<std::string>;

/// When and from which data a model was trained, and how it has changed since. An imported model and a model of format
/// 1 or 2 have none of this. Times are in UTC, such as "2026-01-31T03:00:12Z".
struct Provenance {
  /// The end of the interaction history.
  struct LogEnd {
    double seconds = 0.0;
    std::uint64_t last_week = 0;  ///< The number of interactions in the week up to the end.
    unsigned doubts = 0;          ///< The number of recent updates whose timestamps were too far ahead to move the end.
    bool operator==(const LogEnd&) const = default;
  };

  std::string at;       ///< The time of the training or of the last change.
  std::string version;  ///< The version of Concerto.
  /// The data of the training or of the last update. It has a size and a time only if it is a single file.
  std::optional<std::string> data;
  std::optional<std::uint64_t> data_bytes;
  std::string data_modified;
  std::optional<std::uint64_t> users;  ///< The number of users with interactions.
  std::optional<std::uint64_t> items;
  std::optional<std::uint64_t> entries;
  std::optional<std::uint32_t> epochs;
  std::optional<std::string> trained_at;  ///< The time of the training, if the model has changed since.
  std::uint32_t updates = 0;
  /// The time in seconds up to which the model knows only the merged value of a pair, and not its lines.
  std::optional<double> merged_until;
  /// The caps on the values of lines and on their sums. The first update finds them in the training data.
  std::vector<float> value_caps;
  std::vector<float> sum_caps;
  Removals removed;
  /// By the name of an event store: how far it has been learned, and a position with the time of its commit.
  std::map<std::string, std::uint64_t> event_positions;
  std::map<std::string, std::pair<std::uint64_t, std::int64_t>> event_stamps;
  std::uint64_t skipped_events = 0;  ///< The number of events that updates could not use.
  /// The cap on event values. It is stored, so that extreme values cannot raise it from one update to the next.
  std::optional<double> event_value_limit;
  std::optional<LogEnd> log_end;
  std::string failed_run;  ///< Identifies the job, if a survivor of its failure saved the model.
  /// The names and the JSON of the fields that this version does not know.
  std::vector<std::pair<std::string, std::string>> other_fields;

  /// Returns the time of the last full training, which updates do not change, or an empty string.
  [[nodiscard]] std::string time_of_training() const { return trained_at.value_or(at); }
  bool operator==(const Provenance&) const = default;
};

using NamedMetrics = std::vector<std::pair<std::string, double>>;

/// What the manifest of a model says about it, apart from its shape and its files.
struct ModelMetadata {
  Objective objective;
  bool values_ignored = false;  ///< Whether every value was taken as 1. Histories are then read in the same way.
  float lowest_value = 0.0F;    ///< The range of the training values, for clipping.
  float highest_value = 0.0F;
  StoredConfig config;
  /// The keys of `config` that the user set. Older models do not record them.
  std::optional<std::vector<std::string>> given_keys;
  NamedMetrics metrics;  ///< The final metrics on the test set.
  Provenance trained;
  IdType user_id_type = IdType::kUnknown;
  IdType item_id_type = IdType::kUnknown;
  /// With model.half_life, the time in seconds at which an interaction has its full weight.
  std::optional<double> reference_time;

  [[nodiscard]] ModelMetadata& metadata() noexcept { return *this; }
};

struct Model : ModelMetadata {
  FactorTable users;
  FactorTable items;
  IdMap user_ids;
  IdMap item_ids;
  std::vector<std::uint32_t> item_counts;   ///< training entries of each item, by row; empty: unknown
  PairSample trained_pairs;                 ///< empty: unknown
  SharedKey key{};                          ///< that it was read with, and that it is written with; null: plain files
  std::shared_ptr<const SeenItems> seen{};  ///< null if they are not stored or were not loaded
  /// If this is set, `users` has only its shape, and the user factors come from here. See user_rows.
  RowReader read_users{};
  std::array<SideFeatures, 2> features{};  ///< by side
  /// The stored models that this one was read from or written to. A model that is derived from one of them replaces it
  /// only if it is still current; otherwise saving throws an Error with ErrorReason::kSuperseded.
  std::shared_ptr<Lineage> lineage{};
  /// How `users` and `items` were derived from the trained rows, for example by a trend. It may be null.
  std::shared_ptr<const Adjustments> adjustments{};
  /// As `read_users`, in a model that is only saved or only read from.
  RowReader read_items{};
  /// Who may read the files that this model came from. A new model directory is no more readable.
  Readership readership{};

  [[nodiscard]] const RowReader& reader_of(Side side) const noexcept {
    return side == Side::kUsers ? read_users : read_items;
  }
  [[nodiscard]] const SideFeatures& features_of(Side side) const noexcept {
    return features[static_cast<std::size_t>(side)];
  }
};

/// The factors of whole chunks of users, wherever they are.
[[nodiscard]] FactorTable user_rows(const Model& model, RowRange rows);
/// The factors of any users in the given order. Each chunk that has some of them is read once.
[[nodiscard]] FactorTable gather_users(const Model& model, std::span<const RowIndex> rows);
/// Ranges for user_rows that cover all users and take a few megabytes each.
[[nodiscard]] std::vector<RowRange> user_batches(const Model& model);

/// Error{kBadInput} where the model at `path`, or its current version, is encrypted, and not with `key`.
void require_key_to_follow(const std::filesystem::path& path, const SharedKey& key);

/// Error{kBadInput} unless a model may be written to `path`: nothing is there, an empty directory, or a model directory
/// into which nobody has put anything else. Never a directory of versions, or one of them.
void check_model_target(const std::filesystem::path& path);

/// Writes the directory atomically, replacing a model that stands there. Error{kIo}, or Error{kBadInput} as above.
void save_model(const Model& model, const std::filesystem::path& path);

/// Loads and verifies. A model that is replaced meanwhile is read again, so that what is returned is one or the other.
/// Error{kCorrupt} names the file, what is wrong with it and, of a damaged piece, its rows;
/// Error{kBadInput} if there is no model.
[[nodiscard]] Model load_model(const std::filesystem::path& path);
/// The same with the seen items, if the model stores them.
[[nodiscard]] Model load_model(const std::filesystem::path& path, SeenPart seen);

/// The same, but the user factors are read and verified on demand (Model::read_users), and large arrays of ids and seen
/// items stay in their files. A model of format 1 is loaded whole.
[[nodiscard]] Model load_model_lazily(const std::filesystem::path& path, SeenPart seen);

/// Reads all of a model, a part at a time; the same errors.
void verify_model(const std::filesystem::path& path);

/// The ids of one side alone, verified; the same errors.
[[nodiscard]] IdMap load_model_ids(const std::filesystem::path& path, Side side);

/// Is there a model directory at `path` (a manifest is there)? Of versions: is the one there that `path` means?
[[nodiscard]] bool is_model(const std::filesystem::path& path);

/// The manifest as text, verified as JSON of a known version and by its checksum; cheap, for `inspect`.
[[nodiscard]] std::string read_manifest(const std::filesystem::path& path);

/// The number that an id stands for, if the id is exactly how that number is written.
[[nodiscard]] std::optional<std::int64_t> integer_of_id(std::string_view id);
/// Whether all ids of a side are such numbers, and were not given as strings.
[[nodiscard]] bool has_integer_ids(const Model& model, Side side);

enum class ExportFormat { kNpy, kSafetensors, kText, kParquet };

/// Writes the factors for other programs, rows in ascending order of ids: npy and text into the directory `path`
/// (users.npy, items.npy, user_biases.npy, ..., user_ids.txt, item_ids.txt; text lines are `id v1 v2 ...`), safetensors
/// into the file `path` with ids beside it, Parquet into the file `path`. Atomic.
void export_model(const Model& model, ExportFormat format, const std::filesystem::path& path);
/// The same with at most `window_bytes` of factors in memory. Users that are read on demand take a pass for each
/// window.
void export_model(const Model& model, ExportFormat format, const std::filesystem::path& path,
                  std::uint64_t window_bytes);

}  // namespace concerto
