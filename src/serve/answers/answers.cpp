// Translates a query into list requests, and their results into JSON.
#include "serve/answers/answers.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/json_text.hpp"
#include "events/interactions.hpp"
#include "recommend/request/audience.hpp"
#include "recommend/request/list_resolver.hpp"
#include "serve/answers/browsing.hpp"
#include "serve/answers/json_parts.hpp"
#include "serve/requests/requests.hpp"

namespace concerto::serve {
namespace {

bool returns_item_lists(const Query& query) {
  return query.kind == Query::Kind::kRecommend || query.kind == Query::Kind::kSimilar;
}

/// Builds the response to one query that asks for lists, scores, explanations or histories.
class ResponseBuilder {
 public:
  /// Resolves the ids of the query. Recommendation lists and fallbacks are later counted in `counts`.
  ResponseBuilder(const Question& question, Backend& backend, Answer& counts)
      : counts_(counts),
        query_(question.query),
        reading_(question.reading),
        view_(*question.reading.view),
        catalog_(view_.catalog()),
        backend_(backend),
        deadline_(question.deadline),
        side_(query_.side()),
        resolver_(view_, side_, {std::bind_front(&ResponseBuilder::fold_in, this), &backend, &reading_.live}) {
    if (query_.kind == Query::Kind::kHistory) return;
    try {
      for (const Subquery& ask : query_.subqueries) {
        requests.push_back(resolved_.emplace_back(&resolver_.resolve(ask))->request);
        if (query_.kind == Query::Kind::kAudience) requests.back().exclude = excluded_audience_users(ask);
      }
    } catch (const Error& error) {
      if (error.code() != ErrorCode::kBadInput) throw;
      throw Refusal(422, "invalid", error.what());
    }
  }

  /// Returns the JSON members of the response. Item lists that the caller has set are not computed again.
  [[nodiscard]] std::string json_members() {
    const auto check_time = [this] { check_request_deadline(deadline_); };
    try {
      if (query_.kind == Query::Kind::kAudience) lists = make_audiences(view_, requests, check_time);
      if (lists.empty() && returns_item_lists(query_)) lists = make_lists(view_, side_, requests, check_time);
    } catch (const Error& error) {
      if (error.where() != "fallback") throw;
      throw Refusal(422, "invalid",
                    "fallback=popular requires the interaction counts of the items, which this older model does not "
                    "store; retrain the model");
    }
    if (lists.empty()) subjects_ = gather_subject_factors(view_, side_, requests);
    std::string warnings;
    for (const std::string& warning : resolver_.warnings()) add_element(warnings, json_quote(warning));
    if (!warnings.empty()) warnings = fmt::format(R"(,"warnings":[{}])", warnings);
    if (!query_.is_batch) return result_members(0) + warnings;
    std::string results;
    for (RowIndex place = 0; place < query_.subqueries.size(); ++place)
      add_element(results, "{" + result_members(place) + "}");
    return fmt::format(R"("results":[{}]{})", results, warnings);
  }

  std::vector<ListRequest> requests;  ///< This and `lists` are either empty or indexed like `Query::subqueries`.
  std::vector<ItemList> lists;

 private:
  /// Returns the JSON members of the result for the subquery at index `place`.
  [[nodiscard]] std::string result_members(RowIndex place) {
    const Subquery& ask = query_.subqueries[place];
    std::string text = fmt::format(R"("{}":{},)", subject_key(), ask.id ? quote_json_id(*ask.id) : "null");
    if (query_.kind == Query::Kind::kHistory) {
      const std::string history = history_members(reading_, ask.id.value_or(""), ask.top);
      return text + (history.empty() ? error_for(MissingFactors::kUnknownId, ask) : history);
    }
    const MissingFactors lack = lists.empty() ? subjects_.missing_factors[place] : lists[place].missing_factors;
    if (lack != MissingFactors::kNone && !ask.falls_back) return text + error_for(lack, ask);
    text += fmt::format(R"("{}":[{}])", query_.kind == Query::Kind::kAudience ? "users" : "items",
                        lists.empty() ? format_scores(place) : format_list(lists[place]));
    if (lack != MissingFactors::kNone) text += R"(,"fallback":"popular")";
    counts_.lists += query_.kind == Query::Kind::kRecommend ? 1 : 0;
    counts_.fallbacks += query_.kind == Query::Kind::kRecommend && lack != MissingFactors::kNone ? 1 : 0;
    const std::size_t unknown = resolved_[place]->unknown_items;
    return unknown > 0 ? fmt::format(R"({},"unknown_items":{})", text, unknown) : text;
  }

  [[nodiscard]] const char* subject_key() const { return side_ == Side::kItems ? "item" : "user"; }

