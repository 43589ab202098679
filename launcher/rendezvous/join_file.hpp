// The file with the token that the other launchers need to join a job (concerto/comm/join.hpp). Anyone who can read it
// can take the place of a launcher that has not joined yet. Only its owner may therefore read it, and launcher 0
// removes it once all launchers have joined.
//
// The launchers get the token from a shared file system, from a copy of the file, or from CONCERTO_JOIN_TOKEN. A file
// with a token made in advance is never written or removed.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <variant>

#include <sys/types.h>

#include "concerto/base/result.hpp"
#include "concerto/comm/join.hpp"

namespace concerto {

using AnyToken = std::variant<JoinToken, AdvanceToken>;
/// Parses either kind of token. Throws Error{kBadInput}, with `where` as the location, if it is invalid.
[[nodiscard]] AnyToken parse_any_token(const std::string& text, const std::string& where);

/// The properties of a file that decide whether its token is trusted.
struct JoinFileFacts {
  uid_t owner = 0;
  mode_t mode = 0;
  bool is_mounted_read_only = false;
};
/// Returns why `user` must not take a token from the file, or nullopt if it is private to that user. On a read-only
/// mount, the file may also belong to root and be readable by others, because the mount decides who sees it.
[[nodiscard]] std::optional<std::string> objection_to(const JoinFileFacts& facts, uid_t user);

/// Writes the file atomically with mode 600. Throws Error{kIo} if writing fails or the file system does not support
/// that mode, and Error{kBadInput} if `path` holds anything but an empty file or a token that a launcher 0 wrote.
void write_join_file(const std::filesystem::path& path, const JoinToken& token);
/// Reads the token. Fails with kUnreachable if the file does not exist, and with kCorrupt if it holds no token. Fails
/// with kRefused if it cannot be opened, is not a regular file, or is rejected by `objection_to`. Symbolic links are
/// followed only on read-only mounts. No message contains a secret.
[[nodiscard]] Result<AnyToken> read_join_file(const std::filesystem::path& path);
/// Returns whether the file is given to launcher 0 rather than written by it, because it is on a read-only mount or
/// begins like a token made in advance.
[[nodiscard]] bool is_given_join_file(const std::filesystem::path& path);
/// Removes the file if it still holds `token`, so that the file of a later job is kept.
void remove_join_file(const std::filesystem::path& path, const JoinToken& token);

}  // namespace concerto
