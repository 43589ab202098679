// A trained model: recommendations, similar items, explanations and evaluation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/library/ratings.hpp"
#include "concerto/train/results.hpp"

namespace concerto {

/// An item id with a score, a similarity or a contribution to a score.
struct ScoredItem {
  std::string item;
  double score = 0.0;
};

/// Recommendations for a batch of users, as two row-major matrices of shape (users, count).
///
/// The results for each user are sorted by descending score.
struct RowLists {
  std::size_t count = 0;        ///< The number of results for each user.
  std::vector<RowIndex> items;  ///< Item rows, padded with kNoRow if a user has fewer results.
  std::vector<float> scores;    ///< The score of each element of `items`.
};

/// Compares a column of the catalog with values, as in {"price", "<", {"20"}} or {"brand", "!=", {"Acme", "Beta"}}.
struct CatalogCondition {
  std::string column;
  std::string comparison;           ///< =, !=, <, <=, > or >=
  std::vector<std::string> values;  ///< An item must have one of these for =, and none for !=. A bound has one value.
};

/// Restricts a list by the columns of the catalog. See Recommender::set_catalog.
struct CatalogRules {
  /// Conditions such as "genre=Horror", "brand!=Acme" or "price<20". All must hold, except that the values of = in one
  /// column are alternatives. A wanted value that no item has causes a warning. A misspelled excluded value is an
  /// error.
  std::vector<std::string> where{};
  std::vector<std::string> cap{};              ///< Each is "COLUMN=N", and allows at most N items with the same value.
  std::vector<CatalogCondition> conditions{};  ///< Further conditions, which are combined with those in `where`.
};

/// Options that control which items the lists of a Recommender contain.
struct RecommendOptions {
  std::size_t count = 10;             ///< The maximum number of items for each user.
  bool include_seen = false;          ///< Whether a user's items from the training data may be recommended.
  const Ratings* exclude = nullptr;   ///< Further pairs that are never recommended.
  std::span<const RowIndex> among{};  ///< The rows of the candidate items in ascending order, or empty for all items.
  std::uint32_t min_count = 1;        ///< Leaves out items with fewer training interactions.
  bool popular_fallback = false;      ///< Whether unknown ids get the most popular items, instead of causing an error.
  Log log{};                          ///< Gets the warnings that `concerto recommend` would print.
  /// Interactions that are newer than the model, oldest first. They are blended into their users' factors, and their
  /// items count as seen. The model need not know these users.
  const Ratings* recent = nullptr;
  CatalogRules catalog{};
  double overlap = 1.0;    ///< Below 1, a CPU searches approximately, and finds about this fraction of each exact list.
  std::size_t offset = 0;  ///< The number of best items to skip, for paging. The caps count the skipped items too.
  std::vector<std::string> exclude_items{};  ///< Items that are never listed. Unknown ids are ignored.
  /// For similar items, the user's seen items come from these interactions instead of the model. In an evaluation,
  /// their users are folded in if they are new to the model. To recommend from a history, call
  /// Recommender::recommend_from_with.
  const Ratings* history = nullptr;
};

/// How Recommender::evaluate_with measures a model.
struct EvaluateOptions {
  std::vector<std::string> metrics{};  ///< Names as in evaluate.metrics, or empty for the defaults of the objective.
  /// The training set, which ranking metrics exclude and the baselines learn from. If null, the model's own is used.
  const Ratings* trained = nullptr;
  bool clip = false;          ///< Whether to clip predictions to the range of the training ratings.
  bool item_to_item = false;  ///< Whether to evaluate the item-to-item baseline too.
  Log log{};                  ///< Gets the warnings that `concerto evaluate` would print.
  /// If this is set, rankings exclude the same items as recommend_with() would with this `include_seen` and with
  /// `trained` as its `exclude`.
  std::optional<bool> include_seen{};
  /// Another system's recommendations, to be scored on the same users. Their values, if any, are ranks or scores.
  const Ratings* other_lists = nullptr;
  bool per_user = false;  ///< Whether to fill MetricValues::users and by_user.
  /// Ranking metrics score the lists that recommend_with() makes with these options, and the popularity baselines
  /// follow the same options. The fields `count`, `include_seen`, `exclude`, `popular_fallback` and `log` are ignored.
  RecommendOptions recommend{};
};

/// The metrics of a model and of its baselines, with the numbers of users that they cover.
struct Evaluation {
  MetricValues model;
  std::optional<MetricValues> popularity;  ///< Missing if the training set is unknown.
  std::optional<MetricValues> item_to_item;
  std::vector<PartMetrics> parts{};  ///< The parts of the test set, if it has new or cold users, or cold items.
  std::optional<MetricValues> recent_popularity{};  ///< Missing unless the model was trained with timestamps.
  std::optional<MetricValues> other_lists{};
  /// Missing unless the model was trained with repeats and timestamps.
  std::optional<MetricValues> own_most_frequent{};
  /// The id of each of `model.users`, if users were folded in from a history. `model.users` are then not rows of the
  /// model.
  std::vector<std::string> user_ids{};
};

/// The new users and items of Recommender::with_added.
struct AddOptions {
  std::filesystem::path item_features{};  ///< An item feature file with the columns used in training, or empty.
  std::filesystem::path user_features{};  ///< A user feature file with the columns used in training, or empty.
  Log log{};                              ///< Gets the messages that `concerto add` would print.
};

/// The ids that Recommender::without removes.
struct RemoveOptions {
  std::vector<std::string> users{};
  std::vector<std::string> items{};
  Log log{};  ///< Gets a warning about unknown ids.
};

/// How Recommender::publish writes a model. Unset fields take their values from the training configuration.
struct PublishOptions {
  std::string tag{};                                     ///< The name of a new version, or empty for a plain model.
  std::optional<bool> keep_seen{};                       ///< Whether to store the seen items (output.keep_seen).
  std::optional<std::vector<std::string>> publish_if{};  ///< Conditions as in output.publish_if.
  Log log{};
};

/// Options for Recommender::updated.
struct UpdateOptions {
  /// All interactions that the model was trained on, if it does not store them.
  const Ratings* history = nullptr;
  Log log{};
  /// The event store of a server. Its new events are learned too, and its erased users are removed. The interactions
  /// that are passed may then be empty.
  std::string event_store{};
  /// The backend for the update, or empty for that of this Recommender. With "auto", only a large update uses a GPU.
  std::string backend{};
};

/// The factors of the users or the items, for Recommender::from_factors. The arrays are copied.
struct GivenFactors {
  std::span<const float> factors{};  ///< A row-major matrix of shape (rows, rank).
  std::uint32_t rank = 0;
  IdArray ids{};                    ///< One id for each row. If there are none, the rows are numbered from 0.
  std::span<const float> biases{};  ///< One bias for each row, or none. Explicit objective only.
};

/// A trained model. It is thread-safe, but concurrent queries run one at a time.
class Recommender {
 public:
  ~Recommender();
  Recommender(Recommender&&) noexcept;
  Recommender& operator=(Recommender&&) noexcept;

