// Reads a compressed file as a stream of decompressed bytes. It supports concatenated members, and limits the expansion
// ratio to guard against decompression bombs.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "data/bytes/byte_source.hpp"
#include "data/bytes/input_file.hpp"
#include "data/compression/decoder.hpp"

namespace concerto::data {

class CompressedSource final : public ByteSource {
 public:
  /// `kind` is the name of the format in messages. Reading throws Error{kBadInput} if the output exceeds both 64 MiB
  /// and `max_expansion` times the compressed input read so far.
  CompressedSource(const std::filesystem::path& path, std::string kind, std::unique_ptr<Decoder> decoder,
                   std::uint64_t most_expansion);

  [[nodiscard]] double progress() const noexcept override;

 protected:
  std::size_t read_some(char* into, std::size_t count) override;

 private:
  bool has_input();
  bool begin_member();
  void check_expansion_limit() const;
  [[noreturn]] void throw_corrupt(const char* problem) const;
  [[nodiscard]] std::uint64_t consumed() const noexcept { return offset_ - (filled_ - used_); }

  InputFile file_;
  std::string kind_;
  std::unique_ptr<Decoder> decoder_;
  std::uint64_t max_expansion_;
  std::vector<char> input_;
  std::size_t used_ = 0;
  std::size_t filled_ = 0;
  std::uint64_t offset_ = 0;  // The file offset just after the data in `input_`.
  std::uint64_t members_ = 0;
  std::uint64_t produced_ = 0;
  const char* problem_ = nullptr;  // A decoding error to report on the next read, or null.
  bool in_member_ = false;
};

}  // namespace concerto::data
