// Implements the S3 API requests that Concerto uses, and translates their failures into readable errors.
#include "arrow_module/s3/store.hpp"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <iomanip>
#include <sstream>
#include <utility>

#include <boost/property_tree/ptree.hpp>
#include <boost/property_tree/xml_parser.hpp>

#include "arrow_module/s3/client.hpp"
#include "io/storage/requests.hpp"

namespace concerto::arrow_module {
namespace {

using Xml = boost::property_tree::ptree;

/// Returns an empty tree if the body is not XML.
Xml parse_xml_body(const Response& response) {
  std::istringstream text(response.body);
  Xml tree;
  try {
    boost::property_tree::read_xml(text, tree);
  } catch (const boost::property_tree::ptree_error&) {
    return {};
  }
  return tree;
}

bool is_missing(const Response& response) {
  return response.status == 404 && response.xml_element("Code") != "NoSuchBucket";
}

/// Throws the error for a failed request. It omits the store's own message, which may contain the endpoint or a key id.
[[noreturn]] void fail_request(const Response& response, const std::string& action, const std::string& address,
                               ErrorCode otherwise = ErrorCode::kIo) {
  const std::string code = response.xml_element("Code");
  const long status = response.status;
  const std::string answer = "cannot " + action + ": the object store answered " + response.reason();
  if (code.starts_with("SlowDown") || status == 429) throw storage::TemporaryRejection(ErrorCode::kIo, answer, address);
  if ((status >= 500 && status != 501) || status == 408 || (status == 200 && !code.empty()) ||
      code == "RequestTimeout" || code == "BadDigest" || code == "OperationAborted" ||
      code.ends_with("ThrottlingException"))
    throw storage::TemporaryError(ErrorCode::kIo, answer, address);
  if (code == "NoSuchBucket" || code == "InvalidBucketName")
    throw Error(ErrorCode::kBadInput, "the bucket does not exist; create it, or correct its name", address);
  if (response.is_for_other_region())
    throw Error(ErrorCode::kBadInput, "the bucket is in another region; correct AWS_REGION and AWS_ENDPOINT_URL",
                address);
  if (response.has_expired_token()) {
    const std::string expired = "cannot " + action + ": the AWS credentials have expired; renew them";
    // Retry unless the token came from the environment. Another program may soon refresh a credentials file, but cannot
    // change this process's environment.
    if (first_nonempty_env({"AWS_SESSION_TOKEN"}, "").empty())
      throw storage::TemporaryRejection(ErrorCode::kBadInput, expired, address);
    throw Error(ErrorCode::kBadInput, expired, address);
  }
  if (code == "RequestTimeTooSkewed") throw Error(ErrorCode::kIo, answer + "; set this machine's clock", address);
  if (code == "InvalidObjectState") throw Error(ErrorCode::kIo, answer + "; restore the archived object", address);
  if (status == 401 || status == 403 || code == "InvalidToken") {
    throw Error(ErrorCode::kBadInput,
                "cannot " + action +
                    ": access denied; check the credentials (AWS_ACCESS_KEY_ID and "
                    "AWS_SECRET_ACCESS_KEY, or AWS_PROFILE) and their permissions for this bucket" +
                    (action == "write" ? ", which may require AWS_SERVER_SIDE_ENCRYPTION" : ""),
                address);
  }
  if (code == "NoSuchKey" && action == "list")
    throw Error(ErrorCode::kIo, answer + "; remove the bucket from AWS_ENDPOINT_URL", address);
  if (status < 300) throw Error(ErrorCode::kIo, "the server does not answer like S3; check AWS_ENDPOINT_URL", address);
  throw Error(otherwise, answer, address);
}

/// Sends `request`, and returns the root element of the response. Its name only has to begin with `root`, because
/// rclone omits the suffix "Result". The name is checked because S3 may report an error with status 200.
Xml send_and_parse_result(const Request& request, const std::string& root, const std::string& action) {
  const Response response = send(request);
  for (const auto& [name, result] : parse_xml_body(response)) {
    if (response.status == 200 && name.starts_with(root)) return result;
  }
  fail_request(response, action, request.address);
}

/// Builds the metadata of an object. S3 gives times in whole seconds, so a hash of the ETag fills in the nanoseconds.
/// Code that compares times then notices even an object that was replaced within a second.
storage::Entry make_object_entry(std::string name, std::uint64_t size, const std::string& time, const char* format,
                                 std::string tag) {
  constexpr std::int64_t kNanoseconds = 1'000'000'000;
  std::tm parts{};
  std::istringstream text(time);
  text.imbue(std::locale::classic());
  const std::int64_t seconds =
      text >> std::get_time(&parts, format) ? std::clamp<std::int64_t>(timegm(&parts), 0, UINT32_MAX) : 0;
  std::erase(tag, '"');
  const auto rest = static_cast<std::int64_t>(std::hash<std::string>()(tag) % std::uint64_t{kNanoseconds});
  return {std::move(name), storage::Kind::kFile, size, seconds * kNanoseconds + rest, std::move(tag)};
}

class S3Store final : public storage::ObjectStore {
 public:
  storage::Entry get(const std::string& address, std::uint64_t offset, std::span<std::byte> bytes) override {
    if (object_key(address).empty()) return {};
    const std::string first = std::to_string(offset) + '-';
    Response response = send(
        {"GET", address, {}, {{"range", "bytes=" + first + std::to_string(offset + bytes.size() - 1)}}, {}, bytes});
    // Status 416 (range not satisfiable) at offset 0 means that the object is empty, so request it without a range.
    if (response.status == 416 && offset == 0) response = send({"GET", address, {}, {}, {}, bytes});
    if (response.status == 416 || is_missing(response)) return {};
    const std::string& range = response.headers["content-range"];
    const bool is_whole = response.status == 200 && offset == 0 && range.empty();
    const std::uint64_t size =
        is_whole ? response.received : std::strtoull(range.substr(range.find('/') + 1).c_str(), nullptr, 10);
    if (response.status >= 300 || (!is_whole && !range.starts_with("bytes " + first)) ||
        response.received != std::min<std::uint64_t>(bytes.size(), size - std::min(size, offset)))
      fail_request(response, "read", address);
    return make_object_entry("", size, response.headers["last-modified"], "%a, %d %b %Y %H:%M:%S",
                             response.headers["etag"]);
  }

