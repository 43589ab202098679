// For the tests of encrypted files and audit logs: a folder with keys in it, and what an Error was.
#pragma once

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>

#include <gtest/gtest.h>
#include <unistd.h>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "io/encryption/secret_file.hpp"

namespace concerto::test {

template <class Body>
std::optional<ErrorCode> code_thrown_by(const Body& body) {
  try {
    (void)body();
  } catch (const Error& error) {
    return error.code();
  }
  return std::nullopt;
}

class WithSecretFolder : public testing::Test {
 protected:
  WithSecretFolder() { std::filesystem::create_directories(folder_); }
  ~WithSecretFolder() override { std::filesystem::remove_all(folder_); }

  /// The same name gives the same key. Files are opened with it as long as it is held.
  [[nodiscard]] SharedKey key_named(const std::string& name) const {
    if (!std::filesystem::exists(folder_ / name)) write_secret_file(folder_ / name, AtRestKey::draw_text());
    return AtRestKey::read(folder_ / name);
  }
  /// As a new file, which is not flushed to the disk as one that is truncated may be.
  static void replace(const std::filesystem::path& path, const std::string& content) {
    std::filesystem::remove(path);
    std::ofstream(path, std::ios::binary) << content;
  }

  const std::filesystem::path folder_ =
      std::filesystem::path(testing::TempDir()) / ("concerto-secrets-" + std::to_string(::getpid()));
};

}  // namespace concerto::test
