// `concerto evaluate MODEL --data FILE --exclude TRAIN`: the metrics of a model on held-out entries, beside popularity.
#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"

#include "app/commands/commands.hpp"
#include "app/output/report.hpp"
#include "app/output/summary.hpp"
#include "pipeline/item_to_item.hpp"
#include "pipeline/measuring.hpp"
#include "recommend/histories.hpp"
#include "setup/data/entry_files.hpp"
#include "setup/data/overlaps.hpp"
#include "setup/data/reading_rules.hpp"
#include "setup/data/value_checks.hpp"
#include "setup/engine.hpp"
#include "setup/machine.hpp"
#include "setup/model/model_files.hpp"
#include "setup/paths.hpp"
#include "setup/train_options.hpp"

namespace concerto {
namespace {

void check_arguments(const EvaluateArguments& arguments) {
  if (arguments.clip != "none" && arguments.clip != "range") {
    throw Error(ErrorCode::kBadInput, "must be none or range", "--clip " + arguments.clip);
  }
  require_data(arguments.data, "--data");
  if (!arguments.history.empty() && Dataset::is_prepared(arguments.data)) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("cannot evaluate folded-in users, because the prepared directory {} does not store the ids "
                            "of unknown users; pass a file as --data",
                            arguments.data),
                "--history");
  }
  if (!arguments.exclude.empty()) require_data(arguments.exclude, "--exclude");
  if (arguments.item_to_item && arguments.exclude.empty()) {
    throw Error(ErrorCode::kBadInput,
                "the item-to-item baseline is built from the training set; pass the training set with --exclude",
                "--item-to-item");
  }
  if (!arguments.history.empty()) require_data(arguments.history, "--history");
  if (!arguments.report.empty()) require_file_target(arguments.report, "--report");
  require_apart({"--report", arguments.report}, {{"MODEL", arguments.model},
                                                 {"--data", arguments.data},
                                                 {"--exclude", arguments.exclude},
                                                 {"--history", arguments.history}});
}

bool rates_nothing(const std::vector<Metric>& metrics) {
  return std::all_of(metrics.begin(), metrics.end(), [](const Metric& metric) { return metric.is_ranking(); });
}

bool rates_only(const std::vector<Metric>& metrics) {
  return std::none_of(metrics.begin(), metrics.end(), [](const Metric& metric) { return metric.is_ranking(); });
}

void check_metrics(const std::vector<Metric>& metrics, const EvaluateArguments& arguments) {
  const bool ranks = std::any_of(metrics.begin(), metrics.end(), [](const Metric& m) { return m.is_ranking(); });
  if (ranks && arguments.exclude.empty()) {
    throw Error(ErrorCode::kBadInput,
                "ranking metrics must exclude the training interactions; pass the training set with --exclude",
                "--exclude");
  }
}

}  // namespace

void run_evaluate(const EvaluateArguments& arguments, Console& console) {
  require_model(arguments.model, "MODEL");
  check_arguments(arguments);
  Model model = open_model(arguments.model, "MODEL", 2);
  const std::vector<Metric> metrics = parse_metrics(arguments.metrics, model.objective.is_implicit());
  check_metrics(metrics, arguments);
  if (arguments.item_to_item) require_ranking(metrics, "--item-to-item");
  Engine engine(arguments.compute, console.log);
  ThreadPool& pool = engine.pool();
  const FitLog fit(console.log, arguments.is_strict);

  const FileRules rules = file_rules(model, arguments.files, {arguments.data, arguments.exclude, arguments.history},
                                     arguments.min_value, console.log);
  FileRules measured = rules;  // rankings look at pairs alone
  if (rates_nothing(metrics)) measured.reading.need_values = arguments.min_value.has_value();
  CompressedMatrix seen = nothing_seen(model);
  if (!arguments.exclude.empty()) {
    FileRules pairs = measured;
    pairs.building.by_time = false;
    HeldOut excluded =
        load_into_rows(arguments.exclude, model.user_ids, model.item_ids, pairs, PreparedPart::kTraining, pool);
    log_match(arguments.exclude, excluded, "the model", fit);
    seen = std::move(excluded.known);
    warn_of_foreign_entries(arguments.exclude, seen.view(), model, !rates_only(metrics), pool, fit);
  }
  EvaluateReport report;
  if (!arguments.history.empty()) {
    const FoldedUsers folded = fold_in_file(model, arguments.history, rules, true, engine.backend(), pool);
    console.log.info(fmt::format("folded in {} new users", folded.ids.size()));
    log_unknown_ids(arguments.history, {}, folded.item_ids, console.log);
    report.folded_in_users = folded.ids.size();
    if (folded.ids.size() > 0) {
      const IdMap trained_ids = model.user_ids;
      model = with_users(std::move(model), folded);
      seen = with_seen(seen.view(), trained_ids, model, folded);
    }
  }
  const HeldOut held_out =
      load_into_rows(arguments.data, model.user_ids, model.item_ids, measured, PreparedPart::kTest, pool);
  log_not_positive(held_out.not_positive, arguments.data, console.log);
  if (!Dataset::is_prepared(arguments.data)) log_match(arguments.data, held_out, "the model", fit);
  const EntryIndex seen_too = count_common(held_out.known.view(), seen.view());
  if (seen_too > 0 && !rates_only(metrics)) {
    const std::string history = arguments.history.empty() ? "" : " or --history " + arguments.history;
    fit.misfit(fmt::format("{} of {} test interactions are also in --exclude {}{}; they are never recommended, so they "
                           "count as misses",
                           seen_too, held_out.entries(), arguments.exclude, history),
               seen_too > held_out.entries() / 2);
  }
  if (seen_too <= held_out.entries() / 2 || !rates_nothing(metrics))
    warn_of_trained_entries("--data " + arguments.data, held_out.known.view(), model.user_ids, model.item_ids,
                            model.trained_pairs, "the model", pool, fit);
  require_measurable(held_out.facts(), metrics, "--data " + arguments.data);
  report.values = measure_model(model, held_out, seen.view(), metrics, arguments.clip == "range", engine.backend());
  if (!arguments.exclude.empty()) {
    const CompressedMatrix by_item = transpose(seen.view(), pool);
    report.popularity =
        evaluate_popularity(held_out, seen.view(), by_item.view(), model.item_ids.rank_order(), metrics);
    if (arguments.item_to_item) {
      report.item_to_item = evaluate_item_to_item(held_out, seen.view(), by_item.view(), model.item_ids.rank_order(),
                                                  metrics, {}, pool, console.log);
    }
  }
  report.model = arguments.model;
  report.data = arguments.data;
  report.exclude = arguments.exclude;
  report.history = arguments.history;
  report.format = arguments.files.format;
  report.min_value = rules.building.min_value;
  report.clip = arguments.clip;
  report.test_entries = held_out.entries();
  report.total_seconds = seconds_since_process_start();
  print_metrics(console.out, report.values,
                {{"popularity", report.popularity ? &*report.popularity : nullptr},
                 {"item-to-item", report.item_to_item ? &*report.item_to_item : nullptr}});
  console.out << std::flush;
  if (!arguments.report.empty()) write_file(arguments.report, to_json(report));
}

}  // namespace concerto
