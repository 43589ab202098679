// Telling part files from other files by their names.
#include "data/bytes/part_files.hpp"

#include <algorithm>
#include <string>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/data/reader.hpp"

#include "data/text/text_fields.hpp"

namespace concerto::data {
namespace {

namespace fs = std::filesystem;

bool is_left_out(const std::string& name) {
  return name.starts_with('.') || name.starts_with('_') || name.ends_with(".crc");
}

/// What is alike in the names of all parts of a table.
std::string name_of_table(const fs::path& file) {
  std::string name = file.filename().string();
  if (name.starts_with("part-")) return "part-";
  std::erase_if(name, [](char character) { return character >= '0' && character <= '9'; });
  return name;
}

}  // namespace

std::vector<fs::path> part_files(const fs::path& folder) {
  const std::string where = folder.string();
  std::vector<fs::path> files;
  std::error_code problem;
  for (fs::directory_iterator entry(folder, problem); !problem && entry != fs::directory_iterator();
       entry.increment(problem)) {
    const std::string name = entry->path().filename().string();
    if (is_left_out(name)) continue;
    std::error_code ignored;
    if (!entry->is_regular_file(ignored)) {
      throw Error(
          ErrorCode::kBadInput,
          fmt::format(
              "the directory contains {}, which is not a regular file; a data directory must contain only part files",
              quote(name)),
          where);
    }
    files.push_back(entry->path());
  }
  if (problem) throw Error(ErrorCode::kIo, "cannot list the directory: " + problem.message(), where);
  if (files.empty()) throw Error(ErrorCode::kBadInput, "the directory contains no part files", where);
  std::sort(files.begin(), files.end());
  for (const fs::path& file : files) {
    if (name_of_table(file) == name_of_table(files[0])) continue;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("the directory contains unrelated files, such as {} and {}; specify the file with the interactions",
                    quote(files[0].filename().string()), quote(file.filename().string())),
        where);
  }
  return files;
}

std::vector<fs::path> files_of(const fs::path& path) {
  std::error_code ignored;
  return fs::is_directory(path, ignored) ? part_files(path) : std::vector<fs::path>{path};
}

}  // namespace concerto::data

namespace concerto {

std::string why_no_parts(const std::filesystem::path& folder) {
  try {
    (void)data::part_files(folder);
    return {};
  } catch (const Error& error) {
    return error.message();
  }
}

}  // namespace concerto
