// Implements SharedLibrary with the functions of the dynamic loader.
#include "base/system/shared_library.hpp"

#include <system_error>

#include <dlfcn.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/library_search.hpp"

namespace concerto {

SharedLibrary::SharedLibrary(const std::filesystem::path& file, Mode mode)
    : handle_(::dlopen(file.c_str(), RTLD_NOW | RTLD_NODELETE | (mode == Mode::kGlobal ? RTLD_GLOBAL : RTLD_LOCAL) |
                                         (mode == Mode::kAlreadyLoaded ? RTLD_NOLOAD : 0))),
      file_(file) {
  // glibc keeps this message for each thread. NOLINTNEXTLINE(concurrency-mt-unsafe)
  if (const char* const message = is_loaded() ? nullptr : ::dlerror()) problem_ = message;
}

SharedLibrary SharedLibrary::search(const std::vector<std::string>& names, const std::string& package,
                                    const Opener& open) {
  const auto attempt = [&open](const std::filesystem::path& file) { return open ? open(file) : SharedLibrary(file); };
  for (const std::string& name : names) {
    if (SharedLibrary library = attempt(name); library.is_loaded()) return library;
  }
  std::string places = "the default library search path";
  std::string first_failure;
  for (const std::filesystem::path& folder : library_folders(machine_places(), package)) {
    places += ", " + folder.string();
    for (const std::string& name : names) {
      if (std::error_code ignored; !std::filesystem::exists(folder / name, ignored)) continue;
      SharedLibrary library = attempt(folder / name);
      if (library.is_loaded()) return library;
      if (first_failure.empty()) first_failure = fmt::format("cannot load {} ({})", name, library.problem());
    }
  }
  SharedLibrary missing;
  missing.problem_ = fmt::format(
      "{}; searched {}; add the library's directory to LD_LIBRARY_PATH",
      first_failure.empty() ? fmt::format("cannot find {}", fmt::join(names, " or ")) : first_failure, places);
  return missing;
}

SharedLibrary SharedLibrary::load(const std::string& path, const std::vector<std::string>& names,
                                  const std::string& package) {
  SharedLibrary library = path.empty() ? search(names, package) : SharedLibrary(path);
  if (library.is_loaded()) return library;
  throw Error(ErrorCode::kUnsupported,
              path.empty() ? library.problem() : fmt::format("cannot load '{}': {}", path, library.problem()));
}

std::filesystem::path SharedLibrary::file_containing(const void* address) {
  Dl_info info{};
  return ::dladdr(address, &info) != 0 ? info.dli_fname : "";
}

void* SharedLibrary::find_symbol(const char* name) const noexcept {
  return is_loaded() ? ::dlsym(handle_, name) : nullptr;
}

void* SharedLibrary::require_symbol(const char* name) const {
  if (void* const found = find_symbol(name)) return found;
  throw Error(ErrorCode::kUnsupported,
              fmt::format("{} does not export {}; a different version of the library is required", file_, name));
}

}  // namespace concerto
