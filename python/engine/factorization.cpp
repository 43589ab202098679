// Arguments are of the right types here; what is wrong with their values throws Error, which becomes a ValueError.
#include "factorization.hpp"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <iterator>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nanobind/stl/optional.h>
#include <nanobind/stl/pair.h>
#include <nanobind/stl/string.h>
#include <nanobind/stl/variant.h>
#include <nanobind/stl/vector.h>

#include "concerto/base/error.hpp"
#include "concerto/data/reader.hpp"
#include "concerto/library/recommender.hpp"
#include "concerto/library/training.hpp"
#include "concerto/model/model.hpp"

#include "arrays.hpp"
#include "interruptible.hpp"

namespace concerto::python {
namespace {

using namespace nb::literals;

using Numbers = Input<std::int64_t, 1>;

/// Ids by their texts, each once, in the order of their first entry.
IdArray ids_of_objects(const nb::sequence& objects, const std::string& name) {
  IdArray ids;
  std::unordered_map<std::string, std::uint32_t> places;
  std::size_t position = 0;
  for (const nb::handle object : objects) {
    const nb::str text(object);
    Py_ssize_t length = 0;
    const char* const begin = PyUnicode_AsUTF8AndSize(text.ptr(), &length);
    if (begin == nullptr) throw nb::python_error();
    if (length == 0) throw Error(ErrorCode::kBadInput, fmt::format("the id at position {} is empty", position), name);
    const auto next = static_cast<std::uint32_t>(places.size());
    const auto [found, is_new] = places.try_emplace(std::string(begin, static_cast<std::size_t>(length)), next);
    if (is_new) ids.names.push_back(found->first);
    ids.values.push_back(found->second);
    ++position;
  }
  return ids;
}

template <class T, class From>
std::vector<T> copied(const From& array) {
  return {array.data(), array.data() + array.shape(0)};
}

nb::object ids_by_row(const IdMap& ids) {
  if (ids.kind() == IdKind::kLabel) {
    nb::list texts;
    for (RowIndex row = 0; row < ids.size(); ++row) texts.append(ids.text(row));
    return std::move(texts);
  }
  Output<std::int64_t, 1> numbers(ids.size());
  for (RowIndex row = 0; row < ids.size(); ++row) numbers.data()[row] = static_cast<std::int64_t>(*ids.number(row));
  return nb::cast(numbers.release());
}

const IdMap& ids_of(const Recommender& model, bool of_users) {
  return of_users ? model.model().user_ids : model.model().item_ids;
}

/// Rows of ids; kNoRow for those that the model does not know.
template <class Find>
Output<std::uint32_t, 1>::Array rows_of_ids(std::size_t count, const Find& find) {
  Output<std::uint32_t, 1> rows(count);
  for (std::size_t k = 0; k < count; ++k) rows.data()[k] = find(k).value_or(kNoRow);
  return rows.release();
}

/// The table in the memory of the model, which it keeps alive. Rows are padded.
auto view_of(const nb::object& owner, const FactorTable& table) {
  return nb::ndarray<const float, nb::numpy, nb::ndim<2>>(table.data(), {table.rows(), table.rank()}, owner,
                                                          {static_cast<std::int64_t>(table.stride()), 1});
}

auto biases_of(const nb::object& owner, const FactorTable& table) {
  return nb::ndarray<const float, nb::numpy, nb::ndim<1>>(table.biases().data(), {table.biases().size()}, owner);
}

using Callback = std::optional<nb::callable>;

Recommender train_ratings(Ratings& ratings, const concerto::Settings& settings, const Callback& on_epoch) {
  const Config config = make_config(settings);
  std::optional<Recommender> model;
  std::atomic<std::uint32_t> epochs_done = 0;
  std::atomic<std::uint32_t> epochs_in_all = 0;
  std::uint32_t told = 0;
  const auto note = [&](std::uint32_t epoch, std::uint32_t epochs) {
    epochs_in_all = epochs;
    epochs_done = epoch;
    return true;
  };
  const auto tell = [&] {
    const std::uint32_t now = epochs_done;
    if (on_epoch && now != told) (*on_epoch)(now, epochs_in_all.load());
    told = now;
  };
  run_interruptibly([&](const std::stop_token& stop) { model.emplace(train(std::move(ratings), config, note, stop)); },
                    tell);
  return std::move(*model);
}

nb::dict trial_dict(const SearchTrial& trial) {
  nb::dict settings;
  for (const auto& [key, value] : trial.settings) settings[key.c_str()] = value;
  nb::dict told;
  told["settings"] = settings;
  told["epochs"] = trial.epochs;
  told["score"] = trial.score;
  told["seconds"] = trial.seconds;
  return told;
}

/// The settings that were found, all of them.
concerto::Settings tune_ratings(const Ratings& ratings, const concerto::Settings& settings, std::uint64_t epochs,
                                double seconds, const std::string& metric, const Callback& on_trial) {
  const Config config = make_config(settings);
  std::optional<Config> tuned;
  std::mutex lock;
  std::vector<SearchTrial> trials;
  std::size_t told = 0;
  const auto note = [&](const SearchTrial& trial) {
    const std::scoped_lock locked(lock);
    trials.push_back(trial);
  };
  const auto tell = [&] {
    std::unique_lock locked(lock);
    for (; told < trials.size(); ++told) {
      const SearchTrial trial = trials[told];
      locked.unlock();
      if (on_trial) (*on_trial)(trial_dict(trial));
      locked.lock();
    }
  };
  run_interruptibly(
      [&](const std::stop_token& stop) {
        tuned = find_settings(ratings, config, {epochs, seconds}, metric, note, stop);
      },
      tell);
  return config_to_settings(*tuned);
}

/// Joins two matrices of the same shape in the rows of `users` only, so that one user does not cost a pass over all.
CompressedMatrix joined_rows(const CompressedRows& one, const CompressedRows& other, std::span<const RowIndex> users) {
  std::vector<bool> is_wanted(one.rows);
  for (const RowIndex user : users) is_wanted.at(user) = true;
  CompressedMatrix both{one.rows, one.column_count, {0}, {}, {}};
  both.offsets.reserve(one.rows + std::size_t{1});
  for (RowIndex row = 0; row < one.rows; ++row) {
    if (is_wanted[row]) {
      std::ranges::set_union(one.row_columns(row), other.row_columns(row), std::back_inserter(both.columns));
    }
    both.offsets.push_back(both.columns.size());
  }
  return both;
}

nb::tuple recommend_rows(const Recommender& model, const Input<std::uint32_t, 1>& users, std::size_t count,
                         bool without_trained, const std::optional<const Ratings*>& exclude,
                         const Input<std::uint32_t, 1>& among) {
  const std::span<const RowIndex> user_rows(users.data(), users.shape(0));
  RowLists lists = unlocked([&] {
    CompressedMatrix met = exclude ? model.rows_of(**exclude) : CompressedMatrix{};
    if (exclude && without_trained) met = joined_rows(met.view(), model.trained(), user_rows);
    const CompressedRows seen = exclude ? met.view() : model.trained();
    return model.recommend_rows(user_rows, count, exclude || without_trained ? &seen : nullptr,
                                {among.data(), among.shape(0)});
  });
  Output<std::int64_t, 2> items(user_rows.size(), lists.count);
  Output<float, 2> scores(user_rows.size(), lists.count);
  for (std::size_t place = 0; place < lists.items.size(); ++place) {
    items.data()[place] = lists.items[place] == kNoRow ? -1 : static_cast<std::int64_t>(lists.items[place]);
    scores.data()[place] = lists.items[place] == kNoRow ? std::nanf("") : lists.scores[place];
  }
  return nb::make_tuple(items.release(), scores.release());
}

using Pairs = std::vector<std::pair<std::string, double>>;

Pairs pairs_of(const std::vector<ScoredItem>& list) {
  Pairs pairs;
  for (const ScoredItem& one : list) pairs.emplace_back(one.item, one.score);
  return pairs;
}

/// Where the user, item, value and time stand, from 0; -1: there is none. And whether no name tells.
std::vector<int> columns_of(const std::vector<std::string>& names, const std::vector<std::vector<std::string>>& rows,
                            const std::string& user, const std::string& item, const std::string& value,
                            const std::string& time) {
  const TableColumns places = find_table_columns(names, rows, {user, item, value, time}, "X");
  const auto place_of = [](const std::optional<std::uint32_t>& place) { return place ? static_cast<int>(*place) : -1; };
  return {static_cast<int>(places.user), static_cast<int>(places.item), place_of(places.value), place_of(places.time),
          places.is_by_place ? 1 : 0};
}

void bind_entries(nb::module_& module) {
  nb::class_<IdArray>(module, "Ids")
      .def_static("of_objects", &ids_of_objects, "objects"_a, "name"_a)
      .def_static(
          "of_numbers",
          [](const Input<std::uint32_t, 1>& numbers, std::uint32_t count) {
            return IdArray{copied<std::uint32_t>(numbers), {}, count};
          },
          "numbers"_a, "count"_a = 0)
      .def_static(
          "of_codes",
          [](const Input<std::uint32_t, 1>& codes, std::vector<std::string> names) {
            return IdArray{copied<std::uint32_t>(codes), std::move(names), 0};
          },
          "codes"_a, "names"_a);

  nb::class_<Ratings>(module, "Ratings")
      .def(nb::init<>())
      .def_static(
          "read",
          [](const std::string& path, const concerto::Settings& settings) {
            const Config config = make_config(settings);
            return unlocked([&] { return Ratings::read(path, config.data, config.compute.threads); });
          },
          "path"_a, "settings"_a)
      .def_static(
          "of",
          [](const IdArray& users, const IdArray& items, const Input<float, 1>& values, const Numbers& times) {
            return Ratings::from(users, items, copied<float>(values), copied<std::int64_t>(times));
          },
          "users"_a, "items"_a, "values"_a, "times"_a)
      .def("__len__", &Ratings::size);
  module.def("find_columns", &columns_of, "names"_a, "rows"_a, "user"_a, "item"_a, "value"_a, "time"_a);
}

void bind_answers(nb::class_<Recommender>& model) {
  model.def("recommend", &recommend_rows, "users"_a, "count"_a, "without_trained"_a, "exclude"_a.none(), "among"_a)
      .def(
          "recommend_from",
          [](const Recommender& self, const Ratings& histories, std::size_t count) {
            const auto lists = unlocked([&] { return self.recommend_from(histories, count); });
            std::vector<std::pair<std::string, Pairs>> told;
            for (const auto& [user, list] : lists) told.emplace_back(user, pairs_of(list));
            return told;
          },
          "histories"_a, "count"_a)
      .def(
          "similar",
          [](const Recommender& self, const std::string& item, std::size_t count) {
            return pairs_of(unlocked([&] { return self.similar(item, count); }));
          },
          "item"_a, "count"_a)
      .def(
          "explain",
          [](const Recommender& self, const std::string& user, const std::string& item,
             const std::optional<const Ratings*>& entries) {
            return pairs_of(
                unlocked([&] { return entries ? self.explain(user, item, **entries) : self.explain(user, item); }));
          },
          "user"_a, "item"_a, "entries"_a.none())
      .def(
          "evaluate",
          [](const Recommender& self, const Ratings& held_out, const std::optional<const Ratings*>& trained,
             const std::vector<std::string>& metrics) {
            return unlocked([&] {
              return trained ? self.evaluate(held_out, **trained, metrics) : self.evaluate(held_out, metrics);
            });
          },
          "held_out"_a, "trained"_a.none(), "metrics"_a)
      .def("metrics", &Recommender::metrics);
}

void bind_contents(nb::class_<Recommender>& model) {
  model
      .def(
          "ids", [](const Recommender& self, bool of_users) { return ids_by_row(ids_of(self, of_users)); },
          "of_users"_a)
      .def(
          "rows_of_numbers",
          [](const Recommender& self, bool of_users, const Numbers& numbers) {
            const IdMap& known = ids_of(self, of_users);
            return rows_of_ids(numbers.shape(0), [&](std::size_t k) {
              const std::int64_t number = numbers.data()[k];
              return number < 0 ? known.find(std::to_string(number)) : known.find(static_cast<std::uint64_t>(number));
            });
          },
          "of_users"_a, "numbers"_a)
      .def(
          "rows_of_texts",
          [](const Recommender& self, bool of_users, const std::vector<std::string>& texts) {
            const IdMap& known = ids_of(self, of_users);
            return rows_of_ids(texts.size(), [&](std::size_t k) { return known.find(texts[k]); });
          },
          "of_users"_a, "texts"_a)
      .def(
          "factors",
          [](const nb::object& self, bool of_users) {
            const Model& model = nb::cast<const Recommender&>(self).model();
            return view_of(self, of_users ? model.users : model.items);
          },
          "of_users"_a)
      .def(
          "biases",
          [](const nb::object& self, bool of_users) {
            const Model& model = nb::cast<const Recommender&>(self).model();
            return biases_of(self, of_users ? model.users : model.items);
          },
          "of_users"_a)
      .def("mean", [](const Recommender& self) { return self.model().objective.mean; })
      .def("config", [](const Recommender& self) { return self.model().config_json; })
      .def("is_implicit", [](const Recommender& self) { return self.model().objective.is_implicit(); })
      .def(
          "unused",
          [](const Recommender& self, bool of_users) {
            const IdMap& ids = ids_of(self, of_users);
            Output<std::uint32_t, 1> rows(ids.size() - ids.used());
            std::uint32_t* next = rows.data();
            for (RowIndex row = 0; row < ids.size(); ++row) {
              if (!ids.is_used(row)) *next++ = row;
            }
            return rows.release();
          },
          "of_users"_a)
      .def("knows_entries", [](const Recommender& self) { return self.trained().rows > 0; })
      .def(
          "save",
          [](const Recommender& self, const std::string& path, const std::string& tag) {
            unlocked([&] { self.save(path, tag); });
          },
          "path"_a, "tag"_a = "")
      .def_static(
          "open",
          [](const std::string& path, std::uint32_t threads) {
            ComputeConfig compute;
            compute.threads = threads;
            return unlocked([&] { return Recommender::open(path, compute); });
          },
          "path"_a, "threads"_a);
}

}  // namespace

void bind_factorization(nb::module_& module) {
  bind_entries(module);
  nb::class_<Recommender> model(module, "Recommender");
  bind_answers(model);
  bind_contents(model);
  module.def("train", &train_ratings, "ratings"_a, "settings"_a, "on_epoch"_a.none());
  module.def("tune", &tune_ratings, "ratings"_a, "settings"_a, "epochs"_a, "seconds"_a, "metric"_a,
             "on_trial"_a.none());
}

}  // namespace concerto::python
