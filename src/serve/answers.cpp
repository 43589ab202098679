// Asks that choose among the same items are ranked together, so that a batch reads them once.
#include "serve/answers.hpp"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "serve/requests.hpp"
#include "serve/subjects.hpp"
#include "setup/json_text.hpp"

namespace concerto::serve {
namespace {

/// Between two looks at the clock.
constexpr std::size_t kAsksAtATime = 256;

struct ListedItem {
  RowIndex item = kNoRow;
  float score = 0.0F;
};
using ItemList = std::vector<ListedItem>;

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
  Answerer(const Query& query, const View& view, Backend& backend, Deadline deadline)
      : query_(query),
        view_(view),
        catalog_(view.catalog()),
        deadline_(deadline),
        subjects_(subjects_of(query, view, backend, deadline)),
        lookup_(catalog_),
        lists_(query.asks.size()) {
    if (query.kind == Query::Kind::kScore) return;
    // Lists of about one length, lest one long one make all so.
    std::map<std::pair<const void*, int>, std::vector<RowIndex>> alike;
    for (RowIndex place = 0; place < query.asks.size(); ++place) {
      const Ask& ask = query.asks[place];
      if (!subjects_.list[place].problem) alike[{ask.allow.get(), std::ilogb(ask.top)}].push_back(place);
    }
    for (const auto& [key, places] : alike) rank_alike(places);
  }

  /// The members of one result.
  [[nodiscard]] std::string result(RowIndex place) {
    const Ask& ask = query_.asks[place];
    const Subject& subject = subjects_.list[place];
    std::string text = fmt::format(R"("{}":{},)", is_similar() ? "item" : "user", ask.id ? id_text(*ask.id) : "null");
    if (subject.problem && !ask.falls_back) {
      if (!query_.is_batch) throw Refusal(*subject.problem);
      return text + error_member(subject.problem->code(), subject.problem->what());
    }
    const double offset =
        is_similar() || subject.problem ? 0.0 : catalog_.model().objective.mean + subjects_.factors.bias(place);
    if (query_.kind == Query::Kind::kScore) {
      text += fmt::format(R"("items":[{}])", scores_of(place, offset));
    } else {
      text += fmt::format(R"("items":[{}])", elements_of(subject.problem ? popular_for(place) : lists_[place], offset));
    }
    if (subject.problem) text += R"(,"fallback":"popular")";
    const std::size_t unknown = subject.unknown_items + lookup_.of(ask.allow).unknown + lookup_.of(ask.exclude).unknown;
    return unknown > 0 ? fmt::format(R"({},"unknown_items":{})", text, unknown) : text;
  }

 private:
  [[nodiscard]] bool is_similar() const { return query_.kind == Query::Kind::kSimilar; }

  [[nodiscard]] std::vector<RowIndex> left_out_for(RowIndex place) {
    std::vector<RowIndex> all;
    std::ranges::set_union(subjects_.list[place].met, lookup_.of(query_.asks[place].exclude).rows,
                           std::back_inserter(all));
    return all;
  }

  void rank_alike(std::span<const RowIndex> places) {
    const Ids& allow = query_.asks[places.front()].allow;
    std::optional<Segment> allowed;
    if (allow) allowed.emplace(lookup_.of(allow).rows, view_.factors(Side::kItems, lookup_.of(allow).rows), catalog_);
    for (std::size_t first = 0; first < places.size(); first += kAsksAtATime) {
      const auto some = places.subspan(first, std::min(kAsksAtATime, places.size() - first));
      FactorTable queries(catalog_.shape(some.size()));
      CompressedMatrix exclude{queries.rows(), catalog_.ids(Side::kItems).size(), {0}, {}, {}};
      std::uint32_t top = 0;
      for (RowIndex k = 0; k < queries.rows(); ++k) {
        copy_factors(subjects_.factors, some[k], queries, k);
        std::ranges::copy(left_out_for(some[k]), std::back_inserter(exclude.columns));
        exclude.offsets.push_back(exclude.columns.size());
        top = std::max(top, query_.asks[some[k]].top);
      }
      const auto visit = [&](const Segment& segment) {
        require_time(deadline_);
        const std::uint32_t count = std::min(top, segment.factors().rows());
        const TopKResult best = segment.best(queries, exclude.view(), count, is_similar());
        for (std::size_t k = 0; k < some.size(); ++k) merge(some[k], best, k * count, count);
      };
      allowed ? visit(*allowed) : view_.for_each_segment(visit);
    }
  }

