// `concerto audit verify LOG`: checks that no record of an audit log was changed or removed.
#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/json.hpp"
#include "cli/commands/access/access.hpp"
#include "comm/audit/audit_log.hpp"

namespace concerto {
namespace {

void require_audit_file(const std::string& path, const char* what) {
  if (std::error_code unknown; std::filesystem::is_regular_file(path, unknown)) return;
  throw Error(ErrorCode::kBadInput, "no such file: " + path, what);
}

/// Reads the audit log's signed head from a run's report, or from the last line of the output of `job status --json` or
/// `serve`.
AuditHead read_reported_audit_head(const std::string& path) {
  require_audit_file(path, "--report");
  const std::string text = read_file(path);
  const std::string last = text.substr(text.rfind('\n', text.find_last_not_of("\r\n")) + 1);
  for (const std::string* json : {&text, &last}) {
    const Json report = Json::parse(*json, nullptr, false);
    if (!report.contains("audit")) continue;
    if (const auto head = parse_audit_head(json_line(report["audit"]))) return *head;
  }
  throw Error(
      ErrorCode::kBadInput,
      "the file does not contain the hash of an audit log; pass the report of a run that set security.audit_log", path);
}

}  // namespace

void run_audit(const AuditArguments& arguments, Console& console) {
  if (arguments.action != "verify") {
    throw Error(ErrorCode::kBadInput,
                fmt::format("unknown audit action '{}'; the only action is verify (see --help)", arguments.action),
                "command line");
  }
  require_audit_file(arguments.log, "LOG");
  std::vector<AuditHead> heads;
  heads.reserve(arguments.reports.size());
  for (const std::string& report : arguments.reports) heads.push_back(read_reported_audit_head(report));
  const AuditVerdict verdict = verify_audit_log(arguments.log, heads);
  for (const std::uint64_t last : verdict.unclosed) {
    console.log.warn(fmt::format(
        "the process that wrote record {} did not close the log: it was killed, or its last records were lost", last));
  }
  if (console.is_quiet) return;
  console.out << fmt::format("{} is intact: {} records{}; the hash of the last record is {}\n", arguments.log,
                             verdict.head.records, verdict.is_being_written ? " so far" : "", verdict.head.hash);
  if (heads.empty())
    console.out
        << "pass --report to also check that the log was not rewritten, or truncated at the end of an earlier run\n";
}

}  // namespace concerto
