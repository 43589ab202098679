// A fast reader for ordinary string columns, which avoids copying the strings one by one.
#pragma once

#include <memory>
#include <vector>

#include <arrow/record_batch.h>
#include <parquet/file_reader.h>

namespace concerto::arrow_module {

/// Returns a reader whose cells each hold a std::string_view, or null if the column does not hold simple strings or
/// uses an unsupported encoding. If all `groups` are dictionary-encoded, the reader yields codes and a dictionary of
/// such cells. A null value is read as an empty string or as the code -1. `file` must outlive the reader.
[[nodiscard]] std::shared_ptr<arrow::RecordBatchReader> text_batches(parquet::ParquetFileReader& file, int column,
                                                                     std::vector<int> groups, std::int64_t batch_rows);

}  // namespace concerto::arrow_module
