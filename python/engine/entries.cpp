// See entries.hpp.
#include "entries.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/library/ratings.hpp"

#include "arrays.hpp"
#include "config/period.hpp"
#include "data/arrow/string_ids.hpp"
#include "data/text/columns.hpp"
#include "data/text/events.hpp"
#include "interpreter.hpp"
#include "setup/data/reading_rules.hpp"

namespace concerto::python {
namespace {

using namespace nb::literals;

/// Valid as long as `text` is.
std::string_view utf8_of(const nb::handle& text) {
  Py_ssize_t length = 0;
  const char* const begin = PyUnicode_AsUTF8AndSize(text.ptr(), &length);
  if (begin == nullptr) throw nb::python_error();
  return {begin, static_cast<std::size_t>(length)};
}

IdType id_type(bool are_integers) {
  return are_integers ? IdType::kInteger : IdType::kString;
}

/// Ids by their texts, each once, in the order of their first entry.
IdArray ids_of_objects(const nb::sequence& objects, const std::string& name, bool are_integers) {
  IdArray ids;
  ids.type = id_type(are_integers);
  std::unordered_map<std::string, std::uint32_t> places;
  std::size_t position = 0;
  for (const nb::handle object : objects) {
    const nb::str text(object);
    const std::string_view id = utf8_of(text);
    if (id.empty()) throw Error(ErrorCode::kBadInput, fmt::format("the id at position {} is empty", position), name);
    const auto next = static_cast<std::uint32_t>(places.size());
    const auto [found, is_new] = places.try_emplace(std::string(id), next);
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

IdArray string_ids(IdColumn column) {
  return {std::move(column.values), std::move(column.labels), 0, IdType::kString};
}

/// Returns nothing unless all objects are strings. It keeps the GIL, so that nobody changes them.
std::optional<IdArray> ids_of_texts(const nb::list& objects, const std::string& name, unsigned threads) {
  const auto read = [&objects](std::size_t first, std::span<std::string_view> texts) {
    for (std::string_view& text : texts) {
      PyObject* const object = PyList_GetItem(objects.ptr(), static_cast<Py_ssize_t>(first++));
      if (Py_TYPE(object) != &PyUnicode_Type) return false;
      text = utf8_of(object);
    }
    return true;
  };
  ThreadPool pool(objects.size() < 100'000 ? 1 : threads);
  std::optional<IdColumn> column = data::ids_of_strings(objects.size(), read, name, pool);
  return column ? std::optional(string_ids(*std::move(column))) : std::nullopt;
}

/// Returns nothing unless the column has strings.
std::optional<IdArray> ids_of_arrow(const nb::capsule& capsule, const std::string& name, unsigned threads) {
  auto* const stream = static_cast<arrow::Stream*>(PyCapsule_GetPointer(capsule.ptr(), "arrow_array_stream"));
  if (stream == nullptr) throw nb::python_error();
  const std::optional<data::ArrowStrings> column = data::ArrowStrings::read(*stream, name);
  if (!column) return std::nullopt;
  return unlocked([&] {
    ThreadPool pool(threads);
    return string_ids(column->ids(name, pool));
  });
}

/// Replaces the ids by those at the given positions.
void select_ids(IdArray& ids, const Input<std::uint32_t, 1>& positions) {
  std::vector<std::uint32_t> values = copied<std::uint32_t>(positions);
  for (std::uint32_t& value : values) value = ids.values.at(value);
  ids.values = std::move(values);
}

Output<bool, 1>::Array held_out_of(const Ratings& ratings, double share, const std::string& by, std::uint64_t seed,
                                   const std::string& period) {
  const std::vector<bool> is_held_out = unlocked([&] { return ratings.held_out({share, by, seed, period}); });
  Output<bool, 1> mask(is_held_out.size());
  std::ranges::copy(is_held_out, mask.data());
  return mask.release();
}

template <class T>
std::span<const T> span_of(const Input<T, 1>& array) {
  return {array.data(), array.shape(0)};
}

void set_time_texts(Ratings& ratings, const nb::list& texts) {
  std::vector<std::string_view> views;
  views.reserve(texts.size());
  for (const nb::handle text : texts) views.push_back(utf8_of(text));
  ratings.set_times(std::span<const std::string_view>(views));
}

/// Returns the positions of the user, item, value and time, or -1 for each that is absent, and then the other members
/// of TableColumns. `wanted` has the settings of these four columns and of the event column.
nb::tuple columns_of(const std::vector<std::string>& names, const std::vector<std::vector<std::string>>& rows,
                     const std::vector<std::string>& wanted, const std::vector<std::string>& partitions,
                     const std::string& events) {
  const ColumnNames columns{wanted.at(0), wanted.at(1), wanted.at(2), wanted.at(3), wanted.at(4)};
  const TableColumns found = data::find_columns_in_memory(names, rows, columns, "X", partitions, EventWeights(events));
  const auto place_of = [](const std::optional<std::uint32_t>& place) { return place ? static_cast<int>(*place) : -1; };
  const std::vector<int> places{place_of(found.user), place_of(found.item), place_of(found.value),
                                place_of(found.time)};
  return nb::make_tuple(places, found.is_by_place, found.has_events, found.event_hint);
}

/// Returns the weight of each event, which is negative if its type is skipped.
Output<float, 1>::Array event_weights(const IdArray& types, const std::string& events, const std::string& name) {
  const EventWeights listed(events);
  Output<float, 1> weights(types.values.size());
  for (std::size_t row = 0; row < types.values.size(); ++row) {
    const std::string type = types.names.empty() ? std::to_string(types.values[row]) : types.names[types.values[row]];
    const std::optional<float> weight = listed.weight_of(type);
    if (!weight) {
      throw Error(ErrorCode::kBadInput, data::unlisted_event(type, /*is_in_memory=*/true),
                  fmt::format("{}: position {}", name, row));
    }
    weights.data()[row] = *weight;
  }
  return weights.release();
}

}  // namespace

void bind_entries(nb::module_& module) {
  nb::class_<IdArray>(module, "Ids")
      .def_static("of_objects", &ids_of_objects, "objects"_a, "name"_a, "are_integers"_a)
      .def("select", &select_ids, "positions"_a)
      .def_static("of_texts", &ids_of_texts, "objects"_a, "name"_a, "threads"_a)
      .def_static("of_arrow", &ids_of_arrow, "stream"_a, "name"_a, "threads"_a)
      .def_static(
          "of_numbers",
          [](const Input<std::uint32_t, 1>& numbers, std::uint32_t count) {
            return IdArray{copied<std::uint32_t>(numbers), {}, count, IdType::kInteger};
          },
          "numbers"_a, "count"_a = 0)
      .def_static(
          "of_codes",
          [](const Input<std::uint32_t, 1>& codes, std::vector<std::string> names, bool are_integers) {
            return IdArray{copied<std::uint32_t>(codes), std::move(names), 0, id_type(are_integers)};
          },
          "codes"_a, "names"_a, "are_integers"_a);

  nb::class_<Ratings>(module, "Ratings")
      .def(nb::init<>())
      .def_static(
          "read",
          [](const std::string& path, const concerto::Settings& settings) {
            const Config config = make_config(settings);
            return unlocked([&] { return Ratings::read_for(path, config); });
          },
          "path"_a, "settings"_a)
      .def_static(
          "of",
          [](IdArray& users, IdArray& items, const Input<float, 1>& values, const std::string& name) {
            Ratings ratings = Ratings::from(std::move(users), std::move(items), copied<float>(values));
            ratings.set_name(name);
            return ratings;
          },
          "users"_a, "items"_a, "values"_a, "name"_a)
      .def("set_time_texts", &set_time_texts)
      .def("set_time_integers", [](Ratings& self, const Numbers& times) { self.set_times(span_of(times)); })
      .def("set_time_floats", [](Ratings& self, const Input<double, 1>& times) { self.set_times(span_of(times)); })
      .def("set_time_microseconds",
           [](Ratings& self, const Numbers& times) { self.set_times(Microseconds{span_of(times)}); })
      .def("set_time_error", &Ratings::set_time_error)
      .def("held_out", &held_out_of, "share"_a, "by"_a, "seed"_a, "period"_a)
      .def("warning", &Ratings::warning)
      .def("__len__", &Ratings::size);
  module.def("used_columns", [](const concerto::Settings& settings) {
    const UsedColumns used = used_columns(make_config(settings));
    return std::pair(used.values, used.times);
  });
  module.def("has_ratings", [](const std::string& path, const concerto::Settings& layout) {
    Config config = make_config(layout);
    config.data.train = path;
    return unlocked([&] { return kind_of_values(config); }) == config::ValueKind::kRatings;
  });
  module.def("is_name_of_ratings", &is_name_of_ratings);
  module.def("is_period", [](const std::string& text) { return config::parse_period(text).has_value(); });
  module.def("full_config", [](const concerto::Settings& settings) { return config_to_json(make_config(settings)); });
  module.def("find_columns", &columns_of, "names"_a, "rows"_a, "wanted"_a, "partitions"_a, "events"_a);
  module.def("event_weights", &event_weights, "types"_a, "events"_a, "name"_a);
}

}  // namespace concerto::python
