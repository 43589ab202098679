// Detects and normalizes line endings other than LF and CRLF.
#pragma once

#include <cstddef>
#include <memory>
#include <string_view>

#include "data/bytes/byte_source.hpp"

namespace concerto::data {

enum class LineEnds {
  kUsual,
  kReturns,        ///< A lone CR, as in classic Mac OS.
  kDoubledReturns  ///< CR CR LF, which results from converting line endings twice.
};
[[nodiscard]] LineEnds recognize_line_ends(std::string_view head) noexcept;

/// Converts the line endings of a source to LF.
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
