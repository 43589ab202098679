// Compares a new model with the previous one (see comparison.hpp). The two models store their users in different rows.
// The run's users are processed in groups, and the previous model's factors are gathered for each group, so that
// neither model has to be in memory as a whole.
#include "run/evaluation/comparison.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <iterator>
#include <span>
#include <vector>

#include <fmt/format.h>

#include "concerto/model/model.hpp"

#include "base/system/pages.hpp"
#include "compute/row_copies.hpp"
#include "data/own_users.hpp"
#include "data/pair_sample.hpp"
#include "data/partition.hpp"
#include "load/overlaps.hpp"
#include "load/own_rows.hpp"
#include "load/provenance.hpp"
#include "load/user_items.hpp"
#include "model/adjustments.hpp"
#include "model/model_reader.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/training_memory.hpp"
#include "train/metrics/ranking.hpp"
#include "train/row_store.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

/// The fraction of the previous training set that should still be present. Data loses a few interactions between runs.
constexpr double kMinTrainingOverlap = 0.9;
/// If new users are less than this fraction of the test users, they change a mean metric by less than its noise.
constexpr double kNegligibleNewUserShare = 0.01;

/// Returns the rows in `to` of some ids of `from`. `ranks` are their ascending positions in the sorted ids of `from`.
/// The row is `kNoRow` if `to` lacks the id or marks it as unused.
std::vector<RowIndex> find_rows_by_position(const IdMap& to, const IdMap& from, std::span<const RowIndex> ranks) {
  std::vector<RowIndex> found;
  from.stream([&](RowRange some) {
    while (found.size() < ranks.size() && ranks[found.size()] < some.end) {
      const auto there = to.find_at(from, ranks[found.size()]);
      found.push_back(there && to.is_used(*there) ? *there : kNoRow);
    }
    to.stream([](RowRange) {});  // Releases the resident pages of `to`.
  });
  return found;
}

/// Sends each worker's question to the first worker, and returns its answer. The first worker handles one question at a
/// time, so that its memory does not grow with the number of workers.
template <class Question, class Answer>
auto query_first_worker(const data::Team& team, const Question& own, const Answer& answer) {
  decltype(answer(own)) result;
  if (team.index() == 0) result = answer(own);
  for (std::size_t member = 1; member < team.size(); ++member) {
    std::vector<data::Message> questions(team.size());
    std::vector<data::Message> answers(team.size());
    if (team.index() == member) append_fields(questions.front(), own);
    questions = team.exchange(std::move(questions));
    if (team.index() == 0) {
      Question question;
      RecordDecoder(questions[member]).read_trusted(question);
      append_fields(answers[member], answer(question));
    }
    answers = team.exchange(std::move(answers));
    if (team.index() == member) RecordDecoder(answers.front()).read_trusted(result);
  }
  return result;
}

/// Returns the row in `to` for each of the `rows` of `from`, or `kNoRow` as in `find_rows_by_position`. Only the first
/// worker needs `to`.
std::vector<RowIndex> map_rows_to_previous(const IdMap& to, const IdMap& from, const LocalRows& rows,
                                           const data::Team& team) {
  std::vector<RowIndex> ranks;
  std::vector<RowIndex> places;
  from.stream([&](RowRange some) {
    for (RowIndex rank = some.begin; rank < some.end; ++rank) {
      const RowIndex place = rows.local(from.row_order()[rank]);
      if (place == kNoRow) continue;
      ranks.push_back(rank);
      places.push_back(place);
    }
  });
  const std::vector<RowIndex> by_rank = query_first_worker(
      team, ranks, [&](const std::vector<RowIndex>& asked) { return find_rows_by_position(to, from, asked); });
  std::vector<RowIndex> found(by_rank.size());
  for (std::size_t k = 0; k < by_rank.size(); ++k) found[places[k]] = by_rank[k];
  return found;
}

bool have_different_id_bases(const IdMap& one, const IdMap& other) {
  return one.kind() == IdKind::kIndex && other.kind() == IdKind::kIndex && one.base() != other.base();
}

