// Numbers as bytes: their order, and reading that believes nothing.
#include "base/codec/little_endian.hpp"

#include <limits>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace concerto {
namespace {

enum class Colour : std::uint16_t { kRed = 0x0102 };

std::vector<std::byte> bytes_of(std::initializer_list<unsigned> values) {
  std::vector<std::byte> bytes;
  for (const unsigned value : values) bytes.push_back(static_cast<std::byte>(value));
  return bytes;
}

TEST(LittleEndian, TheLeastSignificantByteComesFirst) {
  constexpr auto bytes = little_endian(std::uint8_t{0xaa}, std::uint32_t{0x01020304}, Colour::kRed, std::int16_t{-2});
  static_assert(bytes.size() == 9);
  EXPECT_THAT(bytes, testing::ElementsAreArray(bytes_of({0xaa, 4, 3, 2, 1, 2, 1, 0xfe, 0xff})));
}

TEST(LittleEndian, AppendsToBytesAndToText) {
  std::vector<std::byte> bytes = bytes_of({7});
  append_numbers(bytes, std::uint16_t{0x0102}, 1.0F);
  append_array(bytes, std::string("ab"));
  append_array(bytes, std::vector<std::uint16_t>{3, 4});
  append_array(bytes, std::vector<std::uint16_t>{});
  EXPECT_EQ(bytes, bytes_of({7, 2, 1, 0, 0, 0x80, 0x3f, 'a', 'b', 3, 0, 4, 0}));
  std::string text = "x";
  append_numbers(text, std::uint16_t{0x41ff});
  EXPECT_EQ(text, "x\xff\x41");
}

TEST(LittleEndianReader, ReadsWhatWasWritten) {
  std::vector<std::byte> bytes;
  append_numbers(bytes, Colour::kRed, std::int64_t{-3}, std::numeric_limits<std::uint64_t>::max(), 0.5);
  append_array(bytes, std::string("abc"));
  append_array(bytes, std::vector<std::uint32_t>{1, 2});
  append_numbers(bytes, std::uint64_t{0}, std::uint8_t{9});
  LittleEndianReader in(bytes);
  Colour colour{};
  std::int64_t negative = 0;
  std::uint64_t largest = 0;
  in.read(colour, negative, largest);
  EXPECT_EQ(colour, Colour::kRed);
  EXPECT_EQ(negative, -3);
  EXPECT_EQ(largest, std::numeric_limits<std::uint64_t>::max());
  EXPECT_EQ(in.number<double>(), 0.5);
  EXPECT_EQ(in.text(3), "abc");
  EXPECT_THAT(in.array<std::uint32_t>(2), testing::ElementsAre(1, 2));
  in.skip(8);
  EXPECT_EQ(in.rest().size(), 1);
  EXPECT_EQ(in.bytes(1).front(), std::byte{9});
  EXPECT_TRUE(in.ok());
  EXPECT_TRUE(in.rest().empty());
}

TEST(LittleEndianReader, WhereBytesAreMissingEverythingIsZero) {
  const std::vector<std::byte> bytes = bytes_of({1, 2, 3});
  const auto expect_failed = [](LittleEndianReader& in) {
    EXPECT_FALSE(in.ok());
    EXPECT_TRUE(in.rest().empty());
    EXPECT_EQ(in.number<std::uint8_t>(), 0);
    EXPECT_EQ(in.text(0), "");
    EXPECT_FALSE(in.ok());
  };
  LittleEndianReader number(bytes);
  std::uint16_t first = 0;
  std::uint32_t second = 5;
  number.read(first, second);
  EXPECT_EQ(first, 0x0201);
  EXPECT_EQ(second, 0U);
  expect_failed(number);

  LittleEndianReader text(bytes);
  EXPECT_EQ(text.text(4), "");
  expect_failed(text);

  LittleEndianReader refused(bytes);
  refused.fail();
  expect_failed(refused);

  // Counts that somebody else wrote: no memory is taken for them, and their bytes do not wrap around.
  for (const std::uint64_t count : {std::uint64_t{1}, std::uint64_t{1} << 62, ~std::uint64_t{0}}) {
    LittleEndianReader array(bytes);
    EXPECT_TRUE(array.array<std::uint32_t>(count).empty());
    expect_failed(array);
  }
}

TEST(LittleEndianReader, WorksWhereConstantsAreComputed) {
  static_assert(LittleEndianReader(little_endian(std::uint32_t{77})).number<std::uint32_t>() == 77);
}

}  // namespace
}  // namespace concerto
