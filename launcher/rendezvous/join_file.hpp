// The file with the token by which the other launchers of a job join it (comm/tls/join.hpp). Whoever can read it
// can join in the place of a launcher that has not come yet; so it is readable by its user alone, and the first
// launcher removes it when all have come.
//
// It travels by a file system that the launchers share, or by whoever copies it or puts its line into
// CONCERTO_JOIN_TOKEN. A file with a token made in advance is only ever read.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <variant>

#include <sys/types.h>

#include "base/result.hpp"
#include "comm/tls/join.hpp"

namespace concerto {

using AnyToken = std::variant<JoinToken, AdvanceToken>;
/// Error{kBadInput} naming `where`.
[[nodiscard]] AnyToken parse_any_token(const std::string& text, const std::string& where);

/// What the system says of a file.
struct JoinFileFacts {
  uid_t owner = 0;
  mode_t mode = 0;
  bool is_mounted_read_only = false;
};
/// Why `user` must not take a token from it; nothing for a private file, and for a secret that root or the user has
/// mounted read-only: who sees that is decided by the mount, not by the mode.
[[nodiscard]] std::optional<std::string> objection_to(const JoinFileFacts& facts, uid_t user);

/// Whole or not at all, in the place of an older one, readable by its user alone. Error{kIo}, also where the file
/// system does not keep the mode; kBadInput where anything but an empty file or a job's token lies there.
void write_join_file(const std::filesystem::path& path, const JoinToken& token);
/// kUnreachable: there is none yet. kRefused: it is no regular file, or as objection_to() says; links are followed on
/// read-only mounts alone. kCorrupt: it holds no token. No message tells a secret.
[[nodiscard]] Result<AnyToken> read_join_file(const std::filesystem::path& path);
/// Whether the file is given to launcher 0 rather than written by it: it lies on a read-only mount, or begins like a
/// token made in advance.
[[nodiscard]] bool is_given_join_file(const std::filesystem::path& path);
/// Removes it if it still holds `token`, and not that of a later job.
void remove_join_file(const std::filesystem::path& path, const JoinToken& token);

}  // namespace concerto
