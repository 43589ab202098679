// Adjacency lines, MatrixMarket files, and compressed text.
#include <map>

#include <bzlib.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <lzma.h>
#include <zstd.h>

#include "reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

using AdjacencyReader = ReaderTest;
using MatrixMarketReader = ReaderTest;
using CompressedReader = ReaderTest;

TEST_F(AdjacencyReader, IsRecognizedByVaryingFields) {
  const RawRatings ratings = read_text("0 5 6 7 8 9\n1 5\n2\n0 3 4 \n3 1 2 3\n");
  EXPECT_EQ(ratings.format, FileFormat::kAdjacency);
  EXPECT_THAT(ratings.users.values, ElementsAre(0, 0, 0, 0, 0, 1, 0, 0, 3, 3, 3));
  EXPECT_THAT(ratings.items.values, ElementsAre(5, 6, 7, 8, 9, 5, 3, 4, 1, 2, 3));
  EXPECT_THAT(ratings.values, IsEmpty());
  EXPECT_EQ(ratings.lines, 5U);
}

TEST_F(AdjacencyReader, IsReadAsAskedWhateverTheLinesLookLike) {
  const RawRatings pairs = read_text("1 2 3\n4 5 6\n", with_format(FileFormat::kAdjacency));
  EXPECT_THAT(pairs.users.values, ElementsAre(1, 1, 4, 4));
  const RawRatings commas = read_text("1,2,3\n4\n5,6,x\n", with_format(FileFormat::kAdjacency));
  EXPECT_THAT(commas.users.values, ElementsAre(1, 1, 5, 5));
  EXPECT_THAT(commas.items.labels, ElementsAre("2", "3", "6", "x"));
  EXPECT_THAT(commas.items.values, ElementsAre(0, 1, 2, 3));
  const RawRatings colons = read_text("1::2::3\n4::5\n", with_format(FileFormat::kAdjacency));
  EXPECT_THAT(colons.items.values, ElementsAre(2, 3, 5));
}

TEST_F(AdjacencyReader, ReadsOnAfterALineWithANumberBehindAWord) {
  const RawRatings ratings = read_text("1 2\n2 x 1\n3 2 4\n", with_format(FileFormat::kAdjacency));
  EXPECT_THAT(ratings.users.values, ElementsAre(1, 2, 2, 3, 3));
  EXPECT_THAT(ratings.items.labels, ElementsAre("1", "2", "4", "x"));
  EXPECT_THAT(ratings.items.values, ElementsAre(1, 3, 0, 1, 2));
}

TEST_F(AdjacencyReader, IsNotGuessedOfWhatMayBeSomethingElse) {
  for (const char* text : {"1 5 6 7 8\n2 6 9 10 11\n", "1,5,6,7,8\n2,6\n3,1,2\n4,5,6,7\n5,1\n6,2,3,4,5,6\n"}) {
    EXPECT_THAT(error_of_text(text).message(), HasSubstr("--input-format adjacency")) << text;
  }
  EXPECT_EQ(error_of_text("To be, or not to be.\nThat is the question:\nWhether 'tis nobler\nto suffer.\n").code(),
            ErrorCode::kBadInput);
}

TEST_F(AdjacencyReader, IsExpectedBesideOtherSuchFiles) {
  ReadOptions options;
  options.expects_adjacency = true;
  EXPECT_THAT(read_text("1 5 6\n2 6 9\n", options).items.values, ElementsAre(5, 6, 6, 9));
  EXPECT_THAT(read_text("1 5 4.5\n2 6 3\n", options).values, ElementsAre(4.5F, 3.0F));
  EXPECT_THAT(read_text("user item rating\n1 5 4\n2 6 3\n", options).values, ElementsAre(4.0F, 3.0F));
}

TEST_F(AdjacencyReader, RefusesUsersOnlyAndValues) {
  EXPECT_THAT(error_of_text("1\n2\n", with_format(FileFormat::kAdjacency)).message(), HasSubstr("no interactions"));
  ReadOptions options = with_format(FileFormat::kAdjacency);
  options.need_values = true;
  EXPECT_THAT(error_of_text("1 2 3\n", options).message(), HasSubstr("no value column"));
  EXPECT_EQ(error_of_text("1 2 3\n4,5\n1 2,,3\n", with_format(FileFormat::kText)).code(), ErrorCode::kBadInput);
  ReadOptions declared = with_format(FileFormat::kAdjacency);
  declared.declared_items = 4;
  EXPECT_EQ(error_of_text("1 2 3\n2 1 2 4 1\n", declared).where(), "input.txt:2: field 4");
}

TEST_F(AdjacencyReader, LineLongerThanChunksIsWhole) {
  std::string text = "7";
  for (int item = 0; item < 5000; ++item) text += " " + std::to_string(item);
  text += "\n8 1\n9 2 3\n";
  ReadOptions options;
  options.chunk_bytes = 64;
  const RawRatings ratings = read_text(text, options);
  ASSERT_EQ(ratings.size(), 5003U);
  EXPECT_EQ(ratings.users.values[4999], 7U);
  EXPECT_EQ(ratings.items.values[4999], 4999U);
  EXPECT_EQ(ratings.users.values[5002], 9U);
}

