// Distinguishes part files from other files by their names.
#include "table/bytes/part_files.hpp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <span>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <fnmatch.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/storage.hpp"
#include "table/bytes/file_source.hpp"
#include "table/reader.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

namespace fs = std::filesystem;

/// Returns whether to skip a hidden, marker or checksum file. A partition folder is kept even if its name begins with
/// an underscore.
bool is_ignored_file_name(const std::string& name, bool is_folder) {
  return name.starts_with('.') || (name.starts_with('_') && (!is_folder || !name.contains('='))) ||
         name.ends_with(".crc") || name.ends_with("_$folder$");
}

bool is_partition(const std::string& name) {
  return name.contains('=') && !name.starts_with('=');
}

bool has_wildcard(const std::string& text) {
  return text.find_first_of("*?[{") != std::string::npos;
}

/// Returns the file name without the numbers and UUIDs by which writers distinguish parts. All parts of a table should
/// give the same result.
std::string common_part_name(const fs::path& file) {
  constexpr std::size_t kShortestRandom = 32;
  std::string name = file.filename().string();
  if (name.starts_with("part-")) return "part-";
  for (std::size_t begin = 0; begin < name.size(); ++begin) {
    const std::size_t end = std::min(name.find_first_not_of("0123456789abcdef-", begin), name.size());
    if (end - begin >= kShortestRandom) name.erase(begin, end - begin);
  }
  std::erase_if(name, [](char character) { return character >= '0' && character <= '9'; });
  return name;
}

/// Returns whether the name matches the part names of a well-known writer. One table may contain parts from several
/// such writers.
bool has_generated_name(const PartFile& file) {
  const std::string name = file.path.filename().string();
  std::string shape = name.substr(0, name.find('.'));
  std::ranges::replace_if(
      shape, [](char character) { return character >= '0' && character <= '9'; }, '0');
  // The name patterns of Spark, polars, Hive, and Athena or Trino. Only format and compression extensions may follow.
  constexpr const char* kShapes =
      "@(part-*|0[0a-f][0a-f][0a-f][0a-f][0a-f][0a-f][0a-f]|000000_0?(000)?(_copy_+(0))|00000000_000000_00000_?????_@("
      "bucket-+(0)|+([0a-f-])))";
  constexpr const char* kEndings = "*(.@(csv|tsv|txt|json|jsonl|ndjson|parquet|c000|snappy|gz|bz2|xz|zst|zstd))";
  return ::fnmatch(kShapes, shape.c_str(), FNM_EXTMATCH) == 0 &&
         ::fnmatch(kEndings, name.c_str() + shape.size(), FNM_EXTMATCH) == 0;
}

/// Decodes the %XX escapes that Hive uses for special characters.
std::string decode_percent_escapes(std::string_view text) {
  std::string plain;
  for (std::size_t at = 0; at < text.size(); ++at) {
    unsigned char code = 0;
    const char* const digits = text.data() + at + 1;
    const bool is_escape =
        text[at] == '%' && at + 2 < text.size() && std::from_chars(digits, digits + 2, code, 16).ptr == digits + 2;
    plain += is_escape ? static_cast<char>(code) : text[at];
    if (is_escape) at += 2;
  }
  return plain;
}

std::vector<Partition> with_partition(std::vector<Partition> partitions, const std::string& folder) {
  if (!is_partition(folder)) return partitions;
  const std::size_t sign = folder.find('=');
  const std::string value = folder.substr(sign + 1);
  partitions.push_back({decode_percent_escapes(folder.substr(0, sign)),
                        value == "__HIVE_DEFAULT_PARTITION__" ? "" : decode_percent_escapes(value)});
  return partitions;
}

/// Matches `name` against a pattern with shell wildcards and alternatives such as {01,02}.
// NOLINTNEXTLINE(misc-no-recursion): once for each brace
bool matches_glob(const std::string& pattern, const std::string& name) {
  const std::size_t open = pattern.find('{');
  const std::size_t close = pattern.find('}', open);
  if (close == std::string::npos) return ::fnmatch(pattern.c_str(), name.c_str(), 0) == 0;
  for (std::size_t begin = open + 1; begin <= close;) {
    const std::size_t end = std::min(pattern.find(',', begin), close);
    if (matches_glob(pattern.substr(0, open) + pattern.substr(begin, end - begin) + pattern.substr(close + 1), name))
      return true;
    begin = end + 1;
  }
  return false;
}

/// Rejects Delta Lake and Hudi tables. They keep files that contain deleted rows, so reading all files would give wrong
/// data.
void reject_delta_or_hudi(const std::vector<storage::Entry>& entries, const fs::path& folder) {
  for (const storage::Entry& entry : entries) {
    if (entry.name != "_delta_log" && entry.name != ".hoodie") continue;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("this is a {} table, whose files may contain deleted rows; write its current rows to a plain "
                    "Parquet folder",
                    entry.name == ".hoodie" ? "Hudi" : "Delta Lake"),
        folder.string());
  }
}

