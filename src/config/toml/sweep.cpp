// Sweep files: what may stand in each table, and what must hold among tables.
#include "config/toml/sweep.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <set>
#include <span>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "config/suggestions.hpp"
#include "config/toml/document.hpp"
#include "config/values.hpp"
#include "keys/keys.hpp"

namespace concerto {
namespace {

using config::kNotNegative;
using config::kPositive;
using config::TableNode;
using Member = TableNode::Member;

constexpr std::uint32_t kMostRepeats = 1000;
constexpr std::uint32_t kMostRanks = 4096;
constexpr std::size_t kLongestName = 64;

/// What the runner decides for each run.
constexpr std::array<std::string_view, 4> kRunners{"output.model", "output.report", "output.factor_log",
                                                   "evaluate.every"};
/// And besides, with a network.
constexpr std::array<std::string_view, 3> kRunnersOfNetwork{"cluster.channel_port", "cluster.channel_reached_at",
                                                            "cluster.network_interface"};

[[noreturn]] void fail(const std::string& where, const std::string& message) {
  throw Error(ErrorCode::kBadInput, message, where);
}

/// The members of one table by name, each of a known name.
class Reader {
 public:
  /// `title`: what messages call the table, such as "[[case]]"; empty: the document itself.
  Reader(const TableNode& table, std::string_view title, const std::vector<std::string_view>& known)
      : table_(table), title_(title) {
    for (const Member& member : table.members) {
      if (std::find(known.begin(), known.end(), member.name) != known.end()) continue;
      fail(member.where,
           fmt::format("unknown key {}{}{}", member.name, title.empty() ? std::string() : fmt::format(" in {}", title),
                       config::name_hint(member.name, known)));
    }
  }

  [[nodiscard]] const Member* find(std::string_view name) const {
    const auto& all = table_.members;
    const auto found = std::find_if(all.begin(), all.end(), [&](const Member& one) { return one.name == name; });
    return found == all.end() ? nullptr : &*found;
  }
  /// Where a key stands, or its table.
  [[nodiscard]] const std::string& where(std::string_view name) const {
    const Member* member = find(name);
    return member == nullptr ? table_.where : member->where;
  }

  void text(std::string_view name, std::string& value) const {
    if (const Member* member = find(name)) value = member->text();
  }

  /// A name, which must be given.
  void required_name(std::string_view name, std::string& value) const {
    text(name, value);
    if (find(name) == nullptr) {
      fail(table_.where,
           fmt::format("{}{} is required", title_.empty() ? std::string() : std::string(title_) + " ", name));
    }
    const bool is_plain = std::all_of(value.begin(), value.end(), [](char c) {
      return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
    });
    if (value.empty() || value.size() > kLongestName || !is_plain) {
      fail(where(name), fmt::format("{} must be 1 to {} letters, digits, '-' and '_', not {}", name, kLongestName,
                                    config::format_config_value(value)));
    }
  }

  void count(std::string_view name, std::uint32_t lowest, std::uint32_t highest, auto& value) const {
    if (const Member* member = find(name)) value = static_cast<std::uint32_t>(member->count(lowest, highest));
  }

  void real(const config::Range& range, std::string_view name, double& value) const {
    if (const Member* member = find(name)) value = member->real(range);
  }

  /// Texts "table.key=value" with keys that there are and that nobody else sets.
  void settings(std::vector<std::string>& value) const {
    const Member* member = find("settings");
    if (member == nullptr) return;
    value = member->texts(R"(a list of settings, such as ["solver.epochs=12"])");
    for (const std::string& setting : value) check_setting(setting, member->where);
  }

  /// The tables of a list of tables; none where it is not given.
  [[nodiscard]] std::span<const TableNode> tables(std::string_view name) const {
    const Member* member = find(name);
    if (member == nullptr) return {};
    if (!member->value.is_array() || member->value.size() != member->tables.size())
      member->reject_type("a list of tables");
    return member->tables;
  }
  [[nodiscard]] const TableNode* table(std::string_view name) const {
    const Member* member = find(name);
    if (member == nullptr) return nullptr;
    if (!member->value.is_object()) member->reject_type("a table");
    return &member->tables.front();
  }

 private:
  static void check_setting(const std::string& setting, const std::string& where) {
    if (!setting.contains('=')) {
      fail(where,
           fmt::format("a setting must have the form table.key=value, not {}", config::format_config_value(setting)));
    }
    const std::string name = config::override_name(setting);

    if (is_decided_by_runner(setting, false)) {
      fail(where, fmt::format("{} cannot be set, because concerto bench sets it for each run", name));
    }
    if (config::is_key_or_table(name)) return;
    fail(where, fmt::format("unknown key {} in a setting{}", name, config::key_hint(name)));
  }

