// What Ratings holds.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/data/reader.hpp"
#include "concerto/library/ratings.hpp"

namespace concerto {

/// Ids as they come, by number.
class IdCollector {
 public:
  void add(std::string_view id);
  /// As a column of labels, which ascend.
  [[nodiscard]] IdColumn column() const;

 private:
  std::unordered_map<std::string, std::uint32_t> numbers_;
  std::vector<std::uint32_t> values_;
};

/// What is known of interactions besides their columns.
struct RatingsOrigin {
  std::string name;                 ///< for messages; may be empty
  std::string file;                 ///< empty if they were not read from one
  std::optional<Error> time_error;  ///< why their timestamps could not be read
  IdType user_id_type = IdType::kUnknown;
  IdType item_id_type = IdType::kUnknown;
  std::vector<std::string> user_spellings;  ///< See data::normalize_ids.
  std::vector<std::string> item_spellings;
  std::vector<std::string> item_labels;  ///< All spellings in a data frame, which outrank those of a catalog.
};

struct Ratings::Entries {
  RatingsOrigin origin;
  RawRatings read;  ///< of a file
  IdCollector users;
  IdCollector items;
  std::vector<float> values;               ///< of those that were added
  std::uint64_t version = next_version();  ///< another number whenever they are others

  [[nodiscard]] static std::uint64_t next_version() noexcept;

  /// Reads a file. If its timestamps are wanted but cannot be read, the error is kept instead of them.
  void read_file(const std::filesystem::path& file, ReadOptions options, bool wants_times, ThreadPool& pool);
  [[nodiscard]] std::string name_or(const char* role) const { return origin.name.empty() ? role : origin.name; }

  [[nodiscard]] bool is_prepared() const;
  /// Whether these are the training set of a prepared directory that also has a test set.
  [[nodiscard]] bool has_test_set(ThreadPool& pool) const;
  /// All of them, copied.
  [[nodiscard]] RawRatings all() const;
  /// All of them; nothing stays.
  [[nodiscard]] RawRatings take();
};

/// Gives the ids of a model that was trained on `ratings` their types and spellings.
void restore_ids(Model& model, const Ratings& ratings);

}  // namespace concerto
