// Reads and writes archive files (see archive.hpp). Servers reject control characters in events, so the tab-separated
// fields need no quoting.
#include "data/event_store/archive.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/storage/storage.hpp"

namespace concerto {
namespace {

constexpr std::string_view kArchiveHeader = "user\titem\tevent\tvalue\ttime\n";
constexpr std::string_view kArchiveSuffix = ".tsv";

struct ArchiveFile {
  std::string name;
  EventPosition after = 0;
  EventPosition last = 0;
  std::int64_t time = 0;
};

/// Returns the text before `separator`, and removes both from `rest`.
std::string_view take_until(std::string_view& rest, char separator) {
  const std::string_view first = rest.substr(0, rest.find(separator));
  rest.remove_prefix(std::min(rest.size(), first.size() + 1));
  return first;
}

bool parse_number_exactly(std::string_view text, auto& number) {
  const auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), number);
  return problem == std::errc() && end == text.data() + text.size();
}

std::filesystem::path new_archive_file(const std::string& directory, const EventStore& store, EventPosition after,
                                       EventPosition last) {
  if (std::error_code ignored; !storage::is_remote(directory)) std::filesystem::create_directories(directory, ignored);
  const auto now = std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1);
  return std::filesystem::path(directory) /
         fmt::format("{}-{:012}-{:012}-{}{}", store.name(), after, last, now, kArchiveSuffix);
}

/// Returns the archive files of a store, sorted by descending last position and then by descending creation time.
std::vector<ArchiveFile> archive_files(const std::string& directory, const EventStore& store) {
  std::vector<ArchiveFile> files;
  for (const storage::Entry& entry : storage::list(directory)) {
    std::string_view rest = entry.name;
    ArchiveFile file{entry.name};
    if (take_until(rest, '-') == store.name() && parse_number_exactly(take_until(rest, '-'), file.after) &&
        parse_number_exactly(take_until(rest, '-'), file.last) &&
        parse_number_exactly(take_until(rest, '.'), file.time) && rest == kArchiveSuffix.substr(1))
      files.push_back(std::move(file));
  }
  std::ranges::sort(files, std::greater(), [](const ArchiveFile& file) { return std::pair(file.last, file.time); });
  return files;
}

void read_archive_file(const std::filesystem::path& path, const IdCipher& cipher, const EventVisitor& visit) {
  const std::string text = read_file(path);
  const auto require = [&path](bool is_intact, std::size_t line) {
    if (!is_intact)
      throw Error(ErrorCode::kCorrupt, "the archive is damaged; restore this file from a backup, or remove it",
                  fmt::format("{}:{}", path.string(), line));
  };
  require(text.starts_with(kArchiveHeader), 1);
  std::string_view rest = std::string_view(text).substr(kArchiveHeader.size());
  for (std::size_t number = 2; !rest.empty(); ++number) {
    std::string_view line = take_until(rest, '\n');
    StoredEvent event;
    for (std::string* const field : {&event.user, &event.item, &event.type}) *field = take_until(line, '\t');
    const std::string_view value = take_until(line, '\t');
    require(!event.user.empty() && !event.item.empty() &&
                (value.empty() || parse_number_exactly(value, event.value.emplace())) &&
                parse_number_exactly(line, event.time) && (!rest.empty() || text.back() == '\n'),
            number);
    event.user = cipher.decrypt(event.user);
    event.item = cipher.decrypt(event.item);
    visit(std::move(event));
  }
}

}  // namespace

ArchiveWriter::ArchiveWriter(const std::string& directory, const EventStore& store, EventPosition after,
                             EventPosition last)
    : cipher_(store.cipher()), file_(new_archive_file(directory, store, after, last)), lines_(kArchiveHeader) {}

void ArchiveWriter::add(const StoredEvent& event) {
  constexpr std::size_t kBufferBytes = 1U << 20U;
  lines_ += fmt::format("{}\t{}\t{}\t{}\t{}\n", cipher_.encrypt(event.user), cipher_.encrypt(event.item), event.type,
                        event.value ? fmt::to_string(*event.value) : "", event.time);
  if (lines_.size() > kBufferBytes) file_.write(std::string_view(std::exchange(lines_, {})));
}

void ArchiveWriter::commit() {
  file_.write(std::string_view(lines_));
  file_.commit();
}

bool read_archive(const std::string& directory, const EventStore& store, EventPosition pruned,
                  const EventVisitor& visit) {
  std::vector<std::string> names;
  bool is_complete = true;
  for (const ArchiveFile& file : archive_files(directory, store)) {
    if (file.last > pruned) continue;
    is_complete = is_complete && file.last == pruned;
    pruned = file.after;
    names.insert(names.begin(), file.name);
  }
  for (const std::string& name : names)
    read_archive_file(std::filesystem::path(directory) / name, store.cipher(), visit);
  return is_complete && pruned == 0;
}

}  // namespace concerto
