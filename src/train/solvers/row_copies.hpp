// Copies selected rows of factors and interactions, so that a few rows can be solved as a small problem of their own.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "concerto/compute/backend.hpp"

namespace concerto {

/// Copies a row's factors, and its bias if `to` has biases.
void copy_factors(const FactorTable& from, RowIndex row, FactorTable& to, RowIndex place);
[[nodiscard]] FactorTable gather_factors(const FactorTable& from, std::span<const RowIndex> rows);
[[nodiscard]] std::unique_ptr<Buffer> upload_table(const FactorTable& table, Backend& backend);

/// Appends a row of `from` to `to`. A row that lies beyond `from`, such as kNoRow, is empty.
void append_row(const CompressedRows& from, RowIndex row, CompressedMatrix& to);
[[nodiscard]] CompressedMatrix gather_rows(const CompressedRows& from, std::span<const RowIndex> rows);
/// Returns the ascending columns that occur in the matrices, and replaces each column by its place among them.
[[nodiscard]] std::vector<RowIndex> compact_columns(std::initializer_list<CompressedMatrix*> matrices);

}  // namespace concerto
