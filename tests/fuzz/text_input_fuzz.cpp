// Feeds arbitrary bytes to everything between a file and its lines: decompression, encodings, line ends, part files.
// The first bytes choose an encoding and how many parts there are. The text must be the same whatever the
// sizes in which it is read.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "table/bytes/text_input.hpp"

namespace {

using concerto::data::TextInput;

constexpr std::size_t kOptionBytes = 2;
constexpr std::size_t kMostText = std::size_t{1} << 24U;

std::filesystem::path fresh_folder() {
  const std::filesystem::path shared = "/dev/shm";
  const auto parent = std::filesystem::exists(shared) ? shared : std::filesystem::temp_directory_path();
  const auto folder = parent / ("concerto_text_input_fuzzer_" + std::to_string(::getpid()));
  std::filesystem::create_directories(folder);
  return folder;
}

struct Text {
  std::string text;
  std::string error;
};

Text read_all(const std::filesystem::path& path, const std::string& encoding, bool prefers_utf8, std::size_t block) {
  TextInput input(path, concerto::data::list_part_files(path), encoding, prefers_utf8);
  Text read;
  std::vector<char> buffer(block);
  try {
    const auto source = input.open();
    while (read.text.size() < kMostText) {
      const std::size_t got = source->read(buffer.data(), buffer.size());
      if (got == 0) break;
      read.text.append(buffer.data(), got);
    }
  } catch (const concerto::Error& error) {
    read.error = error.what();
  }
  read.text.resize(std::min(read.text.size(), kMostText));
  return read;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < kOptionBytes) return 0;
  constexpr std::array<const char*, 8> kEncodings = {"", "", "", "latin1", "UTF-16", "shift_jis", "UTF-7", "UTF-8"};
  static const std::filesystem::path folder = fresh_folder();
  const std::string encoding = kEncodings[data[0] % kEncodings.size()];
  const bool prefers_utf8 = data[0] >= 128;
  const std::string_view bytes(reinterpret_cast<const char*>(data) + kOptionBytes, size - kOptionBytes);
  const std::size_t parts = 1 + data[1] % 3;
  for (std::size_t part = 0; part < 3; ++part) {
    const std::filesystem::path file = folder / ("part-" + std::to_string(part));
    std::filesystem::remove(file);
    if (part >= parts) continue;
    const std::string_view share = bytes.substr(part * bytes.size() / parts, bytes.size() / parts);
    std::ofstream(file, std::ios::binary).write(share.data(), static_cast<std::streamsize>(share.size()));
  }
  const std::filesystem::path path = parts == 1 ? folder / "part-0" : folder;
  const Text whole = read_all(path, encoding, prefers_utf8, std::size_t{1} << 20U);
  const Text pieces = read_all(path, encoding, prefers_utf8, 1 + data[1] / 3);
  const std::size_t common = std::min(whole.text.size(), pieces.text.size());
  CONCERTO_CHECK(whole.text.compare(0, common, pieces.text, 0, common) == 0, "the text depends on how it is read");
  if (whole.text.size() != pieces.text.size()) {  // libzstd gives more or less of a damaged block, by the room it has
    CONCERTO_CHECK(!whole.error.empty() && !pieces.error.empty(), "text is lost without an error");
    return 0;
  }
  if (whole.text.size() == kMostText) return 0;  // cut off
  CONCERTO_CHECK(whole.error == pieces.error, "the error depends on how the text is read");
  return 0;
}
