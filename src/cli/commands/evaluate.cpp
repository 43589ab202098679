// `concerto evaluate MODEL --data FILE --exclude TRAIN`: the metrics of a model on held-out entries, beside popularity.
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"

#include "cli/commands/commands.hpp"
#include "cli/output/report.hpp"
#include "cli/output/summary.hpp"
#include "config/paths.hpp"
#include "config/train_options.hpp"
#include "load/entry_files.hpp"
#include "load/model_files.hpp"
#include "load/overlaps.hpp"
#include "load/prepared_source.hpp"
#include "machine/engine.hpp"
#include "machine/machine.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "run/baselines/item_to_item.hpp"
#include "run/baselines/other_lists.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/evaluation/list_evaluation.hpp"

namespace concerto {
namespace {

void check_arguments(const EvaluateArguments& arguments) {
  if (arguments.clip != "none" && arguments.clip != "range") {
    throw Error(ErrorCode::kBadInput, "must be none or range", "--clip " + arguments.clip);
  }
  require_data(arguments.data, "--data");
  if (ThreadPool pool(1); !arguments.history.empty() && Dataset::is_prepared(arguments.data) &&
                          PreparedSource(arguments.data, pool).record.lacks_lines) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("cannot evaluate folded-in users, because the prepared directory {} does not store the ids "
                            "of unknown users; prepare it again, or pass a file as --data",
                            arguments.data),
                "--history");
  }
  if (!arguments.exclude.empty()) require_data(arguments.exclude, "--exclude");
  if (!arguments.history.empty()) require_data(arguments.history, "--history");
  if (!arguments.lists.empty()) require_data(arguments.lists, "--lists");
  if (!arguments.recent.empty()) require_data(arguments.recent, "--recent");
  std::vector<NamedPath> others = arguments.with_files({{"MODEL", arguments.model},
                                                        {"--data", arguments.data},
                                                        {"--exclude", arguments.exclude},
                                                        {"--history", arguments.history},
                                                        {"--lists", arguments.lists},
                                                        {"--item-features", arguments.item_features}});
  for (const NamedPath& output : {NamedPath{"--report", arguments.report}, {"--per-user", arguments.per_user}}) {
    if (!output.path.empty()) require_file_target(output.path, output.what);
    require_no_overlap(output, others);
    others.push_back(output);
  }
}

void show_results(const EvaluateReport& report, const Model& model, const EvaluateArguments& arguments,
                  Console& console) {
  const std::vector<Baseline> baselines = named_baselines(report.baselines);
  if (!report.values.values.empty()) print_metrics(console.out, report.values, baselines);
  if (report.baselines.other_lists) print_differences(console.out, report.values, *report.baselines.other_lists);
  print_parts(console.out, report.parts);
  if (!arguments.per_user.empty())
    write_file(arguments.per_user, per_user_table(model.user_ids, report.values, baselines));
}

/// The training set is needed, and neither --exclude nor the model has it.
[[noreturn]] void reject_without_training_set(const EvaluateArguments& arguments) {
  if (arguments.item_to_item) {
    throw Error(ErrorCode::kBadInput,
                "the item-to-item baseline is built from the training set; pass the training set with --exclude",
                "--item-to-item");
  }
  throw Error(ErrorCode::kBadInput,
              "ranking metrics must exclude the training interactions; pass the training set with --exclude",
              "--exclude");
}

/// Evaluates the lists that the list options give, or the model itself if they change nothing.
EvaluationResult evaluate_with_options(const EvaluateArguments& arguments, Catalog& catalog, EvaluationTask task,
                                       const FileRules& reading, Engine& engine, const MismatchReporter& fit) {
  const Model& model = catalog.model();
  const ListRules rules =
      arguments.catalog.added_to({.items = arguments.choice, .layout = arguments.files, .include_seen = true});
  IdFiles files(model, arguments.files, {arguments.data}, fit.log());
  catalog.apply(rules, files, fit.log());
  ModelFactors source(catalog, engine.backend());
  ListInputs inputs;
  std::optional<RecentByUser> recent;
  if (!arguments.recent.empty()) {
    inputs.recent =
        &recent.emplace(catalog, read_recent(arguments.recent, reading, engine.pool()), arguments.recent, fit.log());
    inputs.backend = &engine.fold_in_backend(model.items.shape(), model.objective);
    inputs.solve = prepare_model_fold_in(source, *inputs.backend);
  }
  apply_list_options(task, source, {.offset = arguments.offset}, inputs, arguments.overlap, engine.pool(), fit.log());
  return evaluate_model(model, task, engine, fit);
}

}  // namespace

