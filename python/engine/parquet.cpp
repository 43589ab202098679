// See parquet.hpp.
#include "parquet.hpp"

#include <algorithm>
#include <bit>
#include <map>

#include <nanobind/stl/map.h>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"

#include "arrays.hpp"
#include "base/storage/listing_cache.hpp"
#include "base/storage/remote_object.hpp"
#include "base/storage/storage.hpp"
#include "data/labels/label_table.hpp"
#include "data/parquet/parquet_part.hpp"
#include "data/parquet/parquet_table.hpp"
#include "data/parser/part_columns.hpp"
#include "interpreter.hpp"

namespace concerto::python {
namespace {

using data::Cells;
using data::ParquetTable;

/// Parts may differ in the type of a column, so each cell has its own kind. It is NumPy's letter, or 0 for a null.
class WholeColumn {
 public:
  void append(const Cells& cells, std::size_t rows) {
    std::vector<std::string_view> texts(cells.type() == Cells::Type::kText ? rows : 0);
    std::vector<std::uint32_t> codes(rows);
    for (std::size_t row = 0; row < texts.size(); ++row) texts[row] = cells.text(row);
    labels_.insert(texts, codes.data());
    for (std::size_t row = 0; row < rows; ++row) {
      const auto [kind, value] = cell_of(cells, row, codes[row]);
      kinds_.push_back(cells.is_null(row) ? '\0' : kind);
      values_.push_back(value);
    }
  }

  /// Returns the kinds, eight bytes for each cell, and the distinct texts, whose positions are the cells of text.
  [[nodiscard]] nb::tuple take() {
    ThreadPool pool(1);
    std::vector<std::uint32_t> positions;
    const std::vector<std::string> texts = labels_.take_sorted(positions, pool);
    Output<std::int64_t, 1> values(values_.size());
    for (std::size_t row = 0; row < values_.size(); ++row)
      values.data()[row] = kinds_[row] == 'U' ? positions[values_[row]] : values_[row];
    values_ = std::vector<std::int64_t>();
    return nb::make_tuple(nb::bytes(kinds_.data(), kinds_.size()), values.release(), texts);
  }

 private:
  static std::pair<char, std::int64_t> cell_of(const Cells& cells, std::size_t row, std::uint32_t code) {
    switch (cells.type()) {
      case Cells::Type::kText:
        return {'U', code};
      case Cells::Type::kFloat:
        return {'f', std::bit_cast<std::int64_t>(double{cells.number<float>(row)})};
      case Cells::Type::kDouble:
        return {'f', std::bit_cast<std::int64_t>(cells.number<double>(row))};
      default:
        return {cells.type() == Cells::Type::kInteger ? 'i' : 'M', cells.number<std::int64_t>(row)};
    }
  }

  std::string kinds_;
  std::vector<std::int64_t> values_;
  data::LabelTable labels_;
};

std::optional<ParquetTable> open_table(const std::string& path) {
  const storage::ListingCache listings;
  if (Dataset::is_prepared(path)) return std::nullopt;
  std::vector<data::PartFile> files = data::files_of(path, data::PartNames::kAny);
  if (!data::are_parquet(files)) return std::nullopt;
  return ParquetTable(std::move(files), storage::ParquetTypes::kAll);
}

/// Within a ListingCache, the parts on S3 that have been listed are fetched before their turn.
/// They must still be those of `table`, because a rewritten table may have other parts.
void fetch_ahead(const ParquetTable& table, const std::string& path) {
  if (!storage::is_remote(path)) return;
  (void)data::files_of(path, data::PartNames::kAny);
  for (const data::PartFile& file : table.files()) {
    if (storage::status(file.path).modified_ns != file.modified_ns) throw storage::replaced_while_read(file.path);
  }
}

/// Returns the stored types of each part that has rows. The table gains the columns in use that its first part lacks.
std::vector<std::map<std::string, std::string>> survey_parts(ParquetTable& table, const std::string& path) {
  const storage::ListingCache listings;
  fetch_ahead(table, path);
  std::vector<data::JsonField> fields;
  for (const storage::ParquetColumn& column : table.columns()) fields.push_back({column.name});
  std::vector<std::map<std::string, std::string>> types;
  for (const data::PartFile& file : table.files()) {
    const auto part = data::open_parquet(file, table.types());
    if (part->rows() == 0) continue;
    types.emplace_back();
    const auto add_if_used = [&](const storage::ParquetColumn& column) {
      if (!data::takes_open_role(column.name, fields, {})) return;
      table.add_column(column);
      fields.push_back({column.name});
    };
    for (const data::Partition& partition : file.partitions) {
      types.back()[partition.name] = "partition";
      add_if_used({partition.name});
    }
    for (const storage::ParquetColumn& column : part->columns()) {
      types.back()[column.field] = column.field_type;
      add_if_used(column);
    }
  }
  return types;
}

/// Reads one batch of at most `first_rows`, or all rows if that is 0.
nb::list read_columns(const ParquetTable& table, const std::string& path, const std::vector<std::size_t>& wanted,
                      std::size_t first_rows) {
  constexpr std::size_t kBatchRows = 1U << 16U;
  const storage::ListingCache listings;
  if (first_rows == 0) unlocked([&] { fetch_ahead(table, path); });
  std::vector<WholeColumn> columns(wanted.size());
  data::ParquetRows rows(table, wanted, first_rows > 0 ? first_rows : kBatchRows);
  const auto read_batch = [&] {
    const std::optional<data::RowBatch> batch = rows.next();
    for (std::size_t k = 0; batch && k < wanted.size(); ++k) columns[k].append(batch->columns[wanted[k]], batch->rows);
    return batch.has_value();
  };
  while (unlocked(read_batch) && first_rows == 0) {
    if (PyErr_CheckSignals() != 0) throw nb::python_error();
  }
  nb::list result;
  for (WholeColumn& column : columns) result.append(column.take());
  return result;
}

std::vector<std::string> fields_of(const ParquetTable& table) {
  std::vector<std::string> fields;
  for (const storage::ParquetColumn& column : table.columns())
    fields.push_back(column.field.empty() ? column.name : column.field);
  return fields;
}

}  // namespace

void bind_parquet(nb::module_& module) {
  nb::class_<ParquetTable>(module, "ParquetTable")
      .def_static("open", &open_table, nb::call_guard<Unlocked>())
      .def("survey_parts", &survey_parts, nb::call_guard<Unlocked>())
      .def(
          "needs_glob",
          [](const ParquetTable& self, const std::string& path) {
            return self.files().front().path != path && !why_no_parts(path).empty();
          },
          nb::call_guard<Unlocked>())
      .def("fields", &fields_of)
      .def("partitions", [](const ParquetTable& self) { return data::names_of(self.files().front().partitions); })
      .def("index", [](const ParquetTable& self) { return self.index().columns; })
      .def("read", &read_columns);
}

}  // namespace concerto::python
