// Reads and writes archive files (see archive.hpp). Servers reject control characters in events, so the tab-separated
// fields need no quoting.
#include "events/archive.hpp"

#include <algorithm>
#include <charconv>
#include <deque>
#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "io/storage/storage.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

/// The positions in (after, last], and the file that holds their events.
struct ArchiveRange {
  EventPosition after = 0;
  EventPosition last = 0;
  std::int64_t time = 0;
  std::string file{};  ///< Empty if the events are forgotten or missing.
  bool is_missing = false;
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

std::string checksum_line(std::uint64_t value) {
  return fmt::format("# {}\n", checksum_text(value));
}

/// Removes the temporary files that killed writers have left.
void remove_temporary_files(const Archive& archive) {
  if (storage::is_remote(archive.directory)) return;
  for (const storage::Entry& entry : storage::list(archive.directory)) {
    if (!entry.name.starts_with('.' + archive.store.name())) continue;
    remove_abandoned(archive.directory + '/' + entry.name.substr(1, entry.name.rfind('.') - 1));
  }
}

/// Returns all files of the store, including those of interrupted prunes.
std::vector<ArchiveRange> archive_files(const Archive& archive) {
  std::vector<ArchiveRange> files;
  EventCursorsByStore owners;
  for (const storage::Entry& entry : storage::list(archive.directory)) {
    std::string_view rest = entry.name;
    const std::string owner(take_until(rest, '-'));
    ArchiveRange range{.file = archive.directory + '/' + entry.name};
    if (parse_number_exactly(take_until(rest, '-'), range.after) &&
        parse_number_exactly(take_until(rest, '-'), range.last) &&
        parse_number_exactly(take_until(rest, '.'), range.time) && rest == "tsv") {
      owners.try_emplace(owner);
      if (owner == archive.store.name()) files.push_back(range);
    }
  }
  archive.store.require_same_store(owners, archive.directory);
  return files;
}

/// Returns consecutive ranges that cover the positions up to `pruned`.
std::deque<ArchiveRange> pruned_ranges(const Archive& archive, EventPosition pruned) {
  std::vector<ArchiveRange> known = archive_files(archive);
  for (const auto& [last, after] : archive.store.notes("forgotten"))
    known.push_back({std::stoull(after), std::stoull(last)});
  known.emplace_back();  // This empty range ends a gap that begins at position 0.
  std::ranges::sort(known, std::greater(), [](const ArchiveRange& range) { return std::pair(range.last, range.time); });
  std::deque<ArchiveRange> ranges;
  for (const ArchiveRange& range : known) {
    if (range.last <= pruned) {
      if (range.last < pruned) ranges.push_front({.after = range.last, .last = pruned, .is_missing = true});
      ranges.push_front(range);
      pruned = range.after;
    } else if (!range.file.empty() && archive.store.bounds({range.last, 1000 * range.time}).common < range.last) {
      throw Error(ErrorCode::kBadInput,
                  "the event store is older than this archive file, whose events would be left out; restore a newer "
                  "backup of the store, or take the file out of the archive to do without them",
                  range.file);
    }
  }
  return ranges;
}

/// Refuses to treat the gaps of `directory` as losses if the store names another archive that still exists.
void require_own_archive(const Archive& archive) {
  const std::string own = Archive(archive.store, "").directory;
  if (own != recorded_path(archive.directory) && storage::is_folder(own))
    throw Error(ErrorCode::kBadInput, "the store's archive is " + own + "; use that, or move all its files here",
                archive.directory);
}

/// Visits the events of a file, and returns whether it has a checksum. Their position is 0 if it is unknown.
bool read_archive_file(const std::string& path, const IdCipher& cipher, const EventVisitor& visit) {
  const std::string text = read_file(path);
  const auto require = [&path](bool is_intact) {
    if (!is_intact)
      throw Error(
          ErrorCode::kCorrupt,
          "the archive is damaged; restore this file from a backup, or remove it and run `concerto store forget`",
          path);
  };
  std::string_view rest = text;
  // Files of the earlier format have no positions and no checksum.
  const bool has_checksum = !rest.starts_with("user\titem\tevent\tvalue\ttime\n");
  if (has_checksum) rest = rest.substr(0, rest.size() - checksum_line(0).size());
  require(text.ends_with(has_checksum ? checksum_line(checksum(std::as_bytes(std::span(rest)))) : "\n"));
  for (take_until(rest, '\n'); !rest.empty();) {
    std::string_view line = take_until(rest, '\n');
    StoredEvent event;
    for (std::string* const field : {&event.user, &event.item, &event.type}) *field = take_until(line, '\t');
    const std::string_view value = take_until(line, '\t');
    require(!event.user.empty() && !event.item.empty() &&
            (value.empty() || parse_number_exactly(value, event.value.emplace())) &&
            parse_number_exactly(take_until(line, '\t'), event.time) &&
            (has_checksum ? parse_number_exactly(line, event.position) : line.empty()));
    event.user = cipher.decrypt(event.user);
    event.item = cipher.decrypt(event.item);
    visit(std::move(event));
  }
  return has_checksum;
}

}  // namespace

