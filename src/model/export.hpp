// What `export` writes into a Parquet file and `import` looks for.
#pragma once

namespace concerto::model {

/// A metadata key that identifies a Parquet file as an export.
inline constexpr const char* kExportMark = "concerto.export";

}  // namespace concerto::model
