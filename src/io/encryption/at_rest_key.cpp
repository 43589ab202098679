// Reads keys from files and commands, and tracks the keys that this process holds.
#include "concerto/base/at_rest_key.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "io/encryption/crypto_library.hpp"
#include "io/encryption/secret_file.hpp"

namespace concerto {
namespace {

using RawKey = std::array<std::byte, AtRestKey::kBytes>;

constexpr std::string_view kCommandPrefix = "command:";
constexpr const char* kKeyCommand = "at-rest key command";

struct HeldKeys {
  std::mutex mutex;
  std::vector<std::weak_ptr<const AtRestKey>> keys;  ///< The newest key comes first.
  SharedKey key_from_environment;
};

HeldKeys& held_keys() {
  static HeldKeys held;
  return held;
}

template <class Suits>
SharedKey find_held_key(const Suits& suits) {
  HeldKeys& held = held_keys();
  const std::scoped_lock lock(held.mutex);
  for (const auto& weak : held.keys) {
    if (SharedKey key = weak.lock(); key && suits(*key)) return key;
  }
  return nullptr;
}

std::string source_or_variable(const std::string& source) {
  const char* const variable = std::getenv(kAtRestKeyVariable);
  if (!source.empty() || variable == nullptr) return source;
  if (*variable == '\0')
    throw Error(ErrorCode::kBadInput,
                "the variable is empty; set it to a key file or command:LINE, or unset it to disable encryption",
                kAtRestKeyVariable);
  return variable;
}

/// Runs `line` with /bin/sh, with standard output redirected to `out` and with all signals unblocked. Returns the
/// process id, or 0 if the shell could not be started.
pid_t start_shell(std::string line, int out) {
  posix_spawn_file_actions_t actions;
  posix_spawnattr_t attributes;
  sigset_t none;
  sigemptyset(&none);
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
  std::string shell = "/bin/sh";
  std::string option = "-c";
  const std::array<char*, 4> words = {shell.data(), option.data(), line.data(), nullptr};
  pid_t child = 0;
  const int failure = ::posix_spawn(&child, shell.c_str(), &actions, &attributes, words.data(), environ);
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  return failure == 0 ? child : 0;
}

std::string output_of_command(const std::string& line) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) throw io_error("start the command", kKeyCommand);
  const pid_t child = start_shell(line, ends[1]);
  ::close(ends[1]);
  std::string output(1024, '\0');
  std::size_t filled = 0;
  while (filled < output.size()) {
    const ssize_t count = ::read(ends[0], output.data() + filled, output.size() - filled);
    if (count == 0 || (count < 0 && errno != EINTR)) break;
    filled += static_cast<std::size_t>(std::max<ssize_t>(count, 0));
  }
  ::close(ends[0]);
  if (child == 0) throw Error(ErrorCode::kIo, "cannot start the command with /bin/sh", kKeyCommand);
  int status = 0;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) continue;
  if (status != 0) {
    throw Error(ErrorCode::kBadInput,
                WIFEXITED(status) ? fmt::format("the command exited with status {}", WEXITSTATUS(status))
                                  : fmt::format("the command was terminated by signal {}", WTERMSIG(status)),
                kKeyCommand);
  }
  output.resize(filled);
  return output;
}

std::optional<RawKey> parse_hex_key(std::string_view text) {
  RawKey key{};
  if (text.size() != 2 * key.size()) return std::nullopt;
  for (std::size_t k = 0; k < key.size(); ++k) {
    const char* const digits = text.data() + 2 * k;
    unsigned value = 0;
    if (std::from_chars(digits, digits + 2, value, 16).ptr != digits + 2) return std::nullopt;
    key[k] = static_cast<std::byte>(value);
  }
  return key;
}

std::optional<RawKey> parse_base64_key(std::string_view text) {
  constexpr std::string_view kLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  constexpr std::size_t kCount = 43;
  if (text.size() != kCount + 1 || text.find_first_not_of(kLetters) != kCount || text.back() != '=') return {};
  RawKey key{};
  for (std::size_t bit = 0; bit < 8 * key.size(); ++bit) {
    const std::size_t value = kLetters.find(text[bit / 6]) >> (5 - bit % 6) & 1U;
    key[bit / 8] |= static_cast<std::byte>(value << (7 - bit % 8));
  }
  return key;
}

RawKey parse_key(std::string_view content, const std::string& where) {
  const std::string_view word = content.substr(0, content.find_last_not_of(" \t\r\n") + 1);
  if (const auto key = parse_hex_key(word)) return *key;
  if (const auto key = parse_base64_key(word)) return *key;
  // Reject 32 printable characters, which are probably a password or half of a hexadecimal key. Fewer than one in 10^13
  // random keys is all printable.
  const bool is_text = std::ranges::all_of(word, [](char letter) { return letter >= ' ' && letter <= '~'; });
  if (content.size() != AtRestKey::kBytes || is_text) {
    throw Error(ErrorCode::kBadInput,
                "not a valid key: expected 256 bits as 64 hexadecimal digits, base64 or 32 raw bytes; create a key "
                "with `concerto key new FILE`",
                where);
  }
  RawKey key{};
  std::memcpy(key.data(), content.data(), key.size());
  return key;
}

}  // namespace

AtRestKey::AtRestKey(std::span<const std::byte, kBytes> bytes, std::string source) : source_(std::move(source)) {
  std::ranges::copy(bytes, bytes_.begin());
  std::vector<std::byte> named;
  append_array(named, std::string_view("concerto key at rest\n"));
  append_array(named, bytes_);
  id_ = std::max<std::uint64_t>(LittleEndianReader(crypto::sha256(named)).number<std::uint64_t>(), 1);
}

AtRestKey::~AtRestKey() {
  ::explicit_bzero(bytes_.data(), bytes_.size());
}

SharedKey AtRestKey::read(const std::string& source) {
  const std::string named = source_or_variable(source);
  if (named.empty()) return nullptr;
  if (std::error_code unknown;
      (parse_hex_key(named) || parse_base64_key(named)) && !std::filesystem::exists(named, unknown))
    throw Error(ErrorCode::kBadInput, "the key cannot be passed directly; pass the path of a key file, or command:LINE",
                "at-rest key");
  const RawKey bytes = named.starts_with(kCommandPrefix)
                           ? parse_key(output_of_command(named.substr(kCommandPrefix.size())), kKeyCommand)
                           : parse_key(read_secret_file(named), named);
  SharedKey key = std::make_shared<AtRestKey>(bytes, named);
  HeldKeys& held = held_keys();
  const std::scoped_lock lock(held.mutex);
  std::erase_if(held.keys, [](const auto& weak) { return weak.expired(); });
  held.keys.insert(held.keys.begin(), key);
  if (source.empty()) held.key_from_environment = key;
  return key;
}

SharedKey AtRestKey::held_or_read(const std::string& source) {
  const std::string named = source_or_variable(source);
  SharedKey key = find_held_key([&](const AtRestKey& one) { return one.source_ == named; });
  return key ? key : read(source);
}

SharedKey AtRestKey::find(std::uint64_t id) {
  if (SharedKey key = find_held_key([id](const AtRestKey& one) { return one.id_ == id; })) return key;
  SharedKey key = held_or_read("");
  return key && key->id_ == id ? key : nullptr;
}

std::string AtRestKey::draw_text() {
  RawKey key{};
  crypto::fill_random(key);
  return fmt::format("{:02x}\n", fmt::join(key, ""));
}

}  // namespace concerto
