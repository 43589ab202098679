// The entry point of libconcerto_arrow.so. See io/storage/arrow_module.hpp.
#include "arrow_module/parquet.hpp"
#include "arrow_module/s3/store.hpp"

namespace concerto::arrow_module {
namespace {

class Module final : public storage::ArrowModule {
 public:
  storage::ObjectStore& s3() override { return s3_store(); }
  std::unique_ptr<storage::ParquetReader> read_parquet(std::shared_ptr<const storage::Readable> file,
                                                       const std::string& name, storage::ParquetTypes types) override {
    return parquet_reader(std::move(file), name, types);
  }
  std::unique_ptr<storage::ParquetWriter> write_parquet(storage::ParquetWriter::Sink sink,
                                                        const storage::ParquetWriter::Metadata& metadata) override {
    return parquet_writer(std::move(sink), metadata);
  }
};

}  // namespace
}  // namespace concerto::arrow_module

extern "C" [[gnu::visibility("default")]] concerto::storage::ArrowModule* concerto_arrow_module_5() {
  static concerto::arrow_module::Module module;
  return &module;
}
