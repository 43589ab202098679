// Feeds arbitrary bytes as lines of JSON: each whole object becomes a line with a column for each field, whatever the
// sizes in which it is read, and whatever fields are wanted.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "table/bytes/json_lines.hpp"

namespace {

using concerto::data::ByteSource;
using concerto::data::JsonField;

class Bytes final : public ByteSource {
 public:
  Bytes(std::string_view text, std::size_t most) : text_(text), most_(most) {}
  [[nodiscard]] double progress() const noexcept override { return 0.0; }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    const std::size_t size = std::min({count, most_, text_.size()});
    std::copy_n(text_.data(), size, into);
    text_.remove_prefix(size);
    return size;
  }

 private:
  std::string_view text_;
  std::size_t most_;
};

struct Rows {
  std::string text;
  std::string error;
};

Rows rows_of(std::string_view text, const std::vector<JsonField>& fields, std::size_t block) {
  const auto source = concerto::data::convert_json_lines(std::make_unique<Bytes>(text, block), fields, "input");
  Rows rows;
  std::vector<char> buffer(block);
  try {
    while (const std::size_t got = source->read(buffer.data(), buffer.size())) rows.text.append(buffer.data(), got);
  } catch (const concerto::Error& error) {
    rows.error = error.what();
  }
  return rows;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 1) return 0;
  const std::string_view text(reinterpret_cast<const char*>(data) + 1, size - 1);
  std::vector<JsonField> fields = concerto::data::json_fields(text);
  if (fields.empty()) return 0;
  const Rows whole = rows_of(text, fields, std::size_t{1} << 18U);
  const Rows pieces = rows_of(text, fields, 1 + data[0]);
  CONCERTO_CHECK(whole.text == pieces.text && whole.error == pieces.error, "rows depend on how the text is read");
  const auto lines = static_cast<std::size_t>(std::count(text.begin(), text.end(), '\n'));
  const auto rows = static_cast<std::size_t>(std::count(whole.text.begin(), whole.text.end(), '\n'));
  CONCERTO_CHECK(whole.error.empty() ? rows == lines || rows == lines + 1 : rows <= lines, "lines are lost");
  const auto tabs = static_cast<std::size_t>(std::count(whole.text.begin(), whole.text.end(), '\t'));
  CONCERTO_CHECK(fields.size() == 1 || tabs % (fields.size() - 1) == 0, "a row has another number of columns");
  return 0;
}
