// Frames (see framing.hpp).
#include "comm/framing.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/codec/little_endian.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kMagic = 0x3152'4f43;  // "COR1", the 1 being the version
constexpr std::uint16_t kNoFlags = 0;
constexpr std::size_t kChecked = 16;  // bytes of the header that the checksum covers

}  // namespace

FrameHeader encode_header(std::uint16_t type, std::uint32_t epoch, std::span<const std::byte> head,
                          std::span<const std::byte> body) {
  const std::size_t payload = head.size() + body.size();
  CONCERTO_CHECK(payload <= kMaxPayload, "a payload beyond the limit");
  const auto checked = little_endian(kMagic, type, kNoFlags, epoch, static_cast<std::uint32_t>(payload));
  static_assert(checked.size() == kChecked);
  ChecksumStream checksum;
  checksum.update(checked);
  checksum.update(head);
  checksum.update(body);
  FrameHeader header{};
  std::ranges::copy(little_endian(checksum.digest()), std::ranges::copy(checked, header.begin()).out);
  return header;
}

Result<void> FrameParser::begin_payload() {
  const auto corrupt = [](std::string what) { return Failure{FailureKind::kCorrupt, std::move(what)}; };
  std::uint32_t magic = 0;
  std::uint16_t flags = 0;
  std::uint32_t length = 0;
  LittleEndianReader(header_).read(magic, message_.type, flags, message_.epoch, length);
  if (magic != kMagic) return corrupt("data that is not a frame of this protocol version");
  if (flags != kNoFlags) return corrupt("a frame with unknown flags");
  if (length > most_) return corrupt(fmt::format("an oversized frame of {} bytes", length));
  missing_ = length_ = length;
  in_payload_ = true;
  checksum_.restart();
  checksum_.update(std::span(header_).first(kChecked));
  return {};
}

Result<void> FrameParser::feed(std::span<const std::byte> bytes, const std::function<void(Message)>& on_message,
                               const std::function<bool(const MessagePart&)>& take_part) {
  while (!bytes.empty() || (in_payload_ && missing_ == 0)) {
    if (!in_payload_) {
      const std::size_t taken = std::min(bytes.size(), kFrameHeaderBytes - header_.size());
      header_.insert(header_.end(), bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(taken));
      bytes = bytes.subspan(taken);
      if (header_.size() < kFrameHeaderBytes) return {};
      if (Result<void> begun = begin_payload(); !begun) return begun;
    }
    const auto piece = bytes.first(std::min(bytes.size(), missing_));
    checksum_.update(piece);
    if (!piece.empty() && !(take_part && take_part({message_.type, length_, piece}))) {
      message_.payload.reserve(std::min(length_, std::size_t{1} << 20U));
      append_array(message_.payload, piece);
    }
    bytes = bytes.subspan(piece.size());
    missing_ -= piece.size();
    if (missing_ > 0) return {};
    if (checksum_.digest() != LittleEndianReader(std::span(header_).subspan(kChecked)).number<std::uint64_t>()) {
      return Failure{FailureKind::kCorrupt, "a frame whose checksum does not match"};
    }
    in_payload_ = false;
    header_.clear();
    on_message(std::exchange(message_, {}));
  }
  return {};
}

}  // namespace concerto
