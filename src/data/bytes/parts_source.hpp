// Texts of several files as one, and from which of them a line is.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "data/bytes/byte_source.hpp"
#include "data/bytes/peeked_source.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {

/// Where the lines of a text come from. For several threads at once.
class LineOrigins {
 public:
  void clear();
  /// From the line `line` of the whole text on, counted from 0, lines are those of `file` behind its first `left_out`.
  void begin_file(std::string file, std::uint64_t line, std::uint64_t left_out);
  /// "FILE:LINE: field N" for a line of the whole text, counted from 0.
  /// The text begins after the first `lines_before` lines of its first file.
  [[nodiscard]] std::string place_of(std::uint64_t line, std::uint64_t field, std::uint64_t lines_before) const;

 private:
  struct Origin {
    std::string file;
    std::uint64_t line;
    std::uint64_t left_out;
  };
  mutable std::mutex mutex_;
  std::vector<Origin> origins_;
};

/// The lines above the entries: those of the first part are passed on, and are left out where others have them too.
struct TableTop {
  std::string text;  ///< empty: there is no header
  Delimiter delimiter = Delimiter::kComma;
};

class PartsSource final : public ByteSource {
 public:
  using Open = std::function<std::unique_ptr<PeekedSource>(const std::filesystem::path&)>;

  /// `origins` must outlive the source. Reading throws Error{kBadInput} for a part with another header.
  PartsSource(std::vector<std::filesystem::path> files, Open open, TableTop top, LineOrigins& origins);

  /// Says that another worker reads the top of the table, and whether the first file is opened after its beginning.
  void continue_table(bool is_within_file) noexcept {
    had_text_ = true;
    is_within_file_ = is_within_file;
  }

  [[nodiscard]] double progress() const noexcept override;

 protected:
  std::size_t read_some(char* into, std::size_t count) override;

 private:
  void begin_part();
  std::uint64_t leave_out_top(const std::string& file);

  std::vector<std::filesystem::path> files_;
  Open open_;
  TableTop top_;
  LineOrigins& origins_;
  std::size_t begun_ = 0;  // files
  std::unique_ptr<PeekedSource> part_;
  bool had_text_ = false;  // an earlier part
  bool is_line_open_ = false;
  bool is_within_file_ = false;
  std::uint64_t lines_ = 0;
};

}  // namespace concerto::data
