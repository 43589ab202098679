// Copies factors between contiguous NumPy arrays and factor matrices, whose rows are padded.
#include "arrays.hpp"

#include <algorithm>

namespace concerto::python {

FactorTable to_factor_table(const FactorArray& rows) {
  FactorTable table({static_cast<RowIndex>(rows.shape(0)), static_cast<std::uint32_t>(rows.shape(1)), false});
  const std::size_t rank = rows.shape(1);
  for (RowIndex row = 0; row < table.rows(); ++row) std::copy_n(rows.data() + row * rank, rank, table.row(row).data());
  return table;
}

std::unique_ptr<Buffer> upload(const FactorArray& rows, Backend& backend) {
  const FactorTable table = to_factor_table(rows);
  auto buffer = backend.create_table(table.shape());
  backend.write_rows(*buffer, {0, table.rows()}, table);
  return buffer;
}

Output<float, 2> to_output_array(const FactorTable& table) {
  Output<float, 2> rows(table.rows(), table.rank());
  for (RowIndex row = 0; row < table.rows(); ++row) {
    std::copy_n(table.row(row).data(), table.rank(), rows.data() + std::size_t{row} * table.rank());
  }
  return rows;
}

}  // namespace concerto::python
