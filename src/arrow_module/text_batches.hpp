// A faster reader for the usual columns of strings, which does not copy them one by one.
#pragma once

#include <memory>
#include <vector>

#include <arrow/record_batch.h>
#include <parquet/file_reader.h>

namespace concerto::arrow_module {

/// Returns batches whose cells are the bytes of a std::string_view each, or null if the column has lists or an unusual
/// encoding. A null is an empty string. `file` must outlive the result.
[[nodiscard]] std::shared_ptr<arrow::RecordBatchReader> text_batches(parquet::ParquetFileReader& file, int column,
                                                                     std::vector<int> groups, std::int64_t batch_rows);

}  // namespace concerto::arrow_module
