// The private state of a `Recommender`: the model, the engine that computes with it, and the record of its training.
#pragma once

#include <functional>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "concerto/base/log.hpp"
#include "concerto/library/recommender.hpp"

#include "machine/engine.hpp"
#include "model/lineage.hpp"
#include "recommend/explained_score.hpp"
#include "recommend/request/list_resolver.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/run.hpp"

namespace concerto {

struct Recommender::State {
  explicit State(const ComputeConfig& given, Log engine_log = {})
      : compute(given), log(std::move(engine_log)), engine(given, log) {}

  /// Makes a `Recommender` that can be saved, and so has the key for that.
  [[nodiscard]] static Recommender make_recommender(Model model, const ComputeConfig& compute);
  /// Makes one for queries alone. `users` is as in `Engine::settle_for_model`.
  [[nodiscard]] static Recommender for_queries(Model model, const ComputeConfig& compute, const Log& log,
                                               std::optional<RowIndex> users);
  /// Returns interactions that stay in their file until they are used. See `Ratings::Entries::unread`.
  [[nodiscard]] static Ratings ratings_in_file(const std::string& file, FileRules rules);
  [[nodiscard]] static Ratings ratings_of(RawRatings lines, const std::string& name);

  void set_model(Model model, std::optional<RowIndex> users) {
    if (!model.lineage) model.lineage = std::make_shared<Lineage>();
    users ? engine.settle_for_model(model.items.shape(), *users) : engine.settle_for_model(model.items.shape());
    const std::uint32_t rank = model.items.rank();
    factors.emplace(catalog.emplace(std::move(model), rank), engine.backend());
  }
  void set_model(Model model) {
    const RowIndex users = model.users.rows();
    set_model(std::move(model), users);
  }
  /// Applies rules to all lists and evaluations, as a server does. Call it before the first query.
  void apply_rules(const ListRules& rules, IdFiles& files) {
    catalog->apply(rules, files, log);
    has_rules = true;
    is_strict = rules.is_strict;
  }
  [[nodiscard]] const Model& model() const noexcept { return catalog->model(); }
  /// Returns a `Recommender` for a changed model, with the same compute settings and item table as this one.
  [[nodiscard]] Recommender with_model(Model changed) const;
  /// Returns the row of an id. Throws Error{kBadInput} if the model has no factors for it.
  [[nodiscard]] RowIndex known_row(Side side, std::string_view id) const;

  /// A query, with the data that its inputs point to.
  struct QueryWithInputs {
    ListQuery query{};
    ListInputs inputs{};
    std::vector<RowIndex> among{};
    std::optional<RecentByUser> recent{};
  };
  using VisitList = std::function<void(std::size_t longest, const ListRequest&, const ItemList&)>;

  // The caller must hold `lock` for the functions below.

  /// Returns the pairs of `options.exclude` by user. The latest result is cached.
  const UserItems& excluded_pairs(const RecommendOptions& options);
  /// Folds in the users of `histories`, or with `only_unknown` those without training interactions.
  [[nodiscard]] FoldedUsers fold_in_histories(const Ratings& histories, bool only_unknown, const Log& warnings);
  /// Makes the lists of `question` follow the `recent` interactions, which messages call `name`.
  void blend_in(const RawRatings& recent, const std::string& name, const Log& warnings, QueryWithInputs& question);
  /// Translates all options except `exclude`, `history`, `include_seen` and `overlap` into `question`.
  void translate_options(const RecommendOptions& options, const Log& warnings, QueryWithInputs& question);
  /// Calls `visit` with the lists of the subjects, in order and in batches. `question` supplies the inputs that
  /// `options` cannot express.
  void visit_batches(Side side, ListSubjects subjects, const RecommendOptions& options, QueryWithInputs& question,
                     const VisitLists& visit);
  /// Does the same with the best users for each of `items`.
  void visit_audiences(std::span<const RowIndex> items, std::size_t count, bool include_seen, const VisitLists& visit);
  /// Works like `visit_batches`, with one list at a time.
  void visit_lists(Side side, ListSubjects subjects, const RecommendOptions& options, QueryWithInputs question,
                   const VisitList& visit);
  [[nodiscard]] std::vector<std::vector<ScoredItem>> make_id_lists(Side side, const std::vector<std::string>& ids,
                                                                   const RecommendOptions& options,
                                                                   QueryWithInputs question);
  [[nodiscard]] RowLists make_row_lists(Side side, ListSubjects subjects, const RecommendOptions& options,
                                        QueryWithInputs question);

  struct UserExplanation : ExplainedScore {
    float own_count = 0.0F;  ///< The user's own count of the item, if the lists use such counts.
  };
  /// Explains a score by the user's interactions in `history`, or by the stored ones if that is null. Returns nothing
  /// if the user has none with items that the model knows.
  [[nodiscard]] std::optional<UserExplanation> explain(std::string_view user, RowIndex item, const Ratings* history);

  struct FullEvaluation : EvaluationResult {
    EntryIndex test_entries = 0;
    RowIndex folded_in_users = 0;
    IdMap users{};  ///< The ids of the rows in `MetricValues::users`.
  };
  /// Does the work of `evaluate_with`. `item_content` is as in `EvaluationTask`.
  [[nodiscard]] FullEvaluation evaluate(const Ratings& held_out, const EvaluateOptions& options,
                                        const std::function<CompressedMatrix()>& item_content = {});
  /// Evaluates the model as it is. `trained` uses its row numbers. `stored` is the model from before users were folded
  /// in, or null.
  [[nodiscard]] FullEvaluation evaluate_rows(const Ratings& held_out, const EvaluateOptions& options,
                                             const std::function<CompressedMatrix()>& item_content,
                                             std::optional<CompressedRows> trained, const Model* stored);
  /// Returns the training set that `options` passes, with the model's row numbers. With `options.include_seen`, it has
  /// all pairs whatever their values.
  [[nodiscard]] CompressedMatrix given_pairs(const EvaluateOptions& options);

  /// The training run that produced the model.
  struct Run {
    TrainingSetup setup;
    TrainingOutcome outcome;
    SelectionReport choices;
  };

  ComputeConfig compute;
  Log log;
  Engine engine;
  std::mutex lock;
  std::optional<Catalog> catalog;
  std::optional<ModelFactors> factors;
  /// A second model whose items are this model's users, for finding similar users. The first such search creates it.
  std::optional<Catalog> user_catalog;
  std::optional<ModelFactors> user_factors;
  std::optional<Run> run;  ///< Set by training and by `attach_test_set`. Otherwise empty.
  UserItems excluded;
  std::uint64_t excluded_version = 0;
  bool has_rules = false;
  bool is_strict = false;  ///< Whether it is an error if an input does not match the model.
  bool has_checked_rare_items = false;
  FoldIn fold_in;  ///< Folds in recent interactions. Created on first use.
};

}  // namespace concerto
