// The object store on Arrow's S3 client, with retries and plain errors.
#include "arrow_module/s3.hpp"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <map>
#include <mutex>
#include <set>
#include <string_view>
#include <utility>

#include <arrow/filesystem/s3fs.h>
#include <arrow/io/interfaces.h>
#include <arrow/util/io_util.h>

#include "concerto/base/error.hpp"

#include "arrow_module/aws_settings.hpp"

namespace concerto::arrow_module {
namespace {

using Clock = std::chrono::steady_clock;

// A server that never answers costs three timeouts, so that a command ends within 30 seconds.
constexpr double kTimeoutSeconds = 7.0;
constexpr std::chrono::seconds kRetryFor{10};
/// After an outage was reported, calls fail at once for this long. Otherwise each clean-up would wait for it again.
constexpr std::chrono::seconds kOutageLasts{2};

class Retries final : public arrow::fs::S3RetryStrategy {
 public:
  bool ShouldRetry(const AWSErrorDetail& error, std::int64_t attempted_retries) override {
    thread_local Clock::time_point first_failure;  // a request is retried on the thread that made it
    if (attempted_retries == 0) first_failure = Clock::now();
    return error.should_retry && Clock::now() - first_failure < kRetryFor;
  }
  std::int64_t CalculateDelayBeforeNextRetry(const AWSErrorDetail& /*error*/, std::int64_t attempted_retries) override {
    return std::int64_t{100} << std::min<std::int64_t>(attempted_retries, 4);  // milliseconds
  }
};

/// Turns Arrow's errors into Concerto's. Their text is not passed on, because it may contain the endpoint or a key id.
class Failures {
 public:
  void require_no_outage(const std::string& address) const {
    if (Clock::now() < outage_until_.load()) throw unreachable(address);
  }

  void check(const arrow::Status& status, const std::string& action, const std::string& address) {
    if (status.ok()) return;
    const std::size_t answer = status.message().find("AWS Error ");  // The key comes before it, and may be any text.
    const auto has = [&](std::string_view words) { return status.message().find(words, answer) != std::string::npos; };
    if (has("SSL") || has("curlCode: 77")) {
      throw Error(ErrorCode::kIo,
                  "cannot make a TLS connection to the object store; check AWS_CA_BUNDLE, and that the "
                  "endpoint begins with http:// if it does not use TLS",
                  address);
    }
    if (has("NETWORK_CONNECTION") || has("REQUEST_TIMEOUT")) {
      outage_until_ = Clock::now() + kOutageLasts;
      throw unreachable(address);
    }
    if (has("NO_SUCH_BUCKET")) throw no_bucket(address);
    if (has("ACCESS_DENIED") || has("SIGNATURE") || has("INVALID_ACCESS_KEY") || has("ExpiredToken") ||
        has("Credential")) {
      throw Error(ErrorCode::kBadInput,
                  "cannot " + action +
                      ": access denied; check the credentials (AWS_ACCESS_KEY_ID and "
                      "AWS_SECRET_ACCESS_KEY, or AWS_PROFILE) and their permissions for this bucket",
                  address);
    }
    if (has("configured region") || has("HTTP status 301")) {
      throw Error(ErrorCode::kBadInput, "the bucket is in another region; correct AWS_REGION, or unset it", address);
    }
    throw Error(status.IsInvalid() ? ErrorCode::kBadInput : ErrorCode::kIo,
                "cannot " + action + ": " + reason_of(status), address);
  }

  template <class T>
  T value_of(arrow::Result<T> result, const std::string& action, const std::string& address) {
    check(result.status(), action, address);
    return std::move(result).MoveValueUnsafe();
  }

  [[nodiscard]] static Error no_bucket(const std::string& address) {
    return {ErrorCode::kBadInput, "the bucket does not exist; create it, or correct its name", address};
  }

 private:
  [[nodiscard]] static Error unreachable(const std::string& address) {
    return {ErrorCode::kIo, "cannot reach the object store; check the network, AWS_ENDPOINT_URL and AWS_REGION",
            address};
  }

  /// The error's name, such as "SLOW_DOWN".
  [[nodiscard]] static std::string reason_of(const arrow::Status& status) {
    constexpr std::string_view kBefore = "AWS Error ";
    const std::string& text = status.message();
    const std::size_t found = text.find(kBefore);
    if (found == std::string::npos) return status.IsInvalid() ? "not a valid S3 address" : "the request failed";
    const std::size_t begin = found + kBefore.size();
    return "the object store answered " + text.substr(begin, std::min(text.find(" during", begin), begin + 40) - begin);
  }

