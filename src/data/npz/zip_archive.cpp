// The directory at the end of the archive, then members one at a time.
#include "data/npz/zip_archive.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <new>
#include <span>
#include <utility>

#include <zlib.h>

#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"

namespace concerto::data {
namespace {

constexpr std::uint16_t kStored = 0;
constexpr std::uint16_t kDeflated = 8;
constexpr std::uint16_t kZip64Extra = 1;
// What parts of an archive begin with: "PK" and two more bytes.
constexpr std::uint32_t kMemberMark = 0x04034b50;
constexpr std::uint32_t kEntryMark = 0x02014b50;
constexpr std::uint32_t kEndMark = 0x06054b50;
constexpr std::uint32_t kEnd64Mark = 0x06064b50;
constexpr std::uint32_t kLocatorMark = 0x07064b50;
constexpr std::uint64_t kMostDirectoryBytes = std::uint64_t{1} << 26U;
constexpr std::size_t kInputBytes = std::size_t{1} << 18U;

[[noreturn]] void corrupt_archive(const InputFile& file, const std::string& what) {
  throw Error(ErrorCode::kCorrupt, what, file.name());
}

// Sizes and offsets that did not fit the entry stand in its zip64 field, in this order.
void take_zip64(std::span<const std::byte> extra, ZipMember& member) {
  constexpr std::uint64_t kElsewhere = std::numeric_limits<std::uint32_t>::max();
  LittleEndianReader in(extra);
  while (!in.rest().empty()) {
    const auto kind = in.number<std::uint16_t>();
    LittleEndianReader field(in.bytes(in.number<std::uint16_t>()));
    if (kind != kZip64Extra) continue;
    for (std::uint64_t* number : {&member.size, &member.stored_size, &member.header_offset}) {
      if (*number == kElsewhere && field.rest().size() >= sizeof(*number)) field.read(*number);
    }
    return;
  }
}

}  // namespace

ZipArchive::ZipArchive(const std::filesystem::path& path) : file_(path) {
  read_directory(find_directory());
}

std::vector<std::byte> ZipArchive::bytes_at(std::uint64_t offset, std::size_t count) const {
  std::vector<std::byte> bytes(count);
  if (offset > file_.size() || file_.read_at(offset, reinterpret_cast<char*>(bytes.data()), count) != count) {
    corrupt_archive(file_, "the zip archive is truncated or corrupt");
  }
  return bytes;
}

ZipArchive::Directory ZipArchive::find_directory() const {
  constexpr std::size_t kMostEndBytes = 22 + 65535;  // with a comment
  constexpr std::size_t kLocatorBytes = 20;
  constexpr std::size_t kEnd64Bytes = 56;
  const auto tail_size = static_cast<std::size_t>(std::min<std::uint64_t>(file_.size(), kMostEndBytes));
  const std::uint64_t tail_offset = file_.size() - tail_size;
  const std::vector<std::byte> tail = bytes_at(tail_offset, tail_size);
  for (std::size_t at = tail_size; at-- > 0;) {
    LittleEndianReader end{std::span(tail).subspan(at)};
    if (end.number<std::uint32_t>() != kEndMark) continue;
    end.skip(8);  // disks, numbers of entries
    Directory directory;
    directory.size = end.number<std::uint32_t>();
    directory.offset = end.number<std::uint32_t>();
    end.skip(2);  // length of the comment
    if (!end.ok()) continue;
    if (tail_offset + at < kLocatorBytes) return directory;
    const auto locator_bytes = bytes_at(tail_offset + at - kLocatorBytes, kLocatorBytes);
    LittleEndianReader locator(locator_bytes);
    if (locator.number<std::uint32_t>() != kLocatorMark) return directory;
    locator.skip(4);  // disk
    const auto end64_bytes = bytes_at(locator.number<std::uint64_t>(), kEnd64Bytes);
    LittleEndianReader end64(end64_bytes);
    if (end64.number<std::uint32_t>() != kEnd64Mark) {
      corrupt_archive(file_, "the zip64 central directory of the archive is corrupt");
    }
    end64.skip(36);  // its length, versions, disks, numbers of entries
    end64.read(directory.size, directory.offset);
    return directory;
  }
  corrupt_archive(file_, "the zip archive has no central directory: the file is truncated");
}

void ZipArchive::read_directory(const Directory& directory) {
  if (directory.size > kMostDirectoryBytes || directory.offset > file_.size() ||
      directory.size > file_.size() - directory.offset) {
    corrupt_archive(file_, "the central directory of the zip archive is corrupt");
  }
  const auto bytes = bytes_at(directory.offset, static_cast<std::size_t>(directory.size));
  LittleEndianReader in(bytes);
  while (!in.rest().empty()) {
    ZipMember member;
    const auto mark = in.number<std::uint32_t>();
    in.skip(4);  // versions
    in.read(member.flags, member.method);
    in.skip(4);  // time
    in.read(member.crc);
    member.stored_size = in.number<std::uint32_t>();
    member.size = in.number<std::uint32_t>();
    const auto name_size = in.number<std::uint16_t>();
    const auto extra_size = in.number<std::uint16_t>();
    const auto comment_size = in.number<std::uint16_t>();
    in.skip(8);  // disk, attributes
    member.header_offset = in.number<std::uint32_t>();
    member.name = in.text(name_size);
    take_zip64(in.bytes(extra_size), member);
    in.skip(comment_size);
    if (mark != kEntryMark || !in.ok()) corrupt_archive(file_, "the central directory of the zip archive is corrupt");
    members_.push_back(std::move(member));
  }
}

const ZipMember* ZipArchive::find(std::string_view name) const noexcept {
  for (const ZipMember& member : members_) {
    if (member.name == name) return &member;
  }
  return nullptr;
}

struct ZipStream::Inflater {
  Inflater() : input(kInputBytes) {
    if (inflateInit2(&stream, -MAX_WBITS) != Z_OK) throw std::bad_alloc();
  }
  ~Inflater() { inflateEnd(&stream); }
  Inflater(const Inflater&) = delete;
  Inflater& operator=(const Inflater&) = delete;
  z_stream stream{};
  std::vector<unsigned char> input;
};

ZipStream::ZipStream(const InputFile& file, const ZipMember& member)
    : file_(file),
      member_(member),
      where_(file.name() + ": " + member.name),
      stored_left_(member.stored_size),
      left_(member.size) {
  if ((member.flags & 1U) != 0) throw Error(ErrorCode::kUnsupported, "encrypted zip entries are not supported", where_);
  if (member.method != kStored && member.method != kDeflated) {
    throw Error(ErrorCode::kUnsupported, "unsupported zip compression method " + std::to_string(member.method), where_);
  }
  std::array<std::byte, 30> head{};
  LittleEndianReader in(head);
  if (member.header_offset > file.size() ||
      file.read_at(member.header_offset, reinterpret_cast<char*>(head.data()), head.size()) != head.size() ||
      in.number<std::uint32_t>() != kMemberMark) {
    corrupt("the header of the zip entry is missing or corrupt");
  }
  in.skip(22);  // what the directory says too
  const auto name_size = in.number<std::uint16_t>();
  const auto extra_size = in.number<std::uint16_t>();
  offset_ = member.header_offset + head.size() + name_size + extra_size;
  if (offset_ > file.size() || stored_left_ > file.size() - offset_) corrupt("the zip entry is truncated");
  if (member.method == kStored && member.size != member.stored_size)
    corrupt("the zip entry is uncompressed but has two different sizes");
  constexpr std::uint64_t kMostInflation = 1040;  // deflate reaches 1032
  if (member.size / kMostInflation > member.stored_size)
    corrupt("the declared size of the zip entry is too large for its compressed data");
  if (member.method == kDeflated) inflater_ = std::make_unique<Inflater>();
}

ZipStream::~ZipStream() = default;

void ZipStream::corrupt(const std::string& what) const {
  throw Error(ErrorCode::kCorrupt, what, where_);
}

void ZipStream::read(void* into, std::size_t count) {
  if (count > left_) corrupt("unexpected end of the zip entry");
  auto* const bytes = static_cast<unsigned char*>(into);
  if (inflater_) {
    read_deflated(bytes, count);
  } else {
    read_stored(bytes, count);
  }
  left_ -= count;
  crc_ = static_cast<std::uint32_t>(crc32_z(crc_, bytes, count));
}

void ZipStream::read_stored(unsigned char* into, std::size_t count) {
  if (file_.read_at(offset_, reinterpret_cast<char*>(into), count) != count) corrupt("the zip entry is truncated");
  offset_ += count;
}

void ZipStream::read_deflated(unsigned char* into, std::size_t count) {
  z_stream& stream = inflater_->stream;
  std::size_t done = 0;
  while (done < count) {
    if (stream.avail_in == 0) {
      const auto want = static_cast<std::size_t>(std::min<std::uint64_t>(stored_left_, kInputBytes));
      const std::size_t got = file_.read_at(offset_, reinterpret_cast<char*>(inflater_->input.data()), want);
      if (got == 0) corrupt("unexpected end of the zip entry");
      offset_ += got;
      stored_left_ -= got;
      stream.next_in = inflater_->input.data();
      stream.avail_in = static_cast<uInt>(got);
    }
    const auto room = static_cast<uInt>(std::min<std::size_t>(count - done, std::size_t{1} << 30U));
    stream.next_out = into + done;
    stream.avail_out = room;
    const int status = inflate(&stream, Z_NO_FLUSH);
    done += room - stream.avail_out;
    if (status == Z_STREAM_END && done < count) corrupt("unexpected end of the zip entry");
    if (status != Z_OK && status != Z_STREAM_END) corrupt("the compressed data is corrupt");
  }
}

void ZipStream::finish() const {
  if (left_ != 0) corrupt("the array is longer than its shape declares");
  if (crc_ != member_.crc) corrupt("the checksum of the zip entry does not match");
}

}  // namespace concerto::data
