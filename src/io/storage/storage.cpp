// Passes each request to the local file system or to the object store.
#include "io/storage/storage.hpp"

#include <algorithm>
#include <array>
#include <system_error>

#include <fmt/format.h>
#include <sys/stat.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "io/storage/listing_cache.hpp"
#include "io/storage/object_writing.hpp"

namespace concerto::storage {
namespace {

/// Returns the length of the "SCHEME://" prefix, or 0 if there is none. Well-known schemes are also recognized with a
/// single slash, as Python's pathlib and Hadoop write them.
std::size_t scheme_length(std::string_view path) noexcept {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-";
  constexpr std::array<std::string_view, 12> kWellKnown = {"abfs", "abfss", "dbfs", "file", "gs",   "hdfs",
                                                           "http", "https", "s3",   "s3a",  "wasb", "wasbs"};
  const std::string_view scheme = path.substr(0, path.find_first_not_of(kLetters));
  path.remove_prefix(scheme.size());
  if (!scheme.empty() && path.starts_with("://")) return scheme.size() + 3;
  return path.starts_with(":/") && std::ranges::count(kWellKnown, scheme) > 0 ? scheme.size() + 2 : 0;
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
  return scheme_length(path.native()) > 0;
}

void require_local(const std::filesystem::path& path, std::string_view what, std::string_view remedy) {
  if (is_remote(path))
    throw Error(ErrorCode::kUnsupported, fmt::format("{} on S3; {}", what, remedy), address_of(path));
}

std::filesystem::path normalize_path(const std::filesystem::path& path) {
  const std::string scheme = path.native().substr(0, scheme_length(path.native()));
  std::filesystem::path rest = std::filesystem::path(path.native().substr(scheme.size())).lexically_normal();
  if (!rest.has_filename()) rest = rest.parent_path();
  return (scheme == "s3a://" ? "s3://" : scheme) + rest.native();
}

std::string address_of(const std::filesystem::path& path) {
  std::string address = normalize_path(path).string();
  const std::string scheme = address.substr(0, scheme_length(address));
  const std::string bucket = address.substr(scheme.size(), address.find('/', scheme.size()) - scheme.size());
  const bool may_have_secret = bucket.find_first_of(":@") != std::string::npos;
  if (scheme != "s3://") {
    throw Error(
        ErrorCode::kUnsupported,
        fmt::format("addresses that begin with {} are not supported; use s3://BUCKET/KEY, or the path of a local "
                    "or mounted folder",
                    scheme),
        may_have_secret ? scheme + "..." : address.substr(0, address.find('?')));
  }
  if (may_have_secret) {
    throw Error(ErrorCode::kBadInput,
                "an address cannot contain credentials or a host; write s3://BUCKET/KEY, and set AWS_ACCESS_KEY_ID, "
                "AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL",
                "s3://...");
  }
  if (bucket.empty()) throw Error(ErrorCode::kBadInput, "no bucket is named; write s3://BUCKET/KEY", address);
  return address;
}

std::filesystem::path folder_beside(const std::filesystem::path& path) {
  if (!is_remote(path)) return normalize_path(std::filesystem::absolute(path)).parent_path();
  std::error_code error;
  std::filesystem::path folder = std::filesystem::temp_directory_path(error);
  if (error)
    throw Error(ErrorCode::kBadInput, "writing to S3 needs a temporary directory; correct TMPDIR", path.string());
  return folder;
}

Entry status(const std::filesystem::path& path) {
  if (is_remote(path)) return remote_status(address_of(path));
  constexpr std::int64_t kNanoseconds = 1'000'000'000;
  struct stat facts {};
  if (::stat(path.c_str(), &facts) != 0) return {};
  const Kind other = S_ISDIR(facts.st_mode) ? Kind::kDirectory : Kind::kOther;
  return {path.filename().string(), S_ISREG(facts.st_mode) ? Kind::kFile : other,
          static_cast<std::uint64_t>(facts.st_size), facts.st_ctim.tv_sec * kNanoseconds + facts.st_ctim.tv_nsec};
}

bool is_file(const std::filesystem::path& path) {
  return (is_remote(path) ? object_status(address_of(path)) : storage::status(path)).kind == Kind::kFile;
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
    entries = remote_entries(address_of(directory), is_recursive);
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
  std::shared_ptr<const Readable> object = open_object(address_of(path));
  if (!object) throw Error(ErrorCode::kIo, "cannot open: no such object", path.string());
  return object;
}

void remove_tree(const std::filesystem::path& path) {
  if (is_remote(path)) return remove_objects(address_of(path));
  std::error_code error;
  std::filesystem::remove_all(path, error);
  if (error) throw Error(ErrorCode::kIo, "cannot remove: " + error.message(), path.string());
}

}  // namespace concerto::storage
