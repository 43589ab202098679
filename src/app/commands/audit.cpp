// `concerto audit verify LOG`: is every record as it was written, and is none missing?
#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/comm/audit_log.hpp"

#include "app/commands/access.hpp"
#include "setup/json_text.hpp"

namespace concerto {
namespace {

void require_audit_file(const std::string& path, const char* what) {
  if (std::error_code unknown; std::filesystem::is_regular_file(path, unknown)) return;
  throw Error(ErrorCode::kBadInput, "there is no file " + path, what);
}

/// Of a report; or of the output of `job status --json` or `serve`, whose last line has it.
AuditHead head_in_report(const std::string& path) {
  require_audit_file(path, "--report");
  const std::string text = read_file(path);
  const std::string last = text.substr(text.rfind('\n', text.find_last_not_of("\r\n")) + 1);
  for (const std::string* json : {&text, &last}) {
    if (const auto head = parse_audit_head(json_object(*json, "/audit"))) return *head;
  }
  throw Error(ErrorCode::kBadInput, "has no head of an audit log; give the report of a run with security.audit_log",
              path);
}

}  // namespace

void run_audit(const AuditArguments& arguments, Console& console) {
  if (arguments.action != "verify") {
    throw Error(ErrorCode::kBadInput,
                fmt::format("audit has no action {}; there is verify (see --help)", arguments.action), "command line");
  }
  require_audit_file(arguments.log, "LOG");
  std::vector<AuditHead> heads;
  for (const std::string& report : arguments.reports) heads.push_back(head_in_report(report));
  const AuditVerdict verdict = verify_audit_log(arguments.log, heads);
  for (const std::uint64_t last : verdict.unclosed) {
    console.log.warn(fmt::format(
        "the writer of record {} did not close the log: it was killed, or its last records are lost", last));
  }
  if (console.is_quiet) return;
  console.out << fmt::format("{} is whole: {} records{}; the last has the hash {}\n", arguments.log,
                             verdict.head.records, verdict.is_being_written ? " so far" : "", verdict.head.hash);
  if (heads.empty())
    console.out << "only --report can show that it was not written anew, or cut where a writer had ended\n";
}

}  // namespace concerto
