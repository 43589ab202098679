// A byte source whose first bytes can be inspected before they are read.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "table/bytes/byte_source.hpp"

namespace concerto::data {

class PeekedSource final : public ByteSource {
 public:
  /// The number of bytes that are buffered for inspection.
  static constexpr std::size_t kHeadBytes = std::size_t{1} << 16U;

  explicit PeekedSource(std::unique_ptr<ByteSource> source) : source_(std::move(source)), head_(kHeadBytes, '\0') {
    head_.resize(source_->read(head_.data(), head_.size()));
  }

  /// Returns the unread portion of the first `kHeadBytes` bytes, or of the whole source if it is shorter.
  [[nodiscard]] std::string_view head() const noexcept { return std::string_view(head_).substr(used_); }
  /// Skips the first `count` bytes of `head()`.
  void skip(std::size_t count) noexcept { used_ += count; }

  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    if (used_ == head_.size()) return source_->read(into, count);
    const std::size_t size = head_.copy(into, count, used_);
    used_ += size;
    return size;
  }

 private:
  std::unique_ptr<ByteSource> source_;
  std::string head_;
  std::size_t used_ = 0;
};

}  // namespace concerto::data
