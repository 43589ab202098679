// Opening cuBLAS. libcublas needs libcublasLt of the same folder: that is opened first, its symbols for all, so that
// the loader does not look for it elsewhere.
#include "nvidia/cublas_library.hpp"

#include <filesystem>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/system/shared_library.hpp"

namespace concerto::cuda {
namespace {

SharedLibrary open_with_cublas_lt(const std::filesystem::path& file) {
  const std::string name = "libcublasLt.so" + file.extension().string();
  const SharedLibrary light(file.parent_path() / name, SharedLibrary::Mode::kGlobal);
  const SharedLibrary library(file);
  return library.is_loaded() || light.is_loaded() ? library : light;
}

}  // namespace

CublasLibrary::CublasLibrary() {
  // The version that the program was built with comes first, because a CUDA 12 driver cannot run cuBLAS 13.
  const auto name = [](int major) { return fmt::format("libcublas.so.{}", major); };
  const SharedLibrary library = SharedLibrary::search({name(CUBLAS_VER_MAJOR), name(CUBLAS_VER_MAJOR == 13 ? 12 : 13)},
                                                      "cublas", open_with_cublas_lt);
  if (!library.is_loaded())
    throw Error(ErrorCode::kUnsupported, "cuBLAS is not available: " + library.problem(), "cuda");
  library.resolve("cublasCreate_v2", create);
  library.resolve("cublasDestroy_v2", destroy);
  library.resolve("cublasSetStream_v2", set_stream);
  library.resolve("cublasGemmEx", product);
  library.resolve("cublasGemmStridedBatchedEx", batched_product);
  library.resolve("cublasGetStatusString", status_string);
}

std::string CublasLibrary::obstacle() {
  try {
    const CublasLibrary library;
  } catch (const Error& error) {
    return error.message();
  }
  return "";
}

}  // namespace concerto::cuda
