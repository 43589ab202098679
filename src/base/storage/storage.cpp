// Passes each request to the local file system or to the object store.
#include "base/storage/storage.hpp"

#include <algorithm>
#include <atomic>
#include <system_error>

#include <fmt/format.h>
#include <sys/stat.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/storage/arrow_module.hpp"

namespace concerto::storage {
namespace {

std::atomic<ObjectStore*> substituted_store = nullptr;  // NOLINT(*-non-const-global-variables): set by tests only

ObjectStore& store_of(const std::filesystem::path& address) {
  const std::string_view key = std::string_view(address.native()).substr(address.native().find(':') + 3);
  if (key.substr(0, key.find('/')).find_first_of(":@") != std::string_view::npos) {
    throw Error(ErrorCode::kBadInput,
                "an address cannot contain credentials or a host; write s3://BUCKET/KEY, and set AWS_ACCESS_KEY_ID, "
                "AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL",
                "s3://...");
  }
  ObjectStore* const substitute = substituted_store;
  return substitute != nullptr ? *substitute : arrow_module(address.string()).s3();
}

std::string address_of(const std::filesystem::path& path) {
  return normal(path).string();
}

class LocalFile final : public Readable {
 public:
  explicit LocalFile(const std::filesystem::path& path) : file_(path) {}
  [[nodiscard]] std::uint64_t size() const override { return file_.size(); }
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const override { file_.read_at(offset, bytes); }

 private:
  InputFile file_;
};

template <class Iterator>
std::vector<Entry> list_local(const std::filesystem::path& directory, Iterator at, std::error_code& error) {
  std::vector<Entry> entries;
  for (; !error && at != Iterator(); at.increment(error)) {
    Entry& entry = entries.emplace_back(storage::status(at->path()));
    entry.name = at->path().lexically_relative(directory).string();
  }
  return entries;
}

}  // namespace

bool is_remote(const std::filesystem::path& path) noexcept {
  return path.native().starts_with("s3://") || path.native().starts_with("s3a://");
}

void require_local(const std::filesystem::path& path, std::string_view what, std::string_view remedy) {
  if (is_remote(path)) throw Error(ErrorCode::kUnsupported, fmt::format("{} on S3; {}", what, remedy), path.string());
}

std::filesystem::path normal(const std::filesystem::path& path) {
  const std::size_t scheme = is_remote(path) ? path.native().find(':') + 3 : 0;
  std::filesystem::path rest = std::filesystem::path(path.native().substr(scheme)).lexically_normal();
  if (!rest.has_filename()) rest = rest.parent_path();
  return (scheme == 0 ? "" : "s3://") + rest.native();
}

std::filesystem::path folder_beside(const std::filesystem::path& path) {
  if (!is_remote(path)) return normal(std::filesystem::absolute(path)).parent_path();
  std::error_code error;
  std::filesystem::path folder = std::filesystem::temp_directory_path(error);
  if (error)
    throw Error(ErrorCode::kBadInput, "writing to S3 needs a temporary directory; correct TMPDIR", path.string());
  return folder;
}

Entry status(const std::filesystem::path& path) {
  if (is_remote(path)) return store_of(path).status(address_of(path));
  constexpr std::int64_t kNanoseconds = 1'000'000'000;
  struct stat facts {};
  if (::stat(path.c_str(), &facts) != 0) return {};
  const Kind other = S_ISDIR(facts.st_mode) ? Kind::kDirectory : Kind::kOther;
  return {path.filename().string(), S_ISREG(facts.st_mode) ? Kind::kFile : other,
          static_cast<std::uint64_t>(facts.st_size), facts.st_ctim.tv_sec * kNanoseconds + facts.st_ctim.tv_nsec};
}

bool is_file(const std::filesystem::path& path) {
  // Opening takes one request, whereas the status of a missing object takes three.
  return is_remote(path) ? store_of(path).open(address_of(path)) != nullptr : storage::status(path).kind == Kind::kFile;
}

bool is_folder(const std::filesystem::path& path) {
  return storage::status(path).kind == Kind::kDirectory;
}

bool is_present(const std::filesystem::path& path) {
  return storage::status(path).kind != Kind::kNone;
}

std::vector<Entry> list(const std::filesystem::path& directory, bool is_recursive) {
  std::vector<Entry> entries;
  std::error_code error;
  if (is_remote(directory)) {
    entries = store_of(directory).list(address_of(directory), is_recursive);
  } else if (is_recursive) {
    constexpr auto kFollow = std::filesystem::directory_options::follow_directory_symlink;
    entries = list_local(directory, std::filesystem::recursive_directory_iterator(directory, kFollow, error), error);
  } else {
    entries = list_local(directory, std::filesystem::directory_iterator(directory, error), error);
  }
  if (error && (error != std::errc::no_such_file_or_directory || !entries.empty()))
    throw Error(ErrorCode::kIo, "cannot list the directory: " + error.message(), directory.string());
  std::ranges::sort(entries, {}, &Entry::name);
  return entries;
}

std::shared_ptr<const Readable> open_readable(const std::filesystem::path& path) {
  if (!is_remote(path)) return std::make_shared<LocalFile>(path);
  std::shared_ptr<const Readable> object = store_of(path).open(address_of(path));
  if (!object) throw Error(ErrorCode::kIo, "cannot open: no such object", path.string());
  return object;
}

std::shared_ptr<Upload> upload_to(const std::filesystem::path& address) {
  return store_of(address).create(address_of(address));
}

void remove_tree(const std::filesystem::path& path) {
  if (is_remote(path)) return store_of(path).remove(address_of(path));
  std::error_code error;
  std::filesystem::remove_all(path, error);
  if (error) throw Error(ErrorCode::kIo, "cannot remove: " + error.message(), path.string());
}

void substitute_object_store(ObjectStore* store) noexcept {
  substituted_store = store;
}

}  // namespace concerto::storage