  /// Opens a model that save() or the `concerto` command wrote. It has its training data only if that was stored with
  /// it (output.keep_seen).
  ///
  /// @param model    the model directory, or MODEL@NAME for one of its versions
  /// @param compute  the backend and the number of threads for queries
  /// @throws Error{kBadInput} if there is no such model, Error{kCorrupt} if its files are corrupt, and
  ///         Error{kOutOfMemory} if it does not fit in memory
  [[nodiscard]] static Recommender open(const std::filesystem::path& model, const ComputeConfig& compute = {});

  /// Opens a model like open(), but leaves the user factors in their file, also in the results of updated() and
  /// without(). This suits a program that changes a large model and saves it. Read the user factors with user_rows(),
  /// because model().users is then empty. A small model in an object store is loaded completely.
  [[nodiscard]] static Recommender open_lazily(const std::filesystem::path& model, const ComputeConfig& compute = {});

  /// Creates a Recommender from a model in memory, such as the result of load_model().
  [[nodiscard]] static Recommender from_model(Model model, const ComputeConfig& compute = {});

  /// Makes a model from factors that were trained elsewhere. It has no seen items, item counts or range of ratings.
  ///
  /// @param config  the objective and its hyperparameters, which fold-in and updates use. Those that are unset take
  ///                their fixed defaults, and the solver is ALS. The rank and the biases follow from the arrays.
  /// @param mean    a number that is added to every score. Explicit objective only.
  /// @throws Error{kBadInput} if the shapes disagree, an id is empty or repeated, a value is not finite, or the arrays
  ///         contradict `config`
  [[nodiscard]] static Recommender from_factors(const GivenFactors& users, const GivenFactors& items,
                                                const Config& config, double mean = 0.0);

