// `concerto recommend MODEL --users A,B|all | --users-file FILE | --history FILE`: the best items for known or new
// users, in batches.
#include <algorithm>
#include <optional>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "app/commands/commands.hpp"
#include "app/output/list_output.hpp"
#include "app/output/lists.hpp"
#include "recommend/histories.hpp"
#include "recommend/id_files.hpp"
#include "recommend/item_choice.hpp"
#include "recommend/item_ranking.hpp"
#include "recommend/popular_items.hpp"
#include "recommend/score_shares.hpp"
#include "setup/data/entry_files.hpp"
#include "setup/data/overlaps.hpp"
#include "setup/engine.hpp"
#include "setup/model/model_files.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

struct Queries {
  const IdMap* ids = nullptr;
  const FactorTable* factors = nullptr;
  const CompressedMatrix* seen = nullptr;  // may be null
  std::vector<RowIndex> rows;
  std::vector<RowIndex> unusable;    // of whom no entry counts
  std::vector<std::string> unknown;  // ids that have no row, or no entries there
  SeenByUnknownUsers unknown_seen = {};
};

void check_arguments(const RecommendArguments& arguments) {
  const int ways =
      (arguments.users.empty() ? 0 : 1) + (arguments.users_file.empty() ? 0 : 1) + (arguments.history.empty() ? 0 : 1);
  if (ways != 1) {
    throw Error(ErrorCode::kBadInput, "pass exactly one of --users, --users-file and --history", "recommend");
  }
  if (arguments.min_value && arguments.history.empty()) {
    throw Error(ErrorCode::kBadInput, "this option filters the interactions of --history; pass --history too",
                "--min-value");
  }
  if (arguments.fallback != "none" && arguments.fallback != "popular") {
    throw Error(ErrorCode::kBadInput, "must be popular or none", "--fallback " + arguments.fallback);
  }
  if (arguments.clip != "none" && arguments.clip != "range") {
    throw Error(ErrorCode::kBadInput, "must be none or range", "--clip " + arguments.clip);
  }
  if (arguments.clip == "range" && arguments.scores == "share") {
    throw Error(ErrorCode::kBadInput,
                "clipping applies to predicted ratings and cannot be combined with --scores share", "--clip range");
  }
  if (!arguments.users_file.empty()) require_data(arguments.users_file, "--users-file");
  if (!arguments.exclude.empty()) require_data(arguments.exclude, "--exclude");
  if (!arguments.history.empty()) require_data(arguments.history, "--history");
}

/// What is printed as an item's score.
enum class ScoreKind : std::uint8_t { kModel, kRating, kShare };

ScoreKind parse_scores(const RecommendArguments& arguments, const Model& model) {
  const bool is_clipped = arguments.clip == "range";
  if (arguments.scores == "share") return ScoreKind::kShare;
  if (!arguments.scores.empty() && arguments.scores != "rating") {
    throw Error(ErrorCode::kBadInput, "must be rating or share", "--scores " + arguments.scores);
  }
  if (arguments.scores.empty() && !is_clipped) return ScoreKind::kModel;
  if (!model.objective.is_implicit()) return ScoreKind::kRating;
  throw Error(ErrorCode::kBadInput,
              "the model was trained on implicit feedback and does not predict ratings; use --scores share",
              is_clipped ? "--clip range" : "--scores rating");
}

/// The users of a file, in ascending order of ids.
void take_users_of(const std::string& file, IdFiles& lists, const Model& model, bool has_fallback, Queries& queries,
                   const Log& log) {
  IdList list = lists.read(file, Side::kUsers);
  if (list.rows.empty() && !has_fallback) {
    throw Error(ErrorCode::kBadInput, "the model knows none of these users; write the ids as in the training data",
                "--users-file " + file);
  }
  if (has_fallback) {
    log_unknown_ids(file, list.match, {}, log);
  } else if (list.match.unknown > 0) {
    log.warn(fmt::format("{}: the model does not know {} of its {} users, such as {:.100}; they are skipped", file,
                         list.match.unknown, list.match.ids, list.unknown.front()));
  }
  queries.rows = std::move(list.rows);
  std::ranges::sort(queries.rows, {}, [&](RowIndex user) { return model.user_ids.rank_order()[user]; });
  queries.unknown = std::move(list.unknown);
}

/// Takes those out of whom the model has nothing. Their scores would be nobody's: all equal, or the items' biases.
void set_unusable_apart(Queries& queries) {
  const auto has_factors = [&](RowIndex user) {
    const std::span<const float> factors = queries.factors->row(user);
    return queries.factors->bias(user) != 0.0F ||
           std::ranges::any_of(factors, [](float value) { return value != 0.0F; });
  };
  const auto unusable = std::stable_partition(queries.rows.begin(), queries.rows.end(), has_factors);
  queries.unusable.assign(unusable, queries.rows.end());
  queries.rows.erase(unusable, queries.rows.end());
}