  std::atomic<Clock::time_point> outage_until_{};
};

class S3Object final : public storage::Readable {
 public:
  S3Object(std::shared_ptr<arrow::io::RandomAccessFile> file, std::string address, Failures& failures)
      : file_(std::move(file)),
        address_(std::move(address)),
        failures_(failures),
        size_(static_cast<std::uint64_t>(failures.value_of(file_->GetSize(), "read", address_))) {}

  [[nodiscard]] std::uint64_t size() const override { return size_; }
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const override {
    constexpr std::size_t kMostPerRequest = std::size_t{64} << 20U;  // what a retry has to repeat
    if (offset > size_ || bytes.size() > size_ - offset)
      throw Error(ErrorCode::kCorrupt, "file is truncated", address_);
    while (!bytes.empty()) {
      failures_.require_no_outage(address_);
      const auto wanted = static_cast<std::int64_t>(std::min(bytes.size(), kMostPerRequest));
      const std::int64_t count =
          failures_.value_of(file_->ReadAt(static_cast<std::int64_t>(offset), wanted, bytes.data()), "read", address_);
      if (count <= 0) throw Error(ErrorCode::kCorrupt, "file is truncated", address_);
      bytes = bytes.subspan(static_cast<std::size_t>(count));
      offset += static_cast<std::uint64_t>(count);
    }
  }

 private:
  std::shared_ptr<arrow::io::RandomAccessFile> file_;
  std::string address_;
  Failures& failures_;
  std::uint64_t size_;
};

class S3Upload final : public storage::Upload {
 public:
  S3Upload(std::shared_ptr<arrow::io::OutputStream> stream, std::string address, Failures& failures)
      : stream_(std::move(stream)), address_(std::move(address)), failures_(failures) {}
  ~S3Upload() override {
    if (stream_->closed() || stream_->Abort().ok() || stream_->closed()) return;
    // Arrow completes the upload of a stream that is destroyed while it is open, so this one must never be destroyed.
    static auto* const kept = new std::vector<std::shared_ptr<arrow::io::OutputStream>>;  // NOLINT(*-owning-memory)
    static std::mutex mutex;
    const std::scoped_lock lock(mutex);
    kept->push_back(stream_);
  }
  S3Upload(const S3Upload&) = delete;
  S3Upload& operator=(const S3Upload&) = delete;

  void write(std::span<const std::byte> bytes) override {
    failures_.check(stream_->Write(bytes.data(), static_cast<std::int64_t>(bytes.size())), "write", address_);
  }
  void finish() override { failures_.check(stream_->Close(), "write", address_); }

 private:
  std::shared_ptr<arrow::io::OutputStream> stream_;
  std::string address_;
  Failures& failures_;
};

storage::Entry entry_of(const arrow::fs::FileInfo& info, std::string name) {
  if (info.IsDirectory()) return {std::move(name), storage::Kind::kDirectory};
  if (!info.IsFile()) return {};
  return {std::move(name), storage::Kind::kFile, static_cast<std::uint64_t>(info.size()),
          info.mtime().time_since_epoch().count()};
}

/// The AWS SDK must be shut down before Arrow's static objects are destroyed. Some are created with the first client,
/// and handlers run in reverse order, so the handler is registered afterward.
struct ShutdownAtExit {
  ShutdownAtExit() = default;
  ShutdownAtExit(const ShutdownAtExit&) = delete;
  ShutdownAtExit& operator=(const ShutdownAtExit&) = delete;
  ~ShutdownAtExit() {
    (void)std::atexit([] { (void)arrow::fs::EnsureS3Finalized(); });
  }
};

class S3Store final : public storage::ObjectStore {
 public:
  storage::Entry status(const std::string& address) override {
    const auto info = failures_.value_of(files_for(address).GetFileInfo(key_of(address)), "look up", address);
    if (info.type() == arrow::fs::FileType::NotFound) require_bucket(address);
    return entry_of(info, info.base_name());
  }

  std::vector<storage::Entry> list(const std::string& address, bool is_recursive) override {
    arrow::fs::FileSelector selector;
    selector.base_dir = key_of(address);
    selector.allow_not_found = true;
    selector.recursive = is_recursive;
    std::vector<storage::Entry> entries;
    for (const auto& info : failures_.value_of(files_for(address).GetFileInfo(selector), "list", address)) {
      if (info.path().size() > selector.base_dir.size() + 1)
        entries.push_back(entry_of(info, info.path().substr(selector.base_dir.size() + 1)));
    }
    if (entries.empty()) require_bucket(address);
    return entries;
  }

