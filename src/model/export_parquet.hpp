// The factors as one Parquet table with the columns kind ("user" or "item"), id, features and, if there are biases,
// bias.
#pragma once

#include <cstdint>
#include <filesystem>

#include "concerto/model/model.hpp"

namespace concerto::model {

/// A key in the metadata of every exported table.
inline constexpr const char* kExportMark = "concerto.export";

/// Keeps at most about `window_bytes` of factors in memory. Replaces only an earlier export.
void export_parquet(const Model& model, const std::filesystem::path& path, std::uint64_t window_bytes);

}  // namespace concerto::model