std::string recorded_path(const std::string& path) {
  return storage::normalize_path(storage::is_remote(path) ? path : fs::absolute(path).string());
}

ArchiveWriter::ArchiveWriter(const std::string& path, const Archive& archive)
    : cipher_(archive.store.cipher()), file_(path), lines_("user\titem\tevent\tvalue\ttime\tposition\n") {
  remove_temporary_files(archive);
}

void ArchiveWriter::add(const StoredEvent& event) {
  constexpr std::size_t kBufferBytes = 1U << 20U;
  lines_ += fmt::format("{}\t{}\t{}\t{}\t{}\t{}\n", cipher_.encrypt(event.user), cipher_.encrypt(event.item),
                        event.type, event.value ? fmt::to_string(*event.value) : "", event.time, event.position);
  if (lines_.size() > kBufferBytes) flush();
}

void ArchiveWriter::flush() {
  checksum_.update(std::as_bytes(std::span(lines_)));
  file_.write(std::exchange(lines_, {}));
}

void ArchiveWriter::commit() {
  flush();
  file_.write(checksum_line(checksum_.digest()));
  file_.commit();
}

Archive::Archive(EventStore& of, const std::string& given)
    : store(of), directory(given.empty() ? of.notes("archive")["directory"] : given) {}

void Archive::record() const {
  store.set_note("archive", "directory", recorded_path(directory));
}

std::string Archive::new_file(const EventState& state, EventPosition last) const {
  if (std::error_code ignored; !storage::is_remote(directory)) fs::create_directories(directory, ignored);
  return fmt::format("{}/{}-{:012}-{:012}-{}.tsv", directory, store.name(), state.pruned, last, state.stamp / 1000 + 1);
}

void Archive::read(const EventCursor& known, EventPosition last, const EventVisitor& visit) const {
  const EventState state = store.read(known, 0, {});
  const auto refuse_model = [&] {
    if (known.position > 0 && state.common < state.pruned)
      throw Error(ErrorCode::kBadInput,
                  "events that this model lacks were pruned; update a newer version, or train again", store.address());
  };
  if (directory.empty()) return refuse_model();
  for (const ArchiveRange& range : pruned_ranges(*this, state.pruned)) {
    if (range.last <= state.common) continue;
    if (range.is_missing) {
      require_own_archive(*this);
      throw Error(ErrorCode::kCorrupt,
                  fmt::format("the archive lacks the events at the positions {} to {}; bring back its files, or do "
                              "without these events with `concerto store forget {} {}`",
                              range.after + 1, range.last, store.address(), directory),
                  directory);
    }
    if (range.file.empty()) {
      refuse_model();
      continue;
    }
    read_archive_file(range.file, store.cipher(), [&](StoredEvent event) {
      if (event.position == 0 && range.after < state.common) refuse_model();
      // If an erased user has returned, the new events are still in the store.
      if ((event.position == 0 || event.position > state.common) && event.position <= last &&
          !state.erasures.contains(event.user))
        visit(std::move(event));
    });
  }
}

void Archive::forget_missing() const {
  require_own_archive(*this);
  for (const ArchiveRange& range : pruned_ranges(*this, store.bounds().pruned)) {
    if (range.is_missing) store.set_note("forgotten", std::to_string(range.last), std::to_string(range.after));
  }
}

void Archive::purge() const {
  if (directory.empty()) return;
  // Merged visitors keep their lines, because otherwise each login would rewrite files.
  const EventState state = store.read({EventStore::kEnd}, 0, {}, EventStore::Merges::kNew);
  const std::string purged = fmt::format("{} {} {}", state.erasures.size(), state.pruned, recorded_path(directory));
  if (store.notes("archive")["purged"] == purged) return;
  remove_temporary_files(*this);
  for (const ArchiveRange& range : archive_files(*this)) {
    bool has_erased = false;
    const auto look = [&](const StoredEvent& event) { has_erased = has_erased || state.erasures.contains(event.user); };
    if (read_archive_file(range.file, store.cipher(), look) && !has_erased) continue;
    ArchiveWriter writer(range.file, *this);
    read_archive_file(range.file, store.cipher(), [&](const StoredEvent& event) {
      if (!state.erasures.contains(event.user)) writer.add(event);
    });
    writer.commit();
  }
  store.set_note("archive", "purged", purged);
}

}  // namespace concerto
