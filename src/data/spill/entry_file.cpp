// See entry_file.hpp. Files are created with O_TMPFILE. If the file system does not support that, a named file is
// created and unlinked at once.
#include "data/spill/entry_file.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <string>

#include <fcntl.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

namespace concerto::spill {

void AnonymousFile::fail(const char* action) const {
  const bool is_full = errno == ENOSPC || errno == EDQUOT || errno == EFBIG;
  const Error error = io_error(std::string(action) + " the temporary file for interactions that do not fit in memory",
                               place_.folder.string());
  throw Error(ErrorCode::kIo, error.message() + (is_full ? "; free up space there, or write to another disk" : ""),
              error.where(), error.cause());
}

void AnonymousFile::create() {
  if (place_.is_encrypted) cipher_.emplace();
  descriptor_.reset(::open(place_.folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  if (exists()) return;
  std::string name = (place_.folder / ".concerto-spill-").string() + std::string(6, 'X');
  descriptor_.reset(::mkostemp(name.data(), O_CLOEXEC));
  if (!exists() || ::unlink(name.c_str()) != 0) fail("create");
}

void AnonymousFile::write_at(std::uint64_t offset, std::span<const std::byte> bytes) {
  if (!bytes.empty() && !exists()) create();
  if (!cipher_) return put(offset, bytes);
  constexpr std::size_t kEncryptedTogether = std::size_t{256} << 10U;
  std::vector<std::byte> hidden;
  for (std::size_t done = 0; done < bytes.size(); done += hidden.size()) {
    const auto piece = bytes.subspan(done, std::min(kEncryptedTogether, bytes.size() - done));
    hidden.assign(piece.begin(), piece.end());
    cipher_->apply(offset + done, hidden);
    put(offset + done, hidden);
  }
}

void AnonymousFile::put(std::uint64_t offset, std::span<const std::byte> bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::pwrite(descriptor_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) fail("write");
    bytes = bytes.subspan(static_cast<std::size_t>(count));
    offset += static_cast<std::uint64_t>(count);
  }
}

void AnonymousFile::read_at(std::uint64_t offset, std::span<std::byte> bytes) const {
  while (!bytes.empty()) {
    const ssize_t count = ::pread(descriptor_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (count < 0 && errno == EINTR) continue;
    if (count == 0) errno = EIO;  // The file is shorter than what was written to it.
    if (count <= 0) fail("read");
    if (cipher_) cipher_->apply(offset, bytes.first(static_cast<std::size_t>(count)));
    bytes = bytes.subspan(static_cast<std::size_t>(count));
    offset += static_cast<std::uint64_t>(count);
  }
}

void EntryFile::append(const Triples& entries) {
  write(size, {entries.users, entries.items, entries.values, entries.times});
  size += entries.size();
}

void EntryFile::write(EntryIndex first, const EntrySpans& entries) {
  users.write(first, entries.users);
  items.write(first, entries.items);
  values.write(first, entries.values);
  times.write(first, entries.times);
}

Triples EntryFile::read(EntryIndex begin, EntryIndex end) const {
  return {users.read(begin, end), items.read(begin, end), values.read(begin, end), times.read(begin, end)};
}

void EntryFile::clear() noexcept {
  users.discard();
  items.discard();
  values.discard();
  times.discard();
  size = 0;
}

RawRatings as_ratings(Triples entries) {
  RawRatings raw;
  raw.users.values = std::move(entries.users);
  raw.items.values = std::move(entries.items);
  raw.values = std::move(entries.values);
  raw.times = std::move(entries.times);
  return raw;
}

}  // namespace concerto::spill