  storage::ListingPage list(const std::string& prefix, bool is_recursive, const std::string& page) override {
    const std::string start = object_key(prefix);
    Request request{.method = "GET",
                    .address = prefix,
                    .query = {{"list-type", "2"}, {"encoding-type", "url"}, {"prefix", start}},
                    .is_for_bucket = true};
    if (!is_recursive) request.query["delimiter"] = "/";
    if (!page.empty()) request.query["continuation-token"] = page;
    const Xml result = send_and_parse_result(request, "ListBucketResult", "list");
    storage::ListingPage listed{{}, result.get("NextContinuationToken", "")};
    if (result.get("IsTruncated", false) && listed.next.empty())
      throw Error(ErrorCode::kIo, "the listing is incomplete, because the store lacks ListObjectsV2", prefix);
    for (const auto& [element, row] : result) {
      if (element != "Contents" && element != "CommonPrefixes") continue;
      std::string key = row.get(element == "Contents" ? "Key" : "Prefix", "");
      if (result.get("EncodingType", "") == "url") key = url_decoded(key);
      listed.entries.push_back(make_object_entry(key.erase(0, start.size()), row.get("Size", std::uint64_t{0}),
                                                 row.get("LastModified", ""), "%Y-%m-%dT%H:%M:%S",
                                                 row.get("ETag", "")));
    }
    return listed;
  }

  bool put(const std::string& address, std::string_view content,
           const std::optional<std::string>& expected_tag) override {
    Fields headers = encryption_headers();
    if (expected_tag && expected_tag->empty()) headers["if-none-match"] = "*";
    if (expected_tag && !expected_tag->empty()) headers["if-match"] = '"' + *expected_tag + '"';
    const Response response = send({.method = "PUT",
                                    .address = address,
                                    .headers = headers,
                                    .body = content,
                                    .is_sent_once = expected_tag.has_value()});
    if (expected_tag && (response.status == 412 || response.status == 409 || is_missing(response))) return false;
    const bool lacks_conditions = expected_tag && (response.status == 400 || response.status == 501);
    if (response.status >= 300)
      fail_request(response, "write", address, lacks_conditions ? ErrorCode::kUnsupported : ErrorCode::kIo);
    return true;
  }

  void remove(const std::string& address) override {
    const Response response = send({"DELETE", address});
    if (response.status >= 300 && response.status != 404) fail_request(response, "remove", address);
  }

  std::string begin_upload(const std::string& address) override {
    return send_and_parse_result({"POST", address, {{"uploads", ""}}, encryption_headers()}, "InitiateMultipartUpload",
                                 "write")
        .get("UploadId", "");
  }

  std::string put_part(const std::string& address, const std::string& upload, std::size_t number,
                       std::string_view content) override {
    Response response =
        send({"PUT", address, {{"partNumber", std::to_string(number)}, {"uploadId", upload}}, {}, content});
    if (response.status >= 300) fail_request(response, "write", address);
    return response.headers["etag"];
  }

  void finish_upload(const std::string& address, const std::string& upload,
                     std::span<const std::string> tags) override {
    std::string parts = "<CompleteMultipartUpload>";
    for (std::size_t k = 0; k < tags.size(); ++k)
      parts += "<Part><PartNumber>" + std::to_string(k + 1) + "</PartNumber><ETag>" + tags[k] + "</ETag></Part>";
    parts += "</CompleteMultipartUpload>";
    send_and_parse_result({"POST", address, {{"uploadId", upload}}, {{"content-type", "application/xml"}}, parts},
                          "CompleteMultipartUpload", "write");
  }

  void abort_upload(const std::string& address, const std::string& upload) override {
    (void)send({"DELETE", address, {{"uploadId", upload}}});
  }
};

}  // namespace

storage::ObjectStore& s3_store() {
  static auto* const store = new S3Store;  // NOLINT(*-owning-memory): never destroyed, as threads may use it at exit
  return *store;
}

}  // namespace concerto::arrow_module