void reject_delta_or_hudi_partition(const fs::path& folder) {
  fs::path table = storage::normalize_path(storage::is_remote(folder) ? folder : fs::absolute(folder));
  if (!is_partition(table.filename().string())) return;
  while (is_partition(table.filename().string())) table = table.parent_path();
  std::vector<storage::Entry> marks{{"_delta_log"}, {".hoodie"}};
  std::erase_if(marks, [&](const storage::Entry& mark) { return !storage::is_folder(table / mark.name); });
  reject_delta_or_hudi(marks, table);
}

/// Sorts month=2 before month=10, because the order of rows decides which duplicate is the last.
void sort_by_partitions(std::vector<PartFile>& files) {
  constexpr std::size_t kDigits = 20;
  std::vector<std::pair<fs::path, PartFile>> keyed;
  for (PartFile& file : files) {
    fs::path key;
    for (const fs::path& part : file.path.parent_path()) {
      std::string name = part.string();
      const std::size_t value = name.find('=') + 1;
      if (is_partition(name) && name.find_first_not_of("0123456789", value) == std::string::npos)
        name.insert(value, kDigits - std::min(kDigits, name.size() - value), '0');
      key /= name;
    }
    keyed.emplace_back(std::move(key), std::move(file));
  }
  std::ranges::stable_sort(keyed, {}, &std::pair<fs::path, PartFile>::first);
  for (std::size_t k = 0; k < files.size(); ++k) files[k] = std::move(keyed[k].second);
}

bool is_named_like_parquet(const std::string& name) {
  return in_lower_case(name).ends_with(".parquet") || in_lower_case(name).ends_with(".pq");
}

class PartFinder {
 public:
  PartFinder(const fs::path& path, PartCheck names)
      : where_(path.string()), takes_any_(names == PartCheck::kAny), is_one_table_(is_named_like_parquet(where_)) {}

  void add_folder(const fs::path& folder, const std::vector<Partition>& partitions) {
    const std::vector<storage::Entry> top = storage::list(folder);
    reject_delta_or_hudi(top, folder);
    const std::size_t before = files_.size();
    bool has_folders = false;
    for (const storage::Entry& entry : top) has_folders = add_entry(folder, entry, partitions) || has_folders;
    if (has_folders) {  // List the whole tree at once, which takes a single listing on an object store.
      files_.resize(before);
      for (const storage::Entry& entry : storage::list(folder, true)) add_entry(folder, entry, partitions);
      return;
    }
    const auto own = std::span(files_).subspan(before);
    for (const PartFile& file : own) {
      if (takes_any_ || is_one_table_ || common_part_name(file.path) == common_part_name(own[0].path)) continue;
      if (has_generated_name(file) && has_generated_name(own[0]) &&
          !file.path.filename().native().starts_with(own[0].path.stem().native() + '.'))
        continue;
      fail(fmt::format(
          "the directory contains unrelated files, such as {} and {}; specify the file with the interactions",
          quote(own[0].path.filename().string()), quote(file.path.filename().string())));
    }
  }

  // NOLINTNEXTLINE(misc-no-recursion): once for each name in the pattern
  void add_matches(const fs::path& folder, std::span<const std::string> names,
                   const std::vector<Partition>& partitions) {
    const std::vector<storage::Entry> entries = storage::list(folder.empty() ? "." : folder);
    reject_delta_or_hudi(entries, folder);
    // Unless few folders match, one listing of the tree takes fewer requests than a listing of each.
    const auto is_match = [&](const storage::Entry& entry) {
      return entry.kind == storage::Kind::kDirectory && matches_glob(names.front(), entry.name);
    };
    if (storage::is_remote(folder) && std::ranges::count_if(entries, is_match) > 8 + std::ssize(entries) / 4)
      (void)storage::list(folder, true);
    for (const storage::Entry& entry : entries) {
      if (is_ignored_file_name(entry.name, entry.kind == storage::Kind::kDirectory) ||
          !matches_glob(names.front(), entry.name))
        continue;
      const fs::path path = folder / entry.name;
      if (entry.kind == storage::Kind::kFile && names.size() == 1)
        files_.push_back({path, entry.size, entry.modified_ns, partitions});
      if (entry.kind != storage::Kind::kDirectory) continue;
      const std::vector<Partition> inner = with_partition(partitions, entry.name);
      names.size() == 1 ? add_folder(path, inner) : add_matches(path, names.subspan(1), inner);
    }
  }