  [[nodiscard]] FactorTable fold_in(Backend& backend, const CompressedRows& history, const FactorTable* prior) const {
    check_request_deadline(deadline_);
    return view_.fold_in(backend)(backend, history, prior);
  }

  [[nodiscard]] std::span<const RowIndex> excluded_audience_users(const Subquery& ask) {
    std::vector<RowIndex>& rows = excluded_users_.emplace_back();
    const auto add = [&](const std::string& user) { rows.push_back(row_of_event_id(catalog_, Side::kUsers, user)); };
    std::ranges::for_each(reading_.live.erased, add);
    const EventValues values(catalog_.entry_rules(), !catalog_.model().objective.is_implicit());
    for (const StoredEvent& event : reading_.live.user(ask.id.value_or("")).events) {
      if (counts_as_seen(catalog_, ask, values.value_of(event))) add(event.user);
    }
    std::ranges::sort(rows);
    return rows;
  }

  /// Returns the JSON error member for one element of a batch. For a single query, throws the Refusal instead.
  [[nodiscard]] std::string error_for(MissingFactors lack, const Subquery& ask) const {
    if (!query_.is_batch) throw refusal_for(lack, ask);
    const Refusal refusal = refusal_for(lack, ask);
    return error_member(refusal.code(), refusal.what());
  }

  [[nodiscard]] Refusal refusal_for(MissingFactors lack, const Subquery& ask) const {
    if (lack == MissingFactors::kNoInteractions && ask.history) {
      return {422, "no_entries",
              "the history has no interactions that the model can use, and it replaces the stored user; pass new "
              "clicks of a known user as recent, or pass fallback=popular"};
    }
    if (lack == MissingFactors::kNoInteractions) {
      return {422, "no_entries",
              "this user has no interactions that the model can use; pass fallback=popular to recommend popular items"};
    }
    const char* const remedy = side_ == Side::kUsers && query_.kind != Query::Kind::kHistory
                                   ? "; pass the user's history, or fallback=popular to recommend popular items"
                                   : "";
    return {404, fmt::format("unknown_{}", subject_key()),
            fmt::format("the model does not know this {}{}", subject_key(), remedy)};
  }

  [[nodiscard]] std::string format_list(const ItemList& list) const {
    std::string text;
    for (std::size_t k = 0; k < list.items.size(); ++k) {
      const std::string name = query_.kind == Query::Kind::kAudience
                                   ? R"("user":)" + quote_json_id(catalog_.ids(Side::kUsers).text(list.items[k]))
                                   : item_members(catalog_, list.items[k]);
      text.append(k == 0 ? "{" : ",{").append(name).append(R"(,"score":)");
      text.append(format_json_float(static_cast<float>(list.scores[k] + list.offset))).append("}");
    }
    return text;
  }

  [[nodiscard]] std::string format_scores(RowIndex place) {
    check_request_deadline(deadline_);
    const double offset = catalog_.model().objective.mean + subjects_.factors.bias(place);
    const Ids& ids = query_.subqueries[place].items;
    const std::vector<RowIndex>& rows = resolver_.look_up_items(ids).rows;
    const FactorTable items = view_.factors(Side::kItems, rows);
    const std::span<const float> user = subjects_.factors.row(place);
    std::optional<ScoreExplainer> reasons;
    if (query_.kind == Query::Kind::kExplain)
      reasons.emplace(view_, requests[place].row, resolved_[place]->folded.row, resolved_[place]->recent, backend_);
    std::vector<WeightedItem> own;
    if (reasons && catalog_.repeat_count_rule()) gather_own_counts(catalog_.model(), requests[place], own);
    std::string text;
    for (const std::string& id : *ids) {
      std::string score = "null";
      const std::optional<RowIndex> row = catalog_.find(Side::kItems, id);
      if (row) {
        const auto at = static_cast<RowIndex>(std::ranges::lower_bound(rows, *row) - rows.begin());
        double sum = offset + items.bias(at);
        for (std::size_t k = 0; k < user.size(); ++k) sum += static_cast<double>(user[k]) * items.row(at)[k];
        score = format_json_float(static_cast<float>(sum));
        if (const float count = reasons ? count_of(own, *row) : 0.0F; count > 0.0F) {
          const double adds = adjustments_of(catalog_.model()).repeats.weight * count;
          score += fmt::format(R"(,"own_count":{},"own_count_adds":{})", format_json_float(count),
                               format_json_float(static_cast<float>(adds)));
        }
        if (reasons) score += reasons->explanation_member(*row, query_.subqueries[place].top, deadline_);
      }
      add_element(text, fmt::format(R"({{{},"score":{}}})", item_members(catalog_, row.value_or(kNoRow), &id), score));
    }
    return text;
  }