/// Gives the workers of a team access to the previous model, which a run may replace. Only the first worker is sure to
/// see the model's directory, so it reads the model and answers the others' requests. All workers must make the same
/// calls.
class SharedPreviousModel {
 public:
  /// Loads the model at `path`, and matches its ids with those of the new `model`. Throws the errors of `load_model`.
  SharedPreviousModel(const std::filesystem::path& path, const Model& model, const data::OwnUsers& own)
      : team_(own.team) {
    if (team_.index() == 0) {
      old_ = load_model_without_factors(path, SeenPart::kNone);
      if (concerto::was_updated(old_)) old_ = load_model_without_factors(path, SeenPart::kPairs);
      facts_ = {concerto::was_updated(old_), old_.seen != nullptr,
                have_different_id_bases(old_.user_ids, model.user_ids) ||
                    have_different_id_bases(old_.item_ids, model.item_ids)};
    }
    team_.size() > 1 ? spread_items() : load_items(old_);
    item_rows_ = map_rows_to_previous(old_.item_ids, model.item_ids, {}, {});
    user_rows_ = map_rows_to_previous(old_.user_ids, model.user_ids, own.numbers, team_);
  }

  /// Returns the previous model, with a share of its items, its objective and its sample of training pairs. Only the
  /// first worker also has its users.
  [[nodiscard]] const Model& model() const noexcept { return old_; }
  [[nodiscard]] bool was_updated() const noexcept { return facts_.was_updated; }
  [[nodiscard]] bool has_seen() const noexcept { return facts_.has_seen; }
  /// Returns whether the two models use indices as ids with different bases, such as 0 and 1.
  [[nodiscard]] bool id_bases_differ() const noexcept { return facts_.id_bases_differ; }

  /// These map each of this worker's users, and each item, to its row in the previous model. The row is `kNoRow` if
  /// that model has no factors for it.
  [[nodiscard]] std::span<const RowIndex> user_rows() const noexcept { return user_rows_; }
  [[nodiscard]] std::span<const RowIndex> item_rows() const noexcept { return item_rows_; }

  /// Returns the user factors for `rows` of the previous model.
  [[nodiscard]] FactorTable users(const std::vector<RowIndex>& rows) const {
    if (team_.size() == 1) return gather_users(old_, rows);
    const std::vector<float> packed = query_first_worker(team_, rows, [this](const std::vector<RowIndex>& asked) {
      std::vector<float> floats(asked.size() * packed_floats(old_.users.shape(), false));
      pack_rows(gather_users(old_, asked), {}, {0, static_cast<RowIndex>(asked.size())}, floats.data());
      return floats;
    });
    FactorTable table({static_cast<RowIndex>(rows.size()), old_.users.rank(), old_.users.shape().biases});
    unpack_rows(packed.data(), {0, table.rows()}, table, {});
    return table;
  }

  /// Returns the users' own item counts for `rows` of the previous model, or an empty matrix if it does not use counts.
  [[nodiscard]] CompressedMatrix own_counts(const std::vector<RowIndex>& rows) const {
    if (!adjustments_of(old_).scores_repeats()) return {};
    const data::Message answer = query_first_worker(team_, rows, [this](const std::vector<RowIndex>& asked) {
      const CompressedMatrix some = gather_rows(adjustments_of(old_).own_counts.rows, asked);
      data::Message message;
      append_fields(message, some.offsets, some.columns, some.values);
      return message;
    });
    CompressedMatrix counts{static_cast<RowIndex>(rows.size()), old_.items.rows(), {}, {}, {}};
    RecordDecoder(answer).read_trusted(counts.offsets, counts.columns, counts.values);
    return counts;
  }

  /// Removes from `pairs` those that the previous model was trained or updated with, and returns them. The rows of
  /// `pairs` are this worker's users in the new model. Requires `has_seen()`.
  [[nodiscard]] CompressedMatrix take_trained_pairs(CompressedMatrix& pairs) const {
    using Pairs = std::vector<std::array<RowIndex, 2>>;
    Pairs asked;
    for (RowIndex user = 0; user < pairs.rows; ++user) {
      for (const RowIndex item : pairs.view().row_columns(user)) asked.push_back({user_rows_[user], item_rows_[item]});
    }
    const std::vector<char> is_trained = query_first_worker(team_, asked, [this](const Pairs& question) {
      std::vector<char> flags;
      for (const auto& [user, item] : question)
        flags.push_back(static_cast<char>(user != kNoRow &&
                                          std::ranges::binary_search(old_.seen->trained.rows.row_columns(user), item)));
      return flags;
    });
    const auto select = [&](char wanted) {
      auto flag = is_trained.begin();
      return select_entries(pairs.view(), pairs.column_count,
                            [&](RowIndex, RowIndex item) { return *flag++ == wanted ? item : kNoRow; });
    };
    CompressedMatrix taken = select(1);
    pairs = select(0);
    return taken;
  }

