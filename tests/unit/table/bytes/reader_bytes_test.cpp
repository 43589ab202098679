// What stands between a file and its lines: encodings, line ends, part files, lines of JSON, and files of other kinds.
#include <array>
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <iconv.h>

#include "unit/data/reader_support.hpp"

namespace concerto {
namespace {

using test::gzip;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

std::string text_in(std::string text, const char* encoding) {
  void* const converter = ::iconv_open(encoding, "UTF-8");
  std::string out(4 * text.size() + 16, '\0');
  char* from = text.data();
  std::size_t from_left = text.size();
  char* to = out.data();
  std::size_t to_left = out.size();
  EXPECT_EQ(::iconv(converter, &from, &from_left, &to, &to_left), 0U);
  ::iconv_close(converter);
  out.resize(out.size() - to_left);
  return out;
}

std::string replaced(std::string text, const std::string& what, const std::string& by) {
  for (std::size_t at = text.find(what); at != std::string::npos; at = text.find(what, at + by.size())) {
    text.replace(at, what.size(), by);
  }
  return text;
}

/// What entries say, whatever bytes they were read from.
void expect_same(const RawRatings& read, const RawRatings& wanted) {
  EXPECT_EQ(read.users.labels, wanted.users.labels);
  EXPECT_EQ(read.users.values, wanted.users.values);
  EXPECT_EQ(read.items.labels, wanted.items.labels);
  EXPECT_EQ(read.items.values, wanted.items.values);
  EXPECT_EQ(read.values, wanted.values);
}

class BytesReader : public test::ReaderTest {
 protected:
  [[nodiscard]] std::filesystem::path folder(const std::string& name,
                                             const std::vector<std::pair<std::string, std::string>>& files) const {
    std::filesystem::create_directory(directory_ / name);
    for (const auto& [file, text] : files) (void)write((std::filesystem::path(name) / file).string(), text);
    return directory_ / name;
  }
};

const std::string accented_names = "user,item,rating\nJos\xc3\xa9,th\xc3\xa9,4\nZo\xc3\xab,caf\xc3\xa9,5\n";

TEST_F(BytesReader, ReadsEncodingsAndNamesThem) {
  const RawRatings wanted = read_text(accented_names);
  EXPECT_THAT(wanted.users.labels, ElementsAre("Jos\xc3\xa9", "Zo\xc3\xab"));
  EXPECT_EQ(wanted.read_as.encoding, "UTF-8");
  const std::vector<std::pair<std::string, const char*>> texts = {
      {"\xef\xbb\xbf" + accented_names, "UTF-8"},
      {"\xff\xfe" + std::string(2, '\0') + text_in(accented_names, "UTF-32LE"), "UTF-32"},
      {"\xff\xfe" + text_in(accented_names, "UTF-16LE"), "UTF-16"},
      {"\xfe\xff" + text_in(accented_names, "UTF-16BE"), "UTF-16"}};
  ReadOptions options;
  options.encoding = "macintosh";
  for (const auto& [text, encoding] : texts) {
    const RawRatings ratings = read_text(text);
    expect_same(ratings, wanted);
    EXPECT_EQ(ratings.read_as.encoding, encoding);
    expect_same(read_text(text, options), wanted);  // The mark wins.
  }
  expect_same(read_text(text_in(accented_names, "MACINTOSH"), options), wanted);
  EXPECT_THAT(describe(read_text(text_in(accented_names, "MACINTOSH"), options).read_as),
              HasSubstr("header, macintosh, user"));
}

TEST_F(BytesReader, RefusesUnknownEncodingsAndTextOfAnother) {
  ReadOptions options;
  for (const char* name : {"latin99", "UTF-8//IGNORE", "/"}) {
    options.encoding = name;
    EXPECT_THAT(error_of_text(accented_names, options).message(), HasSubstr("unknown encoding")) << name;
  }
  options.encoding = "ascii";
  const Error error = error_of_text("user,item\n1,2\nJos\xe9,3\n", options);
  EXPECT_EQ(error.where(), "input.txt:3");
  EXPECT_THAT(error.message(), HasSubstr("is not valid ascii text"));
  EXPECT_THAT(error_of_text(text_in(accented_names, "UTF-16LE")).message(), HasSubstr("--encoding utf-16le"));
}

TEST_F(BytesReader, NeedsUtf8OnlyInUsedColumns) {
  const std::string text =
      "Verk\xe4ufe\nuser,item,Gr\xf6\xdf"
      "e\nann,tea,gro\xdf\nbob,tea,klein\n";
  const RawRatings ratings = read_text(text);
  EXPECT_EQ(ratings.size(), 2U);
  EXPECT_THAT(ratings.read_as.ignored, ElementsAre("3"));
  ReadOptions options;
  options.missing = MissingEntries::kSkip;
  const Error error = error_of_text(text + "bob,th\xe9,klein\n", options);
  EXPECT_EQ(error.where(), "input.txt:5: field 2");
  EXPECT_THAT(error.message(), HasSubstr("--encoding windows-1252"));
  EXPECT_EQ(error_of_text("K\xe4ufer,item\n1,2\n3,4\n").where(), "input.txt:1");
  options.events = EventWeights("view=1,*=2");
  EXPECT_EQ(error_of_text("user,item,event\n1,2,view\n1,3,gew\xe4hlt\n", options).where(), "input.txt:3: field 3");
}

// The first odd byte comes in a later block, and at every place around the end of a block.
TEST_F(BytesReader, AnInheritedEncodingSparesUtf8) {
  ReadOptions options;
  options.encoding = "windows-1252";
  options.prefers_utf8 = true;
  for (std::size_t size = (2U << 16U) - 8; size <= (2U << 16U); ++size) {
    std::string text = "user,item\n";
    while (text.size() + 20 < size) text += "ann,tea\n";
    text += "bob,";
    text.resize(size - 1, 'x');
    for (const char* line : {"\n\xe9,tea\n", "\n\xc3\xa9,tea\n"})
      EXPECT_THAT(read_text(text + line, options).users.labels, ElementsAre("ann", "bob", "\xc3\xa9")) << size;
  }
  options.encoding = "utf-16le";
  expect_same(read_text(text_in(accented_names, "UTF-16LE"), options), read_text(accented_names, options));
}

TEST_F(BytesReader, ReadsOtherLineEnds) {
  const RawRatings wanted = read_text(accented_names);
  for (const char* end : {"\r", "\r\n", "\r\r\n"}) expect_same(read_text(replaced(accented_names, "\n", end)), wanted);
  EXPECT_EQ(error_of_text("1,2,3\r1,3,x\r").where(), "input.txt:2: field 3");
}

TEST_F(BytesReader, ReadsFoldersOfPartFiles) {
  const std::string header = "user,item,rating\n";
  const auto with_headers = folder("ratings.csv", {{"part-00000-ab.csv", ""},
                                                   {"part-00002-ab.csv.gz", gzip(header + "3,5,1\n")},
                                                   {"part-00001-ab.csv", header + "1,5,4\n2,6,3"},
                                                   {"part-00003-ab.csv", header},
                                                   {"_SUCCESS", ""},
                                                   {".part-00000-ab.csv.crc", "crc"},
                                                   {"part-00001-ab.csv.crc", "crc"}});
  const RawRatings ratings = read(with_headers);
  EXPECT_THAT(ratings.users.values, ElementsAre(1, 2, 3));
  EXPECT_THAT(ratings.values, ElementsAre(4.0F, 3.0F, 1.0F));
  EXPECT_THAT(read(folder("plain", {{"000000_0", "1,5\n2,6\n"}, {"000001_0", "1,5\n"}})).users.values,
              ElementsAre(1, 2, 1));
}

TEST_F(BytesReader, NamesThePartOfAnError) {
  const std::string header = "user,item,rating\n";
  const Error bad = error_of(folder("bad", {{"part-0", header + "1,5,4\n"}, {"part-1", header + "2,6,3\n2,7,x\n"}}));
  EXPECT_EQ(bad.where(), "bad/part-1:3: field 3");
  const Error other =
      error_of(folder("other", {{"part-0", header + "1,5,4\n"}, {"part-1", "item,user,rating\n5,1,4\n"}}));
  EXPECT_EQ(other.where(), "other/part-1:1");
  EXPECT_THAT(other.message(), HasSubstr("the header differs"));
  const auto films = folder("films", {{"movies.csv", "1,Heat\n"}, {"ratings.csv", "1,2,3\n"}});
  EXPECT_THAT(error_of(films).message(), HasSubstr("\"movies.csv\" and \"ratings.csv\""));
  EXPECT_EQ(why_no_parts(films), error_of(films).message());
  EXPECT_EQ(why_no_parts(directory_ / "bad"), "");
  EXPECT_THAT(why_no_parts(directory_), HasSubstr("which is not a regular file"));
}

TEST_F(BytesReader, ReadsLinesOfJson) {
  const RawRatings ratings = read_text(
      R"({"review_id": "x1", "stars": 4.0, "user_id": "Jos\u00e9", "business": {"business_id": "a\tb"}, "tags": [1]})"
      "\n\n"
      R"({"user_id": "bo", "stars": 2, "text": "\"{", "business": {"business_id": "7"}})"
      "\n");
  EXPECT_EQ(ratings.format, FileFormat::kJsonLines);
  EXPECT_THAT(ratings.users.labels, ElementsAre("Jos\xc3\xa9", "bo"));
  EXPECT_THAT(ratings.items.labels, ElementsAre("7", "a b"));
  EXPECT_THAT(ratings.values, ElementsAre(4.0F, 2.0F));
  EXPECT_THAT(describe(ratings.read_as),
              HasSubstr("JSON lines, user = user_id, item = business.business_id, value = stars"));
  ReadOptions options;
  options.columns.item = "film";
  options.columns.user = "who";
  EXPECT_THAT(read_text("{\"film\": 5, \"who\": 7}\n{\"who\": 8, \"film\": 6}", options).users.values,
              ElementsAre(7, 8));
}

