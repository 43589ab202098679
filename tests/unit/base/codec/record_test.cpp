// Checks the bytes of each record format, and that a decoder accepts exactly what an encoder writes.
#include "base/codec/record.hpp"

#include <random>

#include <gtest/gtest.h>

namespace concerto {
namespace {

using namespace std::string_literals;

struct Sample {
  std::uint16_t number = 0;
  bool low = false;
  bool high = false;
  std::string name{};
  std::optional<std::uint8_t> option{};
  std::vector<std::string> names{};
  std::variant<bool, std::uint16_t> choice{};
  bool is_last = false;
  friend bool operator==(const Sample&, const Sample&) = default;
};

template <RecordFormat Format>
constexpr auto kSampleCodec = make_codec<Sample, Format>([](auto& fields, auto& sample) {
  auto kind = static_cast<std::uint8_t>(sample.choice.index());
  fields(sample.number, kind);
  fields.require(sample.number < 1000);
  fields.bits(sample.low, sample.high);
  fields(sample.name, sample.option);
  fields.each(sample.names, [&](auto& name) { fields(name); });
  fields.alternative(sample.choice, kind, [&](auto& value) { fields(value); });
  fields.last_flag(sample.is_last);
});

Sample example() {
  return {258, false, true, "a b", 7, {"c"}, std::uint16_t{3}, true};
}

TEST(Record, EachFormatHasFixedBytes) {
  EXPECT_EQ(kSampleCodec<RecordFormat::kBinary32>.encode_text(example()),
            "\2\1\1\2\3\0\0\0a b\1\7\1\0\0\0\1\0\0\0c\3\0\1"s);
  EXPECT_EQ(kSampleCodec<RecordFormat::kBinary64>.encode_text(example()),
            "\2\1\1\2\3\0\0\0\0\0\0\0a b\1\7\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0c\3\0\1"s);
  EXPECT_EQ(kSampleCodec<RecordFormat::kDecimal>.encode_text(example()), "258 1 2 3 a b1 7 1 1 c3 1 ");
  EXPECT_EQ(kSampleCodec<RecordFormat::kDecimal>.decode("258 1 2 3 a b1 7 1 1 c3 1"s), example());
}

TEST(Record, ValuesOutOfRangeAreRejected) {
  const auto& codec = kSampleCodec<RecordFormat::kDecimal>;
  ASSERT_TRUE(codec.decode("999 0 3 0 0 0 1"s));
  for (const char* text : {"1000 0 3 0 0 0 1", "70000 0 3 0 0 0 1", "-1 0 3 0 0 0 1", "999 2 3 0 0 0 1",
                           "999 0 4 0 0 0 1", "999 0 3 99 0 0 1", "999 0 3 0 2 0 1", "999 0 3 0 0 0 2",
                           "999 0 3 0 0 0 1 0", "999 0 3 0 0 0 1 1 1", "999x 0 3 0 0 0 1", "999 0 3 0 0 0", ""}) {
    EXPECT_FALSE(codec.decode(std::string(text))) << text;
    EXPECT_THROW((void)codec.decode_or_throw(std::string(text), "sample"), Error);
  }
}

TEST(Record, DamagedBytesAreRejectedOrEncodeToThemselves) {
  const auto& codec = kSampleCodec<RecordFormat::kBinary32>;
  std::mt19937 random(1);
  int accepted = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = codec.encode_text(example());
    bytes[random() % bytes.size()] = static_cast<char>(random() % 2 == 0 ? random() % 4 : random());
    if (random() % 4 == 0) bytes.resize(random() % (bytes.size() + 4));
    const std::optional<Sample> sample = codec.decode(bytes);
    if (!sample) continue;
    ++accepted;
    ASSERT_EQ(codec.encode_text(*sample), bytes);
  }
  EXPECT_GT(accepted, 1000);
  EXPECT_LT(accepted, 19'000);
}

TEST(Record, ALengthAllocatesNoMemoryForMissingElements) {
  std::vector<std::byte> bytes;
  append_fields(bytes, ~std::uint64_t{0}, 1.5);
  std::vector<double> list;
  RecordDecoder by_element(bytes);
  by_element.each(list, [&](double& value) { by_element(value); });
  EXPECT_FALSE(by_element.ok());
  EXPECT_LE(list.size(), 2);
  RecordDecoder at_once(bytes);
  EXPECT_TRUE(at_once.next<std::vector<double>>().empty());
  EXPECT_FALSE(at_once.ok());
}

}  // namespace
}  // namespace concerto
