// Finds and loads the Arrow module.
#include "io/storage/arrow_module.hpp"

#include <cstdlib>
#include <filesystem>
#include <system_error>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/system/shared_library.hpp"

namespace concerto::storage {
namespace {

constexpr const char* kModuleFile = "libconcerto_arrow.so";

/// Returns the paths to try, in order: next to the wheel's engine library, relative to the program, and in the
/// configured installation directory. CONCERTO_ARROW_MODULE overrides all of these.
std::vector<std::filesystem::path> module_candidates() {
  if (const char* const chosen = std::getenv("CONCERTO_ARROW_MODULE"); chosen != nullptr && *chosen != '\0')
    return {chosen};
  std::vector<std::filesystem::path> found;
  if (std::filesystem::path own = SharedLibrary::file_containing(kModuleFile); own.extension() == ".so")
    found.push_back(own.replace_filename(kModuleFile));
  std::error_code unknown;
  const std::filesystem::path prefix = std::filesystem::read_symlink("/proc/self/exe", unknown).parent_path() / "..";
  if (!unknown) found.push_back(prefix / "lib/concerto" / kModuleFile);
  found.push_back(std::filesystem::path(CONCERTO_MODULE_FOLDER) / kModuleFile);
  return found;
}

ArrowModule& load_arrow_module(const std::string& where) {
  std::string problem = "the module is not installed";
  for (const std::filesystem::path& file : module_candidates()) {
    if (std::error_code unknown; !std::filesystem::exists(file, unknown)) continue;
    const SharedLibrary library(file);
    if (const auto entry = library.find<ArrowModule* (*)()>(kArrowModuleEntry)) return *entry();
    problem = library.is_loaded() ? file.string() + " is not that module" : library.problem();
    break;
  }
  throw Error(ErrorCode::kUnsupported,
              fmt::format("Parquet and S3 need Concerto's Arrow module ({}); reinstall the package with pip install, "
                          "or in a source tree run scripts/install-dependencies and build again",
                          problem),
              where);
}

}  // namespace

ArrowModule& arrow_module(const std::string& where) {
  static ArrowModule& module = load_arrow_module(where);
  return module;
}

}  // namespace concerto::storage
