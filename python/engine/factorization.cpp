// Implements the Python bindings of `Recommender`. Arguments already have the right types when they get here. An
// invalid value throws `Error`, which Python sees as a ValueError.
#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <nanobind/stl/map.h>

#include "concerto/library/recommender.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "api/entries.hpp"
#include "arrays.hpp"
#include "bindings.hpp"
#include "load/model_files.hpp"
#include "messages.hpp"
#include "model/lineage.hpp"

namespace concerto::python {
namespace {

using namespace nb::literals;
using Texts = std::vector<std::string>;

nb::object ids_by_row(const IdMap& ids) {
  if (ids.kind() == IdKind::kLabel) {
    nb::list texts;
    for (RowIndex row = 0; row < ids.size(); ++row) texts.append(ids.text(row));
    return texts;
  }
  Output<std::int64_t, 1> numbers(ids.size());
  for (RowIndex row = 0; row < ids.size(); ++row) numbers.data()[row] = static_cast<std::int64_t>(*ids.number(row));
  return nb::cast(numbers.release());
}

const IdMap& side_ids(const Recommender& model, bool of_users) {
  return of_users ? model.model().user_ids : model.model().item_ids;
}

IdType side_id_type(const Recommender& model, bool of_users) {
  return of_users ? model.model().user_id_type : model.model().item_id_type;
}

/// Returns the rows that the Python model exposes in its learned attributes (ids, factors and biases), in the order of
/// those attributes. An empty result means all rows in their stored order.
///
/// For a model that was trained on a sparse matrix, the rows follow the order of that matrix. If the ids are strings of
/// digits, training treats them as numbers and also creates rows for unused numbers, which are omitted here.
std::vector<RowIndex> exposed_rows(const IdMap& ids, IdType type) {
  if (type != IdType::kPosition)
    return type == IdType::kString && ids.used() < ids.size() ? ids.used_rows() : std::vector<RowIndex>();
  std::vector<RowIndex> rows(ids.row_order().begin(), ids.row_order().end());
  if (ids.kind() != IdKind::kLabel) return rows;
  std::vector<std::uint64_t> numbers(ids.size(), UINT64_MAX);  // Ids that are not matrix indices sort last.
  for (const RowIndex row : rows) {
    const std::string id = ids.text(row);
    std::from_chars(id.data(), id.data() + id.size(), numbers[row]);
  }
  std::ranges::stable_sort(rows, {}, [&numbers](RowIndex row) { return numbers[row]; });
  return rows;
}

/// Returns an array with `find(k)` for each k below `count`. An id that `find` does not know gives `kNoRow`.
template <class Find>
Output<std::uint32_t, 1>::Array rows_of_ids(std::size_t count, const Find& find) {
  Output<std::uint32_t, 1> rows(count);
  for (std::size_t k = 0; k < count; ++k) rows.data()[k] = find(k).value_or(kNoRow);
  return rows.release();
}

/// Returns a read-only NumPy view of a factor matrix, with padded rows. The view keeps the model `owner` alive.
auto numpy_factor_view(const nb::object& owner, const FactorTable& table) {
  return nb::ndarray<const float, nb::numpy, nb::ndim<2>>(table.data(), {table.rows(), table.rank()}, owner,
                                                          {static_cast<std::int64_t>(table.stride()), 1});
}

auto numpy_bias_view(const nb::object& owner, const FactorTable& table) {
  return nb::ndarray<const float, nb::numpy, nb::ndim<1>>(table.biases().data(), {table.biases().size()}, owner);
}

/// Returns the lists as a tuple of two arrays (rows, scores). Short lists are padded with -1 and NaN.
nb::tuple lists_to_arrays(const RowLists& lists, std::size_t queries) {
  Output<std::int64_t, 2> items(queries, lists.count);
  Output<float, 2> scores(queries, lists.count);
  for (std::size_t place = 0; place < lists.items.size(); ++place) {
    items.data()[place] = lists.items[place] == kNoRow ? -1 : static_cast<std::int64_t>(lists.items[place]);
    scores.data()[place] = lists.items[place] == kNoRow ? std::nanf("") : lists.scores[place];
  }
  return nb::make_tuple(items.release(), scores.release());
}

Side side_from_flag(bool of_users) {
  return of_users ? Side::kUsers : Side::kItems;
}

/// Opens the model at `path`. `settings` supplies the `compute` options and the key for encryption at rest. If the
/// `concerto` command has just trained the model, `trained_on` supplies the original types and spellings of the ids.
Recommender open_recommender(const std::string& path, const concerto::Settings& settings,
                             const std::optional<const Ratings*>& trained_on) {
  const Config config = make_config(settings);
  return without_gil([&] {
    const SharedKey key = AtRestKey::held_or_read(config.security.at_rest_key);
    Model model = open_model(path, "Recommender::open", 2, SeenPart::kPairsAndValues);
    if (trained_on) {
      // The Python package set this key, not the user.
      if (model.given_keys) std::erase(*model.given_keys, "output.keep_seen");
      restore_ids(model, **trained_on);
    }
    return Recommender::from_model(std::move(model), config.compute);
  });
}

/// Wraps the arrays without copying the factors. `ids` may be absent, and `biases` may be empty.
GivenFactors wrap_factor_arrays(const FactorArray& factors, const std::optional<const IdArray*>& ids,
                                const Input<float, 1>& biases) {
  return {{factors.data(), factors.size()},
          static_cast<std::uint32_t>(factors.shape(1)),
          ids ? **ids : IdArray{.values = {}, .names = {}, .type = IdType::kInteger},
          {biases.data(), biases.size()}};
}

Recommender recommender_from_factors(const FactorArray& user_factors, const std::optional<const IdArray*>& user_ids,
                                     const Input<float, 1>& user_biases, const FactorArray& item_factors,
                                     const std::optional<const IdArray*>& item_ids, const Input<float, 1>& item_biases,
                                     double mean, const concerto::Settings& settings) {
  const Config config = make_config(settings);
  const GivenFactors users = wrap_factor_arrays(user_factors, user_ids, user_biases);
  const GivenFactors items = wrap_factor_arrays(item_factors, item_ids, item_biases);
  return without_gil([&] { return Recommender::from_factors(users, items, config, mean); });
}

/// Converts a Python `_model_helpers.ListOptions` object, which must outlive the result.
RecommendOptions read_recommend_options(nb::handle given) {
  const auto ratings = [given](const char* name) {
    return given.attr(name).is_none() ? nullptr : nb::cast<const Ratings*>(given.attr(name));
  };
  const auto among = nb::cast<Input<std::uint32_t, 1>>(given.attr("among"), false);
  RecommendOptions options{.count = nb::cast<std::size_t>(given.attr("top")),
                           .include_seen = nb::cast<bool>(given.attr("include_seen")),
                           .exclude = ratings("exclude"),
                           .among = {among.data(), among.shape(0)},
                           .min_count = nb::cast<std::uint32_t>(given.attr("min_count")),
                           .popular_fallback = nb::cast<bool>(given.attr("falls_back")),
                           .recent = ratings("recent"),
                           .catalog = {.cap = nb::cast<Texts>(given.attr("caps"))},
                           .overlap = nb::cast<double>(given.attr("overlap")),
                           .offset = nb::cast<std::size_t>(given.attr("offset")),
                           .exclude_items = nb::cast<Texts>(given.attr("exclude_items")),
                           .history = ratings("history")};
  for (const nb::handle one : given.attr("conditions")) {
    options.catalog.conditions.push_back(
        {nb::cast<std::string>(one[0]), nb::cast<std::string>(one[1]), nb::cast<Texts>(one[2])});
  }
  return options;
}

/// Runs `work(options)` without the GIL, forwards its log messages to Python, and returns its result.
template <class Work>
auto run_with_options(nb::handle given, const Work& work) {
  RecommendOptions options = read_recommend_options(given);
  return run_with_log([&](const Log& log) {
    options.log = log;
    return work(options);
  });
}

using ScoredIds = std::vector<std::pair<std::string, double>>;

ScoredIds to_score_pairs(const std::vector<ScoredItem>& list) {
  ScoredIds pairs;
  for (const ScoredItem& one : list) pairs.emplace_back(one.item, one.score);
  return pairs;
}

nb::dict evaluation_counts(const MetricValues& values) {
  nb::dict counts;
  counts["users_evaluated"] = values.users_evaluated;
  counts["users_skipped"] = values.users_skipped;
  counts["ranked_one_in"] = values.ranked_one_in;
  counts["unknown_users"] = values.unknown_users;
  counts["unknown_entries"] = values.unknown_entries;
  return counts;
}

constexpr std::array kBaselines{
    std::pair("popularity", &Evaluation::popularity), std::pair("recent_popularity", &Evaluation::recent_popularity),
    std::pair("item_to_item", &Evaluation::item_to_item), std::pair("other_lists", &Evaluation::other_lists),
    std::pair("own_most_frequent", &Evaluation::own_most_frequent)};

/// Returns the tuple (metrics, baselines by name, counts by name, standard errors, parts). `parts` maps the name of
/// each part of the test set to a tuple of the first four values for that part.
nb::tuple evaluation_to_tuple(const Evaluation& evaluation) {
  nb::dict parts;
  for (const PartMetrics& part : evaluation.parts) {
    nb::dict baselines;
    for (const auto& [name, member] : kPartBaselines) {
      if (const auto& baseline = part.*member) baselines[name] = baseline->values;
    }
    parts[part.name.c_str()] =
        nb::make_tuple(part.model.values, baselines, evaluation_counts(part.model), part.model.standard_errors);
  }
  nb::dict baselines;
  for (const auto& [name, member] : kBaselines) {
    if (const auto& baseline = evaluation.*member) baselines[name] = baseline->values;
  }
  return nb::make_tuple(evaluation.model.values, baselines, evaluation_counts(evaluation.model),
                        evaluation.model.standard_errors, parts);
}

/// Evaluates the model on `held_out`. Returns a tuple of the summary (see `evaluation_to_tuple`), the rows of the
/// evaluated users, `Evaluation::user_ids`, and a dict with the per-user values of each metric.
nb::tuple evaluate_ratings(const Recommender& self, const Ratings& held_out,
                           const std::optional<const Ratings*>& trained, const std::vector<std::string>& metrics,
                           bool clip, bool item_to_item, std::optional<bool> include_seen,
                           const std::optional<const Ratings*>& lists, bool per_user, nb::handle given) {
  const Evaluation evaluation = run_with_options(given, [&](const RecommendOptions& options) {
    return self.evaluate_with(held_out, {metrics, trained.value_or(nullptr), clip, item_to_item, options.log,
                                         include_seen, lists.value_or(nullptr), per_user, options});
  });
  nb::dict columns;
  const auto add_columns = [&](const std::string& prefix, const MetricValues& values) {
    if (!per_user || values.users != evaluation.model.users) return;
    for (const auto& [metric, column] : values.by_user) columns[(prefix + metric).c_str()] = column;
  };
  add_columns("", evaluation.model);
  for (const auto& [name, member] : kBaselines) {
    if (const auto& baseline = evaluation.*member) add_columns(name + std::string("_"), *baseline);
  }
  return nb::make_tuple(evaluation_to_tuple(evaluation), evaluation.model.users, evaluation.user_ids, columns);
}

void bind_lists(nb::class_<Recommender>& model) {
  using Rows = Input<std::uint32_t, 1>;
  using User = std::optional<std::string>;
  model.def("recommend", [](const Recommender& self, const Rows& users, const Texts& other_ids, nb::handle given) {
    const auto work = [&](const RecommendOptions& options) {
      return self.recommend_rows_with({users.data(), users.size()}, options, other_ids);
    };
    return lists_to_arrays(run_with_options(given, work), users.size());
  });
  model.def("recommend_from", [](const Recommender& self, const Ratings& histories, nb::handle given) {
    const auto work = [&](const RecommendOptions& options) { return self.recommend_from_with(histories, options); };
    std::vector<std::pair<std::string, ScoredIds>> lists;
    for (const auto& [user, list] : run_with_options(given, work)) lists.emplace_back(user, to_score_pairs(list));
    return lists;
  });
  const auto similar = [](const Recommender& self, const std::string& item, nb::handle given, const User& user) {
    const auto work = [&](const RecommendOptions& options) { return self.similar_items({item}, options, user); };
    return to_score_pairs(run_with_options(given, work).front());
  };
  model.def("similar", similar, "item"_a, "options"_a, "user"_a.none());
  const auto similar_items = [](const Recommender& self, const Rows& items, nb::handle given, const User& user) {
    const auto work = [&](const RecommendOptions& options) {
      return self.similar_rows_with({items.data(), items.size()}, options, user);
    };
    return lists_to_arrays(run_with_options(given, work), items.size());
  };
  model.def("similar_items", similar_items, "items"_a, "options"_a, "user"_a.none());
  model.def("similar_users", [](const Recommender& self, const Rows& users, std::size_t count) {
    const auto work = [&] { return self.similar_rows(Side::kUsers, {users.data(), users.size()}, count); };
    return lists_to_arrays(without_gil(work), users.size());
  });
}

void bind_model_operations(nb::class_<Recommender>& model) {
  model
      .def("audience",
           [](const Recommender& self, const std::string& item, std::size_t count, bool include_seen) {
             return to_score_pairs(without_gil([&] { return self.audience(item, count, include_seen); }));
           })
      .def("set_catalog",
           [](Recommender& self, const std::string& path, const std::string& encoding) {
             BufferedLog messages;
             without_gil([&] { self.set_catalog(path, messages.log(), encoding); });
             messages.forward_to_python();
           })
      .def("clone", [](const Recommender& self) { return without_gil([&] { return self.clone(); }); })
      .def("has_catalog", [](const Recommender& self) { return without_gil([&] { return self.has_catalog(); }); })
      .def("titles",
           [](const Recommender& self, const std::vector<std::string>& items) {
             return without_gil([&] { return self.titles(items); });
           })
      .def(
          "updated",
          [](const Recommender& self, const Ratings& added, const std::optional<const Ratings*>& history,
             const std::string& store) {
            return run_with_log([&](const Log& log) {
              return self.updated(added, {history.value_or(nullptr), log, store});
            });
          },
          "added"_a, "history"_a.none(), "event_store"_a)
      .def(
          "with_added",
          [](const Recommender& self, const std::string& items, const std::string& users) {
            return run_with_log([&](const Log& log) { return self.with_added({items, users, log}); });
          },
          "item_features"_a, "user_features"_a)
      .def("without",
           [](const Recommender& self, const std::vector<std::string>& users, const std::vector<std::string>& items) {
             return run_with_log([&](const Log& log) { return self.without({users, items, log}); });
           })
      .def(
          "explain",
          [](const Recommender& self, const std::string& user, const std::string& item,
             const std::optional<const Ratings*>& entries) {
            return to_score_pairs(
                without_gil([&] { return entries ? self.explain(user, item, **entries) : self.explain(user, item); }));
          },
          "user"_a, "item"_a, "entries"_a.none())
      .def("own_counts",
           [](const Recommender& self, const std::string& user) {
             return to_score_pairs(without_gil([&] { return self.own_counts(user); }));
           })
      .def("evaluate", &evaluate_ratings, "held_out"_a, "trained"_a.none(), "metrics"_a, "clip"_a, "item_to_item"_a,
           "include_seen"_a.none(), "lists"_a.none(), "per_user"_a, "options"_a)
      .def("read_lists", [](const Recommender& self,
                            const std::string& path) { return without_gil([&] { return self.read_lists(path); }); })
      .def("choices", &Recommender::choices)
      .def("test_evaluation", [](const Recommender& self) { return evaluation_to_tuple(self.test_evaluation()); })
      .def(
          "read",
          [](const Recommender& self, const std::string& path, const concerto::Settings& layout, bool only_pairs) {
            const Config config = make_config(layout);
            return without_gil([&] { return self.read(path, config.data, only_pairs); });
          },
          "path"_a, "layout"_a, "only_pairs"_a);
}

void bind_model_accessors(nb::class_<Recommender>& type) {
  type.def(
          "ids", [](const Recommender& self, bool of_users) { return ids_by_row(side_ids(self, of_users)); },
          "of_users"_a)
      .def(
          "rows_of_numbers",
          [](const Recommender& self, bool of_users, const Int64Array& numbers) {
            const IdMap& known = side_ids(self, of_users);
            return rows_of_ids(numbers.shape(0), [&](std::size_t k) {
              const std::int64_t number = numbers.data()[k];
              return number < 0 ? known.find(std::to_string(number)) : known.find(static_cast<std::uint64_t>(number));
            });
          },
          "of_users"_a, "numbers"_a)
      .def(
          "rows_of_texts",
          [](const Recommender& self, bool of_users, const std::vector<std::string>& texts) {
            const IdMap& known = side_ids(self, of_users);
            const bool has_strings = side_id_type(self, of_users) == IdType::kString;
            return rows_of_ids(texts.size(), [&](std::size_t k) {
              const std::optional<RowIndex> row = known.find(texts[k]);
              return row && has_strings && !known.is_used(*row) ? std::nullopt : row;
            });
          },
          "of_users"_a, "texts"_a)
      .def(
          "factors",
          [](const nb::object& self, bool of_users) {
            const Model& model = nb::cast<const Recommender&>(self).model();
            return numpy_factor_view(self, of_users ? model.users : model.items);
          },
          "of_users"_a)
      .def(
          "biases",
          [](const nb::object& self, bool of_users) {
            const Model& model = nb::cast<const Recommender&>(self).model();
            return numpy_bias_view(self, of_users ? model.users : model.items);
          },
          "of_users"_a)
      .def("mean", [](const Recommender& self) { return self.model().objective.mean; })
      .def("config", [](const Recommender& self) { return self.model().config.json(); })
      .def("is_implicit", [](const Recommender& self) { return self.model().objective.is_implicit(); })
      .def(
          "unused",
          [](const Recommender& self, bool of_users) {
            const IdMap& ids = side_ids(self, of_users);
            Output<std::uint32_t, 1> rows(ids.size() - ids.used());
            std::uint32_t* next = rows.data();
            for (RowIndex row = 0; row < ids.size(); ++row) {
              if (!ids.is_used(row)) *next++ = row;
            }
            return rows.release();
          },
          "of_users"_a)
      .def("shown_rows",
           [](const Recommender& self, bool of_users) {
             const std::vector<RowIndex> rows = exposed_rows(side_ids(self, of_users), side_id_type(self, of_users));
             return rows_of_ids(rows.size(), [&rows](std::size_t place) { return std::optional(rows[place]); });
           })
      .def("has_seen", [](const Recommender& self) { return self.model().seen != nullptr; })
      .def("given_keys", [](const Recommender& self) { return self.model().given_keys; })
      .def(
          "has_integer_ids",
          [](const Recommender& self, bool of_users) {
            const IdType id_type = side_id_type(self, of_users);
            return id_type == IdType::kUnknown ? std::nullopt : std::optional(is_integer(id_type));
          },
          "of_users"_a)
      .def(
          "publish",
          [](const Recommender& self, const std::string& path, const std::string& tag, bool keep_seen,
             const std::vector<std::string>& conditions) {
            BufferedLog messages;
            without_gil([&] { self.publish(path, {tag, keep_seen, conditions, messages.log()}); });
            messages.forward_to_python();
          },
          "path"_a, "tag"_a, "keep_seen"_a, "conditions"_a)
      .def(
          "dump",
          [](const Recommender& self, const std::string& path, bool with_seen) {
            ModelTarget target(path, "", false);  // A temporary copy is not recorded in the model's lineage.
            target.keeps_seen = with_seen;
            without_gil([&] { save_model(self.model(), target); });
          },
          "path"_a, "with_seen"_a)
      .def("lineage",
           [](const Recommender& self) {
             const Lineage::State state = self.model().lineage->state();
             return std::pair(state.digests, state.is_derived);
           })
      .def("set_lineage",
           [](const Recommender& self, const Lineage::Digests& digests, bool is_derived) {
             self.model().lineage->assign({digests, is_derived});
           })
      .def(
          "index_vectors",
          [](const Recommender& self, bool of_users) {
            return without_gil([&] { return to_output_array(self.index_vectors(side_from_flag(of_users))); }).release();
          },
          "of_users"_a)
      .def("history",
           [](const Recommender& self) {
             nb::list epochs;
             for (const EpochRecord& record : self.history()) epochs.append(epoch_dict(record));
             return epochs;
           })
      .def_static("open", &open_recommender, "path"_a, "settings"_a, "trained_on"_a = nb::none());
}

}  // namespace

void bind_factorization(nb::module_& module) {
  nb::class_<Recommender> model(module, "Recommender");
  bind_lists(model);
  bind_model_operations(model);
  bind_model_accessors(model);
  model.def_static("from_factors", &recommender_from_factors, "user_factors"_a, "user_ids"_a.none(), "user_biases"_a,
                   "item_factors"_a, "item_ids"_a.none(), "item_biases"_a, "mean"_a, "settings"_a);
}

}  // namespace concerto::python
