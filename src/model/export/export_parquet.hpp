// Exports the factors as one Parquet table with the columns kind ("user" or "item"), id, features and, if the model has
// biases, bias.
#pragma once

#include <cstdint>
#include <filesystem>

#include "concerto/model/model.hpp"

namespace concerto::model {

/// A metadata key that identifies a Parquet file as an export.
inline constexpr const char* kExportMark = "concerto.export";

/// Writes the export. User factors that are read on demand are gathered about `window_bytes` at a time. An existing
/// file is replaced only if it is an earlier export.
void export_parquet(const Model& model, const std::filesystem::path& path, std::uint64_t window_bytes);

}  // namespace concerto::model
