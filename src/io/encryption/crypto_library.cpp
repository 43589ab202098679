// Loads libcrypto with dlopen. The few functions needed are declared here to match OpenSSL 3, whose ABI is stable.
#include "io/encryption/crypto_library.hpp"

#include <algorithm>
#include <memory>
#include <string>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/codec/little_endian.hpp"
#include "base/system/shared_library.hpp"

namespace concerto::crypto {
namespace {

constexpr int kGetTag = 0x10;  // EVP_CTRL_AEAD_GET_TAG
constexpr int kSetTag = 0x11;

struct CryptoFunctions {
  void* (*new_context)() = nullptr;
  void (*free_context)(void*) = nullptr;
  const void* (*fetch_cipher)(void*, const char*, const char*) = nullptr;
  int (*begin)(void*, const void*, void*, const void*, const void*, int) = nullptr;
  int (*update)(void*, void*, int*, const void*, int) = nullptr;
  int (*end)(void*, void*, int*) = nullptr;
  int (*control)(void*, int, int, void*) = nullptr;
  int (*random_bytes)(void*, int) = nullptr;
  void* (*digest)(const void*, std::size_t, void*) = nullptr;
  const void* gcm = nullptr;
  const void* ctr = nullptr;
};

CryptoFunctions load_functions() {
  const auto missing = [](const std::string& what) {
    return Error(ErrorCode::kUnsupported, "OpenSSL 3 (libssl3 on Debian) is required; cannot find " + what,
                 "encryption at rest");
  };
  SharedLibrary library("libcrypto.so.3");
  // A Python wheel bundles libcrypto under another name, as a dependency of libconcerto_engine.so. Its functions can be
  // found through that library.
  if (!library.is_loaded()) library = SharedLibrary("libconcerto_engine.so", SharedLibrary::Mode::kAlreadyLoaded);
  if (!library.is_loaded()) throw missing("libcrypto.so.3");
  CryptoFunctions all;
  library.resolve("EVP_CIPHER_CTX_new", all.new_context);
  library.resolve("EVP_CIPHER_CTX_free", all.free_context);
  library.resolve("EVP_CIPHER_fetch", all.fetch_cipher);
  library.resolve("EVP_CipherInit_ex", all.begin);
  library.resolve("EVP_CipherUpdate", all.update);
  library.resolve("EVP_CipherFinal_ex", all.end);
  library.resolve("EVP_CIPHER_CTX_ctrl", all.control);
  library.resolve("RAND_bytes", all.random_bytes);
  library.resolve("SHA256", all.digest);
  all.gcm = all.fetch_cipher(nullptr, "AES-256-GCM", nullptr);
  all.ctr = all.fetch_cipher(nullptr, "AES-256-CTR", nullptr);
  if (all.gcm == nullptr || all.ctr == nullptr) throw missing("AES-256 in libcrypto.so.3");
  return all;
}

const CryptoFunctions& crypto_functions() {
  static const CryptoFunctions loaded = load_functions();
  return loaded;
}

void require_success(bool has_succeeded) {
  if (!has_succeeded) throw Error(ErrorCode::kIo, "an OpenSSL call failed", "encryption at rest");
}

/// A single encryption or decryption with an OpenSSL cipher context.
class CipherOperation {
 public:
  CipherOperation(const void* cipher, KeyBytes key, const void* nonce, bool encrypts)
      : context_(crypto_functions().new_context(), crypto_functions().free_context) {
    require_success(context_ && crypto_functions().begin(context_.get(), cipher, nullptr, key.data(), nonce,
                                                         encrypts ? 1 : 0) == 1);
  }
  /// Encrypts or decrypts `from` into `to`. If `to` is null, the bytes are only authenticated.
  void update(std::span<const std::byte> from, std::byte* to) {
    constexpr std::size_t kMostAtOnce = std::size_t{1} << 30U;
    for (std::size_t done = 0; done < from.size(); done += kMostAtOnce) {
      int count = 0;
      require_success(crypto_functions().update(context_.get(), to != nullptr ? to + done : nullptr, &count,
                                                from.data() + done,
                                                static_cast<int>(std::min(from.size() - done, kMostAtOnce))) == 1);
    }
  }
  [[nodiscard]] bool finalize() {
    std::array<std::byte, kTagBytes> none{};
    int count = 0;
    return crypto_functions().end(context_.get(), none.data(), &count) == 1;
  }
  void get_or_set_tag(int action, std::byte* bytes) {
    require_success(crypto_functions().control(context_.get(), action, kTagBytes, bytes) == 1);
  }

 private:
  std::unique_ptr<void, void (*)(void*)> context_;
};

}  // namespace

void fill_random(std::span<std::byte> bytes) {
  require_success(crypto_functions().random_bytes(bytes.data(), static_cast<int>(bytes.size())) == 1);
}

std::array<std::byte, 32> sha256(std::span<const std::byte> bytes) {
  std::array<std::byte, 32> digest{};
  require_success(crypto_functions().digest(bytes.data(), bytes.size(), digest.data()) != nullptr);
  return digest;
}

void seal(KeyBytes key, std::span<const std::byte> bound, std::span<const std::byte> plain,
          std::span<std::byte> sealed) {
  CONCERTO_CHECK(sealed.size() == plain.size() + kSealOverheadBytes, "room for what is sealed");
  fill_random(sealed.first(kNonceBytes));
  CipherOperation pass(crypto_functions().gcm, key, sealed.data(), true);
  pass.update(bound, nullptr);
  pass.update(plain, sealed.data() + kNonceBytes);
  require_success(pass.finalize());
  pass.get_or_set_tag(kGetTag, sealed.last(kTagBytes).data());
}

bool unseal(KeyBytes key, std::span<const std::byte> bound, std::span<const std::byte> sealed,
            std::span<std::byte> plain) {
  CONCERTO_CHECK(sealed.size() == plain.size() + kSealOverheadBytes, "room for what was sealed");
  CipherOperation pass(crypto_functions().gcm, key, sealed.data(), false);
  pass.update(bound, nullptr);
  pass.update(sealed.subspan(kNonceBytes, plain.size()), plain.data());
  std::array<std::byte, kTagBytes> tag{};
  std::ranges::copy(sealed.last(kTagBytes), tag.begin());
  pass.get_or_set_tag(kSetTag, tag.data());
  return pass.finalize();
}

void xor_key_stream(KeyBytes key, std::uint64_t offset, std::span<std::byte> bytes) {
  constexpr std::size_t kBlockBytes = 16;
  auto counter = little_endian(std::uint64_t{offset / kBlockBytes}, std::uint64_t{0});
  std::ranges::reverse(counter);
  CipherOperation pass(crypto_functions().ctr, key, counter.data(), true);
  std::array<std::byte, kBlockBytes> before{};
  pass.update(std::span(before).first(offset % kBlockBytes), before.data());
  pass.update(bytes, bytes.data());
}

}  // namespace concerto::crypto
