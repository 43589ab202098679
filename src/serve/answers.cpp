// Translates a query into requests for lists, and the results into JSON.
#include "serve/answers.hpp"

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "recommend/cold_rows.hpp"
#include "recommend/lists.hpp"
#include "serve/requests.hpp"
#include "setup/json_text.hpp"

namespace concerto::serve {
namespace {

/// With the fewest digits that give this float again.
std::string number_text(float value) {
  return std::isfinite(value) ? fmt::format("{}", value) : "null";
}

/// Most ids need no escaping.
std::string id_text(const std::string& id) {
  const auto is_plain = [](char letter) { return letter >= ' ' && letter <= '~' && letter != '"' && letter != '\\'; };
  return std::ranges::all_of(id, is_plain) ? '"' + id + '"' : json_quote(id);
}

void add_element(std::string& list, const std::string& element) {
  if (!list.empty()) list += ',';
  list += element;
}

/// What a list or a user's scores are made of.
class Answerer {
 public:
  /// Counts its recommendations in `counts`.
  Answerer(const Query& query, const View& view, Backend& backend, Deadline deadline, Answer& counts)
      : counts_(counts),
        query_(query),
        view_(view),
        catalog_(view.catalog()),
        deadline_(deadline),
        side_(query.kind == Query::Kind::kSimilar ? Side::kItems : Side::kUsers),
        folded_(query.asks.size()) {
    std::vector<ListRequest> requests;
    requests.reserve(query.asks.size());
    for (RowIndex place = 0; place < query.asks.size(); ++place) requests.push_back(request_of(place, backend));
    if (query.kind == Query::Kind::kScore) {
      subjects_ = subjects_of(view, side_, requests);
      return;
    }
    try {
      lists_ = make_lists(view, side_, requests, [deadline] { require_time(deadline); });
    } catch (const Error& error) {
      if (error.where() != "fallback") throw;
      throw Refusal(422, "invalid",
                    "fallback=popular requires the interaction counts of the items, which this older model does not "
                    "store; retrain the model");
    }
  }

  /// The members of one result.
  [[nodiscard]] std::string result(RowIndex place) {
    const Ask& ask = query_.asks[place];
    const bool is_list = query_.kind != Query::Kind::kScore;
    const Lack lack = is_list ? lists_[place].lack : subjects_.lacks[place];
    std::string text = fmt::format(R"("{}":{},)", noun(), ask.id ? id_text(*ask.id) : "null");
    if (lack != Lack::kNone && !ask.falls_back) {
      if (!query_.is_batch) throw refusal_for(lack);
      const Refusal refusal = refusal_for(lack);
      return text + error_member(refusal.code(), refusal.what());
    }
    text += fmt::format(R"("items":[{}])", is_list ? elements_of(lists_[place]) : scores_of(place));
    if (lack != Lack::kNone) text += R"(,"fallback":"popular")";
    counts_.lists += query_.kind == Query::Kind::kRecommend ? 1 : 0;
    counts_.fallbacks += query_.kind == Query::Kind::kRecommend && lack != Lack::kNone ? 1 : 0;
    const std::size_t unknown =
        folded_[place].unknown_items + look_up(ask.allow).unknown + look_up(ask.exclude).unknown;
    return unknown > 0 ? fmt::format(R"({},"unknown_items":{})", text, unknown) : text;
  }

 private:
  struct FoundItems {
    std::vector<RowIndex> rows;  ///< ascending, each once
    std::size_t unknown = 0;
  };

  [[nodiscard]] const char* noun() const { return side_ == Side::kItems ? "item" : "user"; }

  /// A list of ids is looked up once, however many asks share it.
  [[nodiscard]] const FoundItems& look_up(const Ids& ids) {
    const auto [at, is_new] = found_.try_emplace(ids.get());
    FoundItems& found = at->second;
    if (!is_new || !ids) return found;
    for (const std::string& id : *ids) {
      if (const auto row = catalog_.find(Side::kItems, id)) found.rows.push_back(*row);
    }
    found.unknown = ids->size() - found.rows.size();
    std::ranges::sort(found.rows);
    found.rows.erase(std::unique(found.rows.begin(), found.rows.end()), found.rows.end());
    return found;
  }

  [[nodiscard]] ListRequest request_of(RowIndex place, Backend& backend) {
    const Ask& ask = query_.asks[place];
    ListRequest request{.exclude = look_up(ask.exclude).rows,
                        .allow = ask.allow ? &look_up(ask.allow).rows : nullptr,
                        .top = ask.top,
                        .include_seen = ask.include_seen,
                        .falls_back = ask.falls_back};
    if (ask.id) {
      request.row = catalog_.find(side_, *ask.id).value_or(kNoRow);
      request.id = *ask.id;
    }
    const bool has_own_factors = is_warm(catalog_.model(), Side::kUsers, request.row);
    if (!ask.history && (!ask.features || has_own_factors)) return request;
    const std::span<const HistoryEntry> history = ask.history ? *ask.history : std::span<const HistoryEntry>();
    require_time(deadline_);
    const bool is_implicit = catalog_.model().objective.is_implicit();
    if (!is_implicit && !std::ranges::all_of(history, [](const HistoryEntry& one) { return one.value.has_value(); })) {
      throw Refusal(422, "invalid",
                    R"(this model requires ratings; POST a history whose elements are {"item": ID, "value": NUMBER})");
    }
    const FoldIn& solve = view_.fold_in(backend);
    try {
      const FoldIn own =
          ask.features ? with_user_features(solve, catalog_.model(), *ask.features) : FoldIn(std::cref(solve));
      folded_[place] = fold_in_one(catalog_, history, own, backend);
    } catch (const Error& error) {
      if (error.code() != ErrorCode::kBadInput) throw;
      throw Refusal(422, "invalid", error.what());
    }
    request.folded = &folded_[place].factors;
    request.history = folded_[place].items;
    return request;
  }

