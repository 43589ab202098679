// The private state of `Ratings`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/library/ratings.hpp"

#include "config/parsing/value_kind.hpp"
#include "load/entry_files.hpp"
#include "table/reader.hpp"

namespace concerto {

/// Collects a sequence of string ids, and numbers the distinct ones in order of appearance.
class IdCollector {
 public:
  void add(std::string_view id);
  /// Returns the ids as a column with sorted labels.
  [[nodiscard]] IdColumn column() const;

 private:
  std::unordered_map<std::string, std::uint32_t> numbers_;
  std::vector<std::uint32_t> values_;
};

/// Metadata about the source of the interactions.
struct RatingsOrigin {
  std::string name;                 ///< The name in messages. May be empty.
  std::string file;                 ///< Empty if they were not read from a file.
  std::optional<Error> time_error;  ///< Why the timestamps could not be read.
  IdType user_id_type = IdType::kUnknown;
  IdType item_id_type = IdType::kUnknown;
  /// The original spellings of user ids that data::normalize_ids has changed.
  std::vector<std::string> user_spellings;
  std::vector<std::string> item_spellings;
  /// All spellings of item ids in a data frame. They take precedence over those of a catalog.
  std::vector<std::string> item_labels;
  Readership readership;  ///< Who may read the file.
};

struct Ratings::Entries {
  RatingsOrigin origin;
  RawRatings read;  ///< The interactions from a file or from arrays.
  /// If this is set, the interactions are still in `origin.file`. A `Recommender` reads them by these rules, directly
  /// into the form that it needs, so that a large file need not fit in memory.
  std::optional<FileRules> unread;
  IdCollector users;
  IdCollector items;
  std::vector<float> values;               ///< The values of the interactions from `Ratings::add`.
  std::uint64_t version = next_version();  ///< Changes whenever the interactions change.

  [[nodiscard]] static std::uint64_t next_version() noexcept;

  /// Reads a file. If its timestamps are wanted but cannot be read, the error is stored in `origin.time_error`.
  void read_file(const std::filesystem::path& file, ReadOptions options, bool wants_times, ThreadPool& pool);
  [[nodiscard]] std::string name_or(const char* role) const { return origin.name.empty() ? role : origin.name; }

  /// Returns what kind of values the interactions have, if a file is read with `config`.
  [[nodiscard]] config::ValueKind value_kind(Config config) const;
  [[nodiscard]] bool is_prepared() const;
  /// Returns whether the interactions are the training set of a prepared directory that also has a test set.
  [[nodiscard]] bool has_test_set(ThreadPool& pool) const;
  [[nodiscard]] bool empty() const noexcept { return !unread && read.size() == 0 && values.empty(); }
  /// Returns a copy of all interactions.
  [[nodiscard]] RawRatings copy_all() const;
  /// Moves all interactions out of this object.
  [[nodiscard]] RawRatings release_all();
};

/// Restores the original types and spellings of the ids in a model that was trained on `ratings`.
void restore_ids(Model& model, const Ratings& ratings);

}  // namespace concerto
