// `concerto inspect MODEL|DATA`: what a model directory, a prepared directory or a data file is, for people.
#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "base/json.hpp"
#include "base/json_text.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/data_json.hpp"
#include "cli/output/summary.hpp"
#include "config/paths.hpp"
#include "data/build/builder.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/storage.hpp"
#include "load/entry_files.hpp"
#include "load/model_files.hpp"
#include "load/reading_rules.hpp"
#include "machine/memory.hpp"
#include "model/adjustments.hpp"
#include "model/losses.hpp"
#include "recommend/cold_rows.hpp"
#include "run/trained_model.hpp"

namespace concerto {
namespace {

std::string objective_text(const Objective& objective) {
  if (const LossInfo& loss = loss_of(objective); !loss.parameters.empty()) {
    std::string text = fmt::format("implicit feedback, {} loss", loss.name);
    for (const auto& [name, member] : loss.parameters) text += fmt::format(", {} {}", name, objective.*member);
    return text;
  }
  std::string text = "explicit ratings";
  if (objective.kind == ObjectiveKind::kImplicitUnobserved) {
    text = fmt::format("implicit feedback, unobserved weight {}", objective.unobserved_weight);
  } else if (objective.kind == ObjectiveKind::kImplicitAlpha) {
    text = fmt::format("implicit feedback, alpha {}, confidence {}", objective.alpha,
                       objective.confidence == Confidence::kProduct ? "product" : "one_plus");
  }
  return text +
         fmt::format(", regularization {} x count^{}", objective.regularization, objective.regularization_exponent);
}

std::string id_text(const IdMap& ids) {
  std::string kind = "strings";
  if (ids.kind() == IdKind::kIndex) kind = fmt::format("indices from {}", ids.base());
  if (ids.kind() == IdKind::kInteger) kind = "integers";
  return fmt::format("{} ({})", ids.used(), kind);
}

/// Returns the `manifest` as one line of JSON, without the list of files and the checksum. "users" and "items" count
/// only the ids in use, which include cold users and items. `tag` is the model's version name, or empty.
std::string model_to_json(const Model& model, const std::string& manifest, const std::string& tag) {
  Json json = Json::parse(manifest);
  json.erase("files");
  json.erase("manifest_checksum");
  json["users"] = model.user_ids.used();
  json["items"] = model.item_ids.used();
  json["config"] = Json::parse(model.config.json());
  if (!tag.empty()) json["tag"] = tag;
  return json_line(json);
}

void inspect_model(const std::string& path, bool is_json, std::ostream& out) {
  std::string manifest;
  Model model;
  std::filesystem::path folder;
  require_model(path, "PATH");
  do {  // until both are of one model, should it be replaced meanwhile
    folder = model_folder(path);
    manifest = is_json ? read_manifest(path) : "";
    model = open_model(path, "PATH", 1, SeenPart::kPairsAndValues);
    if (model.read_users) verify_model(path);
  } while ((is_json && read_manifest(path) != manifest) || model_folder(path) != folder);
  const std::string tag = folder == path ? "" : folder.filename().string();
  if (is_json) {
    out << model_to_json(model, manifest, tag) << '\n';
    return;
  }
  print_row(out, "model", path);
  if (!tag.empty()) print_row(out, "version", tag);
  if (model.key) print_row(out, "encrypted", "with the key " + checksum_text(model.key->id()));
  print_row(out, "users", id_text(model.user_ids));
  print_row(out, "items", id_text(model.item_ids));
  const auto side_data = describe_features(model);
  for (const auto& [label, text] : side_data) print_row(out, label, text);
  print_row(out, "rank", std::to_string(model.users.rank()));
  print_row(out, "objective", objective_text(model.objective));
  if (!model.objective.is_implicit()) {
    print_row(out, "mean", fmt::format("{:.6g}", model.objective.mean));
    print_row(out, "biases", model.users.shape().biases ? "yes" : "no");
  }
  const std::string range = model.highest_value == kUnknownValueBound
                                ? "unknown"
                                : fmt::format("{:.6g} to {:.6g}", model.lowest_value, model.highest_value);
  print_row(out, "values", model.values_ignored ? "ignored: every interaction counts as 1" : range);
  print_row(out, "factor bytes",
            bytes_text(FactorTable::bytes(model.users.shape()) + FactorTable::bytes(model.items.shape())));
  if (const std::optional<double> share = adjustments_of(model).cold_share)
    print_row(out, "new items", fmt::format("fill up to {:.1f} % of the lists", 100.0 * *share));
  if (model.seen) {
    const EntryIndex pairs = model.seen->trained.rows.entries() + model.seen->untrained.items.columns.size();
    print_row(out, "seen items", fmt::format("{} interactions are stored", pairs));
  }
  if (const Provenance& trained = model.trained; trained.trained_at) {
    if (!trained.trained_at->empty()) print_row(out, "trained", *trained.trained_at);
    print_row(out, "updated", fmt::format("{}; updates since training: {}", trained.at, trained.updates));
  } else if (!trained.at.empty()) {
    print_row(out, "trained",
              fmt::format("{}, on {} interactions from {}", trained.at, trained.entries.value_or(0),
                          trained.data.value_or("")));
  }
  for (const auto& [name, value] : model.metrics) print_row(out, "test " + name, Json(value).dump());
  out << "\nconfiguration\n";
  for (const auto& [name, value] : json_leaves(model.config.json(), path)) print_setting(out, name, value);
}

/// "0 empty; 10th percentile 3, median 17, 90th percentile 96, maximum 2314". Percentiles are of the non-empty rows.
std::string distribution_text(const CompressedRows& ratings) {
  std::vector<EntryIndex> counts;
  for (RowIndex row = 0; row < ratings.rows; ++row) {
    if (ratings.count(row) != 0) counts.push_back(ratings.count(row));
  }
  if (counts.empty()) return "none";
  std::sort(counts.begin(), counts.end());
  const auto at = [&](double share) {
    return counts[static_cast<std::size_t>(share * static_cast<double>(counts.size() - 1))];
  };
  return fmt::format("{} empty; 10th percentile {}, median {}, 90th percentile {}, maximum {}",
                     ratings.rows - counts.size(), at(0.1), at(0.5), at(0.9), counts.back());
}

void print_data(const std::string& path, const Dataset::Opened& data, std::ostream& out) {
  const CompressedRows by_user = data.dataset.by_user();
  const CompressedRows by_item = data.dataset.by_item();
  const double cells = static_cast<double>(data.dataset.users().used()) * data.dataset.items().used();
  print_row(out, Dataset::is_prepared(path) ? "prepared data" : "data", path);
  print_row(out, "users", id_text(data.dataset.users()));
  print_row(out, "items", id_text(data.dataset.items()));
  print_row(out, "entries",
            fmt::format("{} ({:.4g} % of all user-item pairs)", by_user.entries(),
                        100.0 * static_cast<double>(by_user.entries()) / std::max(cells, 1.0)));
  if (data.merging.merged > 0) {
    print_row(
        out, "duplicates",
        fmt::format("{} merged (duplicates = \"{}\")", data.merging.merged, duplicates_name(data.merging.duplicates)));
  }
  if (data.held_out.is_there())
    print_row(out, "held out", fmt::format("{} interactions", data.held_out.facts().entries()));
  if (data.dataset.has_values()) {
    const auto [low, high] = std::minmax_element(by_user.values.begin(), by_user.values.end());
    const double sum = std::accumulate(by_user.values.begin(), by_user.values.end(), 0.0);
    print_row(out, "values",
              fmt::format("{:.6g} to {:.6g}, mean {:.6g}", *low, *high, sum / static_cast<double>(by_user.entries())));
  } else {
    print_row(out, "values", "none");
  }
  print_row(out, "entries of users", distribution_text(by_user));
  print_row(out, "entries of items", distribution_text(by_item));
}

struct Inspected {
  Dataset::Opened data;
  std::string format;
  ReadAs read_as;
};

Inspected load_for_inspection(const InspectArguments& arguments, ThreadPool& pool) {
  if (Dataset::is_prepared(arguments.path)) {
    Dataset::Opened data = Dataset::map(arguments.path, pool);
    const RowRange users{0, data.dataset.users().size()};
    if (data.held_out.is_there()) (void)data.held_out.of_users({&users, 1}, true);  // This verifies it.
    return {std::move(data), "prepared", {}};
  }
  builder::Workspace space(pool);
  std::optional<Inspected> inspected;
  const auto build = [&](builder::Lines lines, const DataSpec& options, bool stops_at_repeat) {
    const RawRatings about = lines.metadata;
    auto built = builder::build({std::move(lines)}, options, space, nullptr, stops_at_repeat);
    if (!built) return false;
    inspected = {{*std::move(built->train), {}, {Duplicates::kLast, built->counts.merged_duplicates}},
                 file_format_names()[static_cast<std::size_t>(about.format)],
                 about.read_as};
    return true;
  };
  read_and_build([&](const ReadOptions& options) { return builder::read_lines(arguments.path, options, space); }, build,
                 {layout_options(arguments.files), {}}, space);
  return std::move(inspected).value();
}

}  // namespace

void run_inspect(const InspectArguments& arguments, Console& console) {
  const storage::ListingCache listings;
  if (refers_to_model(arguments.path)) {
    inspect_model(arguments.path, arguments.is_json, console.out);
  } else {
    const bool is_folder = storage::is_folder(arguments.path) && !Dataset::is_prepared(arguments.path);
    const std::string problem = is_folder ? why_no_parts(arguments.path) : "";
    if (!problem.empty()) {
      throw Error(ErrorCode::kBadInput, "the directory is neither a model nor prepared data: " + problem,
                  arguments.path);
    }
    require_data(arguments.path, "PATH");
    ThreadPool pool(arguments.compute.threads);
    require_memory(predict_loading_bytes(arguments.path, true, 0), {arguments.compute.memory_limit_bytes},
                   "loading " + arguments.path, "");
    const Inspected inspected = load_for_inspection(arguments, pool);
    log_file_layout({}, inspected.read_as, console.log);
    if (arguments.is_json) {
      console.out << data_to_json(inspected.data.dataset, inspected.format, inspected.read_as) << '\n';
    } else {
      print_data(arguments.path, inspected.data, console.out);
    }
  }
  console.out << std::flush;
}

}  // namespace concerto