  [[nodiscard]] Refusal refusal_for(Lack lack) const {
    if (lack == Lack::kNoInteractions) {
      return {422, "no_entries",
              "this user has no interactions that the model can use; pass fallback=popular to recommend popular items"};
    }
    const char* const remedy =
        side_ == Side::kUsers ? "; pass the user's history, or fallback=popular to recommend popular items" : "";
    return {404, fmt::format("unknown_{}", noun()), fmt::format("the model does not know this {}{}", noun(), remedy)};
  }

  [[nodiscard]] std::string elements_of(const ItemList& list) const {
    std::string text;
    for (std::size_t k = 0; k < list.items.size(); ++k) {
      add_element(text,
                  fmt::format(R"({{"item":{},"score":{}}})", id_text(catalog_.ids(Side::kItems).text(list.items[k])),
                              number_text(static_cast<float>(list.scores[k] + list.offset))));
    }
    return text;
  }

  [[nodiscard]] std::string scores_of(RowIndex place) {
    require_time(deadline_);
    const double offset = catalog_.model().objective.mean + subjects_.factors.bias(place);
    const Ids& ids = query_.asks[place].items;
    const std::vector<RowIndex>& rows = look_up(ids).rows;
    const FactorTable items = view_.factors(Side::kItems, rows);
    const std::span<const float> user = subjects_.factors.row(place);
    std::string text;
    for (const std::string& id : *ids) {
      std::string score = "null";
      if (const auto row = catalog_.find(Side::kItems, id)) {
        const auto at = static_cast<RowIndex>(std::ranges::lower_bound(rows, *row) - rows.begin());
        double sum = offset + items.bias(at);
        for (std::size_t k = 0; k < user.size(); ++k) sum += static_cast<double>(user[k]) * items.row(at)[k];
        score = number_text(static_cast<float>(sum));
      }
      add_element(text, fmt::format(R"({{"item":{},"score":{}}})", id_text(id), score));
    }
    return text;
  }

  Answer& counts_;
  const Query& query_;
  const View& view_;
  const Catalog& catalog_;
  Deadline deadline_;
  Side side_;
  std::map<const void*, FoundItems> found_;
  std::vector<FoldedUser> folded_;  ///< by ask, like the next two
  std::vector<ItemList> lists_;
  Subjects subjects_;  ///< for scores
};

std::string factors_member(const View& view, Side side, const std::vector<std::string>& ids) {
  std::vector<RowIndex> rows;
  for (const std::string& id : ids) {
    if (const auto row = view.catalog().find(side, id)) rows.push_back(*row);
  }
  const FactorTable table = view.factors(side, rows);
  const char* const word = side == Side::kUsers ? "user" : "item";
  std::string elements;
  RowIndex next = 0;
  for (const std::string& id : ids) {
    std::string rest = R"("factors":null,"bias":null)";
    if (view.catalog().find(side, id)) {
      std::string values;
      for (const float value : table.row(next)) add_element(values, number_text(value));
      rest = fmt::format(R"("factors":[{}],"bias":{})", values, number_text(table.bias(next++)));
    }
    add_element(elements, fmt::format(R"({{"{}":{},{}}})", word, id_text(id), rest));
  }
  return fmt::format(R"("{}s":[{}])", word, elements);
}

}  // namespace

std::string error_member(const std::string& code, const std::string& message) {
  return fmt::format(R"("error":{{"code":"{}","message":{}}})", code, json_quote(message));
}

Answer answer(const Query& query, const Reading& reading, Backend& backend, Deadline deadline) {
  const View& view = *reading.view;
  Answer made;
  std::string members;
  if (query.kind == Query::Kind::kFactors) {
    members = fmt::format(R"({},{},"mean":{})", factors_member(view, Side::kUsers, query.users),
                          factors_member(view, Side::kItems, query.items), view.catalog().model().objective.mean);
  } else if (Answerer answerer(query, view, backend, deadline, made); query.is_batch) {
    for (RowIndex place = 0; place < query.asks.size(); ++place)
      add_element(members, "{" + answerer.result(place) + "}");
    members = fmt::format(R"("results":[{}])", members);
  } else {
    members = answerer.result(0);
  }
  made.body = fmt::format(R"({{{},"level":"{}","version":{},"lag":{},"age_seconds":{:.3f}}})", members,
                          to_string(query.level), id_text(reading.version), reading.lag, reading.age_seconds) +
              '\n';
  return made;
}

}  // namespace concerto::serve