  /// Returns a copy that has learned from new interactions, which may have new users and items. Only the users and
  /// items that occur in them are computed again, which is much faster than training. The copy has no test metrics.
  ///
  /// @throws Error{kBadInput} if `added` is empty or invalid, or if neither the model nor `options` has the earlier
  ///         interactions
  /// @throws Error{kUnsupported} for a non-negative model with more than 1,024 factors
  [[nodiscard]] Recommender updated(const Ratings& added, const UpdateOptions& options = {}) const;

  /// Returns a copy with its own catalog. It keeps the results of training, which save() checks against its conditions.
  [[nodiscard]] Recommender clone() const;

  /// Returns a copy without some users and items, their features and their stored interactions. No other score changes.
  ///
  /// @throws Error{kBadInput} if no user or no item would remain
  [[nodiscard]] Recommender without(const RemoveOptions& options) const;

  /// Returns a copy with more users or items, whose factors are computed from their features. A cold id in the files
  /// gets new factors, as does an item that had no features and has fewer than five interactions. Other ids keep their
  /// factors and scores.
  ///
  /// @throws Error{kBadInput} if the model was trained without such features, or if a file does not match them
  [[nodiscard]] Recommender with_added(const AddOptions& options) const;

  /// Writes the model to a directory atomically, replacing an existing model. A failure leaves the old model intact.
  /// This is publish() with the default options.
  ///
  /// @throws Error{kBadInput} if the directory contains model versions or other files, and Error{kIo} if writing fails
  void save(const std::filesystem::path& model) const;

  /// Adds the model to a directory as a new version and makes that version current (see model/versions.hpp).
  ///
  /// @param model  the model directory
  /// @param tag    the name of the version. An empty tag saves the model without a version.
  /// @throws Error{kBadInput} if the tag is invalid or already exists, and Error{kIo} if writing fails
  void save(const std::filesystem::path& model, const std::string& tag) const;

  /// Checks the conditions of output.publish_if, and writes the model as save() does.
  ///
  /// An opened or updated model has no test set, so its conditions cannot be checked. It is written with a warning,
  /// unless `options` sets conditions and the directory holds a model of which this one is not an update.
  ///
  /// @throws Error{kBadInput} if a condition fails. Without a tag nothing is written then; with one, the version is
  ///         saved but not made current. Also if a model without a test set is not written, and if `keep_seen` is true
  ///         and the model has no seen items.
  void publish(const std::filesystem::path& model, const PublishOptions& options) const;

  /// Reads a file of interactions as `concerto evaluate` does, with the columns that the model was trained with.
  ///
  /// @param layout      overrides these columns, as in Ratings::read
  /// @param only_pairs  whether the values and timestamps do not matter, and so may be missing
  [[nodiscard]] Ratings read(const std::filesystem::path& file, const DataConfig& layout = {},
                             bool only_pairs = false) const;

  /// Reads a file for EvaluateOptions::other_lists. Each line has a user, an item and optionally a rank or a score.
  [[nodiscard]] Ratings read_lists(const std::filesystem::path& file) const;

