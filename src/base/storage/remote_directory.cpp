// Reading and switching the pointer of a remote directory, and cleaning up its prefixes.
#include "base/storage/remote_directory.hpp"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/checksum.hpp"
#include "concerto/base/error.hpp"

#include "base/storage/listing_cache.hpp"
#include "base/storage/object_writing.hpp"
#include "base/storage/replacing.hpp"
#include "base/storage/requests.hpp"
#include "base/storage/storage.hpp"

namespace concerto::storage {
namespace {

using Location = std::filesystem::path;

constexpr std::string_view kPointerObject = "concerto.pointer";
constexpr std::string_view kPrefixStart = "data-";
/// In a local folder, this file has the address of its reserved prefix.
constexpr std::string_view kReservation = "concerto.reserved";
constexpr std::size_t kRandomDigits = 16;
/// The difference between these two is how far the clocks of two writers may disagree.
constexpr std::chrono::hours kLongestUpload{12};
constexpr std::chrono::hours kAbandonedAfter{24};

struct Pointer {
  std::string current;
  std::string previous;
  [[nodiscard]] std::string text() const { return current + '\n' + previous + '\n'; }
};

std::optional<Pointer> read_pointer(const Location& directory) {
  const ListingCache listings;
  const Location file = directory / kPointerObject;
  if (directory.empty() || !is_file(file) || (is_remote(file) && !open_object(address_of(file)))) return std::nullopt;
  const std::string text = read_file(file);
  const std::size_t end = text.find('\n');
  const std::string_view current = std::string_view(text).substr(0, end);
  const std::string_view below = current.substr(current.starts_with("../") ? 3 : 0);
  const bool is_sound = std::ranges::count(text, '\n') == 2 && text.ends_with('\n') && !below.empty() &&
                        !below.starts_with('/') && below != "." && below.find("..") == std::string_view::npos;
  if (!is_sound) throw Error(ErrorCode::kCorrupt, "the pointer is damaged; remove it and write again", file.string());
  return Pointer{std::string(current), text.substr(end + 1, text.size() - end - 2)};
}

/// When the upload to a prefix began, or nothing if `publish_directory` did not choose this name.
std::optional<std::chrono::sys_seconds> start_of_prefix(std::string_view name) {
  if (!name.starts_with(kPrefixStart)) return std::nullopt;
  std::uint32_t seconds = 0;
  const char* const end = name.data() + name.size();
  const auto parsed = std::from_chars(name.data() + kPrefixStart.size(), end, seconds);
  const std::string_view rest(parsed.ptr, end);
  const bool is_own = parsed.ec == std::errc() && rest.size() == kRandomDigits + 1 && rest.front() == '-' &&
                      rest.find_first_not_of("0123456789abcdef", 1) == std::string_view::npos;
  return is_own ? std::optional(std::chrono::sys_seconds(std::chrono::seconds(seconds))) : std::nullopt;
}

std::string new_prefix(std::chrono::system_clock::time_point now) {
  std::random_device random;
  return fmt::format("{}{}-{:08x}{:08x}", kPrefixStart,
                     std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count(), random(), random());
}

std::string reserved_prefix(const Location& source) {
  return !is_remote(source) && is_file(source / kReservation) ? read_file(source / kReservation) : "";
}

void upload_files(const Location& source, std::span<const Entry> files, const Location& prefix) {
  constexpr std::uint64_t kPieceBytes = std::uint64_t{8} << 20U;
  std::vector<std::byte> piece;
  for (const Entry& entry : files) {
    const std::shared_ptr<const Readable> file = open_readable(source / entry.name);
    const std::shared_ptr<Upload> upload = upload_to(prefix / entry.name, file->size());
    for (std::uint64_t offset = 0; offset < file->size(); offset += piece.size()) {
      piece.resize(std::min(kPieceBytes, file->size() - offset));
      file->read_at(offset, piece);
      upload->write(piece);
    }
    upload->finish();
  }
}

}  // namespace

Location contents_of(const Location& directory) {
  if (const auto aside = set_aside_for(directory)) return *aside;
  const std::optional<Pointer> pointer = read_pointer(directory);
  return pointer ? normal(directory / pointer->current) : directory;
}

FileIdentity identity_in(const Location& directory, std::string_view name) {
  const Location file = contents_of(directory) / name;
  if (!is_remote(file)) return identity_of(file);
  const Entry entry = storage::status(file);
  if (entry.kind == Kind::kNone) return {};
  return {entry.size, checksum(std::as_bytes(std::span(file.native()))), entry.modified_ns};
}

std::string why_not_replaceable(const Location& directory, std::span<const std::string_view> names) {
  const ListingCache listings;
  if (is_file(directory)) return "it is not a directory";
  const Location contents = contents_of(directory);
  std::string lacks_first = "it contains no " + std::string(names.front());
  if (contents != directory) return is_file(contents / names.front()) ? "" : lacks_first;
  for (const Entry& entry : list(directory)) {
    if (is_published_name(entry.name)) continue;
    if (entry.kind != Kind::kFile || std::ranges::count(names, entry.name) == 0) return "it contains " + entry.name;
    if (!is_file(directory / names.front())) return lacks_first;
  }
  return {};
}

void publish_directory(const Location& source, const Location& directory, const std::function<void()>& check,
                       const WallClock& now) {
  const Patience patience;
  std::vector<Entry> files = list(source);
  std::erase_if(files, [](const Entry& entry) { return entry.kind != Kind::kFile || entry.name == kReservation; });
  const std::string reserved = reserved_prefix(source);
  const std::string reserved_name = Location(reserved).filename().string();
  const bool has_prefix = !reserved.empty() && reserved == address_of(directory / reserved_name);
  const std::string prefix = has_prefix ? reserved_name : new_prefix(now());
  const std::chrono::sys_seconds start = start_of_prefix(prefix).value();
  const std::vector<Entry> uploaded = reserved.empty() ? std::vector<Entry>() : list(reserved);
  Pointer before;
  bool may_be_current = false;  // A write that fails may have taken effect, and then the prefix must stay.
  try {
    upload_files(source, files, directory / prefix);
    if (!has_prefix) upload_files(reserved, uploaded, directory / prefix);
    change_file(directory / kPointerObject, [&] {
      may_be_current = false;
      before = read_pointer(directory).value_or(Pointer{});
      if (check) check();
      if (now() - start > kLongestUpload)
        throw Error(ErrorCode::kIo, "the upload took more than 12 hours, so it was discarded", directory.string());
      if (has_prefix) remove_tree(source / kReservation);  // From now on, release_prefix must spare it.
      may_be_current = true;
      return Pointer{prefix, before.current}.text();
    });
  } catch (const Error&) {
    if (has_prefix && !may_be_current) ignoring_errors([&] { write_file(source / kReservation, reserved); });
    if (!has_prefix && !may_be_current) ignoring_errors([&] { remove_tree(directory / prefix); });
    throw;
  }
  files.insert(files.end(), uploaded.begin(), uploaded.end());
  ignoring_errors([&] {  // A later writer removes what is left.
    release_prefix(source);
    for (const Entry& entry : list(directory)) {
      const auto began = start_of_prefix(entry.name);
      const bool is_old = began && (entry.name == before.previous || start - *began > kAbandonedAfter);
      // Files beside the pointer come from a directory that another program has uploaded.
      const bool is_hidden = entry.kind == Kind::kFile && std::ranges::count(files, entry.name, &Entry::name) > 0;
      if ((is_old && entry.name != before.current) || is_hidden) remove_tree(directory / entry.name);
    }
  });
}

Location reserve_prefix(const Location& source, const Location& directory) {
  std::string address = address_of(directory / new_prefix(std::chrono::system_clock::now()));
  write_file(source / kReservation, address);
  return address;
}

void release_prefix(const Location& source) {
  if (const std::string reserved = reserved_prefix(source); !reserved.empty()) remove_tree(reserved);
}

void withdraw_directory(const Location& directory, std::span<const std::string_view> names,
                        const std::function<void()>& check) {
  const Pointer pointer = read_pointer(directory).value_or(Pointer{});
  if (!pointer.current.empty()) remove_tree(directory / kPointerObject);
  try {
    check();
  } catch (const Error&) {
    change_file(directory / kPointerObject, [&] {
      return pointer.current.empty() || is_published(directory) ? std::nullopt : std::optional(pointer.text());
    });
    throw;
  }
  for (const Entry& entry : list(directory)) {
    const auto began = start_of_prefix(entry.name);
    if (entry.name == pointer.current || entry.name == pointer.previous || std::ranges::count(names, entry.name) > 0 ||
        (began && !pointer.current.empty() && std::chrono::system_clock::now() - *began > kAbandonedAfter))
      remove_tree(directory / entry.name);
  }
}

bool is_published(const Location& directory) {
  return is_file(directory / kPointerObject);
}

Location folder_to_keep(const Location& directory) {
  std::string name = (folder_beside(directory) / "concerto-kept-XXXXXX").string();
  if (::mkdtemp(name.data()) == nullptr) throw io_error("create", name);
  return name;
}

Location keep_staged(const Location& staged, const Location& directory) {
  Location kept = folder_to_keep(directory);
  return ::rename(staged.c_str(), kept.c_str()) == 0 ? kept : staged;
}

bool is_published_name(std::string_view name) {
  return name == kPointerObject || name == kClaimsFolder || start_of_prefix(name);
}

void unpublish_directory(const Location& directory, std::span<const std::string_view> names) {
  remove_tree(directory / kPointerObject);
  for (const Entry& entry : list(directory)) {
    if (start_of_prefix(entry.name) || std::ranges::count(names, entry.name) > 0) remove_tree(directory / entry.name);
  }
}

void link_directory(const Location& contents, const Location& directory) {
  write_file(directory / kPointerObject, normal(contents).lexically_relative(normal(directory)).string() + "\n\n");
}

void remove_directory(const Location& directory) {
  if (!is_remote(directory)) return remove_tree(directory);
  const Location contents = contents_of(directory);
  remove_tree(directory / kPointerObject);
  remove_tree(directory);
  if (contents != directory) remove_tree(contents);
}

}  // namespace concerto::storage
