// The table of commands, and the options that several of them share.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <vector>

#include <CLI/CLI.hpp>

#include "cli/commands/commands.hpp"
#include "cli/commands/job/job.hpp"

namespace concerto::cli {

inline constexpr std::uint64_t kMaxUint32 = std::numeric_limits<std::uint32_t>::max();
inline constexpr std::uint64_t kMaxUint64 = std::numeric_limits<std::uint64_t>::max();
inline constexpr const char* kModelHelp = "Model directory, or MODEL@VERSION";

struct Commands {
  CLI::App& program;
  const std::vector<std::string>& words;  ///< The command line.
  /// The heading of the commands that are added next. Shell completion and the manual pages find the groups by
  /// headings that end in "commands".
  std::string heading{};
  std::map<const CLI::App*, std::function<int(Console&)>> runners{};  ///< Each returns the exit status.

  /// Adds a command. `declare` binds its options to arguments, with which `run` is called if the command is chosen.
  /// `run` returns the exit status, or nothing for 0.
  template <class Arguments>
  void add(const char* name, const char* help, void (*declare)(CLI::App&, Arguments&), auto run) {
    CLI::App* const command = program.add_subcommand(name, help)->group(heading);
    const auto arguments = std::make_shared<Arguments>();
    declare(*command, *arguments);
    runners[command] = [arguments, run](Console& console) {
      if constexpr (std::is_void_v<decltype(run(*arguments, console))>) {
        run(*arguments, console);
        return 0;
      } else {
        return run(*arguments, console);
      }
    };
  }
};

void add_training_commands(Commands& commands);
void add_model_commands(Commands& commands);
void add_data_commands(Commands& commands);
void add_cluster_commands(Commands& commands);
void add_security_commands(Commands& commands);

/// Returns a validator for an unsigned integer in this range. CLI11's own check would wrap negative numbers around, and
/// print the limits of the C++ type.
[[nodiscard]] CLI::Validator integer_validator(std::uint64_t lowest, std::uint64_t highest);
/// Returns a validator for a finite number for which `holds` is true. `limits` describes that condition in errors.
[[nodiscard]] CLI::Validator real_validator(bool (*holds)(double), const char* limits);
[[nodiscard]] CLI::Validator finite_number_validator();

/// Receives the value of an option that stands for a configuration key.
using TakeFlag = std::function<void(const config::KeyFlag&)>;
/// The flags of a run are collected, and checked later together with its other settings.
[[nodiscard]] TakeFlag into(config::RunSettings& settings);
/// For a command without a configuration, a flag is checked and stored at once.
[[nodiscard]] TakeFlag into(DataConfig& data);
[[nodiscard]] TakeFlag into(ComputeConfig& compute);

/// Adds the options of these keys, as the table of keys declares them.
void add_key_options(CLI::App& command, const TakeFlag& take, const std::vector<const char*>& keys,
                     const char* group = "Options");
/// Adds the options that describe the layout of input files, for cases in which it is not detected automatically.
void add_layout_options(CLI::App& command, const TakeFlag& take);
/// Adds an option whose value the help shows as FILE.
CLI::Option* add_file_option(CLI::App& command, const std::string& name, std::string& file, const std::string& help);
void add_set_option(CLI::App& command, std::vector<std::string>& overrides);
void add_threads_option(CLI::App& command, ComputeConfig& compute);
void add_backend_option(CLI::App& command, ComputeConfig& compute);
void add_min_count_option(CLI::App& command, std::uint32_t& count);
void add_catalog_encoding_option(CLI::App& command, std::string& encoding);
void add_catalog_options(CLI::App& command, CatalogArguments& catalog);
/// Adds the options for all of `ListOptions` except --overlap, which does not apply to similar items.
void add_list_options(CLI::App& command, ListOptions& options);
void add_overlap_option(CLI::App& command, double& overlap);
void add_strict_flag(CLI::App& command, bool& is_strict);
void add_job_location_options(CLI::App& command, JobLocation& place);

}  // namespace concerto::cli