TEST_F(BytesReader, NamesTheLineOfBadJson) {
  const std::string good = "{\"user\": 1, \"item\": 2, \"rating\": 3}\n";
  for (const char* bad :
       {R"({"user": 1, "item": 2)", R"({"user": 1} {})", "[1]", "user", R"({"user": tru, "item": 2})"}) {
    const Error error = error_of_text(fmt::format("{0}{0}{1}\n{0}", good, bad));
    EXPECT_EQ(error.where(), "input.txt:3") << bad;
    EXPECT_THAT(error.message(), HasSubstr("not a single complete JSON object"));
  }
  EXPECT_EQ(error_of_text(good + "{\"user\": 1, \"item\": 2, \"rating\": \"x\"}\n").where(), "input.txt:2: field 3");
  EXPECT_THAT(error_of_text("{\n  \"user\": 1,\n  \"item\": 2\n}\n").message(), HasSubstr("jq -c"));
  EXPECT_THAT(error_of_text("[{\"user\": 1}]").message(), HasSubstr("jq -c '.[]'"));
  EXPECT_THAT(error_of_text("{'user': 1, 'item': 2}\n").message(), HasSubstr("Python dict literals"));
}

TEST_F(BytesReader, DoesNotCompleteTheLastLineOfJsonWithBytesOfAnEarlierOne) {
  for (const char filler : {',', '}', ']'}) {
    const std::string good = R"({"user": 1, "item": [2], "note": ")" + std::string(40, filler) + "\"}\n";
    for (const char* cut :
         {R"({"user": 1, "note": "", "item": [[1, 2})", R"({"user": 1, "item": [2], "note": {"a": 1})"}) {
      const Error error = error_of_text(good + cut);
      EXPECT_EQ(error.where(), "input.txt:2") << cut;
      EXPECT_THAT(error.message(), HasSubstr("not a single complete JSON object"));
    }
  }
}

