// Copies selected rows and columns of factors and interactions.
#pragma once

#include <algorithm>
#include <memory>
#include <span>
#include <vector>

#include "concerto/data/id_map.hpp"

#include "compute/backend.hpp"
#include "compute/select_entries.hpp"

namespace concerto {

/// Copies a row's factors, and its bias if `to` has biases.
void copy_factors(const FactorTable& from, RowIndex row, FactorTable& to, RowIndex place);
/// Returns a new matrix with the given rows. An index of `kNoRow` gives a row of zeros.
[[nodiscard]] FactorTable gather_factors(const FactorTable& from, std::span<const RowIndex> rows);
[[nodiscard]] std::unique_ptr<Buffer> upload_table(const FactorTable& table, Backend& backend);
/// These two create a matrix that a GPU reads in fp32 even if it is set to use bf16, so that this setting does not
/// affect the results of fold-in.
[[nodiscard]] std::unique_ptr<Buffer> create_fp32_table(const TableShape& shape, Backend& backend);
[[nodiscard]] std::unique_ptr<Buffer> upload_fp32_table(const FactorTable& table, Backend& backend);

/// Appends a row of `from` to `to`. An index that is out of range, such as `kNoRow`, appends an empty row.
void append_row(const CompressedRows& from, RowIndex row, CompressedMatrix& to);
[[nodiscard]] CompressedMatrix gather_rows(const CompressedRows& from, std::span<const RowIndex> rows);

/// Returns a copy in which column c has moved to column places[c], or is dropped if that is `kNoRow`.
[[nodiscard]] CompressedMatrix select_columns(const CompressedRows& from, std::span<const RowIndex> places,
                                              RowIndex columns);
/// Returns, for each row of `from`, the row of `to` that has the same ID, or `kNoRow` if there is none.
[[nodiscard]] std::vector<RowIndex> match_rows_by_id(const IdMap& from, const IdMap& to);
/// Returns the sorted list of the columns that occur in the matrices, and replaces each column index by its position in
/// that list.
[[nodiscard]] std::vector<RowIndex> compact_columns(std::initializer_list<CompressedMatrix*> matrices);

}  // namespace concerto