  const TableNode& table_;
  std::string_view title_;
};

/// `names`: that are allowed besides.
void require_level(const SweepCase& of, const std::string& level, const std::string& where,
                   std::vector<std::string_view> names = {}) {
  for (const SweepLevel& one : of.levels) names.push_back(one.name);
  if (std::find(names.begin(), names.end(), level) != names.end()) return;
  fail(where, fmt::format("case {} has no level {}{}", of.name, config::format_config_value(level),
                          config::name_hint(level, names)));
}

std::vector<SweepLevel> read_levels(const Reader& parent, std::string_view title) {
  std::vector<SweepLevel> levels;
  std::set<std::string> names;
  for (const TableNode& table : parent.tables("level")) {
    const Reader reader(table, title, {"name", "settings"});
    SweepLevel level;
    reader.required_name("name", level.name);
    if (!names.insert(level.name).second) {
      fail(reader.where("name"), fmt::format("level {} is defined twice", level.name));
    }
    reader.settings(level.settings);
    levels.push_back(std::move(level));
  }
  return levels;
}

SweepLimit read_limit(const TableNode& table, const SweepCase& of) {
  const Reader reader(table, "limits", {"level", "at_most", "aim", "against"});
  SweepLimit limit;
  reader.required_name("level", limit.level);
  require_level(of, limit.level, reader.where("level"));
  reader.text("against", limit.against);
  if (reader.find("against") != nullptr) require_level(of, limit.against, reader.where("against"), {kBestFixed});
  if (limit.against == limit.level) {
    fail(reader.where("against"),
         fmt::format("{} cannot be compared with itself; set against to another level or to {}", limit.level,
                     kBestFixed));
  }
  if (limit.level == of.baseline && limit.against.empty()) {
    fail(reader.where("level"), fmt::format("{} is the baseline and cannot be compared with itself", limit.level));
  }
  if (reader.find("at_most") == nullptr) fail(reader.where("at_most"), "each limit needs at_most");
  reader.real(kPositive, "at_most", limit.at_most);
  if (reader.find("aim") != nullptr) {
    reader.real(kPositive, "aim", limit.aim.emplace());
    if (*limit.aim > limit.at_most) {
      fail(reader.where("aim"), fmt::format("aim must be at most at_most ({}), not {}", limit.at_most, *limit.aim));
    }
  }
  return limit;
}

/// The phase after those that `network` has.
SweepNetwork::Phase read_network_phase(const TableNode& table, const SweepNetwork& network) {
  const Reader reader(table, "network.phases", {"from_seconds", "delay_ms", "jitter_ms", "rate_mbit"});
  const std::string& where = reader.where("from_seconds");
  if (reader.find("from_seconds") == nullptr) fail(where, "a phase needs from_seconds: the time since training began");
  SweepNetwork::Phase phase{0.0, network.delay_ms, network.jitter_ms, network.rate_mbit};
  reader.real(kNotNegative, "from_seconds", phase.from_seconds);
  if (!network.phases.empty() && phase.from_seconds <= network.phases.back().from_seconds) {
    fail(where, fmt::format("from_seconds must increase from phase to phase, but {} follows {}", phase.from_seconds,
                            network.phases.back().from_seconds));
  }
  reader.real(kNotNegative, "delay_ms", phase.delay_ms);
  reader.real(kNotNegative, "jitter_ms", phase.jitter_ms);
  reader.real(kNotNegative, "rate_mbit", phase.rate_mbit);
  return phase;
}

SweepNetwork read_network(const TableNode& table) {
  const Reader reader(table, "network", {"delay_ms", "jitter_ms", "rate_mbit", "compute_to_bytes", "phases"});
  SweepNetwork network;
  reader.real(kNotNegative, "delay_ms", network.delay_ms);
  reader.real(kNotNegative, "jitter_ms", network.jitter_ms);
  reader.real(kNotNegative, "rate_mbit", network.rate_mbit);
  reader.real(kNotNegative, "compute_to_bytes", network.compute_to_bytes);
  if (network.compute_to_bytes > 0.0 && network.rate_mbit == 0.0) {
    fail(reader.where("compute_to_bytes"),
         "compute_to_bytes needs rate_mbit, because transfers take no time without a rate");
  }
  for (const TableNode& phase : reader.tables("phases")) network.phases.push_back(read_network_phase(phase, network));
  return network;
}

/// The relay's places are the runner's.
void check_network_settings(const std::vector<std::string>& settings, const std::string& where) {
  for (const std::string& setting : settings) {
    if (!is_decided_by_runner(setting, true)) continue;
    fail(where, fmt::format("{} cannot be set in a case with a network, because concerto bench sets it for each run",
                            config::override_name(setting)));
  }
}

SweepCase read_case(const TableNode& table, const Sweep& sweep, const std::vector<SweepLevel>& levels) {
  const Reader reader(
      table, "[[case]]",
      {"name", "title", "about", "ranks", "settings", "baseline", "limits", "network", "level", "epoch_seconds"});
  SweepCase one;
  reader.required_name("name", one.name);
  one.title = one.name;
  reader.text("title", one.title);
  reader.text("about", one.about);
  reader.count("ranks", 1, kMostRanks, one.ranks);
  reader.settings(one.settings);
  reader.text("baseline", one.baseline);
  reader.real(kPositive, "epoch_seconds", one.epoch_seconds);
  one.levels = read_levels(reader, "[[case.level]]");
  if (one.levels.empty()) one.levels = levels;
  if (one.levels.empty()) {
    fail(table.where, fmt::format("case {} has no levels; add [[case.level]], or [[level]] for all cases", one.name));
  }
  require_level(one, one.baseline, reader.where("baseline"));
  for (const TableNode& limit : reader.tables("limits")) {
    one.limits.push_back(read_limit(limit, one));
    const auto is_same = [&](const SweepLimit& other) { return other.level == one.limits.back().level; };
    if (std::count_if(one.limits.begin(), one.limits.end(), is_same) > 1) {
      fail(reader.where("limits"), fmt::format("level {} has two limits", one.limits.back().level));
    }
  }
  if (const TableNode* network = reader.table("network")) {
    one.network = read_network(*network);
    if (one.epoch_seconds > 0.0 && one.network->compute_to_bytes > 0.0) {
      fail(reader.where("epoch_seconds"), "epoch_seconds and compute_to_bytes both set the pace; remove one of them");
    }
    check_network_settings(sweep.settings, reader.where("network"));
    check_network_settings(one.settings, reader.where("settings"));
    for (const SweepLevel& level : one.levels) check_network_settings(level.settings, reader.where("level"));
  }
  return one;
}

SynthOptions read_generate(const TableNode& table) {
  constexpr std::uint32_t kMost = std::numeric_limits<std::uint32_t>::max();
  const Reader reader(table, "[generate]", {"users", "items", "entries", "rank", "seed"});
  SynthOptions options;
  reader.count("users", 1, kMost, options.users);
  reader.count("items", 1, kMost, options.items);
  reader.count("entries", 1, kMost, options.entries);
  reader.count("rank", 1, kMost, options.rank);
  reader.count("seed", 0, kMost, options.seed);
  return options;
}

}  // namespace

bool is_decided_by_runner(const std::string& setting, bool has_network) {
  const std::string name = config::override_name(setting);
  const auto is_among = [&](const auto& names) { return std::find(names.begin(), names.end(), name) != names.end(); };
  return is_among(kRunners) || (has_network && is_among(kRunnersOfNetwork));
}

Sweep parse_sweep(std::string_view text, std::string_view name) {
  const TableNode document = config::read_tables(text, name);
  const Reader reader(document, "",
                      {"name", "about", "repeats", "target_within", "train", "settings", "level", "case", "generate"});
  Sweep sweep;
  const auto require = [&](std::string_view key, std::string_view what) {
    if (reader.find(key) == nullptr) {
      fail(std::string(name), fmt::format("{} is required: {}", key, what));
    }
  };
  require("name", "the name of the benchmark");
  reader.required_name("name", sweep.name);
  reader.text("about", sweep.about);
  reader.count("repeats", 1, kMostRepeats, sweep.repeats);
  reader.real(config::kShare, "target_within", sweep.target_within);
  require("train", "the configuration file of each run");
  reader.text("train", sweep.train);
  reader.settings(sweep.settings);
  if (const TableNode* table = reader.table("generate")) sweep.generate = read_generate(*table);
  const std::vector<SweepLevel> levels = read_levels(reader, "[[level]]");
  require("case", "at least one [[case]]");
  std::set<std::string> names;
  for (const TableNode& table : reader.tables("case")) {
    sweep.cases.push_back(read_case(table, sweep, levels));
    if (!names.insert(sweep.cases.back().name).second) {
      fail(table.where, fmt::format("case {} is defined twice", sweep.cases.back().name));
    }
  }
  if (sweep.cases.empty()) fail(reader.where("case"), "case is an empty list");
  return sweep;
}

Sweep load_sweep(const std::filesystem::path& file) {
  Sweep sweep = parse_sweep(config::read_document_file(file, "benchmark"), file.string());
  const std::filesystem::path beside = file.parent_path() / sweep.train;
  if (std::error_code ignored;
      !std::filesystem::exists(sweep.train, ignored) && std::filesystem::is_regular_file(beside, ignored))
    sweep.train = beside.string();
  return sweep;
}

}  // namespace concerto
