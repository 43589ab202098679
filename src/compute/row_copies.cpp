// Implements the copying of selected rows and columns (see row_copies.hpp).
#include "compute/row_copies.hpp"

#include <algorithm>

#include "compute/device.hpp"

namespace concerto {

void copy_factors(const FactorTable& from, RowIndex row, FactorTable& to, RowIndex place) {
  std::ranges::copy(from.row(row), to.row(place).begin());
  if (to.shape().biases) to.biases()[place] = from.bias(row);
}

FactorTable gather_factors(const FactorTable& from, std::span<const RowIndex> rows) {
  FactorTable table({static_cast<RowIndex>(rows.size()), from.rank(), from.shape().biases});
  for (RowIndex place = 0; place < table.rows(); ++place) {
    if (rows[place] != kNoRow) copy_factors(from, rows[place], table, place);
  }
  return table;
}

std::unique_ptr<Buffer> upload_table(const FactorTable& table, Backend& backend) {
  auto buffer = backend.create_table(table.shape());
  backend.write_rows(*buffer, {0, table.rows()}, table);
  return buffer;
}

std::unique_ptr<Buffer> create_fp32_table(const TableShape& shape, Backend& backend) {
  Device* const device = device_of(backend);
  return device != nullptr ? device->create_fp32_table(shape) : backend.create_table(shape);
}

std::unique_ptr<Buffer> upload_fp32_table(const FactorTable& table, Backend& backend) {
  auto buffer = create_fp32_table(table.shape(), backend);
  backend.write_rows(*buffer, {0, table.rows()}, table);
  return buffer;
}

void append_row(const CompressedRows& from, RowIndex row, CompressedMatrix& to) {
  if (row < from.rows) {
    to.columns.insert(to.columns.end(), from.row_columns(row).begin(), from.row_columns(row).end());
    to.values.insert(to.values.end(), from.row_values(row).begin(), from.row_values(row).end());
  }
  to.offsets.push_back(to.columns.size());
  ++to.rows;
}

CompressedMatrix gather_rows(const CompressedRows& from, std::span<const RowIndex> rows) {
  CompressedMatrix copy{0, from.column_count, {0}, {}, {}};
  for (const RowIndex row : rows) append_row(from, row, copy);
  return copy;
}

CompressedMatrix select_columns(const CompressedRows& from, std::span<const RowIndex> places, RowIndex columns) {
  return select_entries(from, columns, [places](RowIndex /*row*/, RowIndex column) { return places[column]; });
}

std::vector<RowIndex> match_rows_by_id(const IdMap& from, const IdMap& to) {
  std::vector<RowIndex> rows(from.size());
  for (RowIndex rank = 0; rank < from.size(); ++rank)
    rows[from.row_order()[rank]] = to.find_at(from, rank).value_or(kNoRow);
  return rows;
}

std::vector<RowIndex> compact_columns(std::initializer_list<CompressedMatrix*> matrices) {
  std::vector<RowIndex> used;
  for (const CompressedMatrix* matrix : matrices)
    used.insert(used.end(), matrix->columns.begin(), matrix->columns.end());
  std::ranges::sort(used);
  used.erase(std::ranges::unique(used).begin(), used.end());
  for (CompressedMatrix* matrix : matrices) {
    for (RowIndex& column : matrix->columns)
      column = static_cast<RowIndex>(std::ranges::lower_bound(used, column) - used.begin());
    matrix->column_count = static_cast<RowIndex>(used.size());
  }
  return used;
}

}  // namespace concerto
