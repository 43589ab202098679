// Removes the passwords of database URLs, and nothing else.
#include "base/passwords.hpp"

#include <gtest/gtest.h>

namespace concerto {
namespace {

TEST(WithoutPasswords, KeepsTheRestOfTheUrl) {
  EXPECT_EQ(without_passwords("postgresql://ann:secret@host:5432/db"), "postgresql://ann@host:5432/db");
  EXPECT_EQ(without_passwords("postgresql://ann:s@e/c?r@host/db"), "postgresql://ann@host/db");
  EXPECT_EQ(without_passwords("postgresql://ann:se?c=t@host/db"), "postgresql://ann@host/db");
  EXPECT_EQ(without_passwords("postgres://host/db?password=a@b&user=c"), "postgres://host/db?password=&user=c");
  EXPECT_EQ(without_passwords("postgresql://host:5432/db?user=a%40b"), "postgresql://host:5432/db?user=a%40b");
}

TEST(WithoutPasswords, RemovesAPasswordThatLooksLikeAPortOrAHost) {
  EXPECT_EQ(without_passwords("postgresql://ann:2024?a=b@host/db"), "postgresql://ann@host/db");
  EXPECT_EQ(without_passwords("postgresql://ann:p@ss?x=y@host/db"), "postgresql://ann@host/db");
}

}  // namespace
}  // namespace concerto