 private:
  struct ModelFlags {
    bool was_updated = false;
    bool has_seen = false;
    bool id_bases_differ = false;
  };
  void spread_items() {
    const bool is_first = team_.index() == 0;
    const data::Message description = query_first_worker(team_, is_first, [this](bool) {
      data::Message message;
      append_fields(message, facts_, old_.objective, old_.lowest_value, old_.highest_value, old_.trained_pairs.lowest,
                    old_.users.shape(), old_.items.shape(), old_.item_ids.serialize());
      const Adjustments& adjustments = adjustments_of(old_);
      append_fields(message, adjustments.scores_repeats() ? adjustments.repeats : RepeatSettings(), adjustments.trend,
                    old_.item_counts);
      return message;
    });
    if (!is_first) {
      TableShape users;
      TableShape items;
      std::vector<std::byte> ids;
      Adjustments& adjustments = mutable_adjustments(old_);
      adjustments.own_counts = SharedRows(CompressedMatrix());  // Only the first worker holds the counts.
      RecordDecoder(description)
          .read_trusted(facts_, old_.objective, old_.lowest_value, old_.highest_value, old_.trained_pairs.lowest, users,
                        items, ids, adjustments.repeats, adjustments.trend, old_.item_counts);
      old_.users = FactorTable::partial(users);
      old_.items = FactorTable::partial(items);
      old_.item_ids = IdMap::deserialize(ids, "the ids of the previous model");
    }
    const TableShape shape = old_.items.shape();
    const RowRange offered{0, is_first ? shape.rows : 0};
    const std::vector<RowRange> own = data::OwnUsers::divide_evenly(team_, shape.rows).rows(shape.rows);
    const FactorTable fetched = fetch_rows(team_, batches_within({&offered, 1}, shape),
                                           std::exchange(old_.read_items, {}), shape, list_rows(own));
    for (const RowRange rows : own) old_.items.copy_rows(fetched, {0, rows.size()}, rows.begin);
  }

  data::Team team_;
  Model old_;
  ModelFlags facts_;
  std::vector<RowIndex> user_rows_;
  std::vector<RowIndex> item_rows_;
};

/// Splits this worker's users into groups. All workers get the same number of groups, so the last ones may be empty.
std::vector<RowRange> comparison_user_groups(const Model& old, const ComparisonInputs& run) {
  const PreviousModelSizes sizes(old.users.shape(), run.trained.rows, run.trained.entries(), run.own.team.size());
  std::vector<RowRange> groups = cut_batches(run.trained.rows, sizes.user_bytes, sizes.group_bytes);
  groups.resize(run.own.team.max(groups.size()));
  return groups;
}

/// Returns the test pairs, without those in `trained` if the metrics score repeats. An earlier model may know such
/// repeated pairs without any leakage.
CompressedMatrix test_pairs_without_repeats(const HeldOut& test, const CompressedRows& trained,
                                            const ComparisonInputs& run) {
  return run.metrics.front().includes_seen ? without_pairs(test.known.view(), trained) : test.known;
}

void add_overlap(Overlap& sum, const Overlap& part) {
  sum = {sum.compared + part.compared, sum.common + part.common, part.sampled};
}

/// Evaluates the previous model on the run's test set.
class PreviousModelEvaluator {
 public:
  PreviousModelEvaluator(const SharedPreviousModel& old, const Model& model, const ComparisonInputs& run)
      : old_(&old),
        model_(&model),
        run_(&run),
        ranks_(has_ranking(run.metrics)),
        test_(data::gather_held_out_facts(run.test, run.own.team)),
        measures_(old.model(), run.metrics, test_, run.clips, run.backend, run.own.team) {
    facts_.users = old.model().users.rows();
    facts_.items = old.model().items.rows();
    const HeldOutBatches batches(run.test);
    LongStep step = ranking_step();
    for (const RowRange group : comparison_user_groups(old.model(), run)) {
      evaluate_group(group, batches.batch(group));
      if (group.size() > 0) step.set_progress(group.end, run.trained.rows);
    }
    const data::Team& team = run.own.team;
    for (const auto count :
         {&HeldOutFacts::known_entries, &HeldOutFacts::unknown_entries, &HeldOutFacts::unknown_users})
      facts_.*count = team.sum(facts_.*count);
    facts_.unknown_users += test_.unknown_users;
    facts_.has_known_user = team.any(facts_.has_known_user);
    for (Overlap* shared : {&trained_, &tested_}) *shared = overlap_of_team(*shared, team);
  }

