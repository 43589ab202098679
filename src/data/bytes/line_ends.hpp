// Lines that end in other ways than with a newline, or a carriage return and a newline.
#pragma once

#include <cstddef>
#include <memory>
#include <string_view>

#include "data/bytes/byte_source.hpp"

namespace concerto::data {

enum class LineEnds {
  kUsual,
  kReturns,        ///< old Macs: a carriage return alone
  kDoubledReturns  ///< two of them and a newline, as programs write that convert line ends twice
};
[[nodiscard]] LineEnds recognize_line_ends(std::string_view head) noexcept;

/// Gives each line a newline instead.
class LineEndSource final : public ByteSource {
 public:
  LineEndSource(std::unique_ptr<ByteSource> source, LineEnds ends);

  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  std::size_t read_some(char* into, std::size_t count) override;

 private:
  std::unique_ptr<ByteSource> source_;
  LineEnds ends_;
};

}  // namespace concerto::data
