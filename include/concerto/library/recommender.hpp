// What a trained model answers.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/library/ratings.hpp"

namespace concerto {

struct Model;
struct RawRatings;

struct ScoredItem {
  std::string item;
  double score = 0.0;
};

/// Lists of several users, one after the other.
struct RowLists {
  std::size_t count = 0;        ///< places of each, best first
  std::vector<RowIndex> items;  ///< kNoRow where there are no more
  std::vector<float> scores;
};

/// A trained model. Calls from several threads wait for each other.
class Recommender {
 public:
  ~Recommender();
  Recommender(Recommender&&) noexcept;
  Recommender& operator=(Recommender&&) noexcept;

  /// A model directory, of this library or of the program; MODEL@NAME for one of its versions.
  /// Error{kBadInput, kCorrupt}.
  [[nodiscard]] static Recommender open(const std::filesystem::path& model, const ComputeConfig& compute = {});
  /// Writes the directory whole, or leaves what stands there. Error{kBadInput} where that holds versions.
  void save(const std::filesystem::path& model) const;
  /// Adds the version `tag` to the directory and makes it current (model/versions.hpp). Error{kBadInput} where the tag
  /// is taken or is no name; an empty one is none.
  void save(const std::filesystem::path& model, const std::string& tag) const;

  /// The best items for a user, best first, without those that `seen` has of them. Error{kBadInput} for a user who is
  /// not known.
  [[nodiscard]] std::vector<ScoredItem> recommend(std::string_view user, std::size_t count,
                                                  const Ratings* seen = nullptr) const;
  /// The same for many at once, which is faster by far: a list for each user, in the order asked.
  [[nodiscard]] std::vector<std::vector<ScoredItem>> recommend(const std::vector<std::string>& users, std::size_t count,
                                                               const Ratings* seen = nullptr) const;
  /// The same for users whom the model need not know, from what they have met: (user, list), by ascending id. Who has
  /// met nothing that the model knows gets an empty list.
  [[nodiscard]] std::vector<std::pair<std::string, std::vector<ScoredItem>>> recommend_from(const Ratings& histories,
                                                                                            std::size_t count) const;
  /// Items whose factors point in the most similar direction, with cosines.
  [[nodiscard]] std::vector<ScoredItem> similar(std::string_view item, std::size_t count) const;
  /// What each of a user's entries adds to the score of an item, most first. They add up to the score of the user
  /// folded in from these entries, less the mean and the item's bias.
  [[nodiscard]] std::vector<ScoredItem> explain(std::string_view user, std::string_view item,
                                                const Ratings& entries) const;
  /// The same from the entries it was trained on. Error{kBadInput} of a model that was opened, which has none.
  [[nodiscard]] std::vector<ScoredItem> explain(std::string_view user, std::string_view item) const;
  /// Metrics on held-out entries, by name; `trained` is left out of rankings. Names are those of evaluate.metrics.
  [[nodiscard]] std::vector<std::pair<std::string, double>> evaluate(const Ratings& held_out, const Ratings& trained,
                                                                     const std::vector<std::string>& metrics) const;
  /// The same without what the model was trained on. Error{kBadInput} of a model that was opened.
  [[nodiscard]] std::vector<std::pair<std::string, double>> evaluate(const Ratings& held_out,
                                                                     const std::vector<std::string>& metrics) const;
  /// Those of the test part that config.data.split held out; empty without one.
  [[nodiscard]] std::vector<std::pair<std::string, double>> metrics() const;

  // The model itself and its rows, for programs that have ids of their own kind.

  /// Factors and ids by row, as long as this is there.
  [[nodiscard]] const Model& model() const noexcept;
  /// What it was trained on: a row of items for each user; no rows of a model that was opened. 8 bytes an entry, 4
  /// without values.
  [[nodiscard]] CompressedRows trained() const noexcept;
  /// Entries in the rows of the model; those that it does not know are left out. Their values do not count.
  [[nodiscard]] CompressedMatrix rows_of(const Ratings& entries) const;
  /// The best of `among`, ascending rows of items, or of all where it is empty. `seen` has the rows of the model.
  [[nodiscard]] RowLists recommend_rows(std::span<const RowIndex> users, std::size_t count,
                                        const CompressedRows* seen = nullptr,
                                        std::span<const RowIndex> among = {}) const;

 private:
  friend class Training;
  struct State;
  static RawRatings entries_of(const Ratings& ratings, const char* what);
  [[nodiscard]] std::vector<std::pair<std::string, double>> measure(const RawRatings& held_out,
                                                                    const CompressedRows& seen,
                                                                    const std::vector<std::string>& metrics) const;
  explicit Recommender(std::unique_ptr<State> state);
  std::unique_ptr<State> state_;
};

}  // namespace concerto
