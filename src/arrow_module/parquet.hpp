// Reading and writing Parquet with Apache Arrow.
#pragma once

#include <memory>
#include <string>

#include "io/storage/arrow_module.hpp"

namespace concerto::arrow_module {

[[nodiscard]] std::unique_ptr<storage::ParquetReader> parquet_reader(std::shared_ptr<const storage::Readable> file,
                                                                     const std::string& name,
                                                                     storage::ParquetTypes types);
[[nodiscard]] std::unique_ptr<storage::ParquetWriter> parquet_writer(storage::ParquetWriter::Sink sink,
                                                                     const storage::ParquetWriter::Metadata& metadata);

}  // namespace concerto::arrow_module