TEST_F(BytesReader, SaysWhatOtherFilesAre) {
  using namespace std::string_literals;
  using namespace std::string_view_literals;
  const std::string numpy = "\x93NUMPY\x01\x00v\0{'descr': '<i8', 'fortran_order': False, 'shape': (9, 3), }"s;
  for (const auto& [text, words] : std::initializer_list<std::pair<std::string_view, const char*>>{
           {"PAR1", "Parquet"},
           {"ORC\x11", "ORC"},
           {"Obj\x01\x04", "fastavro"},
           {"ARROW1\0\0"sv, "read_feather"},
           {"SQLite format 3\0\x10 CREATE TABLE plays (user, item)"sv, "SELECT * FROM \"plays\""},
           {"SQLite format 3\0\x10 CREATE TABLE log (at)CREATE TABLE plays (user_id TEXT, item_id TEXT)"sv,
            "\"plays\""},
           {"7z\xbc\xaf\x27\x1c", "7z x"},
           {"%PDF-1.4\n", "PDF"},
           {"\x89HDF\r\n\x1a\n", "HDF5"},
           {"\x80\x04\x95\x10", "pickle"},
           {numpy, "savetxt"},
           {"PK\x03\x04\x14\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x05\0\0\0a.csv1,2\n"sv, "unzip"},
           {"PK\x03\x04\x14\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x0f\0\0\0xl/workbook.xml"sv, "xlsx"},
           {"<!-- saved -->\n<html><p>Please sign in</p>\n", "HTML"},
           {"<?xml version=\"1.0\"?>\n<a/>\n", "XML"},
           {"version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 7\n", "git lfs pull"},
           {"% made by hand\n@RELATION r\n@ATTRIBUTE u NUMERIC\n@DATA\n1,2\n", "ARFF"},
           {"1 3:0.5 7:1\n0 2:1\n", "print NR, f[1], f[2]"},
           {"4 17:1 9001:1\n3 18:1 9001:1\n", "print u[1], i[1], $1"},
           {"-- MySQL dump 10.13\n", "SQL dump"}}) {
    const Error error = error_of_text(text);
    EXPECT_EQ(error.code(), ErrorCode::kBadInput) << words;
    EXPECT_THAT(error.message(), HasSubstr(words));
  }
}

