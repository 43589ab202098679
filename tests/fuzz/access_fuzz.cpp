// Names in certificates and keys, files of tokens and of access, heads of audit logs, and what readers and ranks send
// each other: what is understood is understood the same once it is written again. The first byte chooses which.
#include <cstdint>
#include <cstdlib>
#include <span>
#include <string>

#include "concerto/base/error.hpp"

#include "cluster/reads/read_messages.hpp"
#include "comm/audit/audit_log.hpp"
#include "comm/roles.hpp"
#include "comm/tls/access_file.hpp"
#include "http/access/tokens.hpp"
#include "monitor/progress.hpp"
#include "support/write_access.hpp"

namespace {

using namespace concerto;

void must(bool holds) {
  if (!holds) std::abort();
}

void check_names(const std::string& text) {
  if (const auto identity = parse_identity(text)) must(to_uri(*identity) == text);
  if (const auto identity = parse_name_in_keys("job", text)) must(name_in_keys(*identity) == text);
  must(may_write({"job", Role::kReader, 7, 0}, text) == (text == std::string(run_keys::kReaders) + "reader/7"));
}

void check_files(const std::string& text) try {
  if (const auto head = parse_audit_head(text)) must(parse_audit_head(encode_audit_head(*head)) == head);
  const auto tokens = serve::parse_tokens(text, "here");
  must(serve::parse_tokens(serve::format_tokens(tokens), "here") == tokens);
} catch (const Error& error) {
  must(error.code() == ErrorCode::kBadInput);
}

void check_access(const std::string& text) try {
  const std::string again = format_job_access(parse_job_access(text, "here"));
  must(format_job_access(parse_job_access(again, "here")) == again);
} catch (const Error& error) {
  must(error.code() == ErrorCode::kBadInput);
}

void check_reads(std::span<const std::byte> bytes) try {
  const std::vector payload(bytes.begin(), bytes.end());
  if (const auto question = parse_read_request({encode_read(ReadRequest{}).type, 0, payload}))
    must(encode_read(*question).payload == payload);
  if (const auto answer = parse_read_response({encode_read(ReadResponse{}).type, 0, payload}))
    must(encode_read(*answer).payload == payload);
  if (const auto progress = monitor::parse_progress({reinterpret_cast<const char*>(bytes.data()), bytes.size()}))
    must(monitor::parse_progress(monitor::encode_progress(*progress)).has_value());
  (void)parse_description(bytes);
} catch (const Error& error) {
  must(error.code() == ErrorCode::kCorrupt || error.code() == ErrorCode::kUnsupported);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string text(reinterpret_cast<const char*>(data + 1), size - 1);
  switch (data[0] % 4) {
    case 0:
      check_names(text);
      break;
    case 1:
      check_files(text);
      break;
    case 2:
      check_access(text);
      break;
    default:
      check_reads(std::as_bytes(std::span(text)));
  }
  return 0;
}
