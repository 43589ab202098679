// Encodes a message as the bytes that a channel sends for it.
#pragma once

#include <algorithm>
#include <vector>

#include "comm/framing.hpp"

namespace concerto {

inline std::vector<std::byte> encode_frame(const Message& message) {
  const FrameHeader header = encode_header(message.type, message.epoch, message.payload, {});
  std::vector<std::byte> frame(header.size() + message.payload.size());
  std::ranges::copy(message.payload, std::ranges::copy(header, frame.begin()).out);
  return frame;
}

}  // namespace concerto