  std::vector<PartFile> finish(const char* if_empty) && {
    if (files_.empty() && !takes_any_) fail(if_empty);
    for (const PartFile& file : files_) {
      if (takes_any_ ||
          std::ranges::equal(file.partitions, files_[0].partitions, {}, &Partition::name, &Partition::name))
        continue;
      fail(fmt::format("{} and {} have different partition columns; select the files of one table with a glob",
                       files_[0].path.string(), file.path.string()));
    }
    sort_by_partitions(files_);
    return std::move(files_);
  }

 private:
  /// Adds `entry` if it is a part file. Returns true if it is a subfolder that must be searched.
  bool add_entry(const fs::path& folder, const storage::Entry& entry, std::vector<Partition> partitions) {
    const fs::path name = entry.name;
    if (is_ignored_file_name(name.filename().string(), entry.kind == storage::Kind::kDirectory) ||
        std::ranges::any_of(name.parent_path(),
                            [](const fs::path& part) { return is_ignored_file_name(part.string(), true); })) {
      return false;
    }
    if (entry.kind == storage::Kind::kDirectory && (is_one_table_ || is_partition(name.filename().string())))
      return true;
    if (entry.kind != storage::Kind::kFile) {
      fail(
          fmt::format("the directory contains {}, which is not a regular file; a data directory must contain only part "
                      "files and partitions (NAME=VALUE)",
                      quote(entry.name)));
    }
    for (const fs::path& part : name.parent_path()) partitions = with_partition(std::move(partitions), part.string());
    files_.push_back({folder / name, entry.size, entry.modified_ns, std::move(partitions)});
    return false;
  }

  [[noreturn]] void fail(std::string message) const { throw Error(ErrorCode::kBadInput, std::move(message), where_); }

  std::string where_;
  bool takes_any_;
  /// Whether the path is named like NAME.parquet. Its parts then need not have similar names, and its subfolders need
  /// not be partitions.
  bool is_one_table_;
  std::vector<PartFile> files_;
};

std::vector<PartFile> expand_glob(const fs::path& pattern, PartCheck part_names) {
  std::vector<std::string> names;
  fs::path folder = storage::normalize_path(pattern);
  for (; has_wildcard(folder.string()) && !storage::is_folder(folder); folder = folder.parent_path())
    names.insert(names.begin(), folder.filename().string());
  if (!folder.empty()) reject_delta_or_hudi_partition(folder);
  PartFinder finder(pattern, part_names);
  finder.add_matches(folder, names, {});
  return std::move(finder).finish("no file matches the pattern");
}

std::vector<PartFile> find_parts(const fs::path& path, PartCheck names) {
  const storage::Entry entry = storage::status(storage::resolve_pipe(path));
  if (entry.kind == storage::Kind::kNone && has_wildcard(path.string())) return expand_glob(path, names);
  if (entry.kind != storage::Kind::kDirectory) return {{path, entry.size, entry.modified_ns}};
  reject_delta_or_hudi_partition(path);
  PartFinder finder(path, names);
  finder.add_folder(path, {});
  return std::move(finder).finish("the directory contains no part files");
}

}  // namespace

std::vector<PartFile> list_part_files(const fs::path& path, PartCheck names) {
  const storage::ListingCache listings;
  std::vector<PartFile> files = find_parts(path, names);
  std::vector<fs::path> paths(files.size());
  std::ranges::transform(files, paths.begin(), &PartFile::path);
  storage::pin_objects(paths);
  return files;
}

std::string head_of(const fs::path& path) {
  return storage::is_folder(path) || is_glob(path) ? std::string() : InputFile(path).text_at(0, 4096);
}

void require_unchanged(const std::vector<PartFile>& files) {
  for (const PartFile& file : files) {
    if (storage::is_remote(file.path)) return;
    const storage::Entry now = storage::status(storage::resolve_pipe(file.path));
    if (now.size == file.size && now.modified_ns == file.modified_ns) continue;
    throw Error(ErrorCode::kBadInput,
                "the file changed while it was being read; run again when it is complete, or read a copy",
                file.path.string());
  }
}

}  // namespace concerto::data

namespace concerto {

bool is_glob(const std::filesystem::path& path) {
  return data::has_wildcard(path.string()) && !storage::is_present(path);
}

std::string why_no_parts(const std::filesystem::path& folder) {
  if (!storage::is_folder(folder) && !is_glob(folder)) return "it is not a directory";
  try {
    (void)data::list_part_files(folder);
    return {};
  } catch (const Error& error) {
    if (storage::is_remote(folder) && error.code() == ErrorCode::kIo) throw;
    return error.message();
  }
}

InputStamp stamp_of_input(const std::filesystem::path& path) {
  InputStamp stamp;
  std::string listing;
  for (const data::PartFile& file : data::list_part_files(path)) {
    stamp.bytes += file.size;
    listing += fmt::format("{} {} {}\n", file.path.string(), file.size, file.modified_ns);
  }
  stamp.digest = checksum(std::as_bytes(std::span(listing)));
  return stamp;
}

}  // namespace concerto