  [[nodiscard]] bool knows_a_user() const noexcept { return facts_.has_known_user; }
  [[nodiscard]] MetricValues values() const { return measures_.values(facts_); }
  [[nodiscard]] double share_of_new_users() const {
    return static_cast<double>(facts_.unknown_users - test_.unknown_users) / std::max<RowIndex>(test_.known_users, 1);
  }

  void warn_of_biased_comparison(const std::string& name, const Log& log) const {
    if (old_->id_bases_differ()) return;  // The hashed samples of pairs are not comparable if the id bases differ.
    if (trained_.sampled > 0 && trained_.of_sample() < kMinTrainingOverlap) {
      log.warn(fmt::format(
          "{:.0f}% of the training interactions of {} are missing from this data and cannot be excluded from its "
          "recommendations, so its metrics are too pessimistic",
          100.0 * (1.0 - trained_.of_sample()), name));
    }
    warn_of_trained_entries("the test set", tested_, name, MismatchReporter(log));
  }

 private:
  void evaluate_group(RowRange group, const HeldOut& test) {
    const std::vector<RowRange> users = run_->own.to_global_rows(group);
    const auto overlap_of = [&](const CompressedMatrix& entries) {
      return overlap(old_->model().trained_pairs, entries.view(), LocalRows(users), model_->user_ids, model_->item_ids,
                     run_->pool);
    };
    std::vector<RowIndex> rows(group.size(), kNoRow);  // Only the users of the test set get a row.
    for (RowIndex row = 0; row < group.size(); ++row) {
      if (test.known.view().count(row) > 0) rows[row] = old_->user_rows()[group.begin + row];
    }
    for (const UnknownEntry& entry : test.unknown) {
      if (entry.user != kNoRow) rows[entry.user] = old_->user_rows()[group.begin + entry.user];
    }
    CompressedMatrix seen = local_rows(run_->trained, std::span(&group, 1));
    if (group.size() > 0) add_overlap(tested_, overlap_of(test_pairs_without_repeats(test, seen.view(), *run_)));
    if (group.size() > 0 && ranks_) add_overlap(trained_, overlap_of(seen));
    seen = known_entries(seen.view(), rows);
    const HeldOut part = translate_held_out(test, rows);
    if (part.entries() == 0) rows.clear();
    const RowIndex any = rows.empty() ? 0 : std::min(std::ranges::min(rows), facts_.users - 1);
    std::ranges::replace(rows, kNoRow, any);  // These users have no interactions, so any row will do.
    FactorTable factors = old_->users(rows);
    const CompressedMatrix counts = old_->own_counts(rows);
    measures_.add(std::move(factors), part, seen.view(), users, counts.view());
  }

  [[nodiscard]] CompressedMatrix known_entries(const CompressedRows& from, std::span<const RowIndex> old_rows) const {
    return select_entries(from, facts_.items, [&](RowIndex row, RowIndex item) {
      return old_rows[row] == kNoRow ? kNoRow : old_->item_rows()[item];
    });
  }

  /// Translates a held-out set to the previous model's item rows, and counts the users and interactions that are
  /// unknown to that model.
  [[nodiscard]] HeldOut translate_held_out(const HeldOut& from, std::span<const RowIndex> old_rows) {
    const auto user = [&](RowIndex row) { return row == kNoRow || old_rows[row] == kNoRow ? kNoRow : row; };
    const auto item = [this](RowIndex row) { return row == kNoRow ? kNoRow : old_->item_rows()[row]; };
    const CompressedRows known = from.known.view();
    HeldOut to{known_entries(known, old_rows), {}};
    for (RowIndex row = 0; row < known.rows; ++row) {
      facts_.unknown_users += user(row) == kNoRow && known.count(row) > 0 ? 1 : 0;
      for (EntryIndex e = known.offsets[row]; e < known.offsets[row + 1]; ++e) {
        const UnknownEntry entry{user(row), item(known.columns[e]), known.value(e)};
        if (entry.user == kNoRow || entry.item == kNoRow) to.unknown.push_back(entry);
      }
    }
    for (const UnknownEntry& entry : from.unknown)
      to.unknown.push_back({user(entry.user), item(entry.item), entry.value});
    const HeldOutFacts part = to.facts();
    facts_.known_entries += part.known_entries;
    facts_.unknown_entries += part.unknown_entries;
    facts_.has_known_user = facts_.has_known_user || part.has_known_user;
    return to;
  }