void write_recommendations(const Model& model, const Queries& queries, std::vector<RowIndex> items,
                           const RecommendArguments& arguments, Engine& engine, ListOutput& out) {
  const ScoreKind scores = parse_scores(arguments, model);
  const ItemRanking ranking(model, std::move(items), engine.backend());
  const CompressedRows seen = queries.seen != nullptr ? queries.seen->view() : CompressedRows{};

  const std::uint32_t k = std::min(arguments.top, ranking.size());
  in_batches(queries.rows, k, [&](std::span<const RowIndex> rows) {
    TopKResult lists = ranking.best(*queries.factors, rows, queries.seen != nullptr ? &seen : nullptr, k);
    if (scores == ScoreKind::kShare) put_shares(model, *queries.factors, rows, k, lists, engine.pool());
    for (std::size_t i = 0; i < rows.size(); ++i) {
      const std::span<float> own = std::span(lists.scores).subspan(i * k, k);
      double offset = model.objective.mean + queries.factors->bias(rows[i]);
      if (scores == ScoreKind::kShare) offset = 0.0;
      if (scores == ScoreKind::kRating) {
        for (float& score : own) {
          score = std::clamp(static_cast<float>(score + offset), model.lowest_value, model.highest_value);
        }
        offset = 0.0;
      }
      out.write_list(queries.ids->text(rows[i]), std::span(lists.candidates).subspan(i * k, k), own, offset,
                     model.item_ids);
    }
  });
}

/// For those of whom the model has nothing.
void write_popular(const PopularItems& popular, const Model& model, const Queries& queries,
                   const RecommendArguments& arguments, ListOutput& out) {
  const auto write = [&](const std::string& user, std::span<const RowIndex> seen) {
    const PopularItems::List list = popular.best(seen, arguments.top);
    out.write_list(user, list.items, list.scores, 0.0, model.item_ids);
  };
  for (const RowIndex user : queries.unusable) {
    write(queries.ids->text(user),
          queries.seen != nullptr ? queries.seen->view().row_columns(user) : std::span<const RowIndex>());
  }
  for (const std::string& user : queries.unknown) write(user, queries.unknown_seen.of(user));
}

void log_left_out(std::size_t count, bool has_fallback, const Log& log) {
  if (count == 0) return;
  const std::string who = fmt::format("{} users have no interactions that the model can use", count);
  if (has_fallback) {
    log.info(who + "; they get the most popular items");
  } else {
    log.warn(who + " and are skipped; pass --fallback popular to give them the most popular items");
  }
}

}  // namespace

void run_recommend(const RecommendArguments& arguments, Console& console) {
  (void)parse_list_format(arguments.list.format);  // what is wrong is said before anything is read
  check_arguments(arguments);
  ListOutput out(arguments.list, {"user", "item", "score"},
                 {{"MODEL", arguments.model},
                  {"--users-file", arguments.users_file},
                  {"--history", arguments.history},
                  {"--exclude", arguments.exclude},
                  {"--items-file", arguments.items_file},
                  {"--exclude-items-file", arguments.exclude_items_file}},
                 console);
  const Model model = open_model(arguments.model, "MODEL", 2);
  (void)parse_scores(arguments, model);
  IdFiles lists(model, arguments.files, {arguments.exclude, arguments.history}, console.log);
  std::vector<RowIndex> items = choose_items(
      model, {arguments.items_file, arguments.exclude_items_file, arguments.min_count}, lists, console.log);
  const bool has_fallback = arguments.fallback == "popular";
  std::optional<PopularItems> popular;
  if (has_fallback) popular.emplace(model, items, "--fallback popular");

  Queries queries;
  queries.ids = &model.user_ids;
  queries.factors = &model.users;
  if (!arguments.users_file.empty()) {
    take_users_of(arguments.users_file, lists, model, has_fallback, queries, console.log);
  }
  const FileRules rules = file_rules(model, arguments.files, lists.files_to_check(), arguments.min_value, console.log);
  if (!arguments.users.empty()) {
    const bool everyone = arguments.users == std::vector<std::string>{"all"};
    queries.rows = everyone ? model.user_ids.used_rows()
                            : rows_of(arguments.users, model.user_ids, "--users",
                                      "pass a file with their interactions as --history",
                                      has_fallback ? &queries.unknown : nullptr);
  }
  Engine engine(arguments.compute, console.log);
  CompressedMatrix seen;
  FoldedUsers folded;
  if (!arguments.history.empty()) {
    folded = fold_in_file(model, arguments.history, rules, false, engine.backend(), engine.pool());
    log_unknown_ids(arguments.history, {}, folded.item_ids, console.log);
    if (rules.building.min_value) {
      FileRules again = rules;
      again.log = {};  // it has said how the file is read
      folded.seen = seen_entries(arguments.history, folded.ids, model, again, engine.pool()).known;
    }
    queries.ids = &folded.ids;
    queries.factors = &folded.factors;
    queries.seen = &folded.seen;
    queries.rows = folded.ids.used_rows();
  }
  if (!arguments.exclude.empty()) {
    HeldOut excluded = seen_entries(arguments.exclude, *queries.ids, model, rules, engine.pool());
    if (queries.seen == nullptr) {
      const FitLog fit(console.log, arguments.is_strict);
      log_match(arguments.exclude, excluded, "the model", fit);
      warn_of_foreign_entries(arguments.exclude, excluded.known.view(), model, false, engine.pool(), fit);
      seen = std::move(excluded.known);
    } else {
      seen = union_of(folded.seen.view(), excluded.known.view());
    }
    queries.seen = &seen;
  }
  if (has_fallback && !arguments.exclude.empty() && !queries.unknown.empty()) {
    queries.unknown_seen = seen_by_unknown_users(arguments.exclude, model, rules, engine.pool());
  }
  set_unusable_apart(queries);
  log_left_out(queries.unusable.size(), has_fallback, console.log);
  write_recommendations(model, queries, std::move(items), arguments, engine, out);
  if (popular) write_popular(*popular, model, queries, arguments, out);
  out.finish();
}

}  // namespace concerto