  std::shared_ptr<const storage::Readable> open(const std::string& address) override {
    arrow::fs::S3FileSystem& files = files_for(address);
    if (key_of(address) == bucket_of(address)) return nullptr;
    auto file = files.OpenInputFile(key_of(address));
    if (file.ok() || arrow::internal::ErrnoFromStatus(file.status()) != ENOENT)
      return std::make_shared<S3Object>(failures_.value_of(std::move(file), "open", address), address, failures_);
    require_bucket(address);
    return nullptr;
  }

  std::shared_ptr<storage::Upload> create(const std::string& address) override {
    auto stream = failures_.value_of(files_for(address).OpenOutputStream(key_of(address), nullptr), "write", address);
    return std::make_shared<S3Upload>(std::move(stream), address, failures_);
  }

  void remove(const std::string& address) override {
    const storage::Kind kind = status(address).kind;
    if (kind == storage::Kind::kNone || key_of(address) == bucket_of(address)) return;
    arrow::fs::S3FileSystem& files = files_for(address);
    const arrow::Status done =
        kind == storage::Kind::kFile ? files.DeleteFile(key_of(address)) : files.DeleteDir(key_of(address));
    if (arrow::internal::ErrnoFromStatus(done) != ENOENT) failures_.check(done, "remove", address);
  }

 private:
  [[nodiscard]] static std::string key_of(const std::string& address) { return address.substr(address.find(':') + 3); }
  [[nodiscard]] static std::string bucket_of(const std::string& address) {
    const std::string key = key_of(address);
    return key.substr(0, key.find('/'));
  }

  /// Each bucket has a client, because buckets may be in different regions.
  arrow::fs::S3FileSystem& files_for(const std::string& address) {
    const std::string bucket = bucket_of(address);
    if (bucket.empty()) throw Error(ErrorCode::kBadInput, "no bucket is named; write s3://BUCKET/KEY", address);
    const std::scoped_lock lock(mutex_);
    failures_.require_no_outage(address);
    std::shared_ptr<arrow::fs::S3FileSystem>& files = clients_[bucket];
    if (!files) files = connect(bucket, address);
    return *files;
  }

  std::shared_ptr<arrow::fs::S3FileSystem> connect(const std::string& bucket, const std::string& address) {
    const ShutdownAtExit shutdown;
    failures_.check(arrow::fs::EnsureS3Initialized(), "start the S3 client", address);
    const AwsSettings settings = read_aws_settings();
    arrow::fs::S3Options options = arrow::fs::S3Options::Defaults();
    options.region = settings.region;
    options.endpoint_override = settings.endpoint;
    options.tls_ca_file_path = settings.authorities;
    if (settings.endpoint.starts_with("http://")) options.scheme = "http";
    options.connect_timeout = options.request_timeout = kTimeoutSeconds;
    options.retry_strategy = std::make_shared<Retries>();
    options.background_writes = false;  // would queue a whole file in memory
    options.allow_delayed_open = true;  // a small object takes one request
    if (options.region.empty()) {
      options.region = !settings.endpoint.empty() ? "us-east-1"
                                                  : failures_.value_of(arrow::fs::ResolveS3BucketRegion(bucket),
                                                                       "find the region (set AWS_REGION)", address);
    }
    return failures_.value_of(arrow::fs::S3FileSystem::Make(options), "start the S3 client", address);
  }

  /// A missing bucket looks like a missing object, so it is checked once. Credentials may lack the right to ask.
  void require_bucket(const std::string& address) {
    const std::string bucket = bucket_of(address);
    arrow::fs::S3FileSystem& files = files_for(address);
    const std::scoped_lock lock(mutex_);
    if (checked_buckets_.contains(bucket)) return;
    const auto info = files.GetFileInfo(bucket);
    if (info.ok() && !info->IsDirectory()) throw Failures::no_bucket(address);
    checked_buckets_.insert(bucket);
  }

  Failures failures_;
  std::mutex mutex_;  // guards the next two
  std::map<std::string, std::shared_ptr<arrow::fs::S3FileSystem>> clients_;
  std::set<std::string> checked_buckets_;
};

}  // namespace

storage::ObjectStore& s3_store() {
  static auto* const store = new S3Store;  // NOLINT(*-owning-memory): never destroyed, as threads may use it at exit
  return *store;
}

}  // namespace concerto::arrow_module
