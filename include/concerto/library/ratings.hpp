// User-item interactions, read from a file, added one at a time, or taken from arrays.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/input.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// A column of user ids or item ids, with one element for each interaction.
struct IdArray {
  std::vector<std::uint32_t> values;  ///< Numeric ids, or indices into `names` if `names` is not empty.
  std::vector<std::string> names;     ///< The distinct string ids, in any order. Empty for numeric ids.
  /// The number of rows or columns, if the ids are 0-based indices of a matrix. The count includes rows or columns
  /// without interactions. 0 if the ids are not matrix indices.
  std::uint32_t count = 0;
  IdType type = IdType::kUnknown;  ///< The type of the ids in the calling program, which a saved model records.
};

/// Which columns besides the ids can influence a model that is trained with a given configuration.
struct UsedColumns {
  bool values = true;
  bool times = true;
};
[[nodiscard]] UsedColumns used_columns(const Config& config);

/// User-item interactions, each with an optional value and timestamp.
///
/// Uses 12 bytes for each interaction, 8 more for a timestamp, and the memory of the distinct ids.
class Ratings {
 public:
  /// Creates an empty set of interactions.
  Ratings();
  ~Ratings();
  Ratings(Ratings&&) noexcept;
  Ratings& operator=(Ratings&&) noexcept;

  /// Reads the interactions in a file, in any file format that `concerto train` reads.
  ///
  /// @param file     the input file, or a directory written by `concerto prepare`, whose training set is read
  /// @param layout   overrides what is otherwise detected. Only format, columns, separator, header, missing,
  ///                 encoding and events are used.
  /// @param threads  the number of threads; 0 uses all CPU cores
  /// @throws Error{kBadInput, kCorrupt, kIo} if the file is missing, malformed or unreadable
  /// @throws Error{kUnsupported} for an unsupported variant of a format, such as a matrix of complex numbers
  [[nodiscard]] static Ratings read(const std::filesystem::path& file, const DataConfig& layout = {},
                                    std::uint32_t threads = 0);

  /// Reads the training data for a configuration, as `concerto train` does. Unlike read(), it accepts missing values if
  /// the model does not need them, and reads timestamps only if the configuration can use them. The errors are those of
  /// read().
  [[nodiscard]] static Ratings read_for(const std::filesystem::path& file, const Config& config);

  /// Creates interactions from parallel arrays, with one element for each interaction.
  ///
  /// @param users   the user ids
  /// @param items   the item ids
  /// @param values  the ratings or weights, or empty if every interaction has the value 1
  /// @param times   the timestamps in seconds, or empty if they are unknown
  /// @throws Error{kBadInput} if the lengths differ, a value is not finite, an id is out of range, or a name is empty
  ///         or repeated
  [[nodiscard]] static Ratings from(IdArray users, IdArray items, std::vector<float> values = {},
                                    std::vector<std::int64_t> times = {});

  /// Sets the timestamps of interactions that were created by from(), converting them like those in a file. If a
  /// timestamp cannot be read, all are dropped, and train() throws an error if it needs them.
  ///
  /// @throws Error{kBadInput} if there is not one timestamp for each interaction
  void set_times(const TimeColumn& times);

  /// Records why the timestamps could not be read. As with set_times(), this causes an error only if they are needed.
  void set_time_error(std::string message);

  /// Sets the name of these interactions in warnings. The default is the path of their file.
  void set_name(std::string name);

  /// Adds one interaction. If all values are 1 and no objective is set, train() treats them as implicit feedback.
  ///
  /// @throws Error{kBadInput} if an id is empty or `value` is not finite, or if `value` is not 1 and the interactions
  ///         came from read() or from() without values
  void add(std::string_view user, std::string_view item, float value = 1.0F);

  /// Returns, for each interaction, whether `split` holds it out, as data.split does in training.
  ///
  /// @throws Error{kBadInput} if the split is invalid, or if it is by time and timestamps are missing
  [[nodiscard]] std::vector<bool> held_out(const SplitConfig& split) const;

  /// Returns the type of the user ids or the item ids, as given to from() or as read_for() found it in a data frame.
  [[nodiscard]] IdType id_type(Side side) const noexcept;

  /// Returns a warning for the user about how the file was read, such as that lines with bad dates were skipped.
  /// Empty if there is none.
  [[nodiscard]] const std::string& warning() const noexcept;

  /// Returns which columns of the file were read.
  [[nodiscard]] const ReadAs& read_as() const noexcept;

  /// Returns the number of interactions, including duplicates.
  [[nodiscard]] std::size_t size() const noexcept;

 private:
  friend class Recommender;
  friend class LibraryTraining;
  struct Entries;
  std::unique_ptr<Entries> entries_;
};

}  // namespace concerto
