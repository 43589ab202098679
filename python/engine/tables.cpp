// Implements the Python bindings for tabular inputs. `Cells` holds no Python objects, so the engine's threads can use
// it without the GIL.
#include "arrays.hpp"
#include "bindings.hpp"
#include "data/dataset.hpp"
#include "interpreter.hpp"
#include "io/storage/listing_cache.hpp"
#include "table/labels/text_arena.hpp"
#include "table/typed/frame.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto::python {
namespace {

using data::Cells;
using Bytes = Input<std::uint8_t, 1>;
using Names = std::vector<std::string>;

/// Copies a list of Python strings into cells. Returns nullopt unless every object is None or a string.
std::optional<Cells> cells_of_objects(const nb::list& objects, Cells::Type type, bool holds_numbers) {
  const auto arena = std::make_shared<data::TextArena>();
  std::vector<std::string_view> texts;
  texts.reserve(objects.size());
  for (const nb::handle object : objects) {
    Py_ssize_t length = 0;
    const char* begin = object.is_none() ? "" : nullptr;
    if (Py_TYPE(object.ptr()) == &PyUnicode_Type) begin = PyUnicode_AsUTF8AndSize(object.ptr(), &length);
    if (begin == nullptr) {
      PyErr_Clear();
      return std::nullopt;
    }
    texts.push_back(arena->copy({begin, static_cast<std::size_t>(length)}));
  }
  return Cells(std::move(texts), arena).reinterpret_as(type, holds_numbers);
}

std::optional<Cells> cells_of_stream(const nb::capsule& capsule) {
  auto* const stream = static_cast<arrow::Stream*>(PyCapsule_GetPointer(capsule.ptr(), "arrow_array_stream"));
  if (stream == nullptr) throw nb::python_error();
  return without_gil([stream] { return Cells::from_string_stream(*stream); });
}

/// Returns a frame that fetches its cells by calling `read(column, first, count)`. It does not keep `read` alive.
data::Frame make_callback_frame(const std::string& name, const Names& names, std::size_t rows, nb::handle read,
                                data::FrameRoles roles) {
  const auto read_cells = [read](std::size_t column, std::size_t first, std::size_t count) {
    const nb::gil_scoped_acquire lock;
    return nb::cast<Cells>(read(column, first, count));
  };
  return {name, names, rows, read_cells, std::move(roles)};
}

ColumnNames column_names_from_roles(const Names& roles) {
  return {roles.at(0), roles.at(1), roles.at(2), roles.at(3), roles.at(4)};
}

/// Opens the Parquet file or folder at `path`, or returns null for other formats. Unlike the command line, the Python
/// package accepts part files with any names.
std::unique_ptr<data::Table> open_parquet_path(const std::string& path, const ColumnNames& columns) {
  const storage::ListingCache listings;
  if (Dataset::is_prepared(path)) return nullptr;
  std::vector<data::PartFile> files = data::list_part_files(path, data::PartCheck::kAny);
  if (!data::are_parquet(files)) return nullptr;
  auto table = std::make_unique<data::ParquetTable>(std::move(files), storage::ParquetTypes::kNested);
  table->frame = {columns, false, [] {
                    const nb::gil_scoped_acquire lock;
                    if (PyErr_CheckSignals() != 0) throw nb::python_error();
                  }};
  return table;
}

/// Returns the name of each column, paired with the name of the top-level field that contains it. Returns nullopt if
/// `path` is not Parquet data.
std::optional<std::vector<std::pair<std::string, std::string>>> parquet_columns(const std::string& path) {
  const std::unique_ptr<data::Table> table = open_parquet_path(path, {});
  if (!table) return std::nullopt;
  std::vector<std::pair<std::string, std::string>> columns;
  for (const data::TableColumn& one : table->columns)
    columns.emplace_back(one.name, one.field.empty() ? one.name : one.field);
  return columns;
}

}  // namespace

void bind_tables(nb::module_& module) {
  using enum Cells::Type;
  nb::enum_<Cells::Type> types(module, "CellType");
  types.value("INTEGER", kInteger).value("BOOLEAN", kBoolean).value("MICROSECONDS", kMicroseconds).value("DAY", kDay);
  types.value("FLOAT", kFloat).value("DOUBLE", kDouble).value("TEXT", kText).value("NESTED", kNested);
  nb::class_<Cells>(module, "Cells")
      .def_static("of_numbers",
                  [](Cells::Type type, const Bytes& numbers, const Bytes& validity) {
                    return Cells::copy_of(type, std::as_bytes(std::span(numbers.data(), numbers.size())),
                                          std::as_bytes(std::span(validity.data(), validity.size())));
                  })
      .def_static("of_lists",
                  [](const Cells& elements, const Int64Array& offsets, const Bytes& validity) {
                    return Cells::from_lists(elements, {offsets.data(), offsets.size()},
                                             std::as_bytes(std::span(validity.data(), validity.size())));
                  })
      .def_static("of_objects", &cells_of_objects)
      .def_static("of_stream", &cells_of_stream)
      .def("starting_at", &Cells::slice_from)
      .def("select",
           [](const Cells& self, const Input<std::int32_t, 1>& rows, std::size_t count) {
             return self.select({rows.data(), rows.data() + rows.size()}, count);
           })
      .def("is_text", &Cells::is_text);
  nb::class_<data::RegisteredTable>(module, "Table")
      .def(
          "__init__",
          [](data::RegisteredTable* self, const std::string& name, const Names& names, std::size_t rows,
             nb::handle read, const Names& roles, bool has_given_values, const Names& index) {
            data::Frame frame =
                make_callback_frame(name, names, rows, read, {column_names_from_roles(roles), has_given_values});
            frame.index.columns = index;
            new (self) data::RegisteredTable(name, [frame] { return std::make_unique<data::Frame>(frame); });
          },
          nb::keep_alive<1, 5>())
      .def("__init__",
           [](data::RegisteredTable* self, const std::string& path, const Names& roles) {
             new (self) data::RegisteredTable(
                 path, [path, columns = column_names_from_roles(roles)] { return open_parquet_path(path, columns); });
           })
      .def_prop_ro("path", &data::RegisteredTable::path)
      .def("id_columns", [](const data::RegisteredTable& self) {
        const ColumnNames found = without_gil([&] { return recognize(self.path(), {}).columns; });
        return std::pair(found.user, found.item);
      });
  module.def("store_frame", [](const std::string& stem, const Names& names, std::size_t rows, nb::handle read) {
    std::string path = stem + std::string(data::kStoredFrameExtension);
    make_callback_frame(stem, names, rows, read, {}).store(path);
    return path;
  });
  module.def("parquet_columns", &parquet_columns, nb::call_guard<GilRelease>());
  module.def("needs_glob", [](const std::string& path) {
    return without_gil([&] {
      return !why_no_parts(path).empty() && data::list_part_files(path, data::PartCheck::kAny).at(0).path != path;
    });
  });
}

}  // namespace concerto::python
