// A source whose beginning can be looked at before it is read.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "data/bytes/byte_source.hpp"

namespace concerto::data {

class PeekedSource final : public ByteSource {
 public:
  /// How much can be looked at.
  static constexpr std::size_t kHeadBytes = std::size_t{1} << 16U;

  explicit PeekedSource(std::unique_ptr<ByteSource> source);

  /// The next bytes: all that are left where they are fewer than kHeadBytes, else at least those not yet read of them.
  [[nodiscard]] std::string_view head() const noexcept { return std::string_view(head_).substr(used_); }
  /// Passes over the first `count` bytes of `head()`.
  void skip(std::size_t count) noexcept { used_ += count; }

  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  std::size_t read_some(char* into, std::size_t count) override;

 private:
  std::unique_ptr<ByteSource> source_;
  std::string head_;
  std::size_t used_ = 0;
};

}  // namespace concerto::data
