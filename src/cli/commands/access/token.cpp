// `concerto token new|list|revoke`: manages the token file with which `concerto serve --tokens` authenticates clients.
#include <algorithm>
#include <ctime>
#include <filesystem>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "cli/commands/access/access.hpp"
#include "comm/job_environment.hpp"
#include "comm/roles.hpp"
#include "config/paths.hpp"
#include "http/access/tokens.hpp"
#include "io/encryption/secret_file.hpp"
#include "io/lock_file.hpp"

namespace concerto {
namespace {

std::optional<gid_t> file_group(const std::filesystem::path& file) {
  struct stat facts {};
  return ::stat(file.c_str(), &facts) == 0 ? std::optional(facts.st_gid) : std::nullopt;
}

void write_tokens(const std::filesystem::path& file, const std::vector<serve::Token>& tokens, const Log& log) {
  const std::optional<gid_t> group = file_group(file);
  write_file(file, serve::format_tokens(tokens));
  if (group && file_group(file) != group) {
    log.warn(fmt::format("{0} has lost its group, to which you do not belong; if a server needs it, run chgrp {1} {0}",
                         file.string(), *group));
  }
  std::filesystem::permissions(file, std::filesystem::perms::others_write, std::filesystem::perm_options::remove);
}

void add_token(const TokenArguments& arguments, Console& console) {
  constexpr double kLongestTokenLife = 100 * 365.25 * 86'400;
  const std::optional<Role> role = parse_role(arguments.role);
  if (!role || !(may(*role, Privilege::kQuery) || may(*role, Privilege::kReadMetrics)))
    throw Error(ErrorCode::kBadInput, "must be reader, writer, monitor or operator", "--role " + arguments.role);
  if (!is_job_name(arguments.name))
    throw Error(ErrorCode::kBadInput, "must be 1 to 64 letters, digits, hyphens or underscores", "NAME");
  const double life = std::min(parse_duration(arguments.expires, "--expires"), kLongestTokenLife);
  require_file_target(arguments.file, "FILE");
  if (!arguments.out.empty()) require_file_target(arguments.out, "--out");
  if (std::filesystem::exists(arguments.out) || arguments.out == arguments.file)
    throw Error(ErrorCode::kBadInput, "the file already exists or is the token file; choose another path",
                arguments.out);
  const LockFile turn(arguments.file + ".turn");
  auto tokens =
      std::filesystem::exists(arguments.file) ? serve::read_tokens(arguments.file) : std::vector<serve::Token>();
  if (std::ranges::count(tokens, arguments.name, &serve::Token::name) > 0) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("a token named {} already exists; revoke it or choose another name", arguments.name),
                arguments.file);
  }
  const std::string secret = serve::generate_token();
  tokens.push_back({arguments.name, *role, std::time(nullptr) + 1 + static_cast<std::int64_t>(life),
                    serve::digest_of_token(secret)});
  if (!arguments.out.empty()) write_secret_file(arguments.out, secret + '\n');
  try {
    write_tokens(arguments.file, tokens, console.log);
  } catch (const Error&) {
    std::error_code ignored;
    std::filesystem::remove(arguments.out, ignored);
    throw;
  }
  if (!arguments.out.empty() || (console.out << secret << std::endl)) return;
  tokens.pop_back();  // Printing the token failed, so remove it again.
  write_tokens(arguments.file, tokens, console.log);
}

void revoke_token(const TokenArguments& arguments, Console& console) {
  const LockFile turn(arguments.file + ".turn");
  std::vector<serve::Token> tokens = serve::read_tokens(arguments.file);
  if (std::erase_if(tokens, [&](const serve::Token& token) { return token.name == arguments.name; }) == 0) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("no token named {}; `concerto token list` shows the names", arguments.name),
                arguments.file);
  }
  write_tokens(arguments.file, tokens, console.log);
  console.begin_summary();
  if (!console.is_quiet) console.out << arguments.name << " is revoked\n";
}

void list_tokens(const TokenArguments& arguments, Console& console) {
  const std::vector<serve::Token> tokens = serve::read_tokens(arguments.file);
  console.out << fmt::format("{:<24}  {:<8}  expires\n", "name", "role");
  for (const serve::Token& token : tokens) {
    console.out << fmt::format("{:<24}  {:<8}  {:%Y-%m-%dT%H:%M:%SZ}{}\n", token.name, to_string(token.role),
                               fmt::gmtime(std::time_t{token.expires_s}),
                               token.expires_s <= std::time(nullptr) ? "  expired" : "");
  }
}

}  // namespace

void run_token(const TokenArguments& arguments, Console& console) {
  const bool has_name = !arguments.name.empty();
  if (arguments.action == "new" && has_name) return add_token(arguments, console);
  if (arguments.action == "revoke" && has_name) return revoke_token(arguments, console);
  if (arguments.action == "list" && !has_name) return list_tokens(arguments, console);
  throw Error(ErrorCode::kBadInput,
              "expected token new FILE NAME, token list FILE or token revoke FILE NAME (see --help)", "command line");
}

}  // namespace concerto