  const SharedPreviousModel* old_;
  const Model* model_;
  const ComparisonInputs* run_;
  bool ranks_;
  HeldOutFacts test_;
  BatchEvaluator measures_;
  HeldOutFacts facts_;  ///< The sizes of the test set, as the previous model sees it.
  Overlap trained_;     ///< The overlap between the training sets of the run and of the previous model.
  Overlap tested_;      ///< The overlap between the test set and the previous model's training set.
};

MetricValues measure_without_new_users(const Model& model, const ComparisonInputs& run,
                                       const std::vector<Metric>& metrics, const SharedPreviousModel& old) {
  const HeldOutFacts whole = data::gather_held_out_facts(run.test, run.own.team);
  const auto is_kept = [&](RowIndex row) { return row != kNoRow && old.user_rows()[row] != kNoRow; };
  HeldOut known{select_entries(run.test.known.view(), model.items.rows(),
                               [&](RowIndex row, RowIndex item) { return is_kept(row) ? item : kNoRow; }),
                run.test.unknown};
  std::erase_if(known.unknown, [&](const UnknownEntry& entry) { return !is_kept(entry.user); });
  return measure_model(model, known, run.trained, metrics, run.clips, run.backend, run.own, whole);
}

Comparison compare_models(const SharedPreviousModel& old, const std::string& name, const Model& model,
                          const ComparisonInputs& run, const Log& log) {
  release_freed_memory();
  const PreviousModelEvaluator measures(old, model, run);
  if (!measures.knows_a_user()) {
    log.warn("cannot compare with " + name + " because it knows no user in the test set");
    return {};
  }
  measures.warn_of_biased_comparison(name, log);
  Comparison comparison{measures.values(), std::nullopt};
  const std::vector<Metric> rankings = ranking_metrics(run.metrics);
  if (!rankings.empty() && measures.share_of_new_users() >= kNegligibleNewUserShare) {
    comparison.current = measure_without_new_users(model, run, rankings, old);
  }
  return comparison;
}

}  // namespace

Comparison compare_with_previous(const std::filesystem::path& path, const Model& model, const ComparisonInputs& run,
                                 const Log& log) {
  constexpr EntryIndex kEnoughPairs = 500;
  constexpr double kHarmlessShare = 0.1;
  const std::string name = "the previous model " + path.string();
  const data::Team& team = run.own.team;
  if (!team.any(run.test.facts().has_known_user)) {
    log.warn(name + " is not measured, because the test set has only new users");
    return {std::nullopt, std::nullopt, true};
  }
  const SharedPreviousModel old(path, model, run.own);
  if (!old.was_updated()) return compare_models(old, name, model, run, log);

  HeldOut test{test_pairs_without_repeats(run.test, run.trained, run), run.test.unknown, run.test.unknown_users};
  const EntryIndex all = team.sum(test.known.columns.size());
  const CompressedMatrix taken = old.has_seen() ? old.take_trained_pairs(test.known) : CompressedMatrix();
  const EntryIndex left = team.sum(test.known.columns.size());
  const auto share_of_trained = [&] {
    return overlap_of_team(overlap(old.model().trained_pairs, test.known.view(), run.own.numbers, model.user_ids,
                                   model.item_ids, run.pool),
                           team)
        .of_entries();
  };
  const bool is_unfair =
      old.has_seen() ? left < std::min((all + 3) / 4, kEnoughPairs) : share_of_trained() > kHarmlessShare;
  if (is_unfair) {
    log.warn(fmt::format("{} is not measured, because it was updated with {}", name,
                         old.has_seen()
                             ? "most of the test set; to compare with it, hold out pairs at random"
                             : "test interactions that it does not store; save updated models with keep_seen"));
    return {std::nullopt, std::nullopt, true};
  }
  if (left == all) return compare_models(old, name, model, run, log);
  log.info(fmt::format("{} was updated with {} of the {} test interactions, so both models are compared on the others",
                       name, all - left, all));
  const CompressedMatrix seen = union_of_pairs(run.trained, taken.view());
  std::vector<Metric> metrics = run.metrics;
  for (Metric& metric : metrics) metric.includes_seen = false;
  const ComparisonInputs fair{seen.view(), test, metrics, run.clips, run.backend, run.pool, run.own};
  Comparison comparison = compare_models(old, name, model, fair, log);
  // Append the new model's metrics on all test users. A lookup returns the first value with a given name, so ranking
  // metrics that were already computed without the new users take precedence.
  std::ranges::copy(
      measure_model(model, test, seen.view(), metrics, run.clips, run.backend, run.own).values,
      std::back_inserter((comparison.current ? *comparison.current : comparison.current.emplace()).values));
  return comparison;
}

}  // namespace concerto
