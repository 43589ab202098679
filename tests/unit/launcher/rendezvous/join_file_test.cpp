// The file by which launchers join: back as it was written, refused where it is not private, silent about secrets.
#include "rendezvous/join_file.hpp"

#include <fstream>

#include <gmock/gmock.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class JoinFileTest : public ::testing::Test {
 protected:
  JoinFileTest() : folder_(testing::TempDir() + "join_file_" + std::to_string(getpid())), path_(folder_ / "join") {
    std::filesystem::create_directories(folder_);
  }
  ~JoinFileTest() override { std::filesystem::remove_all(folder_); }

  static JoinToken example() { return {"job", "h:1", std::string(64, 'a'), std::string(64, '5'), 1'700'000'000}; }
  void write(const std::string& text, mode_t mode = 0600) const {
    std::ofstream(path_) << text;
    chmod(path_.c_str(), mode);
  }

  std::filesystem::path folder_;
  std::filesystem::path path_;
};

TEST_F(JoinFileTest, ComesBackAsItWasAndIsPrivate) {
  write("", 0644);
  write_join_file(path_, example());
  const auto read = read_join_file(path_);
  ASSERT_TRUE(read.ok());
  EXPECT_EQ(read.value(), AnyToken(example()));
  struct stat facts {};
  ASSERT_EQ(stat(path_.c_str(), &facts), 0);
  EXPECT_EQ(facts.st_mode & 0777U, 0600U);
  EXPECT_EQ(std::distance(std::filesystem::directory_iterator(folder_), {}), 1);  // nothing temporary is left
}

TEST_F(JoinFileTest, WhatIsMissingPublicOrNoFileIsToldApart) {
  EXPECT_EQ(read_join_file(path_).failure().kind, FailureKind::kUnreachable);
  write(format_join_token(example()), 0640);
  EXPECT_EQ(read_join_file(path_).failure().kind, FailureKind::kRefused);
  std::filesystem::remove(path_);
  std::filesystem::create_symlink("/etc/passwd", path_);
  EXPECT_EQ(read_join_file(path_).failure().kind, FailureKind::kRefused);
  EXPECT_EQ(read_join_file(folder_).failure().kind, FailureKind::kRefused);
}

TEST_F(JoinFileTest, NonsenseIsCorruptAndNotQuoted) {
  const std::string good = format_join_token(example());
  for (const std::string& text :
       {std::string(), good.substr(0, good.size() - 1), good + "5", good + good, std::string(5'000, '5')}) {
    write(text);
    const auto read = read_join_file(path_);
    ASSERT_FALSE(read.ok()) << text;
    EXPECT_EQ(read.failure().kind, FailureKind::kCorrupt);
    EXPECT_THAT(read.failure().message, Not(HasSubstr("555")));
  }
}

TEST_F(JoinFileTest, WhereItCannotBeWrittenIsSaid) {
  EXPECT_THROW(write_join_file(folder_ / "no" / "join", example()), Error);
}

TEST_F(JoinFileTest, WhatNoLauncherWroteIsNotReplaced) {
  for (const std::string& text : {std::string("user,item\n1,2\n"), " " + format_advance_token({std::string(64, '5')}),
                                  format_join_token(example()) + "\nnotes\n"}) {
    write(text);
    EXPECT_THROW(write_join_file(path_, example()), Error);
    EXPECT_EQ(std::filesystem::file_size(path_), text.size());
  }
}

TEST_F(JoinFileTest, OnlyItsWriterRemovesIt) {
  JoinToken later = example();
  later.secret = std::string(64, '6');
  write_join_file(path_, later);
  remove_join_file(path_, example());
  EXPECT_TRUE(std::filesystem::exists(path_));
  EXPECT_FALSE(is_given_join_file(path_));
  remove_join_file(path_, later);
  EXPECT_FALSE(std::filesystem::exists(path_));
}

TEST_F(JoinFileTest, ATokenMadeInAdvanceIsKnownEvenWhereItIsRefused) {
  const AdvanceToken token{std::string(64, '5')};
  write(format_advance_token(token) + "\n");
  EXPECT_EQ(read_join_file(path_).value(), AnyToken(token));
  write(format_advance_token(token), 0644);
  EXPECT_THAT(read_join_file(path_).failure().message, HasSubstr("it must have mode 600"));
  EXPECT_TRUE(is_given_join_file(path_));
}

TEST(JoinFileFacts, ASecretsMountIsTakenAndAShareIsNot) {
  constexpr uid_t kUser = 65'532;
  for (const mode_t mode : {0440U, 0444U, 0644U}) {
    EXPECT_EQ(objection_to({0, mode, true}, kUser), std::nullopt);
    EXPECT_EQ(objection_to({kUser, mode, true}, kUser), std::nullopt);
    EXPECT_THAT(objection_to({kUser, mode, false}, kUser).value_or(""), HasSubstr("--new-join-token"));
  }
  EXPECT_THAT(objection_to({0, 0600, false}, kUser).value_or(""), HasSubstr("belongs to another user"));
  EXPECT_THAT(objection_to({7, 0444, true}, kUser).value_or(""), HasSubstr("belongs to another user"));
  EXPECT_THAT(objection_to({0, 0777, true}, kUser).value_or(""), HasSubstr("written by others"));
}

}  // namespace
}  // namespace concerto
