// Files: whole reads, mappings, and writes that either happen completely or not at all. All classes but PlacedFile also
// take s3:// addresses.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace concerto {

class InputFile;
namespace storage {
class Readable;
class Upload;
}  // namespace storage

/// Who may read some files besides their owner: everybody, one group, or nobody.
class Readership {
 public:
  /// Everybody.
  Readership() = default;
  [[nodiscard]] static Readership nobody() noexcept;
  /// Those who may read a regular file, or a directory and the files directly in it. Anything else, such as a pipe or
  /// an S3 address, excludes nobody.
  explicit Readership(const std::filesystem::path& source);

  /// Keeps only those who are also in `other`.
  Readership& operator&=(const Readership& other) noexcept;
  /// Takes away the access of all others to a new file, or to a new directory and the files directly in it.
  void restrict(const std::filesystem::path& made) const;
  /// Returns the permission bits that a new file may have at most.
  [[nodiscard]] unsigned mask() const noexcept;

 private:
  bool is_public_ = true;
  std::optional<std::uint32_t> group_;  ///< The group that may read, unless `is_public_` is set.
};

/// A read-only memory mapping of a whole file. Move-only; the mapping lives as long as the object.
class MappedFile {
 public:
  MappedFile() = default;
  /// Throws Error{kIo} naming the path. An empty file maps to an empty span.
  explicit MappedFile(const std::filesystem::path& path);
  /// Maps the file that is open, whatever its path names by now.
  explicit MappedFile(const InputFile& file);
  /// Of no file: memory of the process, as `fill` leaves it.
  [[nodiscard]] static MappedFile in_memory(std::size_t size, const std::function<void(std::span<std::byte>)>& fill);
  ~MappedFile();
  MappedFile(MappedFile&& other) noexcept;
  MappedFile& operator=(MappedFile&& other) noexcept;

  [[nodiscard]] std::span<const std::byte> bytes() const noexcept { return {data_, size_}; }

 private:
  const std::byte* data_ = nullptr;
  std::size_t size_ = 0;
};

/// A file of which parts are read where they are wanted. From several threads at once. Move-only.
class InputFile {
 public:
  /// Throws Error{kIo} naming the path, as reading does.
  explicit InputFile(const std::filesystem::path& path);
  ~InputFile();
  InputFile(InputFile&& other) noexcept;
  InputFile& operator=(InputFile&&) = delete;

  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  /// Fills `bytes` from `offset` on; Error{kCorrupt} where the file ends before.
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const;

 private:
  friend class MappedFile;

  std::filesystem::path path_;
  std::shared_ptr<const storage::Readable> object_;  ///< instead of the descriptor, for S3
  int descriptor_ = -1;
  std::uint64_t size_ = 0;
};

/// Tells what stands at a path from what takes its place there: each replacement changes it.
struct FileIdentity {
  std::uint64_t device = 0;
  std::uint64_t number = 0;
  std::int64_t changed_ns = 0;
  bool operator==(const FileIdentity&) const = default;
};
/// FileIdentity{} where nothing is.
[[nodiscard]] FileIdentity identity_of(const std::filesystem::path& path) noexcept;

/// The whole file as text. Throws Error{kIo}.
[[nodiscard]] std::string read_file(const std::filesystem::path& path);

/// Writes `path` atomically: temporary name beside it, fsync, rename, fsync of the parent. Throws Error{kIo} and
/// leaves what stood there untouched.
void write_file(const std::filesystem::path& path, std::string_view content);

/// A file being written inside a staged directory or elsewhere; write errors name the path.
class OutputFile {
 public:
  explicit OutputFile(const std::filesystem::path& path);
  ~OutputFile();
  OutputFile(OutputFile&& other) noexcept;
  OutputFile& operator=(OutputFile&&) = delete;
  void write(std::span<const std::byte> bytes);
  void write(std::string_view text);
  /// Starts to store what has been written, so that `finish` has less to wait for.
  void begin_storing() const noexcept;
  /// fsync and close. Without it the destructor closes without a promise.
  void finish();

