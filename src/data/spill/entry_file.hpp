// Stores interactions on disk, in one temporary file per column. The files have no names, so the operating system
// deletes them when they are closed or the process ends. They are read with positional reads and never mapped, so they
// do not count toward the memory of the process.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/system/descriptor.hpp"
#include "io/encryption/stored_file.hpp"
#include "table/reader.hpp"

namespace concerto::spill {

struct SpillLocation {
  std::filesystem::path folder;
  bool is_encrypted = false;
};

/// An anonymous temporary file, which is created by the first write. Throws Error{kIo} with the name of the folder if
/// an operation fails. Move-only.
class AnonymousFile {
 public:
  explicit AnonymousFile(SpillLocation place) : place_(std::move(place)) {}

  [[nodiscard]] bool exists() const noexcept { return static_cast<bool>(descriptor_); }
  void write_at(std::uint64_t offset, std::span<const std::byte> bytes);
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const;
  void discard() noexcept { descriptor_.reset(); }

 private:
  void create();
  void put(std::uint64_t offset, std::span<const std::byte> bytes);
  [[noreturn]] void fail(const char* action) const;

  SpillLocation place_;
  std::optional<ScratchCipher> cipher_;
  Descriptor descriptor_;
};

/// An array in an anonymous temporary file. A column that was never written is absent, such as the values of data that
/// has none.
template <class T>
class Column : private AnonymousFile {
 public:
  using AnonymousFile::AnonymousFile;
  using AnonymousFile::discard;
  using AnonymousFile::exists;

  void write(EntryIndex first, std::span<const T> numbers) { write_at(first * sizeof(T), std::as_bytes(numbers)); }
  /// Returns the elements from `begin` to `end`, or an empty vector if the column is absent.
  [[nodiscard]] std::vector<T> read(EntryIndex begin, EntryIndex end) const {
    std::vector<T> numbers(exists() ? end - begin : 0);
    read_at(begin * sizeof(T), std::as_writable_bytes(std::span(numbers)));
    return numbers;
  }
};

/// A view of a range of the interactions in a `Triples`.
struct EntrySpans {
  std::span<const RowIndex> users;
  std::span<const RowIndex> items;
  std::span<const float> values;
  std::span<const std::int64_t> times;
};

struct EntryFile {
  explicit EntryFile(const SpillLocation& place) : users(place), items(place), values(place), times(place) {}

  void append(const Triples& entries);
  /// Writes `entries` at position `first`. Does not update `size`.
  void write(EntryIndex first, const EntrySpans& entries);
  [[nodiscard]] Triples read(EntryIndex begin, EntryIndex end) const;
  /// Removes all interactions and frees their disk space.
  void clear() noexcept;

  Column<std::uint32_t> users;
  Column<std::uint32_t> items;
  Column<float> values;
  Column<std::int64_t> times;
  EntryIndex size = 0;
};

/// Wraps a batch in a `RawRatings` without labels, so that the in-memory processing steps can be applied to it.
[[nodiscard]] RawRatings as_ratings(Triples entries);

}  // namespace concerto::spill