TEST_F(MatrixMarketReader, CountsFromOne) {
  const RawRatings ratings =
      read_text("%%MatrixMarket matrix coordinate real general\n% remark\n\n3 4 2\n1 4 0.5\n3 1 -2e0\n");
  EXPECT_EQ(ratings.format, FileFormat::kMatrixMarket);
  EXPECT_EQ(ratings.shape_users, 3U);
  EXPECT_EQ(ratings.shape_items, 4U);
  EXPECT_THAT(ratings.users.values, ElementsAre(0, 2));
  EXPECT_THAT(ratings.items.values, ElementsAre(3, 0));
  EXPECT_THAT(ratings.values, ElementsAre(0.5F, -2.0F));
  EXPECT_THAT(read_text("%%matrixmarket MATRIX Coordinate Integer General\n1 1 1\n1 1 7\n").values, ElementsAre(7.0F));
  EXPECT_THAT(read_text("%%MatrixMarket matrix coordinate pattern general\r\n2 2 1\r\n2 2\r\n").values, IsEmpty());
}

TEST_F(MatrixMarketReader, ATriangleStandsForTheWholeMatrix) {
  const std::string entries = "3 3 3\n1 1 7\n3 1 2\n3 2 -4\n";
  const RawRatings same = read_text("%%MatrixMarket matrix coordinate real symmetric\n" + entries);
  EXPECT_THAT(same.users.values, ElementsAre(0, 2, 2, 0, 1));
  EXPECT_THAT(same.items.values, ElementsAre(0, 0, 1, 2, 2));
  EXPECT_THAT(same.values, ElementsAre(7.0F, 2.0F, -4.0F, 2.0F, -4.0F));
  const RawRatings opposite = read_text("%%MatrixMarket matrix coordinate real skew-symmetric\n3 3 1\n2 1 5\n");
  EXPECT_THAT(opposite.users.values, ElementsAre(1, 0));
  EXPECT_THAT(opposite.values, ElementsAre(5.0F, -5.0F));
  const RawRatings pairs = read_text("%%MatrixMarket matrix coordinate pattern symmetric\n2 2 1\n2 1\n");
  EXPECT_THAT(pairs.items.values, ElementsAre(0, 1));
  EXPECT_THAT(pairs.values, IsEmpty());
}

TEST_F(MatrixMarketReader, NamesWhatIsWrong) {
  const std::string banner = "%%MatrixMarket matrix coordinate real general\n";
  struct Bad {
    std::string text;
    ErrorCode code;
    const char* where;
    const char* message;
  };
  const Bad cases[] = {
      {banner + "3 4 2\n1 4 1\n0 1 1\n", ErrorCode::kBadInput, "input.txt:4: field 1", "\"0\" is not an index"},
      {banner + "3 4 2\n1 4 1\n1 5 1\n", ErrorCode::kBadInput, "input.txt:4: field 2",
       "out of range for the declared 4 items"},
      {banner + "3 4 2\n1 4 1\n-1 5 1\n", ErrorCode::kBadInput, "input.txt:4: field 1", "is negative"},
      {banner + "3 4 2\n1 4 1\n1 2 nan\n", ErrorCode::kBadInput, "input.txt:4: field 3", "not a finite number"},
      {banner + "3 4 2\n1 4 1\n1 2\n", ErrorCode::kBadInput, "input.txt:4",
       "expected 3 fields (user, item, value), found 2"},
      {banner + "3 4 2\n1 4 1\n", ErrorCode::kCorrupt, "input.txt", "declares 2 entries, but the file has 1"},
      {banner + "3 4 1\n1 4 1\n2 1 1\n", ErrorCode::kBadInput, "input.txt", "declares 1 entries, but the file has 2"},
      {banner + "3 4 0\n", ErrorCode::kBadInput, "input.txt", "no interactions"},
      {banner + "3 4\n", ErrorCode::kBadInput, "input.txt:2", "the size line must have three numbers"},
      {banner + "3 x 1\n", ErrorCode::kBadInput, "input.txt:2: field 2", "\"x\" is not a non-negative integer"},
      {banner + "3 5000000000 1\n", ErrorCode::kBadInput, "input.txt:2: field 2", "too large"},
      {banner + "% only remarks\n", ErrorCode::kBadInput, "input.txt", "no size line"},
      {"%%MatrixMarket matrix array real general\n", ErrorCode::kUnsupported, "input.txt:1", "matrix coordinate"},
      {"%%MatrixMarket matrix coordinate complex general\n", ErrorCode::kUnsupported, "input.txt:1", "\"complex\""},
      {"%%MatrixMarket matrix coordinate real hermitian\n", ErrorCode::kUnsupported, "input.txt:1", "\"hermitian\""},
      {"%%MatrixMarket matrix coordinate real symmetric\n3 4 1\n1 1 1\n", ErrorCode::kBadInput, "input.txt:2",
       "as many rows as columns"},
      {"%%MatrixMarket matrix coordinate real symmetric\n3 3 2\n1 2 1\n2 1 1\n", ErrorCode::kBadInput, "input.txt",
       "both sides of the diagonal"},
      {"%%MatrixMarket matrix\n", ErrorCode::kBadInput, "input.txt:1", "five words"},
  };
  for (const Bad& bad : cases) {
    const Error error = error_of_text(bad.text);
    EXPECT_EQ(error.code(), bad.code) << bad.text << error.what();
    EXPECT_EQ(error.where(), bad.where) << bad.text << error.what();
    EXPECT_THAT(error.message(), HasSubstr(bad.message)) << bad.text;
  }
  EXPECT_THAT(error_of_text("1 1 1\n", with_format(FileFormat::kMatrixMarket)).message(), HasSubstr("%%MatrixMarket"));
}