 private:
  std::filesystem::path path_;
  std::shared_ptr<storage::Upload> upload_;  ///< instead of the descriptor, for S3
  int descriptor_ = -1;
};

/// A file of fixed length whose parts are written in place, also by several processes, each its own. Throws Error{kIo}
/// naming the path. Move-only.
class PlacedFile {
 public:
  /// Makes the file, `size` zero bytes long.
  PlacedFile(const std::filesystem::path& path, std::uint64_t size);
  /// Opens one that another process made.
  explicit PlacedFile(const std::filesystem::path& path);
  ~PlacedFile();
  PlacedFile(PlacedFile&& other) noexcept;
  PlacedFile& operator=(PlacedFile&&) = delete;
  void write_at(std::uint64_t offset, std::span<const std::byte> bytes) const;
  /// Has the disk begin with what is written. A wish.
  void begin_storing() const noexcept;
  /// Until what is written is durable.
  void sync() const;
  /// fsync and close.
  void finish();

 private:
  std::filesystem::path path_;
  int descriptor_ = -1;
};

/// Removes what processes that were killed have left of files and directories on their way to `target`, under temporary
/// names beside it, and returns their paths. What a living process writes there is locked, and stays.
std::vector<std::filesystem::path> remove_abandoned(const std::filesystem::path& target);

/// A file that appears under its name whole, or not at all: it is written in pieces under a temporary name beside it;
/// `commit` fsyncs it, renames it and fsyncs the parent. The destructor removes what was not committed. A link is
/// followed. What is no file (a pipe, a terminal, /dev/stdout) is written to as it is, never replaced.
class StagedFile {
 public:
  explicit StagedFile(const std::filesystem::path& target);
  ~StagedFile();
  StagedFile(const StagedFile&) = delete;
  StagedFile& operator=(const StagedFile&) = delete;
  void write(std::span<const std::byte> bytes) { file_.write(bytes); }
  void write(std::string_view text) { file_.write(text); }
  void begin_storing() const noexcept { file_.begin_storing(); }
  void commit();

  /// Several files take their places together: where one cannot be written or put there, all places are as before.
  static void commit_all(std::span<StagedFile* const> files);

 private:
  /// A temporary name, and the descriptor that locks it.
  struct Staging {
    std::filesystem::path path;  ///< empty: the target itself is written to
    int lock = -1;
  };
  [[nodiscard]] static Staging stage(const std::filesystem::path& target);
  void place();
  void undo() noexcept;
  [[nodiscard]] std::string before() const;

  std::filesystem::path target_;
  Staging staging_;
  OutputFile file_;
  enum class State : std::uint8_t { kWritten, kNew, kExchanged, kReplaced } state_ = State::kWritten;
};

/// Error{kBadInput} unless `target` does not exist, is an empty directory, or is a directory of the kind whose files
/// are called `names` (the first of which none lacks) and holds nothing else: nothing that somebody else has put there
/// is ever removed.
void require_replaceable(const std::filesystem::path& target, std::span<const std::string_view> names);

/// A directory that appears under its name whole, or not at all: files are written into `path()`, a temporary sibling;
/// `commit` fsyncs it, puts it in place of `target` (an existing directory there is replaced in one rename exchange, or
/// in two renames where the file system has no exchange) and fsyncs the parent. The destructor removes what was not
/// committed; a commit that fails leaves it and says where. Begins with remove_abandoned. A link is followed. For an S3
/// target, the files are staged in the temporary directory, and `commit` uploads them and switches a pointer.
class StagedDirectory {
 public:
  /// An existing `target` must be replaceable, as above.
  StagedDirectory(const std::filesystem::path& target, std::span<const std::string_view> names);
  ~StagedDirectory();
  StagedDirectory(const StagedDirectory&) = delete;
  StagedDirectory& operator=(const StagedDirectory&) = delete;
  [[nodiscard]] const std::filesystem::path& path() const noexcept { return staging_; }
  void commit();

 private:
  std::filesystem::path target_;
  std::filesystem::path staging_;
  int lock_ = -1;  ///< the staging directory, locked as long as this process works in it
  bool committed_ = false;
};

}  // namespace concerto