  Answer& counts_;
  const Query& query_;
  const Reading& reading_;
  const View& view_;
  const Catalog& catalog_;
  Backend& backend_;
  Deadline deadline_;
  Side side_;
  ListResolver resolver_;
  std::vector<const ResolvedList*> resolved_;  ///< Indexed like `requests`.
  SubjectFactors subjects_;                    ///< The users' factors, for queries that score given items.
  std::vector<std::vector<RowIndex>> excluded_users_;
};

std::string factors_member(const Reading& reading, Side side, const std::vector<std::string>& ids) {
  const View& view = *reading.view;
  const auto find = [&](const std::string& id) {
    return side == Side::kUsers && reading.live.erased.contains(id) ? std::nullopt : view.catalog().find(side, id);
  };
  std::vector<RowIndex> rows;
  for (const std::string& id : ids) {
    if (const auto row = find(id)) rows.push_back(*row);
  }
  const FactorTable table = view.factors(side, rows);
  const char* const word = side == Side::kUsers ? "user" : "item";
  std::string elements;
  RowIndex next = 0;
  for (const std::string& id : ids) {
    std::string rest = R"("factors":null,"bias":null)";
    if (find(id)) {
      std::string values;
      for (const float value : table.row(next)) add_element(values, format_json_float(value));
      rest = fmt::format(R"("factors":[{}],"bias":{})", values, format_json_float(table.bias(next++)));
    }
    add_element(elements, fmt::format(R"({{"{}":{},{}}})", word, quote_json_id(id), rest));
  }
  return fmt::format(R"("{}s":[{}])", word, elements);
}

/// Returns the JSON members for /model, /items and /factors, or an empty string for a query that needs a
/// `ResponseBuilder`.
std::string direct_response_members(const Query& query, const Reading& reading) {
  if (query.kind == Query::Kind::kModel) return model_members(reading);
  if (query.kind == Query::Kind::kItems)
    return item_search_members(reading.view->catalog(), query.search, query.subqueries.front().top);
  if (query.kind != Query::Kind::kFactors) return {};
  return fmt::format(R"({},{},"mean":{})", factors_member(reading, Side::kUsers, query.users),
                     factors_member(reading, Side::kItems, query.items),
                     reading.view->catalog().model().objective.mean);
}

/// Ranks the lists of several response builders in one batch. If this fails, each builder later ranks alone and gets
/// its own error.
void rank_jointly(const View& view, Side side, std::span<ResponseBuilder* const> answerers, Deadline deadline) try {
  std::vector<ListRequest> requests;
  for (const ResponseBuilder* one : answerers)
    requests.insert(requests.end(), one->requests.begin(), one->requests.end());
  std::vector<ItemList> lists = make_lists(view, side, requests, [deadline] { check_request_deadline(deadline); });
  auto next = std::make_move_iterator(lists.begin());
  for (ResponseBuilder* one : answerers) {
    one->lists.assign(next, next + std::ssize(one->requests));
    next += std::ssize(one->requests);
  }
} catch (const std::exception&) {
  for (ResponseBuilder* one : answerers) one->lists.clear();
}

}  // namespace

std::string error_member(const std::string& code, const std::string& message) {
  return fmt::format(R"("error":{{"code":"{}","message":{}}})", code, json_quote(message));
}

std::vector<Answer> answer_questions(std::span<const Question> questions, Backend& backend) {
  std::vector<Answer> answers(questions.size());
  std::vector<std::optional<ResponseBuilder>> answerers(questions.size());
  const auto for_each_open = [&](const auto& step) {
    for (std::size_t k = 0; k < questions.size(); ++k) {
      try {
        if (!answers[k].error) step(questions[k], answerers[k], answers[k]);
      } catch (const std::exception&) {
        answers[k].error = std::current_exception();
      }
    }
  };
  std::map<std::pair<const View*, Side>, std::vector<ResponseBuilder*>> groups;
  Deadline last{};
  for_each_open([&](const Question& question, std::optional<ResponseBuilder>& answerer, Answer& made) {
    made.body = direct_response_members(question.query, question.reading);
    if (!made.body.empty()) return;
    answerer.emplace(question, backend, made);
    if (returns_item_lists(question.query))
      groups[{question.reading.view.get(), question.query.side()}].push_back(&*answerer);
    last = std::max(last, question.deadline);
  });
  for (const auto& [key, group] : groups) {
    if (group.size() > 1) rank_jointly(*key.first, key.second, group, last);
  }
  for_each_open([](const Question& question, std::optional<ResponseBuilder>& answerer, Answer& made) {
    const Reading& reading = question.reading;
    made.body = fmt::format(R"({{{},"level":"{}","version":{},"lag":{},"age_seconds":{:.3f}}})",
                            answerer ? answerer->json_members() : made.body, to_string(question.query.level),
                            quote_json_id(reading.version), reading.lag, reading.age_seconds) +
                '\n';
  });
  return answers;
}

}  // namespace concerto::serve
