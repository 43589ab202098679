// Implements the Python bindings of `Ratings` and id arrays, and the helpers that inspect input data and settings.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "concerto/library/ratings.hpp"

#include "api/imported_ids.hpp"
#include "arrays.hpp"
#include "bindings.hpp"
#include "config/parsing/period.hpp"
#include "interpreter.hpp"
#include "load/file_layout.hpp"
#include "load/reading_rules.hpp"
#include "load/value_meaning.hpp"
#include "table/parser/value_scan.hpp"

namespace concerto::python {
namespace {

using namespace nb::literals;

template <class T, class From>
std::vector<T> copy_to_vector(const From& array) {
  return {array.data(), array.data() + array.shape(0)};
}

Output<bool, 1>::Array held_out_mask(const Ratings& ratings, double share, const std::string& by, std::uint64_t seed,
                                     const std::string& period) {
  const std::vector<bool> is_held_out = without_gil([&] { return ratings.held_out({share, by, seed, period}); });
  Output<bool, 1> mask(is_held_out.size());
  std::ranges::copy(is_held_out, mask.data());
  return mask.release();
}

}  // namespace

void bind_entries(nb::module_& module) {
  nb::class_<IdArray>(module, "Ids")
      .def("__init__", [](IdArray* self, const data::Cells& cells, std::size_t rows, const std::string& name) {
        ImportedIds ids(true);
        for (std::size_t row = 0; row < rows; ++row) ids.add(cells, row, name);
        new (self) IdArray(ids.array());
      });
  nb::class_<Ratings>(module, "Ratings")
      .def(nb::init<>())
      .def_static(
          "read",
          [](const std::string& path, const concerto::Settings& settings) {
            const Config config = make_config(settings);
            return without_gil([&] { return Ratings::read_for(path, config); });
          },
          "path"_a, "settings"_a)
      .def_static(
          "of_matrix",
          [](const Input<std::uint32_t, 1>& users, const Input<std::uint32_t, 1>& items, const Input<float, 1>& values,
             std::pair<std::uint32_t, std::uint32_t> shape, const std::string& name) {
            Ratings ratings = Ratings::from({copy_to_vector<std::uint32_t>(users), {}, shape.first, IdType::kPosition},
                                            {copy_to_vector<std::uint32_t>(items), {}, shape.second, IdType::kPosition},
                                            copy_to_vector<float>(values));
            ratings.set_name(name);
            return ratings;
          })
      .def("has_values", [](const Ratings& self) { return !self.read_as().columns.value.empty(); })
      .def("has_times", [](const Ratings& self) { return !self.read_as().columns.time.empty(); })
      .def("held_out", &held_out_mask, "share"_a, "by"_a, "seed"_a, "period"_a)
      .def("warning", &Ratings::warning)
      .def("__len__", &Ratings::size);
  module.def("uses_values",
             [](const concerto::Settings& settings) { return used_columns(make_config(settings)).values; });
  module.def("values_vary", [](const nb::ndarray<const float, nb::ndim<1>, nb::c_contig, nb::device::cpu>& values) {
    concerto::data::ValueVariety variety;
    variety.add({values.data(), values.size()});
    return variety.varies();
  });
  module.def("value_kind", [](const std::string& path, const concerto::Settings& layout) {
    Config config = make_config(layout);
    config.data.train = path;
    constexpr std::array kNames{"ratings", "amounts", "none"};
    return kNames.at(static_cast<std::size_t>(without_gil([&] { return detect_value_kind(config); })));
  });
  module.def("columns_by_contents", [](const std::string& path, const concerto::Settings& layout) {
    const DataConfig data = make_config(layout).data;
    const ReadAs found = without_gil([&] { return recognize(path, layout_options(data)); });
    const auto columns =
        (found.is_by_contents ? data_config_to_store(data, FileFormat::kAuto, found) : DataConfig()).columns;
    return std::vector{columns.user, columns.item, columns.value, columns.time};
  });
  module.def("is_period", [](const std::string& text) { return config::parse_period(text).has_value(); });
  module.def("full_config", [](const concerto::Settings& settings) { return config_to_json(make_config(settings)); });
}

}  // namespace concerto::python
