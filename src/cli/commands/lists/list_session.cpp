// Opens the model and reads the input files for the commands that compute top-N lists.
#include "cli/commands/lists/list_session.hpp"

#include <utility>

#include "concerto/base/error.hpp"

#include "load/model_files.hpp"
#include "recommend/cold_rows.hpp"

namespace concerto {
namespace {

Catalog open_catalog(const std::string& path, const ListRules& rules) {
  Model model =
      rules.has_histories ? open_for_fold_in(path, rules.seen_part()) : open_model(path, "MODEL", 2, rules.seen_part());
  const std::uint32_t rank = model.items.rank();
  return {std::move(model), rank};
}

}  // namespace

std::vector<NamedPath> checked_inputs(const ItemListArguments& arguments, const NamedPath& another) {
  if (arguments.fallback != "none" && arguments.fallback != "popular")
    throw Error(ErrorCode::kBadInput, "must be popular or none", "--fallback " + arguments.fallback);
  if (!arguments.recent.empty()) require_data(arguments.recent, "--recent");
  if (!arguments.exclude.empty()) require_data(arguments.exclude, "--exclude");
  if (!arguments.history.empty()) require_data(arguments.history, "--history");
  return arguments.with_files(
      {{"MODEL", arguments.model}, another, {"--history", arguments.history}, {"--exclude", arguments.exclude}});
}

ListSession::ListSession(const ItemListArguments& arguments, bool include_seen, const Log& log)
    : rules(arguments.catalog.added_to({arguments.choice, arguments.exclude, arguments.files, arguments.compute.threads,
                                        include_seen, arguments.is_strict, !arguments.history.empty()})),
      catalog(open_catalog(arguments.model, rules)),
      files(catalog.model(), arguments.files, {arguments.exclude, arguments.history, arguments.recent}, log),
      query{.top = arguments.top, .offset = arguments.offset, .falls_back = arguments.fallback == "popular"},
      arguments_(arguments),
      log_(log) {
  if (query.falls_back && arguments.exclude.empty()) require_item_counts(catalog.model(), "--fallback popular");
}

void ListSession::read_files() {
  const Model& model = catalog.model();
  catalog.apply(rules, files, log_);
  Engine& engine = engine_.emplace(arguments_.compute, log_);
  engine.settle_for_model(model.items.shape());
  source_.emplace(catalog, engine.backend());
  if (arguments_.history.empty() && arguments_.recent.empty()) return;
  inputs.backend = &engine.fold_in_backend(model.items.shape(), model.objective);
  const auto reading = [&](std::optional<double> min_value) {
    return file_rules(model, arguments_.files, files.files_to_check(), min_value, log_);
  };
  if (!arguments_.history.empty()) {
    inputs.histories = &histories_.emplace(
        fold_in_file(model, arguments_.history, reading(arguments_.min_value), false, *inputs.backend, pool()));
    log_histories(*inputs.histories, arguments_.history, log_);
  }
  if (arguments_.recent.empty()) return;
  inputs.recent =
      &recent_.emplace(catalog, read_recent(arguments_.recent, reading(std::nullopt), pool()), arguments_.recent, log_);
  inputs.solve = prepare_model_fold_in(source(), *inputs.backend);
}

}  // namespace concerto