  /// Recommends items to a batch of users as `concerto recommend` does. By default, it leaves out the items that they
  /// have seen, unless the model recommends repeats.
  ///
  /// @return one list for each user, in the order of `users`. Items are sorted by descending score.
  /// @throws Error{kBadInput} for an unknown user without `popular_fallback` or `recent` interactions. Also if there is
  ///         nothing to exclude: the model has no seen items and does not recommend repeats, and neither `exclude` nor
  ///         `include_seen` is set.
  [[nodiscard]] std::vector<std::vector<ScoredItem>> recommend_with(const std::vector<std::string>& users,
                                                                    const RecommendOptions& options) const;

  /// Recommends items to one user. Takes O(items * rank) time.
  ///
  /// @param user   the user id
  /// @param count  the maximum number of items to return
  /// @param seen   interactions to exclude. If null, the seen items that the model stores are excluded, if any.
  /// @return       the items, sorted by descending score
  /// @throws Error{kBadInput} if the model does not know the user
  [[nodiscard]] std::vector<ScoredItem> recommend(std::string_view user, std::size_t count,
                                                  const Ratings* seen = nullptr) const;

  /// Recommends items to a batch of users, which is much faster than one call for each user.
  ///
  /// @param users  the user ids
  /// @param count  the maximum number of items to return for each user
  /// @param seen   interactions to exclude. If null, the seen items that the model stores are excluded, if any.
  /// @return       one list for each user, in the order of `users`. Items are sorted by descending score.
  /// @throws Error{kBadInput} if the model does not know one of the users
  [[nodiscard]] std::vector<std::vector<ScoredItem>> recommend(const std::vector<std::string>& users, std::size_t count,
                                                               const Ratings* seen = nullptr) const;

  /// Recommends items to users who need not be in the training data (fold-in).
  ///
  /// @param histories  the interactions of these users. Their items count as seen; unknown items are ignored.
  /// @param count      the maximum number of items to return for each user
  /// @param log        gets the warnings
  /// @return           one (user, items) pair for each user, sorted by user id. Items are sorted by descending score.
  ///                   The list is empty if the model knows none of the user's items.
  /// @throws Error{kBadInput} if `histories` is empty
  [[nodiscard]] std::vector<std::pair<std::string, std::vector<ScoredItem>>> recommend_from(const Ratings& histories,
                                                                                            std::size_t count,
                                                                                            const Log& log = {}) const;
  /// Recommends items by fold-in like recommend_from(), with all options. A history replaces the seen items that the
  /// model stores, so `include_seen` is ignored.
  [[nodiscard]] std::vector<std::pair<std::string, std::vector<ScoredItem>>> recommend_from_with(
      const Ratings& histories, const RecommendOptions& options) const;

  /// Finds the items whose factors have the highest cosine similarity to those of an item.
  ///
  /// @param item   the item id
  /// @param count  the maximum number of items to return
  /// @return       the items with their similarities, most similar first, without `item` itself
  /// @throws Error{kBadInput} if the model does not know the item
  [[nodiscard]] std::vector<ScoredItem> similar(std::string_view item, std::size_t count) const;
  /// Finds the most similar items like similar(), among the items that `rules` allows.
  [[nodiscard]] std::vector<ScoredItem> similar_with(std::string_view item, std::size_t count,
                                                     const CatalogRules& rules) const;
  /// Finds the most similar items for each of a batch of items. All options except `overlap` apply.
  ///
  /// @param user  if given, the lists leave out what recommend_with() would leave out for this user
  /// @throws Error{kBadInput} for an unknown item without `popular_fallback`, and for `exclude`, `recent` or `history`
  ///         without a user
  [[nodiscard]] std::vector<std::vector<ScoredItem>> similar_items(const std::vector<std::string>& items,
                                                                   const RecommendOptions& options,
                                                                   const std::optional<std::string>& user = {}) const;

  /// Finds the users who score highest for an item. ScoredItem::item holds their ids.
  ///
  /// @throws Error{kBadInput} if the model does not know the item. Also if the model has no seen items and does not
  ///         recommend repeats, unless `include_seen` is set.
  [[nodiscard]] std::vector<ScoredItem> audience(std::string_view item, std::size_t count,
                                                 bool include_seen = false) const;