void run_evaluate(const EvaluateArguments& arguments, Console& console) {
  require_model(arguments.model, "MODEL");
  check_arguments(arguments);
  const SeenPart seen =
      arguments.exclude.empty() || arguments.include_seen ? SeenPart::kPairsAndValues : SeenPart::kNone;
  Model model = arguments.history.empty() ? open_model(arguments.model, "MODEL", 2, seen)
                                          : open_for_fold_in(arguments.model, seen);
  if (!model.seen && was_updated(model)) model = open_model(arguments.model, "MODEL", 2, SeenPart::kPairsAndValues);
  std::vector<Metric> metrics = parse_metrics(arguments.metrics, model.objective.is_implicit());
  for (Metric& metric : metrics) metric.keeps_users = !arguments.per_user.empty();
  const bool hides_seen = has_ranking(metrics) && !arguments.include_seen.value_or(recommends_repeats(model));
  if (arguments.exclude.empty() && !model.seen && (arguments.item_to_item || hides_seen))
    reject_without_training_set(arguments);
  if (arguments.item_to_item) require_ranking(metrics, "--item-to-item");
  Engine engine(arguments.compute, console.log);
  engine.settle_for_model(model.items.shape(), model.users.rows());
  ThreadPool& pool = engine.pool();
  const MismatchReporter fit(console.log, arguments.is_strict);

  const FileRules rules =
      file_rules(model, arguments.files, {arguments.data, arguments.exclude, arguments.history, arguments.recent},
                 arguments.min_value, console.log);
  FileRules measured = rules;  // rankings look at pairs alone
  if (!has_rating_metric(metrics)) measured.reading.need_values = arguments.min_value.has_value();
  std::optional<SharedRows> trained = model.seen ? std::optional(model.seen->trained) : std::nullopt;
  std::string trained_name = "the training set";
  const auto read_excluded = [&] {
    FileRules pairs = arguments.include_seen ? of_pairs(measured) : measured;
    pairs.building.by_time = false;
    HeldOut excluded =
        load_with_id_maps(arguments.exclude, model.user_ids, model.item_ids, pairs, PreparedPart::kTraining, pool);
    arguments.include_seen ? log_known_fraction(arguments.exclude, excluded, "the model", fit)
                           : check_training_set(arguments.exclude, excluded, model, metrics, pool, fit);
    return std::move(excluded.known);
  };
  if (!arguments.exclude.empty() && !arguments.include_seen) {
    trained = SharedRows(read_excluded());
    trained_name = "--exclude " + arguments.exclude;
  }
  EvaluateReport report;
  std::optional<Model> stored;
  if (!arguments.history.empty()) {
    Backend& backend = engine.fold_in_backend(model.items.shape(), model.objective);
    const FoldedUsers folded = fold_in_file(model, arguments.history, rules, true, backend, pool);
    console.log.info(fmt::format("folded in {} new users", folded.ids.size()));
    log_histories(folded, arguments.history, console.log);
    report.folded_in_users = folded.ids.size();
    trained_name += " or --history " + arguments.history;
    if (folded.ids.size() > 0) {
      stored = model;
      stored->users = stored->items = {};  // Only its ids and seen items are needed.
      load_all_users(model);
      model = with_users(std::move(model), folded);
      if (trained) trained = SharedRows(with_seen(trained->rows, stored->user_ids, model, folded));
    }
  }
  std::optional<CompressedMatrix> given;  // It may have pairs of the users who were folded in.
  if (!arguments.exclude.empty() && arguments.include_seen) given = read_excluded();
  measured.building.wants_times = model.objective.is_implicit();  // They order the visits of new users.
  measured.building.names_unknown = !arguments.lists.empty();
  const HeldOut held_out =
      load_with_id_maps(arguments.data, model.user_ids, model.item_ids, measured, PreparedPart::kTest, pool);
  EvaluationTask task{held_out,
                      arguments.data,
                      trained ? std::optional(trained->rows) : std::nullopt,
                      trained_name,
                      metrics,
                      arguments.clip == "range",
                      arguments.item_to_item};
  task.item_content = [content = read_item_content(model, arguments.item_features, console.log)] { return content; };
  task.stored = stored ? &*stored : nullptr;
  set_exclusions(task, model, arguments.include_seen, given ? &*given : nullptr);
  std::optional<RawRatings> lines;
  measured.log = {};
  if ((task.excluded || task.metrics.front().includes_seen) && !Dataset::is_prepared(arguments.data) &&
      !is_large_text(arguments.data, model.user_ids, measured))
    task.lines = &lines.emplace(read_entries(arguments.data, measured, pool));
  std::optional<RawRatings> lists;
  if (!arguments.lists.empty()) task.other_lists = &lists.emplace(read_external_lists(arguments.lists, rules, pool));
  const std::uint32_t rank = model.items.rank();
  Catalog catalog(std::move(model), rank);
  static_cast<EvaluationResult&>(report) = evaluate_with_options(arguments, catalog, task, rules, engine, fit);
  report.model = arguments.model;
  report.data = arguments.data;
  report.exclude = arguments.exclude;
  report.history = arguments.history;
  report.format = arguments.files.format;
  report.min_value = rules.building.min_value;
  report.clip = arguments.clip;
  report.test_entries = held_out.entries();
  report.total_seconds = seconds_since_process_start();
  show_results(report, catalog.model(), arguments, console);
  console.out << std::flush;
  if (!arguments.report.empty()) write_file(arguments.report, to_json(report));
}

}  // namespace concerto