TEST_F(BytesReader, WordsAreNoMarksOfFiles) {
  EXPECT_THAT(read_text("ORCID,paper,rating\n17,4,5\n18,4,3\n").values, ElementsAre(5.0F, 3.0F));
}

TEST_F(BytesReader, AsksForTheEncodingOfOtherLetters) {
  const std::string names = "user,item\n\xc8\xe2\xe0\xed,1\n\xc0\xed\xed\xe0,2\n";  // two names in Windows-1251
  EXPECT_THAT(error_of_text(names).message(), HasSubstr("--encoding"));
  ReadOptions options;
  options.encoding = "windows-1251";
  EXPECT_THAT(read_text(names, options).users.labels.front(), "\xd0\x90\xd0\xbd\xd0\xbd\xd0\xb0");
  options.prefers_utf8 = true;
  EXPECT_THAT(read_text(names, options).users.labels.front(), "\xd0\x90\xd0\xbd\xd0\xbd\xd0\xb0");
  EXPECT_THAT(read_text("user,item\nZo\xc3\xab,1\n", options).users.labels, ElementsAre("Zo\xc3\xab"));
}

TEST_F(BytesReader, QuotesPathsInCommands) {
  EXPECT_THAT(error_of(write("it's mine.parquet", "PAR1")).message(), HasSubstr("it'\\''s mine.parquet' '/"));
}

TEST_F(BytesReader, RefusesFilesThatHardlyEnd) {
  std::string member;
  for (int line = 0; line < 1 << 20; ++line) member += "17 4 5\n";
  member = gzip(member);
  std::string bytes;
  for (int count = 0; count < 12; ++count) bytes += member;
  const Error error = error_of(write("input.gz", bytes));
  EXPECT_EQ(error.code(), ErrorCode::kBadInput);
  EXPECT_THAT(error.message(), HasSubstr("150 times"));
}

TEST_F(BytesReader, CountsEntriesBeforeReadingThem) {
  EXPECT_EQ(estimate_entries(write("a.csv", accented_names)), 3U);
  EXPECT_EQ(estimate_entries(write("b.txt", "1 2 3 4 5 6\n2 3\n")), 6U);
  EXPECT_EQ(estimate_entries(write("c.jsonl", "{\"a\": 1, \"b\": 2, \"c\": 3, \"d\": 4, \"e\": 5}\n")), 1U);
  EXPECT_EQ(estimate_entries(folder("d", {{"part-0", "1,2\n"}, {"part-1", "1,2\n3,4\n"}})), 3U);
}

// One table in many dresses: each must give the same entries.
TEST_F(BytesReader, DressDoesNotMatter) {
  std::mt19937 random(7);
  const auto below = [&](unsigned count) { return static_cast<unsigned>(random() % count); };
  const std::array<const char*, 6> names = {"Jos\xc3\xa9",
                                            "Zo\xc3\xab",
                                            "anna",
                                            "B\xc3\xb6ll",
                                            "\xe2\x82\xac"
                                            "5",
                                            "7up"};
  const std::array<const char*, 5> encodings = {"UTF-8", "WINDOWS-1252", "UTF-16LE", "UTF-16BE", "UTF-16"};
  const std::array<const char*, 3> ends = {"\n", "\r\n", "\r"};
  for (int round = 0; round < 40; ++round) {
    const std::string header = "user,item,rating\n";
    std::string all = header;
    std::vector<std::pair<std::string, std::string>> parts;
    const char* const encoding = encodings[below(encodings.size())];
    const char* const end = ends[below(ends.size())];
    const bool is_packed = below(2) == 0;
    for (unsigned part = 0; part <= below(4); ++part) {
      std::string lines;
      for (unsigned line = 0; line <= below(300); ++line) {
        lines += std::string(names[below(names.size())]) + "," + names[below(names.size())] + std::to_string(below(9)) +
                 "," + std::to_string(below(5)) + "\n";
      }
      all += lines;
      const std::string bytes = text_in(replaced(header + lines, "\n", end), encoding);
      parts.emplace_back("part-" + std::to_string(part), is_packed ? gzip(bytes) : bytes);
    }
    const RawRatings wanted = read_text(all);
    ReadOptions options;
    options.encoding = encoding;
    expect_same(read(folder("round" + std::to_string(round), parts), options), wanted);
    if (parts.size() == 1) expect_same(read(write("one", parts[0].second), options), wanted);
  }
}

}  // namespace
}  // namespace concerto