  /// Reads a table of items for titles and CatalogRules, replacing the previous one. Lists then hold only its items.
  /// Updated copies keep the table, but it is not saved with the model.
  ///
  /// @param encoding  the encoding of a file that is not UTF-8. The default is the model's data.catalog_encoding.
  /// @throws Error{kBadInput} if the file cannot be read as features, has almost none of the model's items, or writes
  ///         one with other leading zeros or case
  void set_catalog(const std::filesystem::path& file, const Log& log = {}, const std::string& encoding = {});
  [[nodiscard]] bool has_catalog() const;
  /// Returns the title of each item, or an empty string if it has none.
  [[nodiscard]] std::vector<std::string> titles(const std::vector<std::string>& items) const;

  /// Computes how much each given interaction of a user contributes to the score of an item.
  ///
  /// The contributions add up to the score of the user folded in from these interactions, minus the mean and the item's
  /// bias. Takes O(rank^3) time, plus O(items * rank^2) for implicit feedback. With the softmax loss, they are instead
  /// the cosine similarities of the user's items to `item`, and do not add up to the score.
  ///
  /// @param user     the user id, which the model need not know
  /// @param item     the item whose score is explained
  /// @param entries  interactions that include those of `user`
  /// @return         the user's items with their contributions, largest first
  /// @throws Error{kBadInput} if the model does not know `item`, or knows none of the user's items in `entries`
  [[nodiscard]] std::vector<ScoredItem> explain(std::string_view user, std::string_view item,
                                                const Ratings& entries) const;

  /// Computes how much each training interaction of a user contributes to the score of an item.
  ///
  /// @return the user's items with their contributions, largest first. They add up to the score of the user folded in
  ///         from these interactions, minus the mean and the item's bias. With the softmax loss, they are instead the
  ///         cosine similarities of the user's items to `item`.
  /// @throws Error{kBadInput} if the model does not know the user or the item, or if it has no training data
  [[nodiscard]] std::vector<ScoredItem> explain(std::string_view user, std::string_view item) const;

  /// Returns how much a user's own counts of repeated items add to the scores in their list, largest first. The result
  /// is empty unless the model has a model.repeat_weight.
  ///
  /// @throws Error{kBadInput} if the model does not know the user
  [[nodiscard]] std::vector<ScoredItem> own_counts(std::string_view user) const;

  /// Computes metrics on held-out interactions.
  ///
  /// @param held_out  the test set
  /// @param trained   the interactions that ranking metrics exclude, usually the training set
  /// @param metrics   names as in evaluate.metrics, such as "rmse" or "recall@20". If empty, the metrics are rmse and
  ///                  mae for ratings, and recall@20 and ndcg@20 for implicit feedback.
  /// @return          a (name, value) pair for each metric
  /// @throws Error{kBadInput} if a metric is unknown or `held_out` is empty, or if a ranking metric is requested and
  ///         the model knows none of the held-out users
  [[nodiscard]] std::vector<std::pair<std::string, double>> evaluate(const Ratings& held_out, const Ratings& trained,
                                                                     const std::vector<std::string>& metrics) const;

  /// Computes metrics on held-out interactions. Ranking metrics exclude the model's own training interactions.
  ///
  /// @param held_out  the test set
  /// @param metrics   names as in evaluate.metrics, or empty for the default metrics of the objective
  /// @return          a (name, value) pair for each metric
  /// @throws Error{kBadInput} if a ranking metric needs the training data and the model does not have it, or if the
  ///         metrics are unknown or cannot be computed on `held_out`
  [[nodiscard]] std::vector<std::pair<std::string, double>> evaluate(const Ratings& held_out,
                                                                     const std::vector<std::string>& metrics) const;

  /// Computes metrics and baselines on held-out interactions, as `concerto evaluate` does.
  ///
  /// @throws Error{kBadInput} if the metrics are unknown or cannot be computed on `held_out`, or if they need the
  ///         training set and neither the model nor `options` has it
  [[nodiscard]] Evaluation evaluate_with(const Ratings& held_out, const EvaluateOptions& options) const;

