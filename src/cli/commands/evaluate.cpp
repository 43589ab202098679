// `concerto evaluate MODEL --data FILE --exclude TRAIN`: the metrics of a model on held-out entries, beside popularity.
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"

#include "api/recommender_state.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/list_output.hpp"
#include "cli/output/report.hpp"
#include "cli/output/summary.hpp"
#include "config/paths.hpp"
#include "config/train_options.hpp"
#include "load/entry_files.hpp"
#include "load/model_files.hpp"
#include "load/prepared_source.hpp"
#include "machine/machine.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "run/baselines/other_lists.hpp"
#include "run/evaluation/evaluation.hpp"

namespace concerto {
namespace {

void check_arguments(const EvaluateArguments& arguments) {
  if (arguments.clip != "none" && arguments.clip != "range") {
    throw Error(ErrorCode::kBadInput, "must be none or range", "--clip " + arguments.clip);
  }
  (void)delimiter_of_name(arguments.per_user);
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

void show_results(const EvaluateReport& report, const IdMap& users, const EvaluateArguments& arguments,
                  Console& console) {
  const std::vector<Baseline> baselines = named_baselines(report.baselines);
  if (!report.values.values.empty()) print_metrics(console.out, report.values, baselines);
  if (report.baselines.other_lists) print_differences(console.out, report.values, *report.baselines.other_lists);
  print_parts(console.out, report.parts);
  if (!arguments.per_user.empty())
    write_file(arguments.per_user,
               per_user_table(users, report.values, baselines, delimiter_of_name(arguments.per_user)));
}

/// Opens the model with as much of its seen items as the evaluation needs.
Model open_for_evaluation(const EvaluateArguments& arguments) {
  const SeenPart seen =
      arguments.exclude.empty() || arguments.include_seen ? SeenPart::kPairsAndValues : SeenPart::kNone;
  Model model = arguments.history.empty() ? open_model(arguments.model, "MODEL", 2, seen)
                                          : open_for_fold_in(arguments.model, seen);
  if (!model.seen && was_updated(model)) model = open_model(arguments.model, "MODEL", 2, SeenPart::kPairsAndValues);
  return model;
}

}  // namespace

void run_evaluate(const EvaluateArguments& arguments, Console& console) {
  require_model(arguments.model, "MODEL");
  check_arguments(arguments);
  Model opened = open_for_evaluation(arguments);
  const std::vector<Metric> metrics = parse_metrics(arguments.metrics, opened.objective.is_implicit());
  using State = Recommender::State;
  const RowIndex users = opened.users.rows();
  const Recommender recommender = State::for_queries(std::move(opened), arguments.compute, console.log, users);
  State& state = recommender.state();
  const Model& model = recommender.model();
  IdFiles files(model, arguments.files, {arguments.data}, console.log);
  state.apply_rules(arguments.catalog.added_to({.items = arguments.choice,
                                                .layout = arguments.files,
                                                .include_seen = true,
                                                .is_strict = arguments.is_strict}),
                    files);

  const FileRules rules =
      file_rules(model, arguments.files, {arguments.data, arguments.exclude, arguments.history, arguments.recent},
                 arguments.min_value, console.log);
  FileRules measured = rules;  // Rankings look at pairs alone.
  if (!has_rating_metric(metrics)) measured.reading.need_values = arguments.min_value.has_value();
  EvaluateOptions options{.metrics = arguments.metrics,
                          .clip = arguments.clip == "range",
                          .item_to_item = arguments.item_to_item,
                          .log = console.log,
                          .include_seen = arguments.include_seen,
                          .per_user = !arguments.per_user.empty(),
                          .recommend = {.overlap = arguments.overlap, .offset = arguments.offset}};
  std::optional<Ratings> excluded;
  std::optional<Ratings> history;
  std::optional<Ratings> recent;
  std::optional<Ratings> lists;
  if (const std::string& file = arguments.exclude; !file.empty())
    options.trained = &excluded.emplace(State::ratings_in_file(file, measured));
  if (const std::string& file = arguments.history; !file.empty())
    options.recommend.history = &history.emplace(State::ratings_in_file(file, rules));
  if (const std::string& file = arguments.recent; !file.empty())
    options.recommend.recent = &recent.emplace(State::ratings_of(read_recent(file, rules, state.engine.pool()), file));
  if (const std::string& file = arguments.lists; !file.empty())
    options.other_lists =
        &lists.emplace(State::ratings_of(read_external_lists(file, rules, state.engine.pool()), file));
  const State::FullEvaluation evaluation = state.evaluate(
      State::ratings_in_file(arguments.data, measured), options,
      [content = read_item_content(model, arguments.item_features, console.log, arguments.catalog.encoding)] {
        return content;
      });

  EvaluateReport report;
  static_cast<EvaluationResult&>(report) = static_cast<const EvaluationResult&>(evaluation);
  report.folded_in_users = evaluation.folded_in_users;
  report.model = arguments.model;
  report.data = arguments.data;
  report.exclude = arguments.exclude;
  report.history = arguments.history;
  report.format = arguments.files.format;
  report.min_value = rules.building.min_value;
  report.clip = arguments.clip;
  report.test_entries = evaluation.test_entries;
  report.total_seconds = seconds_since_process_start();
  show_results(report, evaluation.users, arguments, console);
  console.out << std::flush;
  if (!arguments.report.empty()) write_file(arguments.report, to_json(report));
}

}  // namespace concerto