  void merge(RowIndex place, const TopKResult& best, std::size_t first, std::size_t count) {
    ItemList& list = lists_[place];
    const auto before = std::ssize(list);
    for (std::size_t k = first; k < first + count && best.candidates[k] != kNoRow; ++k) {
      list.push_back({best.candidates[k], best.scores[k]});
    }
    const std::span<const RowIndex> order = catalog_.ids(Side::kItems).rank_order();
    std::inplace_merge(list.begin(), list.begin() + before, list.end(),
                       [order](const ListedItem& a, const ListedItem& b) {
                         return a.score != b.score ? a.score > b.score : order[a.item] < order[b.item];
                       });
    list.resize(std::min<std::size_t>(list.size(), query_.asks[place].top));
  }

  [[nodiscard]] ItemList popular_for(RowIndex place) {
    const Ask& ask = query_.asks[place];
    if (catalog_.model().item_counts.empty()) {
      throw Refusal(422, "invalid",
                    "fallback=popular requires the interaction counts of the items, which this older model does not "
                    "store; retrain the model");
    }
    require_time(deadline_);
    std::optional<PopularItems> allowed;
    if (ask.allow) {
      std::vector<RowIndex> items = lookup_.of(ask.allow).rows;
      std::erase_if(items, [this](RowIndex item) { return !catalog_.is_listed(item); });
      allowed.emplace(catalog_.model(), items, "fallback");
    }
    const PopularItems::List best = (allowed ? *allowed : catalog_.popular()).best(left_out_for(place), ask.top);
    ItemList list;
    for (std::size_t k = 0; k < best.items.size(); ++k) list.push_back({best.items[k], best.scores[k]});
    return list;
  }

  [[nodiscard]] std::string elements_of(const ItemList& list, double offset) const {
    std::string text;
    for (const auto& [item, score] : list) {
      add_element(text, fmt::format(R"({{"item":{},"score":{}}})", id_text(catalog_.ids(Side::kItems).text(item)),
                                    number_text(static_cast<float>(score + offset))));
    }
    return text;
  }

  [[nodiscard]] std::string scores_of(RowIndex place, double offset) {
    require_time(deadline_);
    const Ids& ids = query_.asks[place].items;
    const std::vector<RowIndex>& rows = lookup_.of(ids).rows;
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

  const Query& query_;
  const View& view_;
  const Catalog& catalog_;
  Deadline deadline_;
  Subjects subjects_;
  ItemLookup lookup_;
  std::vector<ItemList> lists_;  ///< by ask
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

std::string answer(const Query& query, const Reading& reading, Backend& backend, Deadline deadline) {
  const View& view = *reading.view;
  std::string members;
  if (query.kind == Query::Kind::kFactors) {
    members = fmt::format(R"({},{},"mean":{})", factors_member(view, Side::kUsers, query.users),
                          factors_member(view, Side::kItems, query.items), view.catalog().model().objective.mean);
  } else if (Answerer answerer(query, view, backend, deadline); query.is_batch) {
    for (RowIndex place = 0; place < query.asks.size(); ++place)
      add_element(members, "{" + answerer.result(place) + "}");
    members = fmt::format(R"("results":[{}])", members);
  } else {
    members = answerer.result(0);
  }
  return fmt::format(R"({{{},"level":"{}","version":{},"lag":{},"age_seconds":{:.3f}}})", members,
                     to_string(query.level), id_text(reading.version), reading.lag, reading.age_seconds) +
         '\n';
}

}  // namespace concerto::serve