  /// Returns the evaluation on the test set that config.data.split held out. A model from open() has only the metrics.
  [[nodiscard]] Evaluation test_evaluation() const;

  /// Returns a line for each change that model.auto tried, with its gain. Empty for a model from open().
  [[nodiscard]] std::vector<std::string> choices() const;

  /// Returns (name, value) for each metric on the test set that config.data.split held out, or nothing without one.
  [[nodiscard]] std::vector<std::pair<std::string, double>> metrics() const;

  /// Returns the time, the loss and the metrics of each epoch. Empty unless the model came from train().
  [[nodiscard]] std::vector<EpochRecord> history() const;

  // Access by row index, for programs that manage their own ids.

  /// Returns the factors and the ids by row. The reference is valid for the lifetime of this Recommender.
  [[nodiscard]] const Model& model() const noexcept;

  /// Returns the vectors of the users or the items for an inner-product index, by row. If the model has biases, two
  /// more columns hold them and the mean, so that the inner product of a user's and an item's vector is their score.
  /// Otherwise the vectors are just the factors.
  [[nodiscard]] FactorTable index_vectors(Side side) const;

  /// Finds the most similar users or items by cosine, for a batch of rows. No list contains its own row. The list of a
  /// row with neither interactions nor features is empty.
  ///
  /// @throws Error{kBadInput} if a row is out of range
  [[nodiscard]] RowLists similar_rows(Side side, std::span<const RowIndex> rows, std::size_t count) const;

  /// Finds similar items like similar_items(), with model rows in place of ids. Pass kNoRow for an unknown item, which
  /// then needs `popular_fallback`.
  [[nodiscard]] RowLists similar_rows_with(std::span<const RowIndex> items, const RecommendOptions& options,
                                           const std::optional<std::string>& user = {}) const;

  /// Returns a view of the training interactions: a CSR matrix of shape (users, items), indexed by model rows.
  ///
  /// The Recommender keeps this matrix in memory, at 8 bytes for each interaction, or 4 without values. The matrix has
  /// no rows if the model came from open() and does not store its seen items.
  [[nodiscard]] CompressedRows trained() const noexcept;

  /// Converts interactions to a CSR matrix of shape (users, items), indexed by model rows.
  ///
  /// Values are ignored, and interactions with an unknown user or item are dropped.
  [[nodiscard]] CompressedMatrix rows_of(const Ratings& entries) const;

  /// Recommends items to a batch of users, with model rows in place of ids.
  ///
  /// @param users  the rows of the users
  /// @param count  the maximum number of items for each user
  /// @param seen   interactions to exclude, with a row for every user of the model, as from trained() or rows_of().
  ///               If null, the model's seen items are excluded.
  /// @param among  the rows of the candidate items in ascending order, or empty for all items
  /// @return       the results in the order of `users`. RowLists::count is at most the number of candidates.
  /// @throws Error{kBadInput} if a row in `users` or `among` is out of range
  [[nodiscard]] RowLists recommend_rows(std::span<const RowIndex> users, std::size_t count,
                                        const CompressedRows* seen = nullptr,
                                        std::span<const RowIndex> among = {}) const;

  /// Recommends items like recommend_with(), with model rows in place of ids.
  ///
  /// @param users      the rows of the users, with kNoRow for those whom the model does not know
  /// @param other_ids  the ids of these unknown users in their order, so that the fallback can leave out the items that
  ///                   they have seen
  [[nodiscard]] RowLists recommend_rows_with(std::span<const RowIndex> users, const RecommendOptions& options,
                                             std::span<const std::string> other_ids = {}) const;

  /// The commands of Concerto use the state to read files on demand and to take lists in batches. It is opaque to other
  /// programs.
  struct State;
  [[nodiscard]] State& state() const noexcept { return *state_; }

 private:
  friend class LibraryTraining;
  explicit Recommender(std::unique_ptr<State> state);
  std::unique_ptr<State> state_;
};

}  // namespace concerto
