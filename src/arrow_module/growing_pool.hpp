// The memory pool of Arrow's Parquet reader.
#pragma once

#include <arrow/memory_pool.h>

namespace concerto::arrow_module {

/// Returns a pool that uses the system allocator, but lets a buffer grow in small steps without being copied each time.
/// Arrow extends its read buffer one page at a time if the pages of a column are smaller than 16 kB.
[[nodiscard]] arrow::MemoryPool* growing_pool();

}  // namespace concerto::arrow_module
