// Loads optional shared libraries at run time, so that Concerto starts on machines that lack them.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

/// Declares a member that points to the C function `name`, and looks the function up. The enclosing class must first
/// declare a `SharedLibrary` member named `library`.
#define CONCERTO_LIBRARY_FUNCTION(name) \
  decltype(&::name) name = library.function<decltype(&::name)>(#name)  // NOLINT(bugprone-macro-parentheses)

namespace concerto {

/// The result of an attempt to load a library. A loaded library stays in memory until the process ends, because NCCL
/// and CUDA run threads of their own. The object can therefore be copied or dropped freely.
class SharedLibrary {
 public:
  enum class Mode : std::uint8_t {
    kLocal,
    kGlobal,         ///< Makes the symbols visible to libraries that are loaded later.
    kAlreadyLoaded,  ///< Succeeds only if the process has loaded the library before.
  };
  using Opener = std::function<SharedLibrary(const std::filesystem::path& file)>;

  /// Tries to load `file`. A name without a directory is looked up on the loader's default path.
  explicit SharedLibrary(const std::filesystem::path& file, Mode mode = Mode::kLocal);

  /// Loads the first of `names` that is found. Searches the default path first, and then the folders of the CUDA
  /// toolkits and of NVIDIA's Python package `package`. If `open` is given, it is called to load each candidate. If
  /// none loads, the `problem` of the result lists the places that were searched.
  [[nodiscard]] static SharedLibrary search(const std::vector<std::string>& names, const std::string& package,
                                            const Opener& open = {});
  /// Loads `path`, or searches if it is empty. Throws Error{kUnsupported} if that fails.
  [[nodiscard]] static SharedLibrary load(const std::string& path, const std::vector<std::string>& names,
                                          const std::string& package);
  /// Returns the shared library or the program that contains `address`, or an empty path.
  [[nodiscard]] static std::filesystem::path file_containing(const void* address);

  [[nodiscard]] bool is_loaded() const noexcept { return handle_ != nullptr; }
  /// Returns why the library is not loaded.
  [[nodiscard]] const std::string& problem() const noexcept { return problem_; }

  /// Returns a function, or null if the library is not loaded or does not export it.
  template <class Pointer>
  [[nodiscard]] Pointer find(const char* name) const noexcept {
    return reinterpret_cast<Pointer>(find_symbol(name));
  }
  /// Returns a function. Throws Error{kUnsupported} if the library does not export it.
  template <class Pointer>
  [[nodiscard]] Pointer function(const char* name) const {
    return reinterpret_cast<Pointer>(require_symbol(name));
  }
  /// Stores a function in `pointer`. Throws Error{kUnsupported} if the library does not export it.
  template <class Pointer>
  void resolve(const char* name, Pointer& pointer) const {
    pointer = function<Pointer>(name);
  }

 private:
  SharedLibrary() = default;
  [[nodiscard]] void* find_symbol(const char* name) const noexcept;
  [[nodiscard]] void* require_symbol(const char* name) const;

  void* handle_ = nullptr;
  std::string file_;
  std::string problem_;
};

}  // namespace concerto
