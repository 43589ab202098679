// The page.
#include "cli/doctor/page.hpp"

#include <algorithm>
#include <map>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace concerto::doctor {
namespace {

constexpr int kSchemaVersion = 1;

std::string counted(std::size_t count, const char* what) {
  return fmt::format("{} {}{}", count, what, count == 1 ? "" : "s");
}

/// Findings name ranks: this says where to look for them.
void print_machines(std::ostream& out, const Expectations& expected, const std::vector<Facts>& ranks) {
  std::map<std::string, std::vector<Rank>> machines;
  for (const Facts& facts : ranks) machines[facts.place.network].push_back(facts.rank);
  const std::string come = ranks.size() < expected.ranks ? fmt::format("{} of ", ranks.size()) : "";
  out << fmt::format("{}{} on {}\n", come, counted(expected.ranks, "worker"), counted(machines.size(), "machine"));
  if (machines.size() == 1) return;
  for (const Facts& facts : ranks) {
    const RankPlace& place = facts.place;
    const std::vector<Rank>& there = machines[place.network];
    if (there.front() != facts.rank) continue;
    out << fmt::format("  {} on {}\n", ranks_text(there), place.host);
  }
}

}  // namespace

std::string ranks_text(const std::vector<Rank>& ranks) {
  std::vector<std::string> parts;
  for (std::size_t i = 0; i < ranks.size();) {
    std::size_t last = i;
    while (last + 1 < ranks.size() && ranks[last + 1] == ranks[last] + 1) ++last;
    parts.push_back(last == i ? fmt::format("{}", ranks[i]) : fmt::format("{}-{}", ranks[i], ranks[last]));
    i = last + 1;
  }
  std::string text = ranks.size() == 1 ? "rank " : "ranks ";
  for (std::size_t i = 0; i < parts.size(); ++i) {
    text += (i == 0 ? "" : i + 1 == parts.size() ? " and " : ", ") + parts[i];
  }
  return text;
}

void print_page(std::ostream& out, const Expectations& expected, const std::vector<Facts>& ranks,
                const std::vector<Finding>& findings) {
  if (expected.ranks > 1) print_machines(out, expected, ranks);
  for (const Finding& finding : findings) {
    // Beside another line of its check, "ok" is not true of all. That of links names its ranks itself.
    const bool is_of_some =
        finding.check != "links" && std::ranges::count(findings, finding.check, &Finding::check) > 1;
    const bool names_ranks = expected.ranks > 1 && (finding.level != Level::kOk || is_of_some);
    out << fmt::format("{:<8} {:<13} {}{}\n", to_string(finding.level), finding.check,
                       names_ranks ? ranks_text(finding.ranks) + ": " : "", finding.what);
    if (!finding.mend.empty()) out << fmt::format("{:<8} {:<13} fix: {}\n", "", "", finding.mend);
  }
  const auto count = [&](Level level) {
    return static_cast<std::size_t>(std::ranges::count(findings, level, &Finding::level));
  };
  out << fmt::format("{}, {}\n", counted(count(Level::kProblem), "problem"), counted(count(Level::kWarning), "warning"))
      << std::flush;
}

std::string page_to_json(const std::vector<Facts>& ranks, const std::vector<Finding>& findings) {
  nlohmann::ordered_json page{{"schema_version", kSchemaVersion},
                              {"command", "doctor"},
                              {"findings", nlohmann::ordered_json::array()},
                              {"facts", nlohmann::ordered_json::array()}};
  for (const Finding& finding : findings) {
    page["findings"].push_back({{"level", to_string(finding.level)},
                                {"check", finding.check},
                                {"ranks", finding.ranks},
                                {"what", finding.what},
                                {"mend", finding.mend}});
  }
  for (const Facts& facts : ranks) page["facts"].push_back(nlohmann::ordered_json::parse(to_json(facts)));
  return page.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace concerto::doctor
