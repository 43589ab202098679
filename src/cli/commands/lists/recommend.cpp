// `concerto recommend MODEL --users A,B|all | --users-file FILE | --history FILE`: the best items for known or new
// users, in batches.
#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "base/codec/decimal.hpp"
#include "cli/commands/lists/list_session.hpp"
#include "cli/output/lists.hpp"
#include "config/paths.hpp"
#include "recommend/ranking/score_percentiles.hpp"

namespace concerto {
namespace {

/// The users to recommend to.
struct Audience {
  std::vector<RowIndex> rows;        // of the model, or of the histories
  std::vector<std::string> unknown;  // They get a list only with a fallback.
};

/// `--part K/N`.
struct AudiencePart {
  std::uint32_t number = 1;
  std::uint32_t count = 1;
};

AudiencePart parse_part(const std::string& text) {
  if (const std::size_t slash = text.find('/'); slash != std::string::npos) {
    const auto number = parse_exactly<std::uint32_t>(text.substr(0, slash));
    const auto count = parse_exactly<std::uint32_t>(text.substr(slash + 1));
    if (number && count && *number >= 1 && *number <= *count) return {*number, *count};
  }
  throw Error(ErrorCode::kBadInput, "must be K/N with K from 1 to N, such as 2/8 for the second of eight parts",
              "--part " + text);
}

/// Parts are consecutive, and the last one has the unknown users.
void keep_part(Audience& audience, AudiencePart part) {
  const auto border = [&](std::uint64_t k) {
    return audience.rows.begin() + static_cast<std::ptrdiff_t>(audience.rows.size() * k / part.count);
  };
  if (part.count > 1) audience.rows = std::vector(border(part.number - 1), border(part.number));
  if (part.number < part.count) audience.unknown.clear();
}

void check_arguments(const RecommendArguments& arguments) {
  const int ways =
      (arguments.users.empty() ? 0 : 1) + (arguments.users_file.empty() ? 0 : 1) + (arguments.history.empty() ? 0 : 1);
  if (ways > 1 || (ways == 0 && arguments.recent.empty())) {
    throw Error(ErrorCode::kBadInput, "pass exactly one of --users, --users-file and --history", "recommend");
  }
  if (arguments.min_value && arguments.history.empty()) {
    throw Error(ErrorCode::kBadInput, "this option filters the interactions of --history; pass --history too",
                "--min-value");
  }
  if (arguments.clip != "none" && arguments.clip != "range") {
    throw Error(ErrorCode::kBadInput, "must be none or range", "--clip " + arguments.clip);
  }
  if (arguments.clip == "range" && arguments.scores == "share") {
    throw Error(ErrorCode::kBadInput,
                "clipping applies to predicted ratings and cannot be combined with --scores share", "--clip range");
  }
  if (!arguments.users_file.empty()) require_data(arguments.users_file, "--users-file");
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
Audience audience_of_file(const std::string& file, IdFiles& lists, const Model& model, bool has_fallback,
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
  std::ranges::sort(list.rows, {}, [&](RowIndex user) { return model.user_ids.rank_order()[user]; });
  if (!has_fallback) list.unknown.clear();
  return {std::move(list.rows), std::move(list.unknown)};
}

/// The users of --recent are the default audience. Other unknown users need a fallback.
void add_recent_users(const RecommendArguments& arguments, const Catalog& catalog, const IdMap& recent,
                      Audience& audience, const Log& log) {
  if (arguments.users.empty() && arguments.users_file.empty() && arguments.history.empty()) {
    for (const RowIndex user : recent.used_rows()) {
      const std::optional<RowIndex> row = catalog.find(Side::kUsers, recent.text(user));
      row ? audience.rows.push_back(*row) : audience.unknown.push_back(recent.text(user));
    }
  }
  const auto is_absent = [&recent](const std::string& id) { return !recent.find(id); };
  const auto absent = std::ranges::find_if(audience.unknown, is_absent);
  if (absent == audience.unknown.end() || arguments.fallback == "popular") return;
  const std::string problem = fmt::format("neither the model nor {} knows the user {:.100}", arguments.recent, *absent);
  if (!arguments.users.empty()) throw Error(ErrorCode::kBadInput, problem, "--users");
  log.warn(fmt::format("{}; {} such users are skipped", problem, std::erase_if(audience.unknown, is_absent)));
}

void clip_to_ratings(const Model& model, ItemList& list) {
  for (float& score : list.scores) {
    score = std::clamp(static_cast<float>(score + list.offset), model.lowest_value, model.highest_value);
  }
  list.offset = 0.0;
}

/// Users with factors come first, then those whose factors are zero, and then unknown users.
void write_recommendations(ListSession& session, Audience audience, const RecommendArguments& arguments,
                           ListOutput& out) {
  ModelFactors& source = session.state.factors.value();
  ThreadPool& pool = session.state.engine.pool();
  const Model& model = source.catalog().model();
  const ScoreKind scores = parse_scores(arguments, model);
  const bool has_fallback = session.options.popular_fallback;
  std::vector<QueryItemList> ready;
  std::vector<QueryItemList> postponed;
  const auto write = [&](std::vector<QueryItemList>& lists) {
    out.write_lists(lists, model.item_ids, pool, &source.catalog());
    lists.clear();
  };
  const auto write_batch = [&](std::span<const ListRequest> requests, std::span<ItemList> lists) {
    if (scores == ScoreKind::kShare) convert_to_percentiles(source, requests, lists, pool);
    for (std::size_t k = 0; k < lists.size(); ++k) {
      std::string name = subject_id(requests[k], model.user_ids);
      if (lists[k].missing_factors == MissingFactors::kNoInteractions) {
        if (has_fallback) postponed.push_back({std::move(name), std::move(lists[k])});
        continue;
      }
      if (lists[k].missing_factors == MissingFactors::kUnknownId && !postponed.empty()) {
        write(ready);
        write(postponed);
      }
      if (lists[k].missing_factors == MissingFactors::kNone && scores == ScoreKind::kRating)
        clip_to_ratings(model, lists[k]);
      ready.push_back({std::move(name), std::move(lists[k])});
    }
    write(ready);
  };
  audience.rows.insert(audience.rows.end(), audience.unknown.size(), kNoRow);
  session.visit_lists(Side::kUsers, {audience.rows, audience.unknown}, write_batch);
  write(postponed);
}

}  // namespace

void run_recommend(const RecommendArguments& arguments, Console& console) {
  const ListFormat format = arguments.list.chosen_format();  // what is wrong is said before anything is read
  check_arguments(arguments);
  const AudiencePart part = parse_part(arguments.part);
  ListArguments list = arguments.list;
  // Parts of a text output are concatenated, so only the first has the header.
  if (part.number > 1 && (format == ListFormat::kTsv || format == ListFormat::kCsv)) list.writes_header = false;
  ListOutput out(list, with_title_column({"user", "item", "score"}, arguments.catalog.file),
                 checked_inputs(arguments, {"--users-file", arguments.users_file}), console);
  const Log& log = console.log;
  ListSession session(arguments, arguments.include_seen, log);
  const Model& model = session.catalog.model();
  out.use_id_types(model, {Side::kUsers, Side::kItems});
  (void)parse_scores(arguments, model);
  const bool keeps_unknown = session.options.popular_fallback || !arguments.recent.empty();
  Audience audience;
  if (!arguments.users_file.empty()) {
    audience = audience_of_file(arguments.users_file, session.files, model, keeps_unknown, log);
  } else if (arguments.users == std::vector<std::string>{"all"}) {
    audience.rows = model.user_ids.used_rows();
  } else if (!arguments.users.empty()) {
    audience.rows =
        rows_of(arguments.users, model.user_ids, "--users", "pass a file with their interactions as --history",
                keeps_unknown ? &audience.unknown : nullptr);
  }
  session.read_files();
  const ListInputs& inputs = session.question.inputs;
  if (inputs.histories != nullptr) audience.rows = inputs.histories->ids.used_rows();
  if (inputs.recent != nullptr) add_recent_users(arguments, session.catalog, inputs.recent->ids(), audience, log);
  keep_part(audience, part);
  write_recommendations(session, std::move(audience), arguments, out);
  out.finish();
}

}  // namespace concerto
