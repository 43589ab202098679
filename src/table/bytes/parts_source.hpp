// Concatenates the texts of several part files, and tracks which file each line came from.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "table/bytes/byte_source.hpp"
#include "table/bytes/peeked_source.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {

/// Maps lines of the concatenated text back to their files. Thread-safe.
class LineOrigins {
 public:
  void clear();
  /// Records that `file` starts at the zero-based `line` of the concatenated text, and that its first `left_out` lines
  /// were skipped.
  void begin_file(std::string file, std::uint64_t line, std::uint64_t left_out);
  /// Returns "FILE:LINE: field N" for a zero-based line of the concatenated text. `lines_before` is the number of lines
  /// of the first file that precede the start of the text.
  [[nodiscard]] std::string format_location(std::uint64_t line, std::uint64_t field, std::uint64_t lines_before) const;

 private:
  struct Origin {
    std::string file;
    std::uint64_t line;
    std::uint64_t left_out;
  };
  mutable std::mutex mutex_;
  std::vector<Origin> origins_;
};

/// The lines before the data, such as the header. They are passed on from the first part, and skipped if later parts
/// repeat them.
struct TablePreamble {
  std::string text;  ///< Empty if there is no header.
  Delimiter delimiter = Delimiter::kComma;
};

class PartsSource final : public ByteSource {
 public:
  using Open = std::function<std::unique_ptr<PeekedSource>(const std::filesystem::path&)>;

  /// `origins` must outlive the source. Reading throws Error{kBadInput} if a later part begins with a line that
  /// resembles the header but differs from it.
  PartsSource(std::vector<std::filesystem::path> files, Open open, TablePreamble top, LineOrigins& origins);

  /// Declares that another worker reads the table's header. `is_within_file` says whether this source starts in the
  /// middle of its first file.
  void continue_table(bool is_within_file) noexcept {
    had_text_ = true;
    is_within_file_ = is_within_file;
  }

  [[nodiscard]] double progress() const noexcept override;

 protected:
  std::size_t read_some(char* into, std::size_t count) override;

 private:
  void begin_part();
  std::uint64_t skip_preamble(const std::string& file);

  std::vector<std::filesystem::path> files_;
  Open open_;
  TablePreamble preamble_;
  LineOrigins& origins_;
  std::size_t opened_files_ = 0;  // The number of files opened so far.
  std::unique_ptr<PeekedSource> part_;
  bool had_text_ = false;  // Whether an earlier part contained any text.
  bool is_line_open_ = false;
  bool is_within_file_ = false;
  std::uint64_t lines_ = 0;
};

}  // namespace concerto::data
