// Connects libzip to Concerto's files and errors.
#include "table/bytes/zip_archive.hpp"

#include <algorithm>
#include <exception>
#include <new>
#include <tuple>

#include <zip.h>

#include "concerto/base/error.hpp"

namespace concerto::data {

/// The callback through which libzip reads the file. An exception must not pass through C code, so it is kept for
/// later.
struct ZipArchive::Source {
  const InputFile& file;
  std::uint64_t offset = 0;
  std::exception_ptr failure{};
  zip_error_t error{};

  static zip_int64_t zip_callback(void* self, void* data, zip_uint64_t size, zip_source_cmd_t command) noexcept {
    auto& source = *static_cast<Source*>(self);
    try {
      return source.run_command(data, size, command);
    } catch (...) {
      source.failure = std::current_exception();
      zip_error_set(&source.error, ZIP_ER_READ, 0);
      return -1;
    }
  }

  zip_int64_t run_command(void* data, zip_uint64_t size, zip_source_cmd_t command) {
    switch (command) {
      case ZIP_SOURCE_SUPPORTS:
        return ZIP_SOURCE_SUPPORTS_SEEKABLE;
      case ZIP_SOURCE_READ: {
        const std::size_t count = file.read_at(offset, static_cast<char*>(data), size);
        offset += count;
        return static_cast<zip_int64_t>(count);
      }
      case ZIP_SOURCE_SEEK: {
        const zip_int64_t target = zip_source_seek_compute_offset(offset, file.size(), data, size, &error);
        if (target >= 0) offset = static_cast<std::uint64_t>(target);
        return std::min<zip_int64_t>(target, 0);
      }
      case ZIP_SOURCE_TELL:
        return static_cast<zip_int64_t>(offset);
      case ZIP_SOURCE_STAT:
        static_cast<zip_stat_t*>(data)->size = file.size();
        static_cast<zip_stat_t*>(data)->valid |= ZIP_STAT_SIZE;
        return sizeof(zip_stat_t);
      case ZIP_SOURCE_ERROR:
        return zip_error_to_data(&error, data, size);
      default:
        return 0;
    }
  }

