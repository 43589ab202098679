// The search for the toolkit's libraries. Errors of the file system mean "not there".
#include "base/library_search.hpp"

#include <algorithm>
#include <cstdlib>
#include <system_error>

#include "base/codec/split.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

/// Entries of a folder whose name begins with `prefix`, the highest name first.
std::vector<fs::path> entries_named(const fs::path& folder, const std::string& prefix) {
  std::vector<fs::path> found;
  std::error_code error;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error)) {
    if (entry->path().filename().string().starts_with(prefix)) found.push_back(entry->path());
  }
  std::ranges::sort(found, std::greater{});
  return found;
}

/// Where the libraries of each python3 on the PATH are: beside its folder.
std::vector<fs::path> pythons_on(const std::string& path) {
  std::vector<fs::path> roots;
  for (const fs::path folder : split_at(path, ':')) {
    std::error_code error;
    if (folder.is_absolute() && fs::exists(folder / "python3", error)) roots.push_back(folder.parent_path() / "lib");
  }
  return roots;
}

class Folders {
 public:
  void add(const fs::path& folder) {
    std::error_code error;
    if (!fs::is_directory(folder, error)) return;
    if (std::ranges::find(found_, folder) == found_.end()) found_.push_back(folder);
  }
  /// The folders of NVIDIA's packages in a Python installation below `root`.
  void add_python(const fs::path& root, const std::string& package) {
    for (const fs::path& python : entries_named(root, "python3")) {
      for (const char* name : {"site-packages", "dist-packages"}) {
        add(python / name / "nvidia" / "cu13" / "lib");
        add(python / name / "nvidia" / package / "lib");
      }
    }
  }
  [[nodiscard]] std::vector<fs::path> take() { return std::move(found_); }

 private:
  std::vector<fs::path> found_;
};

}  // namespace

SearchPlaces machine_places() {
  SearchPlaces places;
  places.variable = [](const char* name) {
    const char* value = std::getenv(name);
    return std::string(value == nullptr ? "" : value);
  };
  places.toolkits = {"/usr/local/cuda"};
  for (const fs::path& toolkit : entries_named("/usr/local", "cuda-")) places.toolkits.push_back(toolkit);
  places.python_roots = {"/usr/local/lib", "/usr/lib", "/opt/conda/lib", "/opt/venv/lib"};
  const std::string home = places.variable("HOME");
  if (!home.empty()) {
    places.python_roots.push_back(fs::path(home) / ".local/lib");
    for (const fs::path& version : entries_named(fs::path(home) / ".pyenv/versions", "3")) {
      places.python_roots.push_back(version / "lib");
    }
  }
  return places;
}

std::vector<std::filesystem::path> library_folders(const SearchPlaces& places, const std::string& package) {
  Folders folders;
  const std::string of_package = places.variable("CONCERTO_NVIDIA_PATH");  // The Python package sets this.
  for (const fs::path nvidia : split_at(of_package, ':')) {
    if (nvidia.empty()) continue;
    folders.add(nvidia / "cu13" / "lib");
    folders.add(nvidia / package / "lib");
  }
  std::vector<fs::path> toolkits;
  for (const char* name : {"CUDA_HOME", "CUDA_PATH"}) {
    const std::string value = places.variable(name);
    if (!value.empty()) toolkits.emplace_back(value);
  }
  toolkits.insert(toolkits.end(), places.toolkits.begin(), places.toolkits.end());
  for (const fs::path& toolkit : toolkits) {
    folders.add(toolkit / "lib64");
    folders.add(toolkit / "lib");
  }
  for (const char* name : {"VIRTUAL_ENV", "CONDA_PREFIX"}) {
    const std::string value = places.variable(name);
    if (!value.empty()) folders.add_python(fs::path(value) / "lib", package);
  }
  for (const fs::path& root : pythons_on(places.variable("PATH"))) folders.add_python(root, package);
  for (const fs::path& root : places.python_roots) folders.add_python(root, package);
  return folders.take();
}

}  // namespace concerto
