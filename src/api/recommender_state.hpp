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
#include "recommend/request/list_resolver.hpp"
#include "run/run.hpp"

namespace concerto {

struct Recommender::State {
  explicit State(const ComputeConfig& given, Log engine_log = {})
      : compute(given), log(std::move(engine_log)), engine(given, log) {}

  [[nodiscard]] static Recommender make_recommender(Model model, const ComputeConfig& compute);
  void set_model(Model model) {
    if (!model.lineage) model.lineage = std::make_shared<Lineage>();
    engine.settle_for_model(model.items.shape(), model.users.rows());
    const std::uint32_t rank = model.items.rank();
    factors.emplace(catalog.emplace(std::move(model), rank), engine.backend());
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
  /// Translates all options except `exclude`, `history`, `include_seen` and `overlap` into `question`.
  void translate_options(const RecommendOptions& options, const Log& warnings, QueryWithInputs& question);
  /// Calls `visit` with the list of each subject, in order. `question` supplies the inputs that `options` cannot
  /// express.
  void visit_lists(Side side, ListSubjects subjects, const RecommendOptions& options, QueryWithInputs question,
                   const VisitList& visit);
  [[nodiscard]] std::vector<std::vector<ScoredItem>> make_id_lists(Side side, const std::vector<std::string>& ids,
                                                                   const RecommendOptions& options,
                                                                   QueryWithInputs question);
  [[nodiscard]] RowLists make_row_lists(Side side, ListSubjects subjects, const RecommendOptions& options,
                                        QueryWithInputs question);

  /// Evaluates the model on `held_out`. `trained` uses this model's row numbers. `stored` is the model from before
  /// users were folded in, or null.
  [[nodiscard]] Evaluation evaluate(const Ratings& held_out, const EvaluateOptions& options,
                                    const std::vector<Metric>& metrics, std::optional<CompressedRows> trained,
                                    const Model* stored);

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
  bool has_checked_rare_items = false;
  bool has_checked_catalog = false;
  FoldIn fold_in;  ///< Folds in recent interactions. Created on first use.
};

}  // namespace concerto
