// See columns.hpp. Files are created with O_TMPFILE. If the file system does not support that, a named file is created
// and unlinked at once.
#include "data/build/columns.hpp"

#include <cerrno>
#include <cstdlib>
#include <string>

#include <fcntl.h>
#include <unistd.h>

namespace concerto::builder {

void AnonymousFile::fail(const char* action) const {
  const bool is_full = errno == ENOSPC || errno == EDQUOT || errno == EFBIG;
  const Error error = io_error(std::string(action) + " the temporary file for interactions that do not fit in memory",
                               budget_->folder.string());
  throw Error(ErrorCode::kIo, error.message() + (is_full ? "; free up space there, or write to another disk" : ""),
              error.where(), error.cause());
}

void AnonymousFile::create() {
  if (budget_->is_encrypted) cipher_.emplace();
  descriptor_.reset(::open(budget_->folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  if (exists()) return;
  std::string name = (budget_->folder / ".concerto-spill-").string() + std::string(6, 'X');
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

void EntryColumns::append(Triples entries) {
  const EntryIndex first = std::exchange(size, size + entries.size());
  put(first, std::move(entries));
}

void EntryColumns::append(EntryColumns more, const Workspace& space) {
  space.for_each_batch(more.size, [&](EntryIndex begin, EntryIndex end) { append(more.take(begin, end)); });
}

void EntryColumns::put(EntryIndex first, Triples entries) {
  users.put(first, std::move(entries.users));
  items.put(first, std::move(entries.items));
  values.put(first, std::move(entries.values));
  times.put(first, std::move(entries.times));
}

void EntryColumns::expect_growth(double progress) {
  users.expect_growth(progress);
  items.expect_growth(progress);
  values.expect_growth(progress);
  times.expect_growth(progress);
}

void EntryColumns::write(EntryIndex first, const EntrySpans& entries) {
  users.write(first, entries.users);
  items.write(first, entries.items);
  values.write(first, entries.values);
  times.write(first, entries.times);
}

Triples EntryColumns::read(EntryIndex begin, EntryIndex end) const {
  return {users.read(begin, end), items.read(begin, end), values.read(begin, end), times.read(begin, end)};
}

Triples EntryColumns::take(EntryIndex begin, EntryIndex end) {
  return {users.take(begin, end), items.take(begin, end), values.take(begin, end), times.take(begin, end)};
}

void EntryColumns::settle() {
  users.settle();
  items.settle();
  values.settle();
  times.settle();
}

void EntryColumns::clear() {
  users.discard();
  items.discard();
  values.discard();
  times.discard();
  size = 0;
}

RawRatings as_ratings(Triples entries, RawRatings raw) {
  raw.users.values = std::move(entries.users);
  raw.items.values = std::move(entries.items);
  raw.values = std::move(entries.values);
  raw.times = std::move(entries.times);
  return raw;
}

Triples take_triples(RawRatings& lines) {
  return {std::move(lines.users.values), std::move(lines.items.values), std::move(lines.values),
          std::move(lines.times)};
}

data::TimeBatches times_of(const EntryColumns& entries, const data::Team& team) {
  const auto for_each = [&entries](const data::TimeBatches::Visit& visit) { entries.times.for_each(visit); };
  return {team.sum(entries.times.exists() ? entries.size : 0), for_each, team};
}

}  // namespace concerto::builder