  /// Throws the exception of a failed read if there was one, and otherwise Error{kCorrupt}.
  [[noreturn]] void throw_error(const std::string& problem, const std::string& where) const {
    if (failure) std::rethrow_exception(failure);
    throw Error(ErrorCode::kCorrupt, problem, where);
  }
};

ZipArchive::ZipArchive(const std::filesystem::path& path)
    : file_(path), source_(std::make_unique<Source>(Source{file_})), zip_(nullptr, zip_discard) {
  zip_source_t* const source = zip_source_function_create(Source::zip_callback, source_.get(), nullptr);
  if (source == nullptr) throw std::bad_alloc();
  if (file_.size() > 0) zip_.reset(zip_open_from_source(source, ZIP_RDONLY, nullptr));
  if (zip_) return;
  zip_source_free(source);
  source_->throw_error("the zip archive has no valid central directory: the file is truncated or corrupt",
                       file_.name());
}

ZipArchive::~ZipArchive() = default;

bool ZipArchive::contains(const std::string& member) const {
  return zip_name_locate(zip_.get(), member.c_str(), ZIP_FL_ENC_RAW) >= 0;
}

ZipStream::ZipStream(const ZipArchive& archive, const std::string& member)
    : archive_(archive), where_(archive.file().name() + ": " + member), member_(nullptr, zip_fclose) {
  zip_stat_t facts{};
  if (zip_stat(archive.zip_.get(), member.c_str(), ZIP_FL_ENC_RAW, &facts) != 0)
    throw_corrupt("the zip entry is missing");
  if (facts.encryption_method != ZIP_EM_NONE)
    throw Error(ErrorCode::kUnsupported, "encrypted zip entries are not supported", where_);
  if (facts.comp_method != ZIP_CM_STORE && facts.comp_method != ZIP_CM_DEFLATE)
    throw Error(ErrorCode::kUnsupported, "unsupported zip compression method " + std::to_string(facts.comp_method),
                where_);
  // Callers allocate memory by the declared size, so it must be plausible.
  if (facts.comp_size > archive.file().size()) throw_corrupt("the zip entry is truncated");
  if (facts.comp_method == ZIP_CM_STORE && facts.size != facts.comp_size)
    throw_corrupt("the zip entry is uncompressed but has two different sizes");
  // Slightly above 1032, the highest compression ratio that Deflate can reach.
  constexpr std::uint64_t kMostInflation = 1040;
  if (facts.size / kMostInflation > facts.comp_size)
    throw_corrupt("the declared size of the zip entry is too large for its compressed data");
  left_ = facts.size;
  member_.reset(zip_fopen_index(archive.zip_.get(), facts.index, 0));
  if (!member_) throw_corrupt("the header of the zip entry is missing or corrupt");
}

void ZipStream::throw_corrupt(const std::string& problem) const {
  archive_.source_->throw_error(problem, where_);
}

std::size_t ZipStream::read_some(void* into, std::size_t count) {
  const zip_int64_t got = zip_fread(member_.get(), into, std::min<std::size_t>(count, 1U << 30U));
  if (got >= 0) return static_cast<std::size_t>(got);
  const bool is_checksum = zip_error_code_zip(zip_file_get_error(member_.get())) == ZIP_ER_CRC;
  throw_corrupt(is_checksum ? "the checksum of the zip entry does not match" : "the compressed data is corrupt");
}

void ZipStream::read(void* into, std::size_t count) {
  for (std::size_t done = 0; done < count;) {
    const std::size_t got = count <= left_ ? read_some(static_cast<char*>(into) + done, count - done) : 0;
    if (got == 0) throw_corrupt("unexpected end of the zip entry");
    done += got;
  }
  left_ -= count;
}

void ZipStream::finish() {
  // libzip compares the checksum when a read reaches the end of the member.
  if (char extra = 0; left_ != 0 || read_some(&extra, 1) != 0)
    throw_corrupt("the array is longer than its shape declares");
}

std::string make_zip_archive(std::span<const std::pair<std::string, std::string>> members) {
  // All data is in memory, so only an allocation can fail.
  const auto require = [](bool has_succeeded) {
    if (!has_succeeded) throw std::bad_alloc();
  };
  using OwnedSource = std::unique_ptr<zip_source_t, void (*)(zip_source_t*)>;
  const OwnedSource buffer(zip_source_buffer_create(nullptr, 0, 0, nullptr), zip_source_free);
  require(buffer != nullptr);
  std::unique_ptr<zip_t, void (*)(zip_t*)> archive(zip_open_from_source(buffer.get(), ZIP_TRUNCATE, nullptr),
                                                   zip_discard);
  require(archive != nullptr);
  zip_source_keep(buffer.get());  // Add a reference for `buffer`, because the archive has taken over the original one.
  for (const auto& [name, content] : members) {
    OwnedSource source(zip_source_buffer(archive.get(), content.data(), content.size(), 0), zip_source_free);
    const zip_int64_t index = zip_file_add(archive.get(), name.c_str(), source.get(), 0);
    require(index >= 0);
    std::ignore = source.release();  // The archive owns it now.
    constexpr zip_uint16_t kFirstDayOf1980 = 0x21;
    require(zip_set_file_compression(archive.get(), index, ZIP_CM_DEFLATE, 1) == 0 &&
            zip_file_set_dostime(archive.get(), index, 0, kFirstDayOf1980, 0) == 0);
  }
  require(zip_close(archive.get()) == 0);
  std::ignore = archive.release();  // Closing has freed it.
  zip_stat_t facts{};
  require(zip_source_stat(buffer.get(), &facts) == 0 && zip_source_open(buffer.get()) == 0);
  std::string bytes(facts.size, '\0');
  require(zip_source_read(buffer.get(), bytes.data(), bytes.size()) == std::ssize(bytes));
  return bytes;
}

}  // namespace concerto::data