std::string zstd(std::string_view text) {
  std::string out(ZSTD_compressBound(text.size()), '\0');
  out.resize(ZSTD_compress(out.data(), out.size(), text.data(), text.size(), 3));
  return out;
}

std::string bzip2(std::string_view text) {
  std::string out(text.size() + text.size() / 100 + 600, '\0');
  auto size = static_cast<unsigned>(out.size());
  EXPECT_EQ(BZ2_bzBuffToBuffCompress(out.data(), &size, const_cast<char*>(text.data()),
                                     static_cast<unsigned>(text.size()), 9, 0, 0),
            BZ_OK);
  out.resize(size);
  return out;
}

std::string xz(std::string_view text) {
  std::string out(lzma_stream_buffer_bound(text.size()), '\0');
  std::size_t size = 0;
  EXPECT_EQ(lzma_easy_buffer_encode(6, LZMA_CHECK_CRC64, nullptr, reinterpret_cast<const std::uint8_t*>(text.data()),
                                    text.size(), reinterpret_cast<std::uint8_t*>(out.data()), &size, out.size()),
            LZMA_OK);
  out.resize(size);
  return out;
}

TEST_F(CompressedReader, JoinsMembersAndFrames) {
  const std::string gz = gzip("1 2 3\n4 5") + gzip("") + gzip(" 6\n7 8 9\n");
  for (const std::string& bytes : {gz, gz + std::string(100, '\0'), zstd("1 2 3\n4 5") + zstd(" 6\n7 8 9\n"),
                                   bzip2("1 2 3\n4 5") + bzip2("") + bzip2(" 6\n7 8 9\n"),
                                   xz("1 2 3\n4 5") + xz("") + std::string(4, '\0') + xz(" 6\n7 8 9\n")}) {
    const RawRatings ratings = read(write("input.bin", bytes));
    EXPECT_THAT(ratings.users.values, ElementsAre(1, 4, 7));
    EXPECT_THAT(ratings.items.values, ElementsAre(2, 5, 8));
    EXPECT_THAT(ratings.values, ElementsAre(3.0F, 6.0F, 9.0F));
    EXPECT_EQ(ratings.bytes, 18U);
  }
}

TEST_F(CompressedReader, EveryTruncationIsCorrupt) {
  std::string text;
  for (int line = 0; line < 40; ++line) text += std::to_string(line * 7919 % 1000) + " " + std::to_string(line) + "\n";
  for (const auto& [name, whole] : std::map<std::string, std::string>{
           {"input.gz", gzip(text)}, {"input.zst", zstd(text)}, {"input.bz2", bzip2(text)}, {"input.xz", xz(text)}}) {
    EXPECT_EQ(read(write(name, whole)).size(), 40U);
    for (std::size_t size = 0; size < whole.size(); ++size) {
      const Error error = error_of(write(name, whole.substr(0, size)), {}, 1);
      ASSERT_EQ(error.code(), ErrorCode::kCorrupt) << name << " " << size << " " << error.what();
      ASSERT_EQ(error.where(), name);
    }
  }
}

TEST_F(CompressedReader, DamageIsCorrupt) {
  std::string text;
  for (int line = 0; line < 4000; ++line)
    text += std::to_string(line * 7919 % 1000) + " " + std::to_string(line) + "\n";
  std::string gz = gzip(text);
  gz[gz.size() - 6] ^= 1;  // in the checksum
  EXPECT_EQ(error_of(write("input.gz", gz)).code(), ErrorCode::kCorrupt);
  EXPECT_EQ(error_of(write("input.gz", gzip(text) + "rubbish")).code(), ErrorCode::kCorrupt);
  EXPECT_EQ(error_of(write("input.zst", zstd(text) + "rubbish")).code(), ErrorCode::kCorrupt);
  EXPECT_EQ(error_of(write("input.bz2", bzip2(text) + "rubbish")).code(), ErrorCode::kCorrupt);
  EXPECT_EQ(error_of(write("input.xz", xz(text) + "rubbish")).code(), ErrorCode::kCorrupt);
  EXPECT_EQ(error_of(write("input.gz", "1 2 3\n")).code(), ErrorCode::kCorrupt);
}

TEST_F(CompressedReader, BadLineIsNamedInTheText) {
  EXPECT_EQ(error_of(write("input.gz", gzip("1 2 3\n4 5 x\n"))).where(), "input.gz:2: field 3");
}

}  // namespace
}  // namespace concerto::test
